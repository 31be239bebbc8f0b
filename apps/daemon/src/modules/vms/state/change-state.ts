/**
 * Pure functions about the latest start, stop or edit in a VM's record: whether the node still has to apply it, what
 * the node's report means for the record, and how users see its progress. See "Desired state" in DESIGN.md.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { Condition } from '@quorate/core/resources/metadata';
import { type ChangeResult, type DesiredPower, toChangeError } from '@quorate/core/vms/change-result';
import { hasTaskTrait, survivesFailover } from '@quorate/core/vms/task-kinds';
import { hasProcess } from '@quorate/core/vms/vm';
import type { SpecChange, VmRecord, VmReport, VmResource } from '../../resources/definitions/vm';

const isUnfinished = (change?: SpecChange): boolean => change?.state === 'pending' || change?.state === 'retrying';

/** Returns the change that the VM's node has not applied yet and will still try to apply, or null. */
export const getOpenChange = ({ change, desired }: VmRecord): SpecChange | null => {
  if (change === undefined || !isUnfinished(change)) return null;
  // Reconciliation and failover can give up on a start.
  return change.power?.state === 'running' && desired === 'stopped' ? null : change;
};

/** Returns the power state that the VM has once its open change is complete, or undefined for an edit or no change. */
export const getRequestedPowerState = (record: VmRecord): VmRecord['desired'] | undefined => {
  const power = getOpenChange(record)?.power;
  return power?.cause === 'reboot' ? 'running' : power?.state;
};

/** Returns true while failover's start is open. A task that survives the failover waits for that long. */
export const isFailingOver = (record: VmRecord): boolean => getOpenChange(record)?.power?.cause === 'failover';

/** Returns the error of a change that has failed, or null. A change that waits for its storage has not failed. */
export const findFailure = ({ state, error }: SpecChange): SpecChange['error'] =>
  state === 'retrying' && error?.isStorageWait ? null : error;

/** Returns true unless the VM belongs to an unfinished task. Some tasks survive a failover or a forced stop. */
export const mayApplyChange = (record: VmRecord): boolean => {
  const { task, change } = record;
  if (task?.isDone !== false) return true;
  if (isFailingOver(record)) return survivesFailover(task.kind);
  return change?.power?.state === 'stopped' && change.power.isForced && hasTaskTrait(task.kind, 'survivesPowerOff');
};

/** Builds a pending change. Without `power`, it keeps a start or a stop that is still open, with its request. */
export const buildChange = (
  { value: record, metadata }: VmResource,
  { id, power, request }: Pick<SpecChange, 'id' | 'request'> & { readonly power?: DesiredPower | undefined },
): SpecChange => {
  const open = getOpenChange(record);
  const intent = power === undefined && open?.power ? open : { power: power ?? null, request };
  const generation = metadata.generation + 1;
  return { id, generation, power: intent.power, request: intent.request, state: 'pending', error: null };
};

/** Returns the record with the start of a reboot whose stop is applied. Any other record is returned as it is. */
export const continueReboot = (record: VmRecord): VmRecord => {
  const { change } = record;
  if (change?.state !== 'applied' || change.power?.state !== 'stopped' || change.power.cause !== 'reboot')
    return record;
  const power = { state: 'running', cause: 'reboot' } as const;
  return { ...record, desired: 'running', change: { ...change, id: `${change.id}-start`, power, state: 'pending' } };
};

/** Returns the job that waits for the VM's pending reboot, or null. */
export const findRebootJob = (record: VmRecord): { readonly jobId: string; readonly kind: 'vm.reboot' } | null => {
  const { state, power, request } = getOpenChange(record) ?? {};
  const jobId = request?.jobId;
  return state === 'pending' && power?.cause === 'reboot' && jobId ? { jobId, kind: 'vm.reboot' } : null;
};

/** Returns the record without its unfinished change, for a job that decides whether the VM runs. */
export const withoutOpenChange = (record: VmRecord): VmRecord =>
  isUnfinished(record.change) ? { ...record, change: undefined } : record;

