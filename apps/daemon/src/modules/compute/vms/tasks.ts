/**
 * A *task* is the one job that may change a machine. It is written in one transaction with the machine's record, which names it; its handler does nothing
 * unless the record still does, and the node refuses an attempt that another has overtaken.
 */
import type { Job } from '@quorate/core/api/jobs';
import type { VmTask } from '@quorate/core/api/vms';
import type { NodeCall } from '@quorate/core/compute/link';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/compute/task-kinds';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { z } from 'zod';
import { type Change, commit, type Txn } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { machinesJob } from '../vm-job';
import { confirm, isConfirmed } from './confirm';
import type { VmsDeps } from './deps';
import type { VmRecord, VmRow } from './store';

/** Throws NOT_FOUND. */
export const findVm = async ({ store }: Pick<VmsDeps, 'store'>, name: string, signal: AbortSignal): Promise<VmRecord> =>
  (await store.get(name, signal)) ?? throwVmNotFound(name);

export const throwVmNotFound = (name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `VM ${name} does not exist`,
    hint: 'Run "quorate vm list" to list the VMs.',
    data: { name },
  });
};

/** The job of a task that has not done its work; null: it has, or is not kept any more. */
export const openJobOf = (
  { queue }: Pick<VmsDeps, 'queue'>,
  { task }: VmRow,
  signal: AbortSignal,
): Promise<Job | null> =>
  task === null || task.isDone
    ? Promise.resolve(null)
    : queue.jobs
        .show(task.jobId, signal)
        .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));

/** Whether it may still run by itself. */
export const isAlive = (job: Job | null): job is Job => job !== null && !isJobSettled(job.phase);

/** Throws VM_BUSY. */
export const requireIdle = async (deps: Pick<VmsDeps, 'queue'>, row: VmRow, signal: AbortSignal): Promise<void> => {
  const job = await openJobOf(deps, row, signal);
  if (!isAlive(job)) return;
  throw new AppError('VM_BUSY', {
    message: `VM ${row.spec.name} is busy with job ${job.id} (${job.kind})`,
    hint: `Wait for the job with "quorate job wait ${job.id}", or cancel the job.`,
    data: { jobId: job.id },
  });
};

/** What a task begins with. */
export type TaskPlan = {
  /** The machine as it is to be recorded now, then others that the job holds still; each with the revision that was read, 0 for a new one. */
  readonly records: readonly [VmRecord, ...VmRecord[]];
  readonly payload?: Job['payload'];
  /** Fields of it that nobody is shown. */
  readonly secrets?: string[];
  /** Of the look that it was decided on, where it takes something that others might take as well. */
  readonly turn?: Txn;
};
type TaskWish = {
  readonly name: string;
  readonly kind: TaskKindName;
  /** Decides on the record as it is, again whenever somebody else was faster; refuses by throwing. */
  readonly plan: (found: VmRecord | null) => Promise<TaskPlan>;
};

/** Who asks: a caller, or Quorate itself (no `once`). */
export type Asking = Pick<Change, 'actor' | 'signal'> & Partial<Pick<Change, 'once'>>;

/**
 * Writes the VM's record and enqueues its job in one transaction. If the record already names the job of the same
 * request, that job is returned, so a request can be retried on any replica.
 *
 * @throws The errors of `plan`, and those of an etcd write.
 */
export const beginTask = async (
  deps: VmsDeps,
  { name, kind, plan }: TaskWish,
  { actor, once, signal }: Asking,
): Promise<VmTask> => {
  const { generation, store } = deps;
  const asked = once?.seed(`task of ${name}`).toString('hex', 0, 8) ?? '';
  for (;;) {
    const found = await store.get(name, signal);
    if (asked !== '' && found?.value.task?.asked === asked)
      return { name, node: found.value.node, jobId: found.value.task.jobId };
    if (found !== null && !isConfirmed(deps, found.value)) {
      await confirm(deps, found, signal);
      continue;
    }
    const { records, payload, secrets, turn } = await plan(found);
    const job = { ...machinesJob(kind, { ...payload, name }), secrets };
    const { enqueue } = await deps.queue.maker.prepare(job, actor.name);
    const unchanged = records.map(({ value, modRevision }) => store.unchanged(value.spec.name, modRevision));
    // Failover and clean-up have no `once`. A node can trigger those, so they must not make an adopted VM count.
    const accepted = once !== undefined && hasTaskTrait(kind, 'acceptsAdoptedVm') ? { isAdopted: undefined } : {};
    const jobId = await enqueue({
      compares: [...unchanged, ...(turn?.compares ?? [])],
      ops: (id) => {
        const task = { jobId: id, kind, isDone: false, asked, generation };
        const puts = records.map(({ value }) => store.put({ ...value, ...accepted, generation, task }));
        return [...puts, ...(turn?.then ?? [])];
      },
    });
    if (jobId !== null) return { name, node: records[0].value.node, jobId };
  }
};

