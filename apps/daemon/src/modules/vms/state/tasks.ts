/**
 * Starts VM tasks, which `task-handler.ts` runs.
 * A task is the one job that may currently change a VM. The job is enqueued in the same
 * transaction as the VM record that names it. Its handler does nothing unless the record still names the job, and the
 * node uses fencing tokens to reject superseded attempts.
 */

import type { Job } from '@quorate/core/api/jobs';
import { type VmTask, VmTaskSchema, vmKind } from '@quorate/core/api/vms';
import type { Warning } from '@quorate/core/api/warnings';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { NodeCall } from '@quorate/core/nodes/link';
import { getVmUsage } from '@quorate/core/projects/project-limits';
import { advice, step } from '@quorate/core/steps/advice';
import { requireRestoreComplete } from '@quorate/core/vm-backups/instant-restore';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/vms/task-kinds';
import type { VmSpec } from '@quorate/core/vms/vm';
import type * as z from 'zod';
import { requireConsent } from '../../../platform/consent/consent';
import { type AuditedMutationContext, commit, type Effects, joinTxns, type Txn } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { listPlannedUse } from '../../resources/admission/pool-use';
import { notFoundError } from '../../resources/api/writer';
import {
  type PoolUse,
  RequestedFieldsSchema,
  requireHostNotReplaced,
  type StoredVm,
  type VmRecord,
  type VmResource,
} from '../../resources/definitions/vm';
import type { Progress } from '../../resources/definitions/vm-operation';
import { buildTaskJob } from '../../resources/vm-job';
import { admitVm, requireAllowedOnHold } from './admission';
import { getOpenChange, isFailingOver } from './change-state';
import type { VmsDeps } from './deps';
import { toAuditedVm, toAuditSubject } from './describe';
import { withSignedRecord } from './signed-records';
import { requireNoShutdown } from './start-order';

/** The tasks whose plans use the allocation guard. They take turns, because only one concurrent plan could commit. */
const GUARDED_KINDS: readonly TaskKindName[] = [
  'vm.create',
  'vm.clone',
  'vm.restore',
  'vm.recover',
  'vm.import',
  'vm.replace',
  'vm.edit',
  'vm.resize',
  'vm.add-disk',
  'vm.replace-disk',
  'vm.snapshot',
  'vm.start',
  'vm.migrate',
];

/** Reads a VM's record. Throws `NOT_FOUND`. */
export const findVm = async (
  { store }: Pick<VmsDeps, 'store'>,
  name: string,
  signal: AbortSignal,
): Promise<VmResource> => (await store.get(name, signal)) ?? throwVmNotFound(name);

export const throwVmNotFound = (name: string): never => {
  throw notFoundError(vmKind, name);
};

/** Returns the job of the VM's unfinished task, or null if the task is done or the job no longer exists. */
export const getPendingJob = (
  { queue }: Pick<VmsDeps, 'queue'>,
  { task }: VmRecord,
  signal: AbortSignal,
): Promise<Job | null> =>
  task === null || task.isDone
    ? Promise.resolve(null)
    : queue.jobs
        .show(task.jobId, signal)
        .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));

/** Returns true if the job exists and has not reached a final phase. */
export const isJobActive = (job: Job | null): job is Job => job !== null && !isJobSettled(job.phase);

/** Throws `VM_BUSY` if an active job is working on the VM. */
export const requireNoActiveJob = async (
  deps: Pick<VmsDeps, 'queue'>,
  record: VmRecord,
  signal: AbortSignal,
): Promise<void> => {
  const job = await getPendingJob(deps, record, signal);
  if (!isJobActive(job)) return;
  throw new AppError('VM_BUSY', {
    message: `VM ${record.spec.name} is busy with job ${job.id} (${job.kind})`,
    hint: advice`Wait for the job with ${step('wait-for-job', job.id)}${job.isCancelable ? ', or cancel the job' : ''}.`,
    data: { jobId: job.id },
  });
};

