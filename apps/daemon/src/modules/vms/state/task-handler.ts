/**
 * Runs and undoes VM tasks. Every task has one commit point, which its handler passes with `commit`. See "Commit
 * points" in ../DESIGN.md.
 */

import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/vms/task-kinds';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import * as z from 'zod';
import type { CommittingRun, JobRun, UndoRun } from '../../jobs/job-kind';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import type { TaskPayload } from '../../resources/vm-job';
import { getOpenChange, isFailingOver, withoutOpenChange } from './change-state';
import type { VmsDeps } from './deps';
import {
  createTaskContext,
  failingOverError,
  markTaskDone,
  type ProgressUpdate,
  storeStatus,
  supersededError,
  type TaskContext,
  updateTaskRecord,
} from './tasks';

type RecordChange = (record: VmRecord) => VmRecord;

export type CommittingTask = TaskContext & {
  readonly run: CommittingRun;
  /** True if an earlier attempt has committed. `record` then includes what that commit wrote. */
  readonly isResumed: boolean;
  /**
   * Passes the commit point, in one transaction with the change of the record and of the progress. Does nothing if the
   * job has committed. Throws the errors of `updateTaskRecord`, and `CANCELLED`.
   */
  readonly commit: (change?: RecordChange, progress?: ProgressUpdate) => Promise<void>;
};
export type UndoTask = TaskContext & { readonly run: UndoRun };

/**
 * A handler's result: an update that is applied when the task is marked as done, undefined for no update, `removed` if
 * the task no longer owns a record under its name, or `done` if the handler has marked the task as done.
 */
type Outcome = RecordChange | 'removed' | 'done' | undefined;

export type TaskDefinition<Shape extends z.ZodRawShape> = {
  readonly kind: TaskKindName;
  /** The zod shape of the payload, without the fields that identify the VM. */
  readonly shape: Shape;
  /** Performs the task. It must be safe to repeat from the start. */
  readonly work: (payload: z.output<z.ZodObject<Shape>>, task: CommittingTask) => Promise<Outcome>;
  /**
   * Removes what `work` may have left outside the VM's record. The fields that the request has changed are restored
   * afterward. The payload's secrets are redacted.
   */
  readonly undo?: (payload: TaskPayload, task: UndoTask) => Promise<Exclude<Outcome, 'done'>>;
};
export type TaskHandler = {
  readonly kind: TaskKindName;
  readonly shape: z.ZodRawShape;
  readonly run: (payload: TaskPayload, run: CommittingRun) => Promise<void>;
  readonly undo: (payload: TaskPayload, run: UndoRun) => Promise<void>;
};

/** After these errors, the node may have applied the call in this attempt or an earlier one, or may still do so. */
const UNKNOWN_OUTCOME_CODES = [
  ...['NODE_UNREACHABLE', 'TIMEOUT', 'CANCELLED', 'JOB_LEASE_LOST', 'STOPPING'],
  ...['NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE'],
];

/**
 * Builds the job handler for a task kind. The handler checks that the job still owns the VM, runs `work`, stores the
 * VM's status, and marks the task as done.
 */
