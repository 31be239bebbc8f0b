/**
 * The queue and the retry policy of all jobs that call nodes (VM, backup, image and pool jobs). Transient errors are
 * retried, and all other errors fail the job immediately.
 */

import { type EnqueueJob, JOB_PRIORITY } from '@quorate/core/api/jobs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { BuiltInKind } from '@quorate/core/jobs/built-in-kinds';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { isStorageWait, isTransientError } from '@quorate/core/vms/transient-error';
import { FullNameSchema, VmIdSchema, type VmSpec } from '@quorate/core/vms/vm';
import * as z from 'zod';
import { type CommittingRun, type DeclaredJobKind, defineJobKind, type JobKind, type UndoOf } from '../jobs/job-kind';
import type { JobQueue } from '../jobs/service';
import type { VmRecord, VmsStore } from './definitions/vm';

/** Retries for about two minutes, which is long enough for a node to restart. */
export const VM_JOB_RETRY = { attempts: 16, first: 250, factor: 2, cap: 10_000 };

/** A job that waits for its storage gets this many attempts, which take about half an hour. */
const STORAGE_WAIT_ATTEMPTS = 90;

/** Builds a job for the queue of VM jobs. */
export const buildVmJob = (kind: BuiltInKind, payload: EnqueueJob['payload']): EnqueueJob => ({
  kind,
  payload,
  queue: 'vms',
  priority: JOB_PRIORITY.default,
  after: [],
});

/** The fields that the payloads of all VM tasks have. `name` is the VM's name at the time of the request. */
export const TaskPayloadSchema = z.looseObject({ name: FullNameSchema, vmId: VmIdSchema, project: z.string() });
export type TaskPayload = z.infer<typeof TaskPayloadSchema>;

/**
 * Reads the VM of a job that continues after its task is done, and that therefore does not block a rename or a move.
 * Returns undefined if the VM was deleted or has left the job's project.
 */
export const findTaskVm = async (
  store: VmsStore,
  { vmId, project }: TaskPayload,
  signal: AbortSignal,
): Promise<VmRecord | undefined> =>
  (await store.read(signal)).find('id', vmId).find(({ value }) => value.spec.project === project)?.value;

/** Builds the job of a VM task. `vmId` adds the job to the VM's history, and `project` determines who may see it. */
export const buildTaskJob = (
  kind: BuiltInKind,
  { id, name, project }: Pick<VmSpec, 'id' | 'name' | 'project'>,
  payload: EnqueueJob['payload'] = {},
): EnqueueJob => buildVmJob(kind, { ...payload, name, vmId: id, project });

/**
 * Awaits the work of a job whose permanent errors say what remains to be done. Such an error ends the job even after
 * its commit point, while a transient error is retried without a limit.
 */
export const failOnFinalError = <T>(run: CommittingRun, work: Promise<T>): Promise<T> =>
  work.catch((error: unknown) => {
    if (!run.signal.aborted && !isTransientError(toAppError(error))) run.allowFailure('keep');
    throw error;
  });

/** Waits for another job, and returns its result. Throws `JOB_FAILED` with that job's error message. */
export const waitForJob = async (queue: Pick<JobQueue, 'jobs'>, id: string, signal: AbortSignal): Promise<unknown> => {
  for await (const { phase, error, result } of queue.jobs.watch(id, signal)) {
    if (phase === 'succeeded') return result;
    if (isJobSettled(phase)) throw new AppError('JOB_FAILED', { message: error?.message ?? `job ${id} was canceled` });
  }
  throw new AppError('TIMEOUT', { message: `the result of job ${id} is unknown` });
};

/**
 * Declares a job kind with the default retry policy. Errors that are not transient are marked as final, and a wait for
 * the storage extends the limit on attempts.
 */
export const defineVmJobKind = <S extends z.ZodType, K extends BuiltInKind>(
  kind: JobKind<S, K> & UndoOf<K>,
): DeclaredJobKind => {
  const declared = defineJobKind<S, K>({ retry: VM_JOB_RETRY, ...kind });
  return {
    ...declared,
    run: (payload, jobRun) =>
      declared.run(payload, jobRun).catch((thrown: unknown) => {
        const error = toAppError(thrown);
        if (jobRun.signal.aborted) throw error;
        const { code, message, hint, steps, cause } = error;
        const isFinal = !isTransientError(error);
        const mustContinue = !isFinal && isStorageWait(error) && jobRun.attempt < STORAGE_WAIT_ATTEMPTS;
        throw new AppError(code, { message, hint, steps, cause, data: { ...error.data, isFinal, mustContinue } });
      }),
  };
};
