import type { VmRestoreStatus } from '@quorate/core/api/vm-instant-restore';
import type { Vm } from '@quorate/core/api/vms';
import { describeRestore } from '@quorate/core/vm-backups/instant-restore';
import { Undo2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { Button } from '../../../ui/button';
import { Notice } from '../../../ui/notice';
import { ProgressBar } from '../../../ui/progress-bar';
import { useVmPlan } from '../vm-plan';

type Props = { readonly vm: Vm; readonly restore: VmRestoreStatus };

/** Shows the background copy of an instant restore, and offers to undo an in-place restore. */
export const RestoreNotice = ({ vm, restore }: Props) => {
  const [isUndoing, setIsUndoing] = useState(false);
  const isStalled = restore.detail !== null;
  return (
    <Notice tone={isStalled ? 'critical' : 'info'} title="This VM is being restored from a backup">
      <p className="wrap-anywhere">{describeRestore(restore)}</p>
      <ProgressBar label="Disk copy progress" percent={restore.percent} tone={isStalled ? 'warning' : 'accent'} />
      <p>The VM depends on its backup until the copy is complete, and cannot be migrated or backed up.</p>
      {restore.canUndo && (
        <div>
          <Button size="small" icon={Undo2} onClick={() => setIsUndoing(true)}>
            Undo the restore
          </Button>
        </div>
      )}
      {isUndoing && <UndoRestoreDialog vm={vm} onClose={() => setIsUndoing(false)} />}
    </Notice>
  );
};

const UndoRestoreDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const name = vm.metadata.fullName;
  const plan = useVmPlan(vm, { type: 'undo-restore' });
  return (
    <ConfirmDialog
      title={`Undo the restore of ${name}?`}
      name={name}
      verb="Undo the restore"
      icon={Undo2}
      rule="developer"
      disabledReason={plan.disabledReason}
      request={(api) => api.vms.undoRestore.mutate}
      input={{ name, confirm: name }}
      refresh="compute"
      errorTitle="Failed to undo the restore"
      onClose={onClose}
    >
      <p>The VM returns to its disks and snapshots from before the restore. All data written since then is lost.</p>
      {plan.content}
    </ConfirmDialog>
  );
};