/** Throws `VM_BUSY` if an active job is working on the VM, or if its node has not tried its latest change yet. */
export const requireIdle = async (
  deps: Pick<VmsDeps, 'queue'>,
  record: VmRecord,
  signal: AbortSignal,
): Promise<void> => {
  await requireNoActiveJob(deps, record, signal);
  if (getOpenChange(record)?.state !== 'pending') return;
  const { name } = record.spec;
  throw new AppError('VM_BUSY', {
    message: `VM ${name} is busy, because host ${record.node} has not applied its latest start, stop or edit yet`,
    hint: advice`Check the progress with ${step('show-vm', name)}, and retry when the change has been applied.`,
  });
};

/** The records and the payload that are written when a task starts. */
export type TaskPlan = {
  /**
   * The VM's new record, followed by the records of other VMs that the job locks. Each has the revision that was read,
   * or 0 for a new record.
   */
  readonly records: readonly [StoredVm, ...StoredVm[]];
  readonly payload?: Job['payload'];
  /** The VM in whose history the job appears. Default: the VM of the first record. */
  readonly subject?: VmSpec;
  /** The payload fields that are hidden from users. */
  readonly secrets?: string[];
  /** Problems that the response reports to the caller. */
  readonly warnings?: Warning[];
  /** What the caller must accept. */
  readonly effects?: Effects;
  /** The guard of the inventory that the plan is based on. It is required if the task allocates a shared resource. */
  readonly allocationGuard?: Txn;
  /** The spec that the job will record, if it adds disk space. That space is reserved when the task starts. */
  readonly plannedSpec?: VmSpec;
  /** What the VM can occupy in pools during the job. Default: what `plannedSpec` requires. */
  readonly reservedPoolUse?: PoolUse[] | undefined;
  /** The node on which the VM's memory is also allocated from the start of the task. */
  readonly targetNode?: string;
  /** The first step of the operation, if it must be stored before the job runs. */
  readonly progress?: Progress | undefined;
  /** The values for the request's audit entry, from `toAuditedVm`. */
  readonly audited?: { readonly before: object | null; readonly after: object | null };
};
type TaskRequest = {
  readonly name: string;
  readonly kind: TaskKindName;
  /**
   * Plans the task from the current record, and throws to reject the request. It runs again after a concurrent change.
   */
  readonly plan: (found: VmResource | null) => Promise<TaskPlan>;
};

/** The origin of a request: an API caller, or Quorate itself, which has no idempotency context and no audit entry. */
export type RequestContext = Pick<AuditedMutationContext, 'actor' | 'signal'> &
  Partial<AuditedMutationContext> & {
    /** Set by a drain, whose jobs must not wait for the slots of the VM's project. */
    readonly isClusterRequest?: true;
  };

/**
 * Writes the VM's record and enqueues its job in one transaction. If the record already names the job of the same
 * request, that job is returned, so a request can be retried on any replica.
 *
 * @throws The errors of `plan`, and those of an etcd write.
 */
export const startTask = (deps: VmsDeps, request: TaskRequest, context: RequestContext): Promise<VmTask> =>
  takeTurn(deps, { kind: request.kind, write: () => writeTask(deps, request, context) }, context);

/** Returns the ID that all retries of a request share, or an empty string for a request of Quorate itself. */
export const getRequestId = (name: string, { idempotency }: RequestContext): string =>
  idempotency?.seed(`task of ${name}`).toString('hex', 0, 8) ?? '';

/**
 * Returns the receipt of a request, which identifies a retry after the VM's record no longer names the request. A
 * request without an idempotency key has no receipt, and the lists are then empty.
 */
