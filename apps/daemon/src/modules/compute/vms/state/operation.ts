/**
 * Helpers for the operations on an existing VM (`power.ts`, `edit.ts`, `snapshots.ts` and `delete.ts`). Each operation
 * has an API method that validates the request and records a task, and a job handler that performs the task.
 */
import type { VmTask } from '@quorate/core/api/vms';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/compute/task-kinds';
import type { VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import type { StoredVm, VmRecord } from '../../definitions/vm';
import type { VmsDeps } from './deps';
import {
  type RequestContext,
  requireIdle,
  requireNoActiveJob,
  startTask,
  type TaskContext,
  type TaskPlan,
  throwVmNotFound,
} from './tasks';

/** The input of an operation, which contains at least the name of the VM. */
export type Named = { readonly name: string };
/** The task that an operation records. If `record` is absent, the task is added to the current record. */
export type Plan = Omit<TaskPlan, 'records'> & { readonly record?: VmRecord };

/**
 * Checks that a request may change a VM now. A forced stop may replace an interruptible task. With `replacesChange`,
 * the request does not wait for a pending start, stop or edit.
 *
 * @throws AppError `VM_BUSY`.
 */
export const requireAvailable = async (
  deps: VmsDeps,
  {
    record,
    input,
    replacesChange,
  }: { readonly record: VmRecord; readonly input: Named; readonly replacesChange: boolean },
  signal: AbortSignal,
): Promise<void> => {
  const isForced = 'force' in input && input.force === true;
  if (isForced && hasTaskTrait(record.task?.kind, 'interruptible')) return;
  await (replacesChange ? requireNoActiveJob : requireIdle)(deps, record, signal);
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
    const planTask = async (found: StoredVm | null): Promise<TaskPlan> => {
      const { value, modRevision } = found ?? throwVmNotFound(input.name);
      const replacesChange = hasTaskTrait(kind, 'stopsVm');
      await requireAvailable(deps, { record: value, input, replacesChange }, context.signal);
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