/** Returns the change of a restored record. An open change fails, because the VM may have changed since the backup. */
export const failRestoredChange = (record: VmRecord): SpecChange | undefined => {
  const { change } = record;
  if (change === undefined || !isUnfinished(change)) return change;
  const message = 'the cluster was restored or recovered after this change was requested; request the change again';
  return { ...change, state: 'failed', error: toChangeError(new AppError('CONFLICT', { message })) };
};

/** Returns the node's result for the open change, or null if the report has no result that the record lacks. */
export const findNewResult = (record: VmRecord, report: VmReport | null): ChangeResult | null => {
  const change = getOpenChange(record);
  const result = report?.node === record.node ? report.change : undefined;
  if (change === null || result?.id !== change.id) return null;
  // Messages are not compared, because they can differ in each attempt.
  const isSameError =
    result.error?.code === change.error?.code && result.error?.isStorageWait === change.error?.isStorageWait;
  return result.state === change.state && isSameError ? null : result;
};

/**
 * Returns the record with the result of its open change. A VM's memory stays allocated for as long as the VM has a
 * process or its start is retried.
 *
 * @param state - The VM's state after the attempt.
 */
export const withResult = (record: VmRecord, result: ChangeResult, state: VmReport['state']): VmRecord => {
  const change = getOpenChange(record);
  if (change === null) return record;
  const { power } = change;
  const updated = { ...record, change: { ...change, ...result } };
  if (power === null || result.state === 'retrying') return updated;
  // Failover restarts an HA VM whose start has failed.
  if (power.state === 'running' && record.spec.ha) return updated;
  if (power.state === 'stopped' && (power.isForced || result.state === 'applied'))
    return continueReboot({ ...updated, desired: 'stopped' });
  return { ...updated, desired: hasProcess(state) ? 'running' : 'stopped' };
};

type Progress = Omit<Condition, 'since' | 'type'>;
const APPLIED: Progress = { status: 'true', reason: 'Applied', message: 'The host has applied the spec.' };

/** Describes the progress of a change. `isNodeAlive` is false while the VM's node sends no heartbeats. */
export const describeChange = ({ node }: VmRecord, change: SpecChange, isNodeAlive: boolean): Progress => {
  const { state, power, error } = change;
  if (state === 'applied') return APPLIED;
  const failure = findFailure(change);
  if (failure !== null) return { status: 'false', reason: getFailureReason(change), message: failure.message };
  if (!isNodeAlive) {
    const message = `Host ${node} is not responding. The change is applied when the host returns.`;
    return { status: 'unknown', reason: 'NodeUnreachable', message };
  }
  if (error !== null) {
    const message = `Waiting for the storage to respond. The last attempt failed: ${error.message}`;
    return { status: 'unknown', reason: 'WaitingForStorage', message };
  }
  if (power?.state === 'stopped' && power.waitMs > 0)
    return { status: 'unknown', reason: 'ShuttingDown', message: 'Waiting for the guest to shut down.' };
  if (power === null) return { status: 'unknown', reason: 'Pending', message: `Host ${node} is applying the spec.` };
  const [reason, action] = power.state === 'running' ? ['Starting', 'starting'] : ['Stopping', 'powering off'];
  return { status: 'unknown', reason, message: `Host ${node} is ${action} the VM.` };
};

const getFailureReason = ({ power, error }: SpecChange): string => {
  if (power === null) return 'UpdateFailed';
  if (power.state === 'running') return 'StartFailed';
  return error?.code === 'VM_SHUTDOWN_TIMEOUT' ? 'ShutdownTimeout' : 'StopFailed';
};

/** Returns the `Converged` condition, or null while a job is unfinished, because the job has its own progress. */
export const toConvergedCondition = (record: VmRecord, isNodeAlive: boolean): Omit<Condition, 'since'> | null => {
  const { change, task, desired } = record;
  const type = 'Converged';
  if (task?.isDone === false) return null;
  const open = getOpenChange(record);
  if (open !== null) return { type, ...describeChange(record, open, isNodeAlive) };
  // A failure no longer matters after a later job, or once the guest has shut down after all.
  const hasStopped = change?.power?.state === 'stopped' && !change.power.isForced && desired === 'stopped';
  if (change?.state !== 'failed' || task !== null || hasStopped) return { type, ...APPLIED };
  return { type, ...describeChange(record, change, isNodeAlive) };
};
