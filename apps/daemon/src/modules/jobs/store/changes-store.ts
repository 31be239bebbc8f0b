/** What people change of a job that does not run: each one transaction that compares the record that was read. */
import { pageOf, queueIdIn, slotOf } from '@quorate/core/jobs/job-id';
import type { JobRecord, OverRecord } from '@quorate/core/jobs/job-record';
import { listSlots, runsOf } from '@quorate/core/jobs/slots';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { bucketName } from './buckets';
import type { Bucket, LaneWrite } from './lane';
import { entryOf, liveEntryOf, takeFrom } from './open-store';
import { homeKeyOf, pageWithout } from './pages';
import type { JobNow } from './read-store';
import {
  cancelledRecord,
  drop,
  dropWaiting,
  encodeJson,
  endsCodec,
  joinWrites,
  type OwnHome,
  putOver,
  putReady,
  unchanged,
  uniqueKeyOf,
} from './records';
import { absent, type JobsEtcd } from './worker-store';

/** Takes a job from where it rests: queued, waiting, set aside, or over. Holds while it is there as it was read. */
const takeAway = ({ id, phase, record, over, kv, home, revision }: JobNow): LaneWrite => {
  const compares = [unchanged(kv)];
  if (phase === 'scheduled' || phase === 'retrying') return { compares, ...dropWaiting(id, record) };
  const bucket = over === null ? {} : { bucket: { name: bucketName(over.phase, over.endedAtMs), lease: kv.lease } };
  const counts = [{ queueId: queueIdIn(id), phase, by: -1, ...bucket }];
  if (home === undefined) return { compares, counts, ops: [drop(kv.key)] };
  if (over !== null) {
    const ends = endsCodec.decode(kv).value;
    const jobs = ends.jobs.filter(([slot]) => slot !== slotOf(id));
    return {
      compares,
      counts,
      ops: [
        jobs.length === 0
          ? drop(kv.key)
          : { kind: 'put', key: kv.key, value: encodeJson({ ...ends, jobs }), lease: kv.lease },
      ],
    };
  }
  const entry = home === 'live' ? liveEntryOf(kv, revision) : entryOf(kv);
  const rest = home === 'page' ? runsOf(listSlots(entry?.slots ?? []).filter((slot) => slot !== slotOf(id))) : [];
  return joinWrites([
    takeFrom(entry === null ? [] : [{ entry, rest }]),
    { counts, ops: home === 'page' ? [] : [drop(homeKeyOf({ id, home }))] },
  ]);
};

/** Cancels a job that does not run; a wish for that is done with. */
export const cancelResting = (job: JobNow, at: { nowMs: number; bucket: Bucket }): LaneWrite =>
  joinWrites([
    takeAway(job),
    putOver(job.id, cancelledRecord(job.record, at.nowMs), at.bucket),
    { ops: [drop(keys.jobs.cancel(job.id))] },
  ]);

/** Queues a job again as if it had never been tried; its history stays. Does not hold while another job with its unique key is alive. */
export const retryResting = (job: JobNow, home: OwnHome): LaneWrite => {
  const { id, record, over } = job;
  const key = uniqueKeyOf(record);
  const unique =
    over !== null && record.uniqueKey !== undefined
      ? [{ compares: [absent(key)], ops: [{ kind: 'put' as const, key, value: encodeUnique(id) }] }]
      : [];
  return joinWrites([
    takeAway(job),
    putReady(id, asNew(record), home),
    { ops: [drop(keys.jobs.cancel(id))] },
    ...unique,
  ]);
};

/** Removes the record of a job that is over or set aside, and its payload from the page that it came in. */
export const removeResting = async (
  etcd: Pick<JobsEtcd, 'get'>,
  job: JobNow,
  signal: AbortSignal,
): Promise<LaneWrite> => {
  const unique = {
    ops: job.over === null && job.record.uniqueKey !== undefined ? [drop(uniqueKeyOf(job.record))] : [],
  };
  const page = await etcd.get(keys.jobs.page(pageOf(job.id)), { signal });
  if (page === null) return joinWrites([takeAway(job), unique]);
  const value = pageWithout(page.value, slotOf(job.id));
  return joinWrites([
    takeAway(job),
    { compares: [unchanged(page)], ops: [value === null ? drop(page.key) : { kind: 'put', key: page.key, value }] },
  ]);
};

