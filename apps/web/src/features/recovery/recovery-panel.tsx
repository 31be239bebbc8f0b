import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { Help } from '../../components/help';
import type { CurrentUser } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { getRecoveryStage } from './describe-recovery';
import { recoveryStatusQuery } from './recovery-queries';
import { RecoveryWizard } from './recovery-wizard';

/**
 * Shows the quorum recovery wizard, or a note that no recovery is needed
 * if the cluster has quorum.
 */
export const RecoveryPanel = ({ currentUser }: { readonly currentUser: CurrentUser }) => {
  const query = useQuery(recoveryStatusQuery(useTRPC()));
  const status = query.data;
  if (!status) {
    if (!query.isError) return <Skeleton className="h-20 w-full" />;
    return (
      <FailureNotice
        failure={toApiFailure(query.error)}
        errorTitle="Failed to load the recovery status"
        tone="warning"
      />
    );
  }
  if (status.recoveringHost !== undefined)
    return (
      <Notice tone="info" role="status" title={`${status.recoveringHost} is recovering the cluster`}>
        <p>{status.name} has stopped its etcd for that recovery, and must rejoin the cluster afterward.</p>
      </Notice>
    );
  const stage = getRecoveryStage(status);
  if (stage === 'has-quorum') return <HasQuorumPanel />;
  return (
    <>
      {status.recovery?.outcome === 'failed' && !status.recovery.isPast && (
        <Notice tone="warning" role="status" title="The last recovery attempt failed">
          <p className="wrap-anywhere">{status.recovery.problem}</p>
          <p className="text-soft">Nothing was changed. {status.name} is still using its existing data.</p>
        </Notice>
      )}
      <RecoveryWizard status={status} stage={stage} isUnreachable={query.isError} currentUser={currentUser} />
    </>
  );
};

const HELP =
  'If half or more of the control plane hosts are permanently lost, this page recovers the cluster from one that remains.';

const HasQuorumPanel = () => (
  <Panel title="Cluster recovery" note={<Help topic="cluster recovery" text={HELP} to="troubleshooting/lost-quorum" />}>
    <StatusLabel tone="ok">Not needed, the cluster has quorum</StatusLabel>
  </Panel>
);
