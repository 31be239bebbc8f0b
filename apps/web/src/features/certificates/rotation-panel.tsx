import { RefreshCw } from 'lucide-react';
import { useState } from 'react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { OperationCards } from '../../components/tasks/task-details';
import { useConflictReason, useOperations } from '../../components/tasks/task-queries';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

const rotationDialog = createLazyDialog(() => import('./rotation-dialog').then((file) => file.RotationDialog));

/** The buttons that start a rotation of the CA or of the cluster key, and the rotation in progress. */
export const RotationPanel = () => {
  const { status, disabledReasonFor } = usePageContext();
  const [dialogTarget, setDialogTarget] = useState<'ca' | 'cluster-key' | null>(null);
  usePreloadDialogs(rotationDialog);
  const conflicts = { ca: useConflictReason('hosts'), 'cluster-key': useConflictReason('keys') };
  const isPaused = useOperations().some(({ kind, state }) => kind === 'ca.rotate' && state === 'paused');
  const renderButton = (target: 'ca' | 'cluster-key', label: string) => (
    <Button
      size="small"
      icon={RefreshCw}
      disabledReason={disabledReasonFor('admin') ?? conflicts[target]}
      onClick={() => setDialogTarget(target)}
    >
      {label}
    </Button>
  );
  return (
    <Panel id="rotation" title="CA and cluster key rotation" note="runs while the cluster is online">
      <div className="flex flex-col gap-3">
        <div className="flex flex-wrap gap-2">
          {renderButton('ca', 'Rotate CA')}
          {renderButton('cluster-key', 'Rotate cluster key')}
        </div>
        <OperationCards matches={({ kind }) => kind === 'ca.rotate' || kind === 'cluster-key.rotate'} />
        {isPaused && (
          <p className="max-w-prose text-soft">
            Before you resume the rotation, give your clients both CA certificates:{' '}
            <code className="font-mono text-xs">quorate cluster certificate show --ca</code>
          </p>
        )}
      </div>
      {dialogTarget !== null && (
        <rotationDialog.Component
          target={dialogTarget}
          fingerprint={status.caFingerprint}
          replicas={status.members.length}
          onClose={() => setDialogTarget(null)}
        />
      )}
    </Panel>
  );
};
