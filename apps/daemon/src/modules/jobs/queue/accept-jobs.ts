/**
 * Handles enqueue requests. Validates the jobs, splits them into transactions, and returns the existing jobs if a
 * unique key or idempotency key was already used.
 */
import { createHash } from 'node:crypto';
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError } from '@quorate/core/errors/app-error';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { withRedactedPayload } from '@quorate/core/jobs/payload-secrets';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { createOpsEstimator, ENQUEUE_OPS_MAX, type Guard, type NewJob } from '../lifecycle/enqueue';
import { encodeUnique, findIdempotencyRecord, findUnique, putIdempotencyRecord } from '../store/changes-store';
import type { Buckets } from '../store/expiry-buckets';
import { findJobs } from '../store/read-store';
import { getUniqueKey } from '../store/records';
import { absent, type JobsEtcd } from '../store/worker-store';
import { resolveDependencies } from './check-dependencies';
import type { JobsEngine } from './engine';
import { toJob } from './job-view';
import { buildNewJob, type JobRequest } from './new-job';

export type EnqueueResult = { readonly job: Job; readonly isNew: boolean };
/** The caller of an enqueue request. `by` is the name stored in the job, and `identity` scopes the idempotency key. */
export type EnqueueCaller = {
  readonly by: string;
  readonly identity: string;
  readonly idempotencyKey: string | null;
  readonly signal: AbortSignal;
};

export type AcceptDeps = {
  readonly engine: Pick<JobsEngine, 'enqueuer' | 'generation' | 'kinds' | 'queueId' | 'dependents' | 'vault'>;
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly buckets: Buckets;
};

/** The maximum number of tries while other jobs with the same unique key are created and finished. */
const MAX_TRIES = 5;

/** Creates the function that enqueues jobs and returns one result per input, in order. */
export const createAcceptJobs =
  (deps: AcceptDeps) =>
  async (inputs: readonly JobRequest[], caller: EnqueueCaller): Promise<readonly EnqueueResult[]> => {
    const jobs = await Promise.all(inputs.map((input) => buildNewJob(deps, input, caller.by)));
    return writeJobs(deps, { jobs, inputs }, caller);
  };

/** Writes validated jobs under the caller's idempotency key. `inputs` are the requests from which they were built. */
export const writeJobs = async (
  deps: AcceptDeps,
  { jobs, inputs }: { readonly jobs: readonly NewJob[]; readonly inputs: readonly EnqueueJob[] },
  caller: EnqueueCaller,
): Promise<readonly EnqueueResult[]> => {
  const digest = caller.idempotencyKey === null ? '' : digestInputs(inputs);
  const batches = splitIntoBatches(jobs, inputs);
  const accepted = await Promise.all(
    batches.map((batch, batchIndex) => enqueueBatch(deps, { batch, batchIndex, digest }, caller)),
  );
  return accepted.flat();
};

/** Returns the digest of a request. It excludes secrets, because a short secret could be recovered by brute force. */
export const digestInputs = (inputs: readonly EnqueueJob[]): string =>
  sha256(canonicalJson(inputs.map(withRedactedPayload)));

/** Returns the name of the record for one transaction of a request with an idempotency key. */
export const toIdempotencyRecordName = (identity: string, idempotencyKey: string, batchIndex = 0): string =>
  sha256(JSON.stringify([identity, idempotencyKey, batchIndex]));

/**
 * Returns a job as it counts when a request is split. A job with `runAt` always counts as delayed, because that time
 * can pass before the request is resent.
 */
export const toJobForSplitting = (job: NewJob, input: Pick<EnqueueJob, 'runAt'> | undefined): NewJob =>
  input?.runAt === undefined ? job : { ...job, record: { ...job.record, runAtMs: 0 } };

/**
 * Splits jobs into batches of one transaction each. A job with a unique key or dependencies gets its own batch. A
 * resent request is split in the same way, because its idempotency records are numbered by batch.
 */
const splitIntoBatches = (jobs: readonly NewJob[], inputs: readonly EnqueueJob[]): readonly (readonly NewJob[])[] => {
  const batches: NewJob[][] = [];
  let load = createOpsEstimator();
  let chars = 0;
  for (const [index, job] of jobs.entries()) {
    const last = batches.at(-1);
    const size = JSON.stringify(job.record.payload).length;
    const isAlone = needsOwnTransaction(job) || (last?.[0] !== undefined && needsOwnTransaction(last[0]));
    const counted = toJobForSplitting(job, inputs[index]);
    const isFull = load.add(counted) > ENQUEUE_OPS_MAX || chars + size > MAX_BATCH_CHARS;
    if (last === undefined || isAlone || isFull || last.length >= MAX_BATCH_JOBS) {
      batches.push([job]);
      load = createOpsEstimator();
      load.add(counted);
      chars = size;
    } else {
      last.push(job);
      chars += size;
    }
  }
  return batches;
};
/** The maximum number of jobs in one transaction. It bounds the overhead per job, which `MAX_BATCH_CHARS` omits. */
const MAX_BATCH_JOBS = 100;
/** The maximum length of the payloads in one transaction. A character takes up to 3 bytes, and etcd allows 1.5 MiB. */
const MAX_BATCH_CHARS = 500_000;
/** Returns true for a job that has a unique key or dependencies. */
export const needsOwnTransaction = ({ record }: NewJob): boolean =>
  record.uniqueKey !== undefined || record.after !== undefined;

