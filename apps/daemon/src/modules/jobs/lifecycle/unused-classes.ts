/** Removes the records of job classes that have no jobs and no settings. See "Unused classes" in ../DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { DEFAULT_QUEUE_RETENTION } from '@quorate/core/jobs/eviction';
import { isDefaultClass } from '@quorate/core/jobs/job-class';
import { RESERVED_QUEUES } from '@quorate/core/jobs/job-names';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { KeyValue, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { type QueueCounts, readClasses } from '../store/read-store';
import { deleteOp, encodeJson, joinWrites, queueCodec, readOrNull, unchanged } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';
import { parseCounter, type QueueWrite, type QueueWriteResult, WRITE_OPS_MAX } from '../store/write-channel';

type RemoverDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly write: (write: QueueWrite) => Promise<QueueWriteResult>;
  readonly signal: AbortSignal;
};
type ClassRecord = Pick<QueueCounts, 'queueId' | 'record'>;

/**
 * A removal makes every channel read its state again, so removals are batched. One starts when a class has been unused
 * for twice this time, and includes the classes that have been unused for this time.
 */
const UNUSED_MS = 3_600_000;
const CLASSES_PER_ROUND = 50;

/** Creates the function that the evictor calls with all classes in each round. It throws on etcd errors. */
export const createClassRemover = (deps: RemoverDeps): ((classes: readonly QueueCounts[]) => Promise<void>) => {
  let unused = new Map<string, { readonly revision: bigint; readonly sinceMs: number }>();
  return async (classes) => {
    const nowMs = deps.clock.monotonic();
    const isRemovable = createRemovableCheck(classes);
    const previous = unused;
    unused = new Map();
    for (const { queueId, record, counts, changedAtRevision: revision } of classes) {
      if (Object.values(counts).some((count) => count > 0) || !isRemovable(record)) continue;
      const seen = previous.get(queueId);
      unused.set(queueId, seen?.revision === revision ? seen : { revision, sinceMs: nowMs });
    }
    const due = [...unused].filter(([, { sinceMs }]) => nowMs - sinceMs >= UNUSED_MS);
    if (!due.some(([, { sinceMs }]) => nowMs - sinceMs >= 2 * UNUSED_MS)) return;
    const queueIds = due.slice(0, CLASSES_PER_ROUND).map(([queueId]) => queueId);
    // A class whose removal fails waits again, so that it cannot interrupt the channels in every round.
    for (const queueId of queueIds) unused.delete(queueId);
    await removeClasses(deps, queueIds);
  };
};

/** A queue's default class holds its rules, so it stays while the queue has settings or other classes. */
const createRemovableCheck = (classes: readonly ClassRecord[]) => {
  const inUse = classes.flatMap(({ record }) => (isDefaultClass(record) ? [] : [record.name]));
  const keptQueues = new Set(['default', ...RESERVED_QUEUES, ...inUse]);
  return (record: QueueRecord): boolean =>
    !isDefaultClass(record) || (!keptQueues.has(record.name) && !hasSettings(record));
};

const hasSettings = ({ isPaused, replicaLimit, clusterLimit, retention }: QueueRecord): boolean =>
  isPaused ||
  replicaLimit !== null ||
  clusterLimit !== null ||
  !isDeepStrictEqual(retention ?? DEFAULT_QUEUE_RETENTION, DEFAULT_QUEUE_RETENTION);

/** Marks the classes, checks them again, and deletes those that are still unused and that fit in one transaction. */
const removeClasses = async (deps: RemoverDeps, queueIds: readonly string[]): Promise<void> => {
  const { etcd, write, signal } = deps;
  const putEpoch: Op = { kind: 'put', key: keys.jobs.classEpoch, value: encodeJson({ v: 1 }) };
  const records = await readExisting(deps, queueIds.map(keys.jobs.queue));
  const marks = records.flatMap((kv): Partial<QueueWrite>[] => {
    const record = readOrNull(kv, queueCodec.decode);
    if (record === null) return [];
    const value = queueCodec.encode({ ...record, isRemoving: true });
    return [{ compares: [unchanged(kv)], ops: [{ kind: 'put', key: kv.key, value }] }];
  });
  const marked = await write(joinWrites([{ ops: [putEpoch] }, ...marks]));
  if (!marked.ok) return;

  // These reads show every job that was written before the mark. Any later write of a job clears the mark first.
  const classes = await readClasses(etcd, signal, { skipsUnreadable: true });
  const { kvs } = await etcd.range({ prefix: keys.jobs.channels, keysOnly: true }, { signal });
  const channels = kvs.map(({ key }) => key.slice(keys.jobs.channels.length));
  const isRemovable = createRemovableCheck(classes);
  let removal = joinWrites([{ ops: [putEpoch] }]);
  for (const { queueId, record } of classes) {
    if (!queueIds.includes(queueId) || record.isRemoving === undefined || !isRemovable(record)) continue;
    const counterKeys = channels.map((channel) => keys.jobs.count(channel, queueId));
    const counters = await readExisting(deps, counterKeys);
    if (!sumsToZero(counters)) continue;
    const key = keys.jobs.queue(queueId);
    const limitKeys = isDefaultClass(record) ? [keys.jobs.limit(record.name), keys.jobs.freed(record.name)] : [];
    const ops = [key, keys.jobs.evicted(queueId), ...limitKeys, ...counters.map((kv) => kv.key)].map(deleteOp);
    if (removal.ops.length + ops.length > WRITE_OPS_MAX) break;
    removal = joinWrites([removal, { compares: [unchanged({ key, modRevision: marked.revision })], ops }]);
  }
  if (removal.compares.length > 0) await write(removal);
};

const readExisting = async ({ etcd, signal }: RemoverDeps, readKeys: readonly string[]): Promise<KeyValue[]> => {
  const reads = readKeys.map((key): Op => ({ kind: 'get', key }));
  const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
  return gets.filter((kv) => kv !== null);
};

/** A corrupt counter could hide jobs, so it never counts as zero. */
const sumsToZero = (counters: readonly KeyValue[]): boolean => {
  const sums = new Map<string, number>();
  for (const kv of counters) {
    const counter = parseCounter(kv);
    if (counter === null) return false;
    for (const [name, count] of Object.entries(counter)) sums.set(name, (sums.get(name) ?? 0) + count);
  }
  return [...sums.values()].every((sum) => sum === 0);
};
