import { useQuery } from '@tanstack/react-query';
import { LifeBuoy } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { describeKit } from '../../components/recovery-kit/describe-kit';
import { recoveryKitQuery } from '../../components/recovery-kit/recovery-kit-query';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useSessionState } from '../../lib/session/session-context';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

const kitDialog = createLazyDialog(() =>
  import('../../components/recovery-kit/recovery-kit-dialog').then((file) => file.RecoveryKitDialog),
);

/** Shows whether an up-to-date recovery kit exists. The URL parameter `kit=new` opens the dialog that creates one. */
export const RecoveryKitPanel = () => {
  const { disabledReasonFor } = usePageContext();
  const query = useQuery(recoveryKitQuery(useTRPC()));
  const session = useSessionState();
  const user = session.phase === 'signed-in' ? session.user : null;
  const [searchParams, updateSearchParams] = useQueryParams();
  usePreloadDialogs(kitDialog);
  const description = query.data && describeKit(query.data);
  const lastKit = query.data?.last ?? null;
  const accountRequiredReason =
    user === null ? 'Sign in with a user account. API tokens cannot create recovery kits.' : null;
  return (
    <Panel
      id="recovery-kit"
      title="Recovery kit"
      note={
        <Help
          topic="the recovery kit"
          text="One encrypted file with the keys that a restore on new hosts requires."
          to="guides/off-site-backups"
        />
      }
      actions={
        <Button
          size="small"
          icon={LifeBuoy}
          variant={description && description.tone !== 'ok' ? 'primary' : 'secondary'}
          disabledReason={disabledReasonFor('admin') ?? accountRequiredReason}
          onClick={() => updateSearchParams({ kit: 'new' })}
        >
          Create recovery kit
        </Button>
      }
    >
      <div className="flex flex-col gap-4">
        {query.isError && (
          <FailureNotice
            tone="warning"
            failure={toApiFailure(query.error)}
            errorTitle="Failed to load the recovery kit status"
          />
        )}
        {query.isPending && <Skeleton className="h-12" />}
        {description && (
          <p className="flex flex-wrap items-baseline gap-x-3 gap-y-1">
            <StatusLabel tone={description.tone} pill>
              {description.label}
            </StatusLabel>
            {description.tone !== 'ok' && <span className="text-soft">{description.message}</span>}
          </p>
        )}
        {lastKit && (
          <dl className="grid grid-cols-2 gap-x-6 gap-y-3 md:grid-cols-4">
            <Fact name="Last created">
              <TimeText at={lastKit.createdAt} />
            </Fact>
            <Fact name="Created by">
              <span className="wrap-anywhere">{lastKit.createdBy}</span>
            </Fact>
            <Fact name="Cluster CA">
              <span className="font-mono text-xs" title={lastKit.caFingerprint}>
                {lastKit.caFingerprint.replace('sha256:', '').slice(0, 12)}…
              </span>
            </Fact>
            <Fact name="Cluster key">
              <span className="font-mono text-xs">{lastKit.clusterKeyId}</span>
            </Fact>
          </dl>
        )}
      </div>
      {searchParams.get('kit') !== null && user && (
        <kitDialog.Component hasPassword={user.hasPassword} onClose={() => updateSearchParams({ kit: null })} />
      )}
    </Panel>
  );
};
