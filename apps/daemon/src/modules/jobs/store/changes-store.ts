/**
 * Builds the etcd writes that cancel, retry or delete a job that is not running. Each write compares the record that
 * was read. This file also stores unique keys, idempotency keys and cancel requests.
 */
import { getJobQueueId, getJobSlot, getPageName } from '@quorate/core/jobs/job-id';
import type { FinishedJobRecord, JobRecord } from '@quorate/core/jobs/job-record';
import { PackedJobIdsSchema, packJobIds, unpackJobIds } from '@quorate/core/jobs/packed-job-ids';
import { listSlots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { CANCELED, putDecision } from './decision-store';
import { dropHistoryEntry, getFinishedEntry } from './history-index';
import { removeCompletions } from './history-store';
import { parseOpenEntry, takeFromEntries } from './open-store';
import { getStorageKey, pageWithout } from './pages';
import type { FoundJob } from './read-store';
import {
  cancelledRecord,
  countBacklog,
  deleteOp,
  dropWaiting,
  encodeJson,
  getUniqueKey,
  joinWrites,
  putFinished,
  putReady,
  putTombstone,
  unchanged,
} from './records';
import { dropFromWaitingPage } from './waiting-pages';
import { absent, type JobsEtcd } from './worker-store';
import type { QueueWrite } from './write-channel';

/**
 * Builds the write that removes a queued, waiting, quarantined or finished job from its current location, provided that
 * the location is unchanged.
 */
const removeFromLocation = ({ id, phase, record, finishedRecord, kv, storage }: FoundJob): QueueWrite => {
  const compares = [unchanged(kv)];
  if (phase === 'scheduled' && storage === 'page') {
    const ops = dropFromWaitingPage(kv, getJobSlot(id));
    return { compares, ops, counts: [{ queueId: getJobQueueId(id), phase, by: -1 }] };
  }
  if (phase === 'scheduled' || phase === 'retrying') return { compares, ...dropWaiting(id, record) };
  if (finishedRecord !== null && storage !== undefined) return removeCompletions(kv, [getJobSlot(id)]);
  if (finishedRecord !== null)
    return joinWrites([
      { compares, ops: [deleteOp(kv.key)] },
      dropHistoryEntry(getFinishedEntry(id, finishedRecord, kv.value)),
    ]);
  const counts = [{ queueId: getJobQueueId(id), phase, by: -1 }];
  if (storage === undefined) return { compares, counts, ops: [deleteOp(kv.key)] };
  const entry = parseOpenEntry(kv);
  const rest =
    storage === 'page' ? toSlotRanges(listSlots(entry?.slots ?? []).filter((slot) => slot !== getJobSlot(id))) : [];
  return joinWrites([
    takeFromEntries(entry === null ? [] : [{ entry, rest }]),
    { counts, ops: storage === 'page' ? [] : [deleteOp(getStorageKey({ id, storage }))] },
  ]);
};

/** Like `removeFromLocation`, but also releases the job's line in its page and its bytes in the backlog. */
const removeJob = (job: FoundJob): QueueWrite =>
  joinWrites([
    removeFromLocation(job),
    {
      ops: job.storage === 'page' ? [putTombstone(job.id)] : [],
      counts: job.finishedRecord === null ? [countBacklog(getJobQueueId(job.id), job.record, -1)] : [],
    },
  ]);

/** Builds the write that removes a job from its location and queues it with this record. */
const requeue = (job: FoundJob, record: JobRecord): QueueWrite =>
  joinWrites([removeJob(job), putReady(job.id, record), { counts: [countBacklog(getJobQueueId(job.id), record, 1)] }]);

/** Builds the write that cancels a job that is not running and deletes its cancel request. */
export const cancelInactiveJob = (job: FoundJob, options: { nowMs: number }): QueueWrite =>
  joinWrites([
    removeJob(job),
    putFinished(job.id, cancelledRecord(job.record, options.nowMs)),
    { ops: [deleteOp(keys.jobs.cancel(job.id))] },
  ]);

/**
 * Builds the write that decides to undo a job with a commit point, and stores a cancel request. The write fails if the
 * job has committed or has moved since it was read. A job that is already being undone keeps its decision. Pass a
 * committed job only if it is not running, because its decision is replaced.
 */
export const requestUndo = (job: FoundJob, options: { nowMs: number }): QueueWrite => {
  const { id, claim, kv, decision } = job;
  return joinWrites([
    { compares: [unchanged(claim ?? kv), ...(decision === undefined ? [absent(keys.jobs.decision(id))] : [])] },
    { ops: decision?.action === 'undo' ? [] : [putDecision(id, CANCELED)] },
    putCancelRequest(id, options),
  ]);
};

/** Builds the write that queues a waiting job now, and keeps its attempts. */
export const skipDelay = (job: FoundJob): QueueWrite => {
  const { runAtMs: _runAtMs, awaits: _awaits, ...record } = job.record;
  return requeue(job, record);
};

/**
 * Builds the write that queues a job again with zero attempts and its history intact. For a finished job, the write
 * fails if another unfinished job has the same unique key.
 */
export const retryInactiveJob = (job: FoundJob): QueueWrite => {
  const { id, record, finishedRecord } = job;
  const key = getUniqueKey(record);
  const unique =
    finishedRecord !== null && record.uniqueKey !== undefined
      ? [{ compares: [absent(key)], ops: [{ kind: 'put' as const, key, value: encodeUnique(id) }] }]
      : [];
  return joinWrites([requeue(job, resetForRetry(record)), { ops: [deleteOp(keys.jobs.cancel(id))] }, ...unique]);
};

/** Builds the write that deletes a finished or quarantined job and erases its payload from its page. */
export const deleteInactiveJob = async (
  etcd: Pick<JobsEtcd, 'get'>,
  job: FoundJob,
  signal: AbortSignal,
): Promise<QueueWrite> => {
  const unique = {
    ops: job.finishedRecord === null && job.record.uniqueKey !== undefined ? [deleteOp(getUniqueKey(job.record))] : [],
  };
  const page = await etcd.get(keys.jobs.page(getPageName(job.id)), { signal });
  // Only an unreadable job can be quarantined with a decision.
  const decision = { ops: job.finishedRecord === null ? [deleteOp(keys.jobs.decision(job.id))] : [] };
  if (page === null) return joinWrites([removeJob(job), unique, decision]);
  const value = pageWithout(page.value, [getJobSlot(job.id)]);
  return joinWrites([
    removeJob(job),
    unique,
    decision,
    { compares: [unchanged(page)], ops: [value === null ? deleteOp(page.key) : { kind: 'put', key: page.key, value }] },
  ]);
};

const resetForRetry = (record: JobRecord | FinishedJobRecord): JobRecord => {
  const {
    v,
    kind,
    queue,
    payload,
    ciphertext,
    createdAtMs,
    createdBy,
    generation,
    retry,
    timeoutMs,
    uniqueKey,
    replica,
    after,
    history,
  } = record;
  const optionalFields = {
    ...(ciphertext === undefined ? {} : { ciphertext }),
    ...(generation === undefined ? {} : { generation }),
    ...(replica === undefined ? {} : { replica }),
    ...(after === undefined ? {} : { after }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
    ...(uniqueKey === undefined ? {} : { uniqueKey }),
    ...(history === undefined ? {} : { history }),
  };
  return { v, kind, queue, payload, createdAtMs, createdBy, retry, attempts: 0, ...optionalFields };
};

// @stored etcd/jobs/unique
export const UniqueSchema = z.object({ v: z.literal(1), id: z.string() });
const uniqueCodec = createCodec(UniqueSchema);
/** Encodes the value of a unique key, which is the ID of the job that holds the key. */
export const encodeUnique = (id: string): Uint8Array => encodeJson({ v: 1, id });
/** Returns the ID of the job that holds a unique key. Throws `RECORD_UNREADABLE`. */
export const decodeUnique = (kv: KeyValue): string => uniqueCodec.decode(kv).value.id;
/** Returns the ID of the unfinished job with this unique key, or null if there is none. */
export const findUnique = async (
  etcd: Pick<JobsEtcd, 'get'>,
  record: Pick<JobRecord, 'kind' | 'uniqueKey'>,
  signal: AbortSignal,
): Promise<string | null> => {
  const kv = await etcd.get(getUniqueKey(record), { signal });
  return kv === null ? null : decodeUnique(kv);
};

/** The record of an idempotency key: the request's digest, and the ID that each job received, including duplicates. */
// @stored etcd/jobs/idempotency-keys
export const idempotencyCodec = createCodec(z.object({ v: z.literal(1), digest: z.string(), ids: PackedJobIdsSchema }));
const decodeIdempotencyRecord = (kv: KeyValue): { digest: string; ids: readonly string[] } => {
  const { digest, ids } = idempotencyCodec.decode(kv).value;
  return { digest, ids: unpackJobIds(ids) };
};
/** Builds the operation that stores an idempotency record on the given lease. */
export const putIdempotencyRecord = (
  key: string,
  record: { digest: string; ids: readonly string[] },
  lease: bigint,
): Op => ({
  kind: 'put',
  key: keys.jobs.idempotencyKey(key),
  value: encodeJson({ v: 1, digest: record.digest, ids: packJobIds(record.ids) }),
  lease,
});
/** Returns the record of an idempotency key, or null if there is none. */
export const findIdempotencyRecord = async (
  etcd: Pick<JobsEtcd, 'get'>,
  key: string,
  signal: AbortSignal,
): Promise<{ digest: string; ids: readonly string[] } | null> => {
  const kv = await etcd.get(keys.jobs.idempotencyKey(key), { signal });
  return kv === null ? null : decodeIdempotencyRecord(kv);
};

/** Like `findIdempotencyRecord`, for up to `MAX_TXN_OPS` keys. Returns one entry per key, in order. */
export const findIdempotencyRecords = async (
  etcd: Pick<JobsEtcd, 'txn'>,
  names: readonly string[],
  signal: AbortSignal,
): Promise<readonly ({ digest: string; ids: readonly string[] } | null)[]> => {
  const reads = names.map((name): Op => ({ kind: 'get', key: keys.jobs.idempotencyKey(name) }));
  const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
  return gets.map((kv) => (kv === null ? null : decodeIdempotencyRecord(kv)));
};

/**
 * Builds the write that stores a cancel request for a job that is running or may be claimed soon. The job's worker
 * watches these requests.
 */
export const putCancelRequest = (id: string, options: { nowMs: number }): QueueWrite =>
  joinWrites([
    {
      ops: [
        {
          kind: 'put',
          key: keys.jobs.cancel(id),
          value: encodeJson({ v: 1, atMs: options.nowMs }),
        },
      ],
    },
  ]);

/** Returns those of the job IDs that have a cancel request. */
export const readCancelRequests = async (
  etcd: Pick<JobsEtcd, 'range'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.cancels, keysOnly: true }, { signal });
  const requested = new Set(kvs.map(({ key }) => key));
  return ids.filter((id) => requested.has(keys.jobs.cancel(id)));
};

/**
 * Yields all cancel requests as a map from job ID to revision, immediately and after each change, until the signal
 * aborts.
 */
export const watchCancelRequests = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<ReadonlyMap<string, bigint>> {
  const prefix = keys.jobs.cancels;
  const initial = await etcd.range({ prefix, keysOnly: true }, { signal });
  const requests = new Map(initial.kvs.map(({ key, modRevision }) => [key.slice(prefix.length), modRevision]));
  yield requests;
  for await (const { events } of etcd.watch({ prefix, fromRevision: initial.revision + 1n, signal })) {
    for (const { kind, kv } of events) {
      if (kind === 'put') requests.set(kv.key.slice(prefix.length), kv.modRevision);
      else requests.delete(kv.key.slice(prefix.length));
    }
    yield requests;
  }
};