type Batch = { readonly batch: readonly NewJob[]; readonly batchIndex: number; readonly digest: string };

const enqueueBatch = async (
  deps: AcceptDeps,
  { batch, batchIndex, digest }: Batch,
  caller: EnqueueCaller,
): Promise<readonly EnqueueResult[]> => {
  const { signal, idempotencyKey } = caller;
  const idempotency =
    idempotencyKey === null
      ? null
      : { key: toIdempotencyRecordName(caller.identity, idempotencyKey, batchIndex), digest };
  const unique = batch[0]?.record.uniqueKey === undefined ? null : batch[0].record;
  for (let tries = 0; tries < MAX_TRIES; tries += 1) {
    const guard =
      idempotency === null && unique === null ? null : await buildGuard(deps, { idempotency, unique }, signal);
    const { jobs, problem } =
      batch[0]?.record.after === undefined
        ? { jobs: batch, problem: null }
        : await resolveDependencies(deps.etcd, batch, signal);
    const ids = problem === null ? await deps.engine.enqueuer.enqueue(jobs, guard) : null;
    if (ids !== null) {
      // A dependency may have finished before this job's edges were written, so check the dependencies now.
      if (jobs[0]?.record.awaits !== undefined) deps.engine.dependents.check(ids);
      return ids.map((id, index) => ({ job: toNewJobView(id, jobs[index]), isNew: true }));
    }
    const existing = await findExistingJobs(deps.etcd, { idempotency, unique }, signal);
    if (existing.jobs !== null) return existing.jobs;
    if (problem !== null) throw problem;
    if (existing.hasIdempotencyRecord) throw deletedJobsError();
  }
  throw new AppError('CONFLICT', {
    message: 'could not enqueue the job because of repeated concurrent changes to jobs with the same unique key',
  });
};

/**
 * Returns the jobs that the idempotency key or unique key already refers to. `jobs` is null if they do not all exist.
 * Throws `IDEMPOTENCY_MISMATCH` if the idempotency key was used for a different request.
 */
const findExistingJobs = async (
  etcd: JobsEtcd,
  { idempotency, unique }: DedupKeys,
  signal: AbortSignal,
): Promise<{ readonly jobs: readonly EnqueueResult[] | null; readonly hasIdempotencyRecord: boolean }> => {
  const first = idempotency === null ? null : await findIdempotencyRecord(etcd, idempotency.key, signal);
  if (first !== null && first.digest !== idempotency?.digest) throw reusedKeyError();
  const existing =
    first?.ids ?? [unique === null ? null : await findUnique(etcd, unique, signal)].filter((id) => id !== null);
  const found = await findJobs(etcd, existing, signal);
  const isComplete = found.length > 0 && found.length === existing.length;
  return {
    jobs: isComplete ? found.map((job) => ({ job: toJob(job), isNew: false })) : null,
    hasIdempotencyRecord: first !== null,
  };
};

/** Creates the error for a repeated request whose jobs no longer exist. */
export const deletedJobsError = (): AppError =>
  new AppError('NOT_FOUND', { message: 'the jobs created with this idempotency key have already been deleted' });
/** Creates the error for an idempotency key that belongs to another request. */
export const reusedKeyError = (): AppError =>
  new AppError('IDEMPOTENCY_MISMATCH', { message: 'this idempotency key was already used for a different request' });

type DedupKeys = {
  readonly idempotency: { readonly key: string; readonly digest: string } | null;
  readonly unique: JobRecord | null;
};

const buildGuard = async (
  { buckets, clock }: AcceptDeps,
  { idempotency, unique }: DedupKeys,
  signal: AbortSignal,
): Promise<Guard> => {
  const bucket = idempotency === null ? null : await buckets('idempotency', clock.now(), signal);
  return {
    compares: [
      ...(idempotency === null ? [] : [absent(keys.jobs.idempotencyKey(idempotency.key))]),
      ...(unique === null ? [] : [absent(getUniqueKey(unique))]),
    ],
    ops: (ids) => [
      ...(idempotency === null
        ? []
        : [putIdempotencyRecord(idempotency.key, { digest: idempotency.digest, ids }, bucket?.lease ?? 0n)]),
      ...(unique === null
        ? []
        : [{ kind: 'put' as const, key: getUniqueKey(unique), value: encodeUnique(ids[0] ?? '') }]),
    ],
  };
};

/** Returns the API representation of a job that was just written. */
export const toNewJobView = (id: string, job: NewJob | undefined): Job => {
  if (job === undefined)
    throw new AppError('INTERNAL', { message: 'a job ID was allocated, but no job was created for it' });
  const { record } = job;
  return toJob({
    id,
    phase: record.runAtMs === undefined && record.awaits === undefined ? 'queued' : 'scheduled',
    record,
    over: null,
    claim: null,
  });
};

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
