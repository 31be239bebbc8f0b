/**
 * Handles a batch of independent enqueue calls. Each job gets its own result or error, and the jobs share as few
 * transactions as possible.
 */
import { createHash } from 'node:crypto';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { keys } from '../../../platform/store/keys';
import { createOpsEstimator, ENQUEUE_OPS_MAX, type Guard, type NewJob } from '../lifecycle/enqueue';
import { findIdempotencyRecords, putIdempotencyRecord } from '../store/changes-store';
import { textInPage } from '../store/pages';
import { type FoundJob, findJobs } from '../store/read-store';
import { absent } from '../store/worker-store';
import {
  type AcceptDeps,
  deletedJobsError,
  digestInputs,
  type EnqueueCaller,
  type EnqueueResult,
  needsOwnTransaction,
  reusedKeyError,
  toIdempotencyRecordName,
  toJobForSplitting,
  toNewJobView,
  writeJobs,
} from './accept-jobs';
import { type ItemResult, mapAccepted, toItemRejection } from './item-results';
import { toJob } from './job-view';
import { buildNewJob, type JobRequest } from './new-job';

/** One job of a batch. Without its own idempotency key, the key of the request covers the job. */
export type BatchItem = { readonly input: JobRequest; readonly idempotencyKey: string | null };

/** A validated job. `position` is its index in the batch, and `result` is set once the job is written or rejected. */
type PendingJob = BatchItem & { readonly job: NewJob; readonly position: number; result?: ItemResult<EnqueueResult> };
/** The jobs that share one idempotency record, with the record's name and the digest of their request. */
type KeyedJobs = { readonly items: readonly PendingJob[]; readonly name: string; readonly digest: string };

/** The maximum size of the payloads in one transaction, including their encrypted secrets. */
const MAX_TRANSACTION_BYTES = 500_000;

/**
 * Creates the function that enqueues a batch and returns one result or rejection per item, in order. The function
 * throws if the cluster fails. The error then has `data.outcome: 'unknown'`, because some jobs may have been written.
 */
export const createAcceptBatch =
  (deps: AcceptDeps) =>
  async (items: readonly BatchItem[], caller: EnqueueCaller): Promise<readonly ItemResult<EnqueueResult>[]> => {
    const validated = await Promise.all(
      items.map(({ input, idempotencyKey }, position) =>
        buildNewJob(deps, input, caller.by).then(
          (job): PendingJob => ({ input, idempotencyKey, job, position }),
          toItemRejection,
        ),
      ),
    );
    return mapAccepted<PendingJob, EnqueueResult>(validated, async (pending) => {
      await writeAll(deps, pending, caller).catch((thrown: unknown) => {
        const { code, message, hint, data } = toAppError(thrown);
        throw new AppError(code, { message, hint, cause: thrown, data: { ...data, outcome: 'unknown' } });
      });
      return pending.map(({ result }) => result ?? new AppError('INTERNAL', { message: 'the job has no result' }));
    });
  };

const writeAll = async (deps: AcceptDeps, pending: readonly PendingJob[], caller: EnqueueCaller): Promise<void> => {
  const plain: PendingJob[] = [];
  const keyed = new Map<string, PendingJob>();
  const alone: PendingJob[] = [];
  for (const item of pending) {
    const key = item.idempotencyKey;
    // A transaction cannot write a key twice, so a job that repeats an idempotency key is written alone.
    if (needsOwnTransaction(item.job) || (key !== null && keyed.has(key))) alone.push(item);
    else if (key === null) plain.push(item);
    else keyed.set(key, item);
  }
  const toOwnRecord = (item: PendingJob): KeyedJobs => ({
    items: [item],
    name: toIdempotencyRecordName(caller.identity, item.idempotencyKey ?? ''),
    digest: digestInputs([item.input]),
  });
  await Promise.all([
    writePlain(deps, plain, caller),
    ...splitIntoTransactions([...keyed.values()]).map((items) => writeKeyed(deps, items.map(toOwnRecord), caller)),
  ]);
  await Promise.all(alone.map((item) => writeAlone(deps, item, caller)));
};

/** Writes the jobs that only the request's idempotency key covers, with one idempotency record per transaction. */
const writePlain = async (deps: AcceptDeps, plain: readonly PendingJob[], caller: EnqueueCaller): Promise<void> => {
  const { identity, idempotencyKey } = caller;
  const digest = idempotencyKey === null ? '' : digestBatch(plain);
  const write = (items: readonly PendingJob[], index: number) =>
    idempotencyKey === null
      ? writeNew(deps, items, null)
      : writeKeyed(deps, [{ items, name: toIdempotencyRecordName(identity, idempotencyKey, index), digest }], caller);
  await Promise.all(splitIntoTransactions(plain).map(write));
};

