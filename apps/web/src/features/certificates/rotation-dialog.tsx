import { RefreshCw } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { refreshTasks } from '../../components/tasks/task-queries';
import { Checkbox } from '../../ui/checkbox';

type RotationDialogProps = {
  readonly target: 'ca' | 'cluster-key';
  /** The fingerprint of the current CA, which the API requires as a confirmation. */
  readonly fingerprint: string;
  /** The number of replicas in the cluster. */
  readonly replicas: number;
  readonly onClose: () => void;
};

/** Explains the effects of rotating the cluster CA or the cluster key, and starts the rotation after confirmation. */
export const RotationDialog = ({ target, fingerprint, replicas, onClose }: RotationDialogProps) => {
  const isCa = target === 'ca';
  const [shouldPause, setShouldPause] = useState(false);
  return (
    <ConfirmDialog
      title={isCa ? 'Rotate cluster CA' : 'Rotate cluster key'}
      name="rotate"
      verb={isCa ? 'Rotate CA' : 'Rotate cluster key'}
      icon={RefreshCw}
      variant="primary"
      rule="admin"
      request={(api) => async (input: { confirm: string; hold: boolean }, idempotency) => {
        if (isCa) await api.ca.start.mutate(input, idempotency);
        else await api.tasks.start.mutate({ kind: 'cluster-key.rotate' }, idempotency);
      }}
      input={{ confirm: fingerprint, hold: shouldPause }}
      refresh={refreshTasks}
      awaitRefresh
      errorTitle={isCa ? 'Failed to start the CA rotation' : 'Failed to start the cluster key rotation'}
      onClose={onClose}
    >
      {isCa ? <CaRotationEffects replicas={replicas} /> : <KeyRotationEffects />}
      {isCa && (
        <Checkbox checked={shouldPause} onChange={setShouldPause}>
          <span className="font-medium">Pause after the first step</span>
          <span className="block text-soft">
            This gives you time to add the new CA to clients that pin the old CA, before the hosts present new
            certificates. You must resume the rotation manually.
          </span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

const CaRotationEffects = ({ replicas }: Pick<RotationDialogProps, 'replicas'>) => (
  <ul className="flex list-disc flex-col gap-1 pl-5">
    <li>
      {replicas >= 3
        ? 'Quorate restarts twice on each host, one host at a time. The cluster remains available.'
        : 'Quorate restarts twice on each host. With fewer than three hosts, writes are unavailable for a few seconds during each restart.'}
    </li>
    <li>No hosts can join until the rotation is complete.</li>
    <li>
      After the rotation, invitations and clients that pin the old CA need the new fingerprint. Browsers need the new CA
      certificate.
    </li>
    <li>Create a new recovery kit when the rotation is complete.</li>
  </ul>
);

const KeyRotationEffects = () => (
  <ul className="flex list-disc flex-col gap-1 pl-5">
    <li>Quorate does not restart. At the end, you and all other users are signed out. API tokens stay valid.</li>
    <li>The voters keep the old key to decrypt older backups.</li>
    <li>Create a new recovery kit when the rotation is complete.</li>
  </ul>
);
