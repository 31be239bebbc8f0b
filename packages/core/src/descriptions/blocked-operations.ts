/** Decides from a VM's status which operations make sense. The plans of the API and the dashboard's menus use this. */
import type { Vm } from '../api/vms';
import { describeRunningJob } from '../tasks/job-titles';
import { findUnmetSpec } from '../vms/unmet-spec';
import { isProcessState, type VmState } from '../vms/vm';

/** Returns whether the VM is stopped, powered off or crashed. */
export const isOff = ({ status: { state } }: Vm): boolean =>
  state === 'stopped' || state === 'powered-off' || state === 'crashed';

/** Returns whether the VM's node is not reporting the VM, because it does not respond or does not have the VM. */
export const isUnreported = ({ status: { state, isStale } }: Vm): boolean => isStale || !isProcessState(state);

/** An operation that a user can request on a VM. `shutdown` is graceful, whereas `stop` powers the VM off. */
export type VmOperation =
  | 'start'
  | 'shutdown'
  | 'reboot'
  | 'stop'
  | 'reset'
  | 'pause'
  | 'resume'
  | 'edit'
  | 'resize'
  | 'cloudInit'
  | 'snapshot'
  | 'clone'
  | 'rename'
  | 'move'
  | 'saveImage'
  | 'migrate'
  | 'delete';

/** Creates a check that returns `reason` unless the VM is in one of `states`. */
const requireState =
  (states: readonly VmState[], reason: string) =>
  ({ status: { state } }: Vm): string | null =>
    states.includes(state) ? null : reason;

const STATE_CHECKS: Partial<Record<VmOperation, (vm: Vm) => string | null>> = {
  start: (vm) => {
    if (vm.status.imported?.isSourceOff === false) return 'Confirm first that the source of this imported VM is off.';
    return isOff(vm) ? null : 'The VM has already been started.';
  },
  stop: (vm) => (isOff(vm) ? 'The VM is not running.' : null),
  shutdown: requireState(['running', 'stalled'], 'The VM is not running.'),
  reboot: requireState(['running', 'stalled'], 'The VM is not running.'),
  reset: requireState(['running', 'stalled', 'paused', 'panicked'], 'The VM is not running.'),
  pause: requireState(['running', 'stalled'], 'The VM is not running.'),
  resume: requireState(['paused', 'out-of-space', 'io-error'], 'The VM is not paused.'),
  move: (vm) => (isOff(vm) ? null : 'Shut down the VM before moving it to another project.'),
  saveImage: (vm) => (isOff(vm) ? null : 'Shut down the VM before saving it as an image.'),
};

/** These operations change the spec. They replace a pending change, and an offline node applies them later. */
const SPEC_OPERATIONS: readonly VmOperation[] = ['start', 'shutdown', 'stop', 'edit', 'rename'];

/** Returns the reason why the operation is not possible on the VM now, or null if it is possible. */
export const getBlockedReason = (vm: Vm, operation: VmOperation): string | null => {
  if (operation === 'delete' && vm.spec.deletionProtection)
    return 'The VM is protected from deletion. Remove the protection first.';
  // A VM can be powered off even while another job is running.
  if (vm.status.task !== null && operation !== 'stop')
    return `The VM is busy (${describeRunningJob(vm.status.task.kind).toLowerCase()}). Wait for the job to finish, or cancel it.`;
  if (vm.status.state === 'missing') return operation === 'delete' ? null : 'No host has this VM.';
  if (vm.status.state === 'creating') return operation === 'delete' ? null : 'The VM has not been created yet.';
  const changesSpec = SPEC_OPERATIONS.includes(operation);
  const unmet = findUnmetSpec(vm.status);
  // A power-off also withdraws a start that is pending, or that has failed and is retried.
  if (unmet !== null && operation === 'stop') return null;
  if (unmet !== null && !unmet.isFailed && !changesSpec && operation !== 'delete')
    return `The VM is busy (${unmet.summary}). Wait until the change is applied.`;
  if (changesSpec ? vm.status.state === 'unknown' : isUnreported(vm))
    return operation === 'delete' || (operation === 'stop' && vm.spec.ha)
      ? null
      : `Host ${vm.status.node} is not reporting the state of this VM.`;
  return STATE_CHECKS[operation]?.(vm) ?? null;
};
