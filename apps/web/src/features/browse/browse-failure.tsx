import { toClientError } from '@quorate/client/client-error';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useServing } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { findReachableReplica } from './other-replicas';

type BrowseFailureProps = {
  readonly error: unknown;
  /** The title of the error, for example "Failed to open the backup". */
  readonly title: string;
  /** The replicas with another copy, which are offered if this copy is corrupt. */
  readonly otherReplicas?: readonly string[];
  readonly onRetry: () => void;
};

/**
 * Shows why a backup cannot be read, with a Retry button. If another replica has a copy, also offers to switch to that
 * replica.
 */
export const BrowseFailure = ({ error, title, otherReplicas = [], onRetry }: BrowseFailureProps) => {
  const { readBlockedReason, status } = usePageContext();
  const failure = toApiFailure(error);
  const replicasWithCopy =
    failure.code === 'SNAPSHOT_NOT_LOCAL'
      ? toClientError(error).data.replicas
      : failure.code === 'SNAPSHOT_CORRUPT'
        ? otherReplicas
        : null;
  const target = findReachableReplica(replicasWithCopy, status.members);
  // If etcd has compacted the revision of a comparison, the comparison must restart from the beginning.
  const retryLabel = failure.code === 'STALE_EDIT' ? 'Restart comparison' : 'Retry';
  return (
    <div className="flex flex-col items-start gap-3">
      <FailureNotice
        failure={failure}
        tone="warning"
        errorTitle={title}
        hint={getHint(failure.code, target !== null) ?? readBlockedReason}
      />
      <div className="flex flex-wrap gap-2">
        {target && <SwitchReplicaButton replica={target.replica} url={target.publicUrl} onDone={onRetry} />}
        <Button onClick={onRetry}>{retryLabel}</Button>
      </div>
    </div>
  );
};

const getHint = (code: string, canSwitchReplica: boolean): string | null => {
  if (code === 'SNAPSHOT_NOT_LOCAL')
    return canSwitchReplica
      ? 'You can open the backup on that host. The dashboard stays connected to that host until you switch back.'
      : 'The dashboard cannot reach any host that has this backup. Hosts copy backups from each other automatically if "copies" is enabled in the backup policy.';
  if (code === 'SNAPSHOT_CORRUPT')
    return canSwitchReplica
      ? 'Another host has a separate copy, which may be intact.'
      : 'No other host currently has a copy. See the verification results on the Backups page.';
  if (code === 'STALE_EDIT') return 'etcd keeps the revision history for at most one hour.';
  return null;
};

/** Connects the dashboard to another replica. The switch happens only when the user clicks the button. */
const SwitchReplicaButton = ({
  replica,
  url,
  onDone,
}: {
  readonly replica: string;
  readonly url: string;
  readonly onDone: () => void;
}) => {
  const serving = useServing();
  const [state, setState] = useState<'idle' | 'busy' | 'failed'>('idle');
  const switchReplica = async (): Promise<void> => {
    setState('busy');
    const isConnected = await serving.use(url);
    setState(isConnected ? 'idle' : 'failed');
    if (isConnected) onDone();
  };
  return (
    <>
      <Button variant="primary" busy={state === 'busy'} onClick={() => void switchReplica()}>
        Open on {replica}
      </Button>
      {state === 'failed' && (
        <p role="alert" className="basis-full text-critical">
          {replica} is not ready, or your browser cannot reach {url}.
        </p>
      )}
    </>
  );
};