const asNew = (record: JobRecord | OverRecord): JobRecord => {
  const {
    v,
    kind,
    queue,
    payload,
    sealed,
    createdAtMs,
    createdBy,
    retry,
    timeoutMs,
    uniqueKey,
    replica,
    after,
    history,
  } = record;
  const kept = {
    ...(sealed === undefined ? {} : { sealed }),
    ...(replica === undefined ? {} : { replica }),
    ...(after === undefined ? {} : { after }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
    ...(uniqueKey === undefined ? {} : { uniqueKey }),
    ...(history === undefined ? {} : { history }),
  };
  return { v, kind, queue, payload, createdAtMs, createdBy, retry, attempts: 0, ...kept };
};

const UniqueSchema = z.object({ v: z.literal(1), id: z.string() });
const uniqueCodec = createCodec(UniqueSchema);
export const encodeUnique = (id: string): Uint8Array => uniqueCodec.encode({ v: 1, id });
/** The job that is alive with this unique key; null for none. */
export const findUnique = async (
  etcd: Pick<JobsEtcd, 'get'>,
  record: Pick<JobRecord, 'kind' | 'uniqueKey'>,
  signal: AbortSignal,
): Promise<string | null> => {
  const kv = await etcd.get(uniqueKeyOf(record), { signal });
  return kv === null ? null : uniqueCodec.decode(kv).value.id;
};

/** What an idempotency key answered with: the jobs it made. `digest` is that of the request. */
const onceCodec = createCodec(z.object({ v: z.literal(1), digest: z.string(), ids: z.array(z.string()) }));
export const putOnce = (key: string, answer: { digest: string; ids: readonly string[] }, lease: bigint): Op => ({
  kind: 'put',
  key: keys.jobs.once(key),
  value: onceCodec.encode({ v: 1, digest: answer.digest, ids: [...answer.ids] }),
  lease,
});
export const findOnce = async (
  etcd: Pick<JobsEtcd, 'get'>,
  key: string,
  signal: AbortSignal,
): Promise<{ digest: string; ids: readonly string[] } | null> => {
  const kv = await etcd.get(keys.jobs.once(key), { signal });
  return kv === null ? null : onceCodec.decode(kv).value;
};

/** A wish to cancel a job that a worker has, or may get: whoever runs it hears it. */
export const wishCancel = (id: string, at: { nowMs: number; bucket: Bucket }): LaneWrite =>
  joinWrites([
    {
      ops: [
        { kind: 'put', key: keys.jobs.cancel(id), value: encodeJson({ v: 1, atMs: at.nowMs }), lease: at.bucket.lease },
      ],
    },
  ]);

/** Which of these jobs somebody wishes to cancel. */
export const readWishedCancels = async (
  etcd: Pick<JobsEtcd, 'range'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.cancels, keysOnly: true }, { signal });
  const wished = new Set(kvs.map(({ key }) => key));
  return ids.filter((id) => wished.has(keys.jobs.cancel(id)));
};

/** The wishes that stand, by the id of their job with the revision of each: at once and after each change, until the signal aborts. */
export const followCancels = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<ReadonlyMap<string, bigint>> {
  const prefix = keys.jobs.cancels;
  const first = await etcd.range({ prefix, keysOnly: true }, { signal });
  const wishes = new Map(first.kvs.map(({ key, modRevision }) => [key.slice(prefix.length), modRevision]));
  yield wishes;
  for await (const { events } of etcd.watch({ prefix, fromRevision: first.revision + 1n, signal })) {
    for (const { kind, kv } of events) {
      if (kind === 'put') wishes.set(kv.key.slice(prefix.length), kv.modRevision);
      else wishes.delete(kv.key.slice(prefix.length));
    }
    yield wishes;
  }
};
