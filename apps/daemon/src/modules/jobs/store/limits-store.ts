/**
 * Implements the cluster-wide limit of a queue in etcd. Jobs start only through claims, and each claim from a limited
 * queue compares and updates the queue's guard key. A count taken after reading the guard is therefore an upper bound
 * while the guard is unchanged, so the limit is never exceeded. Finishing a job only lowers the count and needs no
 * compare.
 */
import { getJobQueueId } from '@quorate/core/jobs/job-id';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { type KnownQueue, queueIdOfName } from './queues-store';
import { encodeJson, queueCodec, type Step } from './records';
import { type JobsEtcd, readClaims } from './worker-store';

/** The extra compares and operations that a claim needs to respect queue rules. */
export type ClaimGuard = { readonly compares: readonly Compare[]; readonly ops: readonly Op[] };

/** The number of running jobs per queue name, and the revisions of the guard keys from before the count. */
export type RunningCounts = {
  readonly counts: ReadonlyMap<string, number>;
  readonly guards: ReadonlyMap<string, bigint>;
  readonly revision: bigint;
};

type RunningQuery = {
  readonly queues: readonly string[];
  /** Returns the name of a class's queue, or null if the class is not cached yet. */
  readonly getQueueName: (queueId: string) => string | null;
};

/** Counts the running jobs of the named queues from the claims. Claims are few, because each one holds many jobs. */
export const readRunning = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  { queues, getQueueName }: RunningQuery,
  signal: AbortSignal,
): Promise<RunningCounts> => {
  // Read the guards first, because any later claim changes one of them.
  const { gets, revision } = await etcd.txn(
    { compares: [], then: queues.map((queue) => ({ kind: 'get', key: keys.jobs.limit(queue) })) },
    { signal },
  );
  const guards = new Map(queues.map((queue, index) => [queue, gets[index]?.modRevision ?? 0n]));
  const { claims } = await readClaims(etcd, {}, signal);
  const byClass = new Map<string, number>();
  for (const { jobs } of claims)
    for (const { id } of jobs) byClass.set(getJobQueueId(id), (byClass.get(getJobQueueId(id)) ?? 0) + 1);
  const isKnown = [...byClass.keys()].every((queueId) => getQueueName(queueId) !== null);
  const namesById = isKnown ? new Map<string, string>() : await readNames(etcd, signal);
  const counts = new Map(queues.map((queue) => [queue, 0]));
  for (const [queueId, count] of byClass) {
    const queue = getQueueName(queueId) ?? namesById.get(queueId) ?? '';
    const sum = counts.get(queue);
    if (sum !== undefined) counts.set(queue, sum + count);
  }
  return { counts, guards, revision };
};

const readNames = async (etcd: Pick<JobsEtcd, 'range'>, signal: AbortSignal): Promise<ReadonlyMap<string, string>> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.queues }, { signal });
  return new Map(
    kvs.flatMap((kv): [string, string][] => {
      try {
        return [[kv.key.slice(keys.jobs.queues.length), queueCodec.decode(kv).value.name]];
      } catch {
        return [];
      }
    }),
  );
};

/**
 * Builds a claim's guard. It compares each queue record, and compares and updates the guard key of each limited queue.
 */
export const claimGuard = (rules: readonly KnownQueue[], guards: ReadonlyMap<string, bigint>): ClaimGuard => ({
  compares: [
    ...rules.map(
      ({ name, modRevision }): Compare => ({
        kind: 'mod-revision',
        key: keys.jobs.queue(queueIdOfName(name)),
        equals: modRevision,
      }),
    ),
    ...[...guards].map(([queue, equals]): Compare => ({ kind: 'mod-revision', key: keys.jobs.limit(queue), equals })),
  ],
  ops: [...guards.keys()].map(
    (queue): Op => ({ kind: 'put', key: keys.jobs.limit(queue), value: encodeJson({ v: 1 }) }),
  ),
});

/**
 * Builds the freed-capacity signals for a transaction that ends attempts in limited queues. The signals wake workers
 * that wait for capacity.
 */
export const freedStep = (queues: readonly string[]): Step => ({
  ops: queues.map((queue) => ({ kind: 'put', key: keys.jobs.freed(queue), value: encodeJson({ v: 1 }) })),
  counts: [],
});

/**
 * Like `freedStep`, but reads from etcd which of the named queues are limited, for callers without cached queue rules.
 */
export const readFreedStep = async (
  etcd: Pick<JobsEtcd, 'txn'>,
  queues: Iterable<string>,
  signal: AbortSignal,
): Promise<Step> => {
  const names = [...new Set(queues)];
  if (names.length === 0) return freedStep([]);
  const reads = names.map((name): Op => ({ kind: 'get', key: keys.jobs.queue(queueIdOfName(name)) }));
  const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
  return freedStep(names.filter((_, index) => isLimited(gets[index] ?? null)));
};

const isLimited = (kv: KeyValue | null): boolean => {
  try {
    return kv !== null && queueCodec.decode(kv).value.clusterLimit !== null;
  } catch {
    return false;
  }
};

/** Yields the queues in which capacity was freed, from now until the signal aborts. */
export const watchFreed = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly queues: readonly string[]; readonly revision: bigint }> {
  for await (const { events, revision } of etcd.watch({ prefix: keys.jobs.freedPrefix, signal }))
    yield { queues: [...new Set(events.map(({ kv }) => kv.key.slice(keys.jobs.freedPrefix.length)))], revision };
};