/** Returns the digest of a batch. It uses the payloads of the records, in which secrets are already redacted. */
const digestBatch = (items: readonly PendingJob[]): string =>
  createHash('sha256')
    .update(JSON.stringify(items.map(({ input, job }) => ({ ...input, payload: job.record.payload }))))
    .digest('hex');

const writeAlone = async (deps: AcceptDeps, item: PendingJob, caller: EnqueueCaller): Promise<void> => {
  // A header cannot contain a line break, so the derived key differs from the key of every request.
  const derivedKey = caller.idempotencyKey === null ? null : `${caller.idempotencyKey}\n${item.position}`;
  item.result = await writeJobs(
    deps,
    { jobs: [item.job], inputs: [item.input] },
    { ...caller, idempotencyKey: item.idempotencyKey ?? derivedKey },
  ).then(([result]) => result as EnqueueResult, toItemRejection);
};

/**
 * Splits jobs into transactions. Either all or none of the jobs have their own idempotency key. A resent request is
 * split in the same way, because the request's idempotency records are numbered by transaction.
 */
const splitIntoTransactions = (items: readonly PendingJob[]): readonly (readonly PendingJob[])[] => {
  const groups: PendingJob[][] = [];
  let load = createOpsEstimator();
  let bytes = 0;
  for (const item of items) {
    const job = toJobForSplitting(item.job, item.input);
    const last = groups.at(-1) ?? [];
    const size = Buffer.byteLength(textInPage(job.record));
    // Each idempotency key of a job needs one more operation.
    const ops = load.add(job) + (item.idempotencyKey === null ? 0 : last.length + 1);
    bytes += size;
    if (last.length > 0 && ops <= ENQUEUE_OPS_MAX && bytes <= MAX_TRANSACTION_BYTES) {
      last.push(item);
      continue;
    }
    groups.push([item]);
    load = createOpsEstimator();
    load.add(job);
    bytes = size;
  }
  return groups;
};

/** Writes jobs in one transaction and sets their results. Returns false if the guard's conditions failed. */
const writeNew = async (deps: AcceptDeps, items: readonly PendingJob[], guard: Guard | null): Promise<boolean> => {
  const jobs = items.map(({ job }) => job);
  const ids = await deps.engine.enqueuer.enqueue(jobs, guard);
  if (ids === null) return false;
  for (const [index, item] of items.entries())
    item.result = { job: toNewJobView(ids[index] ?? '', item.job), isNew: true };
  return true;
};

/**
 * Writes jobs with their idempotency records in one transaction. If some records already exist, their jobs get the
 * earlier results, and the other jobs are written again.
 *
 * @throws AppError `IDEMPOTENCY_MISMATCH` if the key of the request was used for other jobs.
 */
const writeKeyed = async (deps: AcceptDeps, groups: readonly KeyedJobs[], { signal }: EnqueueCaller): Promise<void> => {
  const { lease } = await deps.buckets('idempotency', deps.clock.now(), signal);
  for (let remaining = groups; remaining.length > 0; ) {
    signal.throwIfAborted();
    const jobs = remaining.flatMap(({ items }) => items);
    if (await writeNew(deps, jobs, buildGuard(remaining, lease))) return;
    const names = remaining.map(({ name }) => name);
    const records = await findIdempotencyRecords(deps.etcd, names, signal);
    const existingIds = records.flatMap((record) => record?.ids ?? []);
    const existing = new Map((await findJobs(deps.etcd, existingIds, signal)).map((job) => [job.id, job]));
    for (const [index, group] of remaining.entries()) {
      const record = records[index];
      if (record) setEarlierResults(group, record, existing);
    }
    remaining = remaining.filter((_, index) => !records[index]);
  }
};

const setEarlierResults = (
  { items, digest }: KeyedJobs,
  record: { readonly digest: string; readonly ids: readonly string[] },
  existing: ReadonlyMap<string, FoundJob>,
): void => {
  const isReused = record.digest !== digest || record.ids.length !== items.length;
  if (isReused && items[0]?.idempotencyKey === null) throw reusedKeyError();
  for (const [index, item] of items.entries()) {
    const job = existing.get(record.ids[index] ?? '');
    if (isReused) item.result = reusedKeyError();
    else item.result = job === undefined ? deletedJobsError() : { job: toJob(job), isNew: false };
  }
};

const buildGuard = (groups: readonly KeyedJobs[], lease: bigint): Guard => ({
  compares: groups.map(({ name }) => absent(keys.jobs.idempotencyKey(name))),
  ops: (newIds) => {
    const ids = [...newIds];
    return groups.map(({ name, digest, items }) =>
      putIdempotencyRecord(name, { digest, ids: ids.splice(0, items.length) }, lease),
    );
  },
});