export const defineTaskHandler = <Shape extends z.ZodRawShape>(
  deps: VmsDeps,
  { kind, shape, work, undo }: TaskDefinition<Shape>,
): TaskHandler => ({
  kind,
  shape,
  run: async (payload, run) => {
    const { name } = payload;
    const record = await readTaskRecord(deps, name, run);
    if (kind === 'vm.delete' && record?.spec.id !== payload.vmId) return;
    if (record?.task?.jobId !== run.id) return endSupersededJob(name, run);
    if (record.task.isDone) return;
    // A user has retried a job that failed after its commit point.
    if (record.task.isCommitted) await run.commit();
    if (record.spec.ha && !hasTaskTrait(kind, 'opensNoDisk'))
      await deps.claims.requirePreviousClaimsExpired(name, run.signal);
    const task = createCommittingTask(deps, record, run);
    const outcome = await work(z.object(shape).parse(payload), task).catch(async (error: unknown) => {
      // A failed task can also have changed the VM's state.
      if (!run.signal.aborted) await storeStatus(deps, { name }, run.signal).catch(() => undefined);
      throw error;
    });
    if (outcome === 'removed' || outcome === 'done') return;
    await storeStatus(deps, { name, finishedJobId: run.id }, run.signal);
    await updateTaskRecord(deps, { name, run }, (current) => markTaskDone(outcome?.(current) ?? current));
  },
  undo: async (payload, run) => {
    const record = await readTaskRecord(deps, payload.name, run);
    const { task } = record ?? {};
    if (record === undefined || task?.jobId !== run.id || task.isDone || task.generation !== deps.generation) return;
    // The effects of a job that a user has retried after its commit point stay.
    const keepsEffects = task.isCommitted === true && run.cause !== 'rejected';
    const outcome = keepsEffects ? undefined : await undo?.(payload, { ...createTaskContext(deps, record, run), run });
    if (outcome === 'removed') return;
    if (run.hasRun) await storeStatus(deps, { name: payload.name }, run.signal);
    await releaseVm(deps, { record, run, keepsEffects }, outcome);
  },
});

/**
 * Reads the record under the name of the request. The name is enough: a rename waits for an active job, and then
 * removes the task, like every other change.
 *
 * @throws AppError `VM_BUSY` while a failover that has interrupted the job restarts the VM.
 */
const readTaskRecord = async (deps: VmsDeps, name: string, run: JobRun): Promise<VmRecord | undefined> => {
  const record = (await deps.store.get(name, run.signal))?.value;
  if (record?.task?.jobId === run.id && isFailingOver(record)) throw failingOverError(name);
  if (record?.task?.interrupted?.jobId !== run.id || record.task.generation !== deps.generation) return record;
  // The failover job of version 0.6.0 keeps this task if that job fails.
  const { jobId, interrupted } = record.task;
  if (!(await deps.queue.jobFactory.isFinished(jobId, run.signal))) throw failingOverError(name);
  const takeOver = (found: VmResource | null) =>
    found?.value.task?.jobId === jobId ? { record: { ...found.value, task: interrupted } } : null;
  return (await deps.store.modify(name, takeOver, { signal: run.signal }))?.value;
};

export const endSupersededJob = (name: string, run: CommittingRun): never => {
  run.allowFailure('keep');
  if (!run.isCommitted()) throw supersededError(name);
  throw withOutcome('the operation had passed its commit point and may have taken effect', supersededError(name));
};

const createCommittingTask = (deps: VmsDeps, record: VmRecord, run: CommittingRun): CommittingTask => ({
  ...createTaskContext(deps, record, run),
  run,
  isResumed: record.task?.isCommitted === true,
  commit: async (change = (current) => current, progress) => {
    if (run.isCommitted()) return;
    const write = { name: record.spec.name, run, progress, apply: run.commit };
    await updateTaskRecord(deps, write, (current) => markTaskCommitted(change(current)));
  },
});

/** Returns the record as the commit of its task writes it. A task that sets the power state ends an open change. */
export const markTaskCommitted = (record: VmRecord): VmRecord => ({
  ...(hasTaskTrait(record.task?.kind, 'setsPowerState') ? withoutOpenChange(record) : record),
  task: record.task && { ...record.task, isCommitted: true },
});

