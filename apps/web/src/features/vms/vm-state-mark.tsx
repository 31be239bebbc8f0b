import type { Vm } from '@quorate/core/api/vms';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { CirclePause, LoaderCircle } from 'lucide-react';
import { StatusLabel } from '../../ui/status-label';
import { describeFailedJob, describeRunningJob, VM_STATE_DISPLAY } from './describe-vm';

/**
 * Shows a VM's state as reported by its node. In a list, a note below the state shows the running job, the last failure
 * or pending changes. With `pill`, the note is omitted, because the VM's own page shows these in detail.
 */
export const VmStateMark = ({
  vm: { state, task, failure, isRestartNeeded },
  pill = false,
}: {
  readonly vm: Vm;
  readonly pill?: boolean;
}) => {
  const { label, tone } = VM_STATE_DISPLAY[state];
  // The node does not know a VM that is still being created, so the reported state is `unknown`.
  const isNew = state === 'unknown' && hasTaskTrait(task?.kind, 'createsVm');
  const icon = isNew ? LoaderCircle : state === 'paused' ? CirclePause : undefined;
  const note = task
    ? `${describeRunningJob(task.kind)}…`
    : failure
      ? describeFailedJob(failure.kind)
      : isRestartNeeded
        ? 'Pending changes'
        : null;
  return (
    <>
      <StatusLabel tone={isNew ? 'info' : tone} pill={pill} {...(icon ? { icon } : {})}>
        {isNew ? 'new' : label}
      </StatusLabel>
      {!pill && note && (
        <span className={`block text-xs ${failure && !task ? 'text-critical' : 'text-soft'}`}>{note}</span>
      )}
    </>
  );
};
