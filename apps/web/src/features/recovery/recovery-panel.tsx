'use client';

import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import type { Reader } from '../../components/frame';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { stageOf } from './describe-recovery';
import { recoveryStatusQuery } from './recovery-queries';
import { RecoveryWizard } from './recovery-wizard';

/** Where this replica is: nothing to do, the steps of a recovery, or what was taken back. */
export const RecoveryPanel = ({ reader }: { readonly reader: Reader }) => {
  const query = useQuery(recoveryStatusQuery(useTRPC()));
  const status = query.data;
  if (!status) {
    if (!query.isError) return <Skeleton className="h-64 w-full" />;
    return (
      <FailureNotice failure={readFailure(query.error)} what="Failed to load the recovery status" tone="warning" />
    );
  }
  const stage = stageOf(status);
  if (stage === 'calm') return <Calm />;
  return (
    <>
      {stage === 'taken-back' && <TakenBack name={status.name} />}
      {status.recovery?.outcome === 'failed' && !status.recovery.isPast && (
        <Notice tone="warning" role="status" title="The last recovery attempt failed">
          <p className="wrap-anywhere">{status.recovery.problem}</p>
          <p className="text-soft">Nothing was changed. {status.name} is still using its existing data.</p>
        </Notice>
      )}
      <RecoveryWizard
        status={status}
        stage={stage === 'taken-back' ? 'lost' : stage}
        isAway={query.isError}
        reader={reader}
      />
    </>
  );
};

const linkLook = 'font-medium text-accent underline underline-offset-4';

const Calm = () => (
  <Panel title="The cluster has quorum">
    <div className="flex max-w-prose flex-col gap-2 text-soft">
      <p>
        No recovery is needed. Use this page only if half or more of the voters are permanently lost, together with
        their disks.
      </p>
      <p>
        To prepare, you can{' '}
        <PageLink href="/simulator" className={linkLook}>
          simulate failures
        </PageLink>{' '}
        and{' '}
        <PageLink href="/backups" className={linkLook}>
          check that your backups are verified
        </PageLink>
        . To return to an earlier state, restore a cluster backup.
      </p>
    </div>
  </Panel>
);

const TakenBack = ({ name }: { readonly name: string }) => (
  <Notice tone="info" role="status" title="The recovery was undone">
    <p>
      {name} is using its original data again. Start the other replicas now. The cluster resumes normal operation when a
      majority of the voters is running.
    </p>
  </Notice>
);
