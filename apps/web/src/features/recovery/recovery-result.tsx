import type { RecoveryStatus } from '@quorate/core/api/recovery';
import { PageLink } from '../../components/page-link';
import { formatCount } from '../../lib/format';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';

/** The last step of the quorum recovery wizard. It shows the result and explains how to add replicas. */
export const RecoveryResult = ({ status }: { readonly status: RecoveryStatus }) => {
  const { recovery, name, lostForMs } = status;
  return (
    <>
      <Notice
        tone={lostForMs === null ? 'ok' : 'info'}
        role="status"
        title={lostForMs === null ? `${name} is running as a single-host cluster` : `${name} is starting`}
      >
        <p className="text-soft">
          The cluster cannot tolerate a failure now.{' '}
          <PageLink href="/add-host" className="font-medium text-accent underline underline-offset-4">
            Add two hosts
          </PageLink>{' '}
          on new or wiped hosts. To rejoin an old host, run{' '}
          <code className="font-mono text-xs">quorated join --invite qri_… --force</code>.
        </p>
      </Notice>
      {recovery !== null && (
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2.5 tabular-nums sm:grid-cols-4">
          <Fact name="Keys">
            {recovery.verification === null ? 'Unknown' : formatCount(recovery.verification.keys)}
          </Fact>
          <Fact name="Replayed to revision">
            {recovery.verification === null ? 'Unknown' : formatCount(recovery.verification.revision)}
          </Fact>
          <Fact name="Original data">
            <span className="font-mono text-xs wrap-anywhere">
              {recovery.folder === null ? 'Not on this host' : `set-aside/${recovery.folder}`}
            </span>
          </Fact>
        </dl>
      )}
    </>
  );
};
