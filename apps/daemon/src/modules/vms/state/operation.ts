/**
 * Helpers for the operations on an existing VM (`power.ts`, `edit.ts`, `snapshots.ts` and `delete.ts`). Each operation
 * has an API method that validates the request and records a task, and a job handler that performs the task.
 */

import type { UpdateMetadata } from '@quorate/core/api/resources';
import { type VmTask, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/vms/task-kinds';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { requireSameIdentity, requireUnchanged } from '../../resources/api/writer';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import {
  getPendingJob,
  isJobActive,
  type RequestContext,
  requireIdle,
  requireNoActiveJob,
  startTask,
  type TaskContext,
  type TaskPlan,
  throwVmNotFound,
} from './tasks';
import { canAbandonJob, cancelWaitingTask, isWaitingTask } from './waiting-task';

/** The input of an operation. An update has its preconditions in `metadata`, and a deletion in `resourceVersion`. */
export type Named = {
  readonly name: string;
  readonly metadata?: UpdateMetadata | undefined;
  readonly resourceVersion?: string | undefined;
  readonly expectedId?: string | undefined;
};
/** The task that an operation records. If `record` is absent, the task is added to the current record. */
export type Plan = Omit<TaskPlan, 'records'> & { readonly record?: VmRecord };

type AvailabilityCheck = {
  readonly vm: VmResource;
  readonly input: Named;
  readonly replacesChange: boolean;
  readonly isDeletion?: boolean;
};

/**
 * Checks that a request may change a VM now. A forced stop may replace an interruptible task. With `replacesChange`,
 * the request does not wait for a pending start, stop or edit. The caller must first rule out a retry of an applied
 * request, because that request has changed the VM's version.
 *
 * @throws AppError `NOT_FOUND` for another ID than `expectedId`, `CONFLICT` for an outdated version, `INVALID_INPUT`
 *   for another name in `metadata`, or `VM_BUSY`.
 */
export const requireAvailable = async (
  deps: VmsDeps,
  { vm, input, replacesChange, isDeletion = false }: AvailabilityCheck,
  signal: AbortSignal,
): Promise<void> => {
  const record = vm.value;
  if (input.expectedId !== undefined && input.expectedId !== record.spec.id)
    throw new AppError('NOT_FOUND', {
      message: `VM ${vm.name} was renamed, moved or deleted, and another VM has its name now`,
      hint: advice`Nothing was changed. Find the intended VM with ${step('list-vms')}.`,
    });
  requireUnchanged(vmKind, vm, input.metadata ?? { resourceVersion: input.resourceVersion });
  requireSameIdentity(vm, input.metadata);
  const isForced = 'force' in input && input.force === true;
  if (isForced && hasTaskTrait(record.task?.kind, 'interruptible')) return;
  const job = isForced && replacesChange ? await getPendingJob(deps, record, signal) : null;
  if (isWaitingTask(deps, job)) await cancelWaitingTask(deps, job, signal);
  if (isForced && (await outlastsForcedStop(deps, record, signal))) return;
  await (replacesChange ? requireNoActiveJob : requireIdle)(deps, record, signal).catch(async (error: unknown) => {
    if (!(await replacesStuckJob(deps, { record, isDeletion }, signal))) throw error;
  });
};

/** A job that never ends must not prevent a deletion, and must not tie an HA VM to a lost node. */
const replacesStuckJob = async (
  deps: VmsDeps,
  { record, isDeletion }: { readonly record: VmRecord; readonly isDeletion: boolean },
  signal: AbortSignal,
): Promise<boolean> => {
  const job = await getPendingJob(deps, record, signal);
  if (!isJobActive(job) || !canAbandonJob(job)) return false;
  if (isDeletion) return true;
  return record.spec.ha && !(await deps.nodes(signal)).some(({ name, isAlive }) => name === record.node && isAlive);
};

/**
 * Returns true if the VM's job continues after a forced stop. A user cannot cancel that job, so it must not keep a
 * guest from being powered off.
 */
export const outlastsForcedStop = async (deps: VmsDeps, record: VmRecord, signal: AbortSignal): Promise<boolean> => {
  if (!hasTaskTrait(record.task?.kind, 'survivesPowerOff')) return false;
  const job = await getPendingJob(deps, record, signal);
  return isJobActive(job) && !job.isCancelable;
};

/** Throws `VM_STATE` for a VM that waits for a site restore, because a change would define it without its volumes. */
export const requireNotLost = ({ lost, spec }: VmRecord): void => {
  if (lost === undefined) return;
  throw new AppError('VM_STATE', {
    message: `VM ${spec.name} was lost with its host and has not been restored yet`,
    hint: advice`Run ${step('restore-site')}.`,
  });
};

/**
 * Returns `defineOperation`, which builds an API method that records a task if the VM is idle. A forced stop may
 * replace an interruptible task. The method returns once its task is recorded, and throws `NOT_FOUND` for an unknown VM
 * or `VM_BUSY` while another job works on the VM.
 */
export const createOperationFactory =
  (deps: VmsDeps) =>
  <Input extends Named>(
    kind: TaskKindName,
    plan: (record: VmRecord, input: Input, signal: AbortSignal) => Promise<Plan> | Plan = () => ({}),
  ) =>
  (input: Input, context: RequestContext): Promise<VmTask> => {
    const planTask = async (found: VmResource | null): Promise<TaskPlan> => {
      const vm = found ?? throwVmNotFound(input.name);
      const { value, modRevision } = vm;
      const replacesChange = hasTaskTrait(kind, 'stopsVm');
      await requireAvailable(deps, { vm, input, replacesChange, isDeletion: kind === 'vm.delete' }, context.signal);
      const { record = value, ...rest } = await plan(value, input, context.signal);
      return { ...rest, records: [{ value: record, modRevision }] };
    };
    return startTask(deps, { name: input.name, kind, plan: planTask }, context);
  };

/**
 * Sends a spec to the node and returns the matching record update. The node is updated first, so its spec is never
 * older than the record.
 */
export const defineOnNode = async (task: TaskContext, spec: VmSpec) => {
  await task.call(vmCalls.define, { ...task.fenced, spec });
  return (record: VmRecord): VmRecord => ({ ...record, spec });
};
