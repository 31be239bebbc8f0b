/**
 * The cluster-wide limit of a queue. Jobs of it begin only by claims, and each claim of a limited queue compares and changes one key, the guard. So
 * what was counted after the guard was read is an upper bound for as long as the guard stays as it was: the limit is never exceeded, however many
 * workers claim at the same moment. Ends only subtract and need not compare anything.
 */
import { queueIdIn } from '@quorate/core/jobs/job-id';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { type KnownQueue, queueIdOfName } from './queues-store';
import { encodeJson, queueCodec, type Step } from './records';
import { type JobsEtcd, readClaims } from './worker-store';

/** What must hold for a claim besides its own comparisons, and what it writes so that it goes on holding. */
export type ClaimGuard = { readonly compares: readonly Compare[]; readonly ops: readonly Op[] };

/** What runs of some queues, all their classes and all workers together, and the guards that were read before it was counted. */
export type Running = {
  readonly counts: ReadonlyMap<string, number>;
  readonly guards: ReadonlyMap<string, bigint>;
  readonly revision: bigint;
};

type Wish = {
  readonly queues: readonly string[];
  /** Name of the queue that a class belongs to; null when it is not known here yet. */
  readonly queueOf: (queueId: string) => string | null;
};

/** Counts from the claims: they are few, one for each hundred jobs that run. */
export const readRunning = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  { queues, queueOf }: Wish,
  signal: AbortSignal,
): Promise<Running> => {
  // First the guards: whatever is claimed after this moment changes one.
  const { gets, revision } = await etcd.txn(
    { compares: [], then: queues.map((queue) => ({ kind: 'get', key: keys.jobs.limit(queue) })) },
    { signal },
  );
  const guards = new Map(queues.map((queue, at) => [queue, gets[at]?.modRevision ?? 0n]));
  const { claims } = await readClaims(etcd, {}, signal);
  const byClass = new Map<string, number>();
  for (const { jobs } of claims)
    for (const { id } of jobs) byClass.set(queueIdIn(id), (byClass.get(queueIdIn(id)) ?? 0) + 1);
  const isKnown = [...byClass.keys()].every((queueId) => queueOf(queueId) !== null);
  const fresh = isKnown ? new Map<string, string>() : await readNames(etcd, signal);
  const counts = new Map(queues.map((queue) => [queue, 0]));
  for (const [queueId, count] of byClass) {
    const queue = queueOf(queueId) ?? fresh.get(queueId) ?? '';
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

/** What a claim compares and writes: the rules of each queue as they are known here, and the guards of the limited ones. */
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

/** Rides in the transaction that ends jobs of limited queues: whoever waits for their places hears of it. */
export const freedStep = (queues: readonly string[]): Step => ({
  ops: queues.map((queue) => ({ kind: 'put', key: keys.jobs.freed(queue), value: encodeJson({ v: 1 }) })),
  counts: [],
});

/** The same for whoever does not follow the rules of queues: of these (names), those that are limited now. */
export const readFreedStep = async (
  etcd: Pick<JobsEtcd, 'txn'>,
  queues: Iterable<string>,
  signal: AbortSignal,
): Promise<Step> => {
  const names = [...new Set(queues)];
  if (names.length === 0) return freedStep([]);
  const reads = names.map((name): Op => ({ kind: 'get', key: keys.jobs.queue(queueIdOfName(name)) }));
  const { gets } = await etcd.txn({ compares: [], then: reads }, { signal });
  return freedStep(names.filter((_, at) => isLimited(gets[at] ?? null)));
};

const isLimited = (kv: KeyValue | null): boolean => {
  try {
    return kv !== null && queueCodec.decode(kv).value.clusterLimit !== null;
  } catch {
    return false;
  }
};

/** Queues that have got places, from now on until the signal aborts. */
export const followFreed = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly queues: readonly string[]; readonly revision: bigint }> {
  for await (const { events, revision } of etcd.watch({ prefix: keys.jobs.freeds, signal }))
    yield { queues: [...new Set(events.map(({ kv }) => kv.key.slice(keys.jobs.freeds.length)))], revision };
};
