/** The queues there are, and the classes of jobs in them: one record each, made by the first job. */
import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { isSameClass, type JobClass } from '@quorate/core/jobs/job-class';
import { queueIdOf } from '@quorate/core/jobs/job-id';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { Compare, KeyValue } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { keys } from '../../../platform/store/keys';
import { commit } from '../../../platform/store/txn';
import { queueCodec } from './records';
import { absent, type JobsEtcd } from './worker-store';

/** The id of a queue follows from its name: this is the class of the jobs that any built-in worker may run. */
export const queueIdOfName = (name: string): string => queueIdOf(sha256(name));

/** The id of a class of jobs: stands in their ids and keys, so that windows, counts and lists exist for each class. */
export const queueIdOfClass = ({ queue, kind, replica }: JobClass): string =>
  kind === null && replica === null ? queueIdOfName(queue) : queueIdOf(sha256(JSON.stringify([queue, kind, replica])));

/** The class that a record tells of. */
export const classOf = ({ name, kind, replica }: QueueRecord): JobClass => ({
  queue: name,
  kind: kind ?? null,
  replica: replica ?? null,
});

/** What holds for a queue that nobody has said anything about. */
const NO_RULES = { isPaused: false, replicaLimit: null, clusterLimit: null } as const;

/** A record, and the revision that it was last written at: a claim compares it, so that no claim follows rules that have changed. */
export type KnownQueue = QueueRecord & { readonly modRevision: bigint };

/**
 * Makes the record of a class if it has none, and that of its queue, which holds what people said about the queue. Throws CONFLICT when another
 * one has the same id (one in 78,000,000,000).
 */
export const ensureQueue = async (
  etcd: Pick<JobsEtcd, 'txn' | 'status' | 'get'>,
  wished: JobClass,
  signal: AbortSignal,
): Promise<string> => {
  const { queue, kind, replica } = wished;
  const queueId = queueIdOfClass(wished);
  if (kind !== null || replica !== null) await ensureQueue(etcd, { queue, kind: null, replica: null }, signal);
  const key = keys.jobs.queue(queueId);
  const only = { ...(kind === null ? {} : { kind }), ...(replica === null ? {} : { replica }) };
  const record: QueueRecord = { v: 1, name: queue, ...only, ...NO_RULES };
  const made = await commit(
    { etcd },
    { compares: [absent(key)], then: [{ kind: 'put', key, value: queueCodec.encode(record) }], reads: [key] },
    { signal },
  );
  const found = made.ok ? null : (made.reads[0] ?? null);
  if (found !== null && !isSameClass(classOf(queueCodec.decode(found).value), wished))
    throw new AppError('CONFLICT', {
      message: `the queue name ${queue} has the same hash as an existing queue`,
      hint: 'Choose another name for the queue.',
    });
  return queueId;
};

/** All queues at once, then again after each change, until the signal aborts. An unreadable record counts as one without wishes: it holds nothing up. */
export const followQueues = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<ReadonlyMap<string, KnownQueue>> {
  const first = await etcd.range({ prefix: keys.jobs.queues }, { signal });
  const queues = new Map<string, KnownQueue>();
  const read = (kv: Parameters<typeof queueCodec.decode>[0]): void => {
    const queueId = kv.key.slice(keys.jobs.queues.length);
    try {
      queues.set(queueId, knownOf(kv));
    } catch {
      queues.set(queueId, { v: 1, name: queueId, ...NO_RULES, modRevision: kv.modRevision });
    }
  };
  for (const kv of first.kvs) read(kv);
  yield new Map(queues);
  for await (const { events } of etcd.watch({ prefix: keys.jobs.queues, fromRevision: first.revision + 1n, signal })) {
    for (const { kind, kv } of events) {
      if (kind === 'put') read(kv);
      else queues.delete(kv.key.slice(keys.jobs.queues.length));
    }
    yield new Map(queues);
  }
};

const knownOf = (kv: KeyValue): KnownQueue => ({ ...queueCodec.decode(kv).value, modRevision: kv.modRevision });

/** What people said about a queue; null when there is no such queue. Throws RECORD_UNREADABLE. */
export const findQueue = async (
  etcd: Pick<JobsEtcd, 'get'>,
  name: string,
  signal: AbortSignal,
): Promise<KnownQueue | null> => {
  const kv = await etcd.get(keys.jobs.queue(queueIdOfName(name)), { signal });
  return kv === null ? null : knownOf(kv);
};

export type QueueRules = Pick<QueueRecord, 'isPaused' | 'replicaLimit' | 'clusterLimit'>;

/** Changes what holds for a queue. Null: somebody else changed it since it was read, nothing was written. */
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