export const openReceipt = <Result extends object>(
  { name, kind, schema }: { readonly name: string; readonly kind: string; readonly schema: z.ZodType<Result> },
  { idempotency, signal }: RequestContext,
) => {
  const { receipts } = idempotency ?? {};
  const id = idempotency?.seed(`receipt of ${kind} for ${name}`).toString('hex', 0, 16) ?? '';
  return {
    find: async (): Promise<Result | undefined> => schema.optional().parse(await receipts?.find(id, signal)),
    absent: () => (receipts ? [receipts.absent(id)] : []),
    put: (result: Result) => (receipts ? [receipts.put(id, result)] : []),
  };
};

/** Returns true if an earlier attempt of this request has started the task. Throws the errors of an etcd read. */
export const hasStartedTask = async (task: Omit<TaskRequest, 'plan'>, context: RequestContext): Promise<boolean> =>
  (await openReceipt({ ...task, schema: VmTaskSchema }, context).find()) !== undefined;

/**
 * Runs `write`, which plans and commits a request once, until it no longer returns `retry`. A request that uses the
 * allocation guard waits for its turn before each attempt. Retries outside the queue would cause further conflicts.
 */
export const takeTurn = async <T>(
  { allocations }: Pick<VmsDeps, 'allocations'>,
  { kind, write }: { readonly kind: TaskKindName; readonly write: () => Promise<T | 'retry'> },
  { actor, idempotency, signal }: Pick<RequestContext, 'idempotency' | 'signal'> & Partial<RequestContext>,
): Promise<T> => {
  // Quorate's own requests do not wait for those of users.
  const turn = { caller: actor?.name, isUrgent: idempotency === undefined, signal };
  for (;;) {
    const result = await (GUARDED_KINDS.includes(kind) ? allocations.enqueue(write, turn) : write());
    if (result !== 'retry') return result;
  }
};

const writeTask = async (
  deps: VmsDeps,
  { name, kind, plan }: TaskRequest,
  context: RequestContext,
): Promise<VmTask | 'retry'> => {
  const { actor, idempotency, isClusterRequest, signal } = context;
  const { generation, store } = deps;
  const requestId = getRequestId(name, context);
  const found = await store.get(name, signal);
  if (requestId !== '' && found?.value.task?.requestId === requestId) {
    if (kind === 'vm.create' || kind === 'vm.replace' || kind === 'vm.edit')
      context.audit?.change({ after: toAuditedVm(found.value) });
    context.audit?.change(toAuditSubject(found.value.spec, found.value.task.jobId));
    if (kind === 'vm.delete') context.audit?.change({ after: null });
    return { name, node: found.value.node, jobId: found.value.task.jobId };
  }
  const receipt = openReceipt({ name, kind, schema: VmTaskSchema }, context);
  const earlier = await receipt.find();
  if (earlier !== undefined) return earlier;
  await requireNoShutdown(deps, kind, signal);
  await requireAllowedOnHold(deps, null, signal);
  if (found !== null && kind !== 'vm.recover' && kind !== 'vm.delete') requireHostNotReplaced(found.value);
  if (found !== null && hasTaskTrait(kind, 'needsCompleteDisks')) requireRestoreComplete(found.value.spec);
  const planned = await plan(found);
  const { records, payload, secrets, warnings, allocationGuard, plannedSpec, targetNode, progress } = planned;
  const [{ value: after }, ...locked] = records;
  await requireAllowedOnHold(deps, { before: found?.value, after, targetNode }, signal);
  // A site restore recreates a VM that the project already has, in whichever pool is left.
  const before = kind === 'vm.recover' ? after : found?.value;
  const reservedPoolUse = planned.reservedPoolUse ?? (plannedSpec && listPlannedUse(after, plannedSpec));
  const write = { before, after, plannedSpec, reservedPoolUse, allocationGuard };
  const { record, guard: admission } = await admitVm(deps, write, signal);
  const guard = joinTxns(admission, await requireConsent(context, planned.effects ?? {}));
  context.audit?.change({ ...(planned.audited ?? toAuditedPlan(found?.value, plannedSpec)) });
  const reserved = { reservedDiskBytes: plannedSpec && getVmUsage(plannedSpec).diskBytes, reservedPoolUse };
  const jobPayload = { ...payload, ...(isClusterRequest && { isClusterRequest }) };
  const job = { ...buildTaskJob(kind, planned.subject ?? record.spec, jobPayload), secrets };
  const { enqueue } = await deps.queue.jobFactory.prepare(job, actor.name);
  const unchanged = records.map(({ value, modRevision }) => store.unchanged(value.spec.name, modRevision));
  const previous = found === null ? undefined : describePrevious(found.value, record);
  const jobId = await enqueue({
    ignoresBudget: idempotency === undefined,
    compares: [...unchanged, ...guard.compares, ...receipt.absent()],
    ops: (id) => {
      const task = { jobId: id, kind, isDone: false, requestId, generation, ...reserved, targetNode };
      const puts = [record, ...locked.map(({ value }) => value)].map((value) =>
        store.put({ ...value, unconfirmedAbove: undefined, task: { ...task, before: previous } }),
      );
      const firstStep = progress ? [store.operations.write({ vmId: record.spec.id, jobId: id }, progress)] : [];
      return [...puts, ...firstStep, ...guard.then, ...receipt.put({ name, node: after.node, jobId: id })];
    },
  });
  if (jobId === null) return 'retry';
  context.audit?.change(toAuditSubject(planned.subject ?? record.spec, jobId));
  return { name, node: records[0].value.node, jobId, ...(warnings?.length ? { warnings } : {}) };
};

