/**
 * Builds the etcd writes that cancel, retry or delete a job that is not running. Each write compares the record that
 * was read. This file also stores unique keys, idempotency keys and cancel requests.
 */
import { getJobQueueId, getJobSlot, getPageName } from '@quorate/core/jobs/job-id';
import type { FinishedJobRecord, JobRecord } from '@quorate/core/jobs/job-record';
import { listSlots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { CANCELED, putDecision } from './decision-store';
import { bucketName } from './expiry-buckets';
import type { Bucket, LaneWrite } from './lane';
import { parseOpenEntry, takeFromEntries } from './open-store';
import { getStorageKey, pageWithout } from './pages';
import type { FoundJob } from './read-store';
import {
  cancelledRecord,
  deleteOp,
  dropWaiting,
  encodeJson,
  endsCodec,
  getUniqueKey,
  joinWrites,
  putFinished,
  putReady,
  unchanged,
} from './records';
import { absent, type JobsEtcd } from './worker-store';

/**
 * Builds the write that removes a queued, waiting, quarantined or finished job from its current location, provided that
 * the location is unchanged.
 */
const removeFromLocation = ({ id, phase, record, over, kv, storage }: FoundJob): LaneWrite => {
  const compares = [unchanged(kv)];
  if (phase === 'scheduled' || phase === 'retrying') return { compares, ...dropWaiting(id, record) };
  const bucket = over === null ? {} : { bucket: { name: bucketName(over.phase, over.endedAtMs), lease: kv.lease } };
  const counts = [{ queueId: getJobQueueId(id), phase, by: -1, ...bucket }];
  if (storage === undefined) return { compares, counts, ops: [deleteOp(kv.key)] };
  if (over !== null) {
    const ends = endsCodec.decode(kv).value;
    const jobs = ends.jobs.filter(([slot]) => slot !== getJobSlot(id));
    return {
      compares,
      counts,
      ops: [
        jobs.length === 0
          ? deleteOp(kv.key)
          : { kind: 'put', key: kv.key, value: encodeJson({ ...ends, jobs }), lease: kv.lease },
      ],
    };
  }
  const entry = parseOpenEntry(kv);
  const rest =
    storage === 'page' ? toSlotRanges(listSlots(entry?.slots ?? []).filter((slot) => slot !== getJobSlot(id))) : [];
  return joinWrites([
    takeFromEntries(entry === null ? [] : [{ entry, rest }]),
    { counts, ops: storage === 'page' ? [] : [deleteOp(getStorageKey({ id, storage }))] },
  ]);
};

/** Builds the write that cancels a job that is not running and deletes its cancel request. */
export const cancelInactiveJob = (job: FoundJob, options: { nowMs: number; bucket: Bucket }): LaneWrite =>
  joinWrites([
    removeFromLocation(job),
    putFinished(job.id, cancelledRecord(job.record, options.nowMs), options.bucket),
    { ops: [deleteOp(keys.jobs.cancel(job.id))] },
  ]);

/**
 * Builds the write that decides to undo a job with a commit point, and stores a cancel request. The write fails if the
 * job has committed or has moved since it was read. A job that is already being undone keeps its decision. Pass a
 * committed job only if it is not running, because its decision is replaced.
 */
export const requestUndo = (job: FoundJob, options: { nowMs: number; bucket: Bucket }): LaneWrite => {
  const { id, claim, kv, decision } = job;
  return joinWrites([
    { compares: [unchanged(claim ?? kv), ...(decision === undefined ? [absent(keys.jobs.decision(id))] : [])] },
    { ops: decision?.action === 'undo' ? [] : [putDecision(id, CANCELED)] },
    putCancelRequest(id, options),
  ]);
};

/** Builds the write that queues a waiting job now, and keeps its attempts. */
export const skipDelay = (job: FoundJob): LaneWrite => {
  const { runAtMs: _runAtMs, awaits: _awaits, ...record } = job.record;
  return joinWrites([removeFromLocation(job), putReady(job.id, record)]);
};

/**
 * Builds the write that queues a job again with zero attempts and its history intact. For a finished job, the write
 * fails if another unfinished job has the same unique key.
 */
export const retryInactiveJob = (job: FoundJob): LaneWrite => {
  const { id, record, over } = job;
  const key = getUniqueKey(record);
  const unique =
    over !== null && record.uniqueKey !== undefined
      ? [{ compares: [absent(key)], ops: [{ kind: 'put' as const, key, value: encodeUnique(id) }] }]
      : [];
  return joinWrites([
    removeFromLocation(job),
    putReady(id, resetForRetry(record)),
    { ops: [deleteOp(keys.jobs.cancel(id))] },
    ...unique,
  ]);
};

/** Builds the write that deletes a finished or quarantined job and erases its payload from its page. */
export const deleteInactiveJob = async (
  etcd: Pick<JobsEtcd, 'get'>,
  job: FoundJob,
  signal: AbortSignal,
): Promise<LaneWrite> => {
  const unique = {
    ops: job.over === null && job.record.uniqueKey !== undefined ? [deleteOp(getUniqueKey(job.record))] : [],
  };
  const page = await etcd.get(keys.jobs.page(getPageName(job.id)), { signal });
  // Only an unreadable job can be quarantined with a decision.
  const decision = { ops: job.over === null ? [deleteOp(keys.jobs.decision(job.id))] : [] };
  if (page === null) return joinWrites([removeFromLocation(job), unique, decision]);
  const value = pageWithout(page.value, getJobSlot(job.id));
  return joinWrites([
    removeFromLocation(job),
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

const UniqueSchema = z.object({ v: z.literal(1), id: z.string() });
const uniqueCodec = createCodec(UniqueSchema);
/** Encodes the value of a unique key, which is the ID of the job that holds the key. */
export const encodeUnique = (id: string): Uint8Array => uniqueCodec.encode({ v: 1, id });
/** Returns the ID of the unfinished job with this unique key, or null if there is none. */
export const findUnique = async (
  etcd: Pick<JobsEtcd, 'get'>,
  record: Pick<JobRecord, 'kind' | 'uniqueKey'>,
  signal: AbortSignal,
): Promise<string | null> => {
  const kv = await etcd.get(getUniqueKey(record), { signal });
  return kv === null ? null : uniqueCodec.decode(kv).value.id;
};

/** The record of an idempotency key: the IDs of the jobs that the request created, and the request's digest. */
const idempotencyCodec = createCodec(z.object({ v: z.literal(1), digest: z.string(), ids: z.array(z.string()) }));
/** Builds the operation that stores an idempotency record on the given lease. */
export const putIdempotencyRecord = (
  key: string,
  record: { digest: string; ids: readonly string[] },
  lease: bigint,
): Op => ({
  kind: 'put',
  key: keys.jobs.idempotencyKey(key),
  value: idempotencyCodec.encode({ v: 1, digest: record.digest, ids: [...record.ids] }),
  lease,
});
/** Returns the record of an idempotency key, or null if there is none. */
export const findIdempotencyRecord = async (
  etcd: Pick<JobsEtcd, 'get'>,
  key: string,
  signal: AbortSignal,
): Promise<{ digest: string; ids: readonly string[] } | null> => {
  const kv = await etcd.get(keys.jobs.idempotencyKey(key), { signal });
  return kv === null ? null : idempotencyCodec.decode(kv).value;
};

/** Like `findIdempotencyRecord`, for up to 128 keys. Returns one entry per key, in order. */
export const findIdempotencyRecords = async (
  etcd: Pick<JobsEtcd, 'txn'>,
  names: readonly string[],
  signal: AbortSignal,
): Promise<readonly ({ digest: string; ids: readonly string[] } | null)[]> => {
  const reads = names.map((name): Op => ({ kind: 'get', key: keys.jobs.idempotencyKey(name) }));
  const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
  return gets.map((kv) => (kv === null ? null : idempotencyCodec.decode(kv).value));
};

/**
 * Builds the write that stores a cancel request for a job that is running or may be claimed soon. The job's worker
 * watches these requests.
 */
export const putCancelRequest = (id: string, options: { nowMs: number; bucket: Bucket }): LaneWrite =>
  joinWrites([
    {
      ops: [
        {
          kind: 'put',
          key: keys.jobs.cancel(id),
          value: encodeJson({ v: 1, atMs: options.nowMs }),
          lease: options.bucket.lease,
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