/** What the handler of a task works with. */
export type Working = {
  /** As it was when this attempt began. */
  readonly row: VmRow;
  readonly run: JobRun;
  /** Names the machine and the attempt in a call. */
  readonly fenced: { readonly id: string; readonly fence: string };
  /** Of the machine's node. `step` names long work, which outlives this replica. */
  readonly call: <I extends z.ZodType, O extends z.ZodType>(
    call: NodeCall<I, O>,
    input: z.input<I>,
    step?: string,
  ) => Promise<z.output<O>>;
};
/** What the work makes of the record, with the end of the task; nothing: it stays as it is. `removed`: the work has taken it out itself. */
type Outcome = ((row: VmRow) => VmRow) | 'removed' | undefined;

/** Changes a record as long as it names this job. Throws JOB_LEASE_LOST when it does not. */
export const saveUnder = async (
  deps: VmsDeps,
  { name, run }: { readonly name: string; readonly run: JobRun },
  change: (row: VmRow) => VmRow,
) => {
  const { store } = deps;
  for (;;) {
    const found = await store.get(name, run.signal);
    if (found?.value.task?.jobId !== run.id) throw overtaken(name);
    const txn = { compares: [store.unchanged(name, found.modRevision)], then: [store.put(change(found.value))] };
    if ((await commit(deps, txn, { signal: run.signal })).ok) return;
  }
};

/** The record with its task at an end. */
export const done = (row: VmRow): VmRow => ({ ...row, task: row.task && { ...row.task, isDone: true } });

export type TaskWork<Shape extends z.ZodRawShape, Result = Outcome> = {
  readonly kind: TaskKindName;
  /** Of its payload, besides the name of the machine. */
  readonly shape: Shape;
  /** Must bear being repeated from its beginning. */
  readonly work: (payload: z.output<z.ZodObject<Shape>>, working: Working) => Promise<Result>;
};
export type TaskKind = {
  readonly kind: TaskKindName;
  readonly run: (payload: { readonly name: string }, run: JobRun) => Promise<void>;
};

/** The handler of a kind of task. */
export const taskKind = <Shape extends z.ZodRawShape>(
  deps: VmsDeps,
  { kind, shape, work }: TaskWork<Shape>,
): TaskKind => ({
  kind,
  run: async ({ name, ...payload }, run) => {
    const row = (await deps.store.get(name, run.signal))?.value;
    if (kind === 'vm.delete' && row?.task?.jobId !== run.id) return;
    if (row?.task?.jobId !== run.id) throw overtaken(name);
    if (row.task.isDone) return;
    // The machine may have lived on since the snapshot: going back to a snapshot of its own, or a stop, is nothing to do twice.
    if (row.task.generation !== deps.generation)
      throw new AppError('CONFLICT', {
        message:
          'the cluster was restored or recovered after this operation was requested; request the operation again',
      });
    if (row.spec.ha && !hasTaskTrait(kind, 'opensNoDisk')) await deps.claims.requireFormerRunOut(name, run.signal);
    const outcome = await work(z.object(shape).parse(payload), workingOn(deps, row, run));
    if (outcome !== 'removed') await saveUnder(deps, { name, run }, (now) => done(outcome?.(now) ?? now));
  },
});

const workingOn = ({ links }: VmsDeps, row: VmRow, run: JobRun): Working => ({
  row,
  run,
  fenced: { id: row.spec.id, fence: run.fence },
  call: (call, input, step) =>
    links.call({ node: row.node, call }, input, {
      signal: run.signal,
      onProgress: (progress) => run.progress(progress),
      ...(step === undefined ? {} : { operation: `${run.id}/${step}` }),
    }),
});

const overtaken = (name: string): AppError =>
  new AppError('JOB_LEASE_LOST', { message: `another job has taken over VM ${name}`, data: { isFinal: true } });