/** Returns the audited values of a job that records a new spec for an existing VM, such as a resize. */
const toAuditedPlan = (record: VmRecord | undefined, spec: VmSpec | undefined) =>
  record && spec && { before: toAuditedVm(record), after: toAuditedVm({ ...record, spec }) };

/** Returns the values that an undo must restore, or undefined if the request has changed none of them. */
const describePrevious = (before: VmRecord, after: VmRecord) => {
  const pick = (record: VmRecord) => RequestedFieldsSchema.parse({ ...record, spec: undefined });
  if (before.spec !== after.spec) return { ...pick(before), spec: before.spec };
  return JSON.stringify(pick(before)) === JSON.stringify(pick(after)) ? undefined : pick(before);
};

export type TaskContext = {
  /** The VM's record at the start of this attempt. */
  readonly record: VmRecord;
  readonly run: JobRun;
  /** The VM's ID and the attempt's fencing token, for use in node calls. */
  readonly fenced: { readonly id: string; readonly fence: string };
  /** Calls the VM's node. `step` names a long operation, which continues on the node even if this replica dies. */
  readonly call: <I extends z.ZodType, O extends z.ZodType>(
    call: NodeCall<I, O>,
    input: z.input<I>,
    step?: string,
  ) => Promise<z.output<O>>;
  /** Reads the progress that any attempt of this job has stored, or null if there is none. */
  readonly readProgress: () => Promise<Progress | null>;
  /** Updates the progress, and applies `change` to the VM's record in the same transaction. See `updateTaskRecord`. */
  readonly updateProgress: (update: ProgressUpdate, change?: (record: VmRecord) => VmRecord) => Promise<void>;
};
/** Returns the progress to store, or null to store none. It runs again after a concurrent change. */
export type ProgressUpdate = (current: Progress | null) => Progress | null;
type TaskWrite = {
  readonly name: string;
  readonly run: JobRun;
  readonly plannedSpec?: VmSpec;
  readonly progress?: ProgressUpdate | undefined;
  /** Applies the transaction, and returns false after a conflict. A commit passes the job's `commit`. */
  readonly apply?: (txn: Txn) => Promise<boolean>;
};

/**
 * Updates a VM's record if it still names this job.
 *
 * @throws AppError `JOB_LEASE_LOST` if another job has taken over the VM, `VM_BUSY` during a failover, or `QUOTA_EXCEEDED`.
 */