/** Restores what the request has written to the record, and releases the task's allocations. */
const releaseVm = async (
  deps: VmsDeps,
  { record, run, keepsEffects }: { readonly record: VmRecord; readonly run: UndoRun; readonly keepsEffects: boolean },
  change: RecordChange | undefined,
): Promise<void> => {
  const before = keepsEffects ? undefined : record.task?.before;
  const isNodeKnown = before !== undefined && (await deps.nodes(run.signal)).some(({ name }) => name === before.node);
  const plan = (found: VmResource | null) => {
    if (found?.value.task?.jobId !== run.id) return null;
    const { jobId, kind, requestId, generation, interrupted } = found.value.task;
    const restored = before === undefined ? found.value : restoreFields(found.value, before, isNodeKnown);
    // The task of a failed job stays, so that the VM shows the failure, unless it would hold back a change.
    const isKept = run.cause !== 'canceled' && getOpenChange(restored) === null;
    const failed = { jobId, kind, requestId, generation, isDone: false, isCommitted: keepsEffects };
    return { record: { ...(change?.(restored) ?? restored), task: interrupted ?? (isKept ? failed : null) } };
  };
  await deps.store.modify(record.spec.name, plan, { signal: run.signal });
};

const restoreFields = (
  record: VmRecord,
  { node, spec, desired, restartsMs, isStranded, givenUpReason }: NonNullable<NonNullable<VmRecord['task']>['before']>,
  isNodeKnown: boolean,
): VmRecord => ({
  ...record,
  ...{ desired, restartsMs, isStranded, givenUpReason },
  spec: spec ?? record.spec,
  node: isNodeKnown ? node : record.node,
});

/** Throws `NODE_UNREACHABLE` unless the VM's node responds. */
export const requireReachable = ({ call, fenced: { id } }: TaskContext) => call(vmCalls.specs, { id });

/** Like `commit`, for a task whose next step is a call of its node. A job that waits for the node stays cancelable. */
export const commitIfReachable = async (task: CommittingTask, change?: RecordChange): Promise<void> => {
  if (task.run.isCommitted()) return;
  await requireReachable(task);
  await task.commit(change);
};

/** Returns true if the node has not applied a call, or has applied it as far as its error says. */
export const isRejection = ({ run }: CommittingTask, error: unknown): boolean =>
  !run.signal.aborted && !UNKNOWN_OUTCOME_CODES.includes(toAppError(error).code);

/** Returns the error with a message that starts with the state in which the failure leaves the VM. */
export const withOutcome = (outcome: string, error: unknown): AppError => {
  const { code, message, hint, steps, data, cause } = toAppError(error);
  return new AppError(code, { message: `${outcome}: ${message}`, hint, steps, data, cause });
};

type Rejection = {
  /** `undo` if a rejected call has no effect, and `keep` if earlier steps stay in effect. */
  readonly then: 'keep' | 'undo';
  /** What stays in effect, as the start of the error message. */
  readonly outcome?: string;
};

/** Awaits a step after the commit point. The job may fail if the node rejects the step, and is otherwise retried. */
export const failIfRejected = <T>(task: CommittingTask, { then, outcome }: Rejection, step: Promise<T>): Promise<T> =>
  step.catch((error: unknown) => {
    // An earlier attempt may have changed a pool that is lost now, so an undo could not restore the earlier state.
    const mayHaveEffect = then === 'undo' && task.isResumed && isAppError(error, 'POOL_UNUSABLE');
    if (!isRejection(task, error) || mayHaveEffect) throw error;
    task.run.allowFailure(then);
    throw outcome === undefined ? error : withOutcome(outcome, error);
  });

/**
 * Runs a step before the commit point that creates something on the node. `hasChangedNode` then tells the undo whether
 * it needs the node, so that a job that never reached its node can be canceled while the node is down.
 */
export const changeNode = async <T>(task: CommittingTask, step: () => Promise<T>): Promise<T> => {
  if (await hasChangedNode(task)) return step();
  await requireReachable(task);
  await task.updateProgress(() => ({ step: 'changing-node' }));
  return step().catch(async (error: unknown) => {
    if (isRejection(task, error)) await task.updateProgress(() => null);
    throw error;
  });
};

export const hasChangedNode = async (task: TaskContext): Promise<boolean> =>
  (await task.readProgress())?.step === 'changing-node';
