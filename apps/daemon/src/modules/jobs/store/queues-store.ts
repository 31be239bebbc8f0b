/**
 * Stores one record per queue and per job class. A class is a queue with optional restrictions (see `JobClass`).
 * The first job of a class creates its record.
 */
import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { isDefaultClass, isSameClass, type JobClass } from '@quorate/core/jobs/job-class';
import { digestToQueueId } from '@quorate/core/jobs/job-id';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { Compare, KeyValue } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { keys } from '../../../platform/store/keys';
import { commit } from '../../../platform/store/txn';
import { queueCodec, unchanged } from './records';
import { absent, type JobsEtcd } from './worker-store';

/** Returns the ID of a queue's default class, whose jobs any built-in worker may run. */
export const queueIdOfName = (name: string): string => digestToQueueId(sha256(name));

/**
 * Returns the ID of a job class. The ID is part of job IDs and keys, so caches, counters and lists are kept per class.
 */
export const queueIdOfClass = (jobClass: JobClass): string => {
  const { queue, kind, replica, project, isLong } = jobClass;
  if (isDefaultClass(jobClass)) return queueIdOfName(queue);
  const rest = project === undefined && isLong === undefined ? [] : [project, isLong];
  return digestToQueueId(sha256(JSON.stringify([queue, kind, replica, ...rest])));
};

export const toJobClass = ({ name, kind, replica, project, isLong }: QueueRecord): JobClass => ({
  queue: name,
  kind: kind ?? null,
  replica: replica ?? null,
  project,
  isLong,
});

/** The rules of a new queue. */
const DEFAULT_RULES = { isPaused: false, replicaLimit: null, clusterLimit: null } as const;

/** A queue record with its mod revision. Claims compare the revision, so that no claim follows outdated rules. */
export type KnownQueue = QueueRecord & { readonly modRevision: bigint };

/**
 * Creates the records of a class and of its queue if they do not exist, and returns the class ID. A removal of
 * these records that has already started can no longer succeed.
 *
 * @throws AppError `CONFLICT` if another class has the same ID (a chance of 1 in 78 billion).
 */
export const ensureQueue = async (
  etcd: Pick<JobsEtcd, 'txn' | 'status' | 'get'>,
  jobClass: JobClass,
  signal: AbortSignal,
): Promise<string> => {
  const { queue, kind, replica, project, isLong } = jobClass;
  const queueId = queueIdOfClass(jobClass);
  if (!isDefaultClass(jobClass)) await ensureQueue(etcd, { queue, kind: null, replica: null }, signal);
  const key = keys.jobs.queue(queueId);
  const restriction = { ...(kind === null ? {} : { kind }), ...(replica === null ? {} : { replica }) };
  const record: QueueRecord = { v: 1, name: queue, ...restriction, project, isLong, ...DEFAULT_RULES };
  const result = await commit(
    { etcd },
    { compares: [absent(key)], then: [{ kind: 'put', key, value: queueCodec.encode(record) }], reads: [key] },
    { signal },
  );
  const found = result.ok ? null : (result.reads[0] ?? null);
  if (found === null) return queueId;
  const existing = queueCodec.decode(found).value;
  if (!isSameClass(toJobClass(existing), jobClass))
    throw new AppError('CONFLICT', {
      message: `the queue name ${queue} has the same hash as an existing queue`,
      hint: 'Choose another name for the queue.',
    });
  if (existing.isRemoving === undefined) return queueId;
  const value = queueCodec.encode({ ...existing, isRemoving: undefined });
  const compares = [unchanged(found)];
  const kept = await commit({ etcd }, { compares, then: [{ kind: 'put', key, value }] }, { signal });
  return kept.ok ? queueId : ensureQueue(etcd, jobClass, signal);
};

/**
 * Yields all class records by ID, immediately and after each change, until the signal aborts. An unreadable record is
 * treated as having no rules, so it blocks nothing.
 */
export const watchQueues = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<ReadonlyMap<string, KnownQueue>> {
  const initial = await etcd.range({ prefix: keys.jobs.queues }, { signal });
  const queues = new Map<string, KnownQueue>();
  const updateQueue = (kv: Parameters<typeof queueCodec.decode>[0]): void => {
    const queueId = kv.key.slice(keys.jobs.queues.length);
    try {
      queues.set(queueId, decodeQueue(kv));
    } catch {
      queues.set(queueId, { v: 1, name: queueId, ...DEFAULT_RULES, modRevision: kv.modRevision });
    }
  };
  for (const kv of initial.kvs) updateQueue(kv);
  yield new Map(queues);
  for await (const { events } of etcd.watch({
    prefix: keys.jobs.queues,
    fromRevision: initial.revision + 1n,
    signal,
  })) {
    for (const { kind, kv } of events) {
      if (kind === 'put') updateQueue(kv);
      else queues.delete(kv.key.slice(keys.jobs.queues.length));
    }
    yield new Map(queues);
  }
};

const decodeQueue = (kv: KeyValue): KnownQueue => ({ ...queueCodec.decode(kv).value, modRevision: kv.modRevision });

/**
 * Reads a queue's record, or returns null if the queue does not exist.
 *
 * @throws AppError `RECORD_UNREADABLE` if the record is corrupt.
 */
export const findQueue = async (
  etcd: Pick<JobsEtcd, 'get'>,
  name: string,
  signal: AbortSignal,
): Promise<KnownQueue | null> => {
  const kv = await etcd.get(keys.jobs.queue(queueIdOfName(name)), { signal });
  return kv === null ? null : decodeQueue(kv);
};

export type QueueRules = Pick<QueueRecord, 'isPaused' | 'replicaLimit' | 'clusterLimit' | 'retention'>;

/** Updates a queue's rules. Returns null and writes nothing if the record has changed since it was read. */
export const changeQueue = async (
  etcd: Pick<JobsEtcd, 'txn' | 'status' | 'get'>,
  { queue: { modRevision, ...record }, rules }: { queue: KnownQueue; rules: Partial<QueueRules> },
  signal: AbortSignal,
): Promise<KnownQueue | null> => {
  const key = keys.jobs.queue(queueIdOfName(record.name));
  const changed: QueueRecord = { ...record, ...rules, mark: randomHex(8) };
  const compares: Compare[] = [{ kind: 'mod-revision', key, equals: modRevision }];
  const result = await commit(
    { etcd },
    { compares, then: [{ kind: 'put', key, value: queueCodec.encode(changed) }] },
    { signal },
  );
  return result.ok ? { ...changed, modRevision: result.revision } : null;
};

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