export const updateTaskRecord = async (
  deps: VmsDeps,
  { name, run, plannedSpec, progress, apply }: TaskWrite,
  change: (record: VmRecord) => VmRecord,
) => {
  const { store } = deps;
  for (;;) {
    const found = await store.get(name, run.signal);
    if (found?.value.task?.jobId !== run.id) throw supersededError(name);
    if (isFailingOver(found.value)) throw failingOverError(name);
    const write = { before: found.value, after: change(found.value), plannedSpec, checksOnlyQuota: true };
    const { record, guard } = await admitVm(deps, write, run.signal);
    const compares = [store.unchanged(name, found.modRevision), ...guard.compares];
    const then = [store.put(record), ...guard.then];
    if (progress !== undefined) {
      const id = { vmId: record.spec.id, jobId: run.id };
      const operation = await store.operations.get(id, run.signal);
      compares.push(store.operations.unchanged(id, operation?.modRevision ?? 0n));
      // `commit` checks the first write after a lost response, and the VM's record may keep its value.
      then.unshift(store.operations.write(operation?.value ?? id, progress(operation?.value.progress ?? null)));
    }
    const txn = { compares, then };
    if (apply ? await apply(txn) : (await commit(deps, txn, { signal: run.signal })).ok) return;
  }
};

/**
 * Reserves the space for the disks of `plannedSpec`. The request has normally done that, but an undo releases the
 * space, so a job that a user retries must reserve it again.
 *
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const reserveDiskSpace = async (deps: VmsDeps, { record, run }: TaskContext, plannedSpec: VmSpec) => {
  if (record.task?.reservedDiskBytes !== undefined) return;
  const reservedDiskBytes = getVmUsage(plannedSpec).diskBytes;
  await updateTaskRecord(deps, { name: plannedSpec.name, run, plannedSpec }, (current) => ({
    ...current,
    task: current.task && { ...current.task, reservedDiskBytes, reservedPoolUse: listPlannedUse(current, plannedSpec) },
  }));
};

/** Returns the record with its task done. */
export const markTaskDone = ({ task, ...record }: VmRecord): VmRecord => ({
  ...record,
  task: task && { ...task, isDone: true, before: undefined },
});

/** Stores the VM's current status, so that every replica shows the result of a task as soon as the task has ended. */
export const storeStatus = async (
  { statuses, store }: VmsDeps,
  { name, finishedJobId }: { readonly name: string; readonly finishedJobId?: string },
  signal: AbortSignal,
): Promise<void> => {
  // The record is read again, because a migration changes the VM's node.
  const record = (await store.get(name, signal))?.value;
  if (record !== undefined)
    await statuses.refreshIfReachable({ node: record.node, ids: [record.spec.id], finishedJobId }, signal);
};

export const createTaskContext = (deps: VmsDeps, record: VmRecord, run: JobRun): TaskContext => ({
  record,
  run,
  fenced: { id: record.spec.id, fence: run.fence },
  call: async (call, input, step) =>
    deps.links.call({ node: record.node, call }, await withSignedRecord(deps, { ...record, call, input }, run.signal), {
      signal: run.signal,
      onProgress: (progress) => run.progress(progress),
      ...(step === undefined ? {} : { operation: `${run.id}/${step}` }),
    }),
  readProgress: async () =>
    (await deps.store.operations.get({ vmId: record.spec.id, jobId: run.id }, run.signal))?.value.progress ?? null,
  updateProgress: (progress, change = (current) => current) =>
    updateTaskRecord(deps, { name: record.spec.name, run, progress }, change),
});

export const failingOverError = (name: string): AppError =>
  new AppError('VM_BUSY', { message: `waiting for high availability to restart VM ${name}`, data: { isFinal: false } });

/** Builds the error of a job whose VM now belongs to another job. */
export const supersededError = (name: string): AppError =>
  new AppError('JOB_LEASE_LOST', { message: `another job has taken over VM ${name}`, data: { isFinal: true } });
