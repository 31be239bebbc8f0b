/**
 * Enforces queue pauses and cluster-wide concurrency limits. Every claim passes this check and compares the records of
 * its queues, so no claim can follow outdated rules.
 *
 * For a queue with a cluster-wide limit, each claim also counts the running jobs. A queue that has reached its limit is
 * put on hold until capacity is freed.
 */
import { isDefaultClass } from '@quorate/core/jobs/job-class';
import { chooseByWeight } from '@quorate/core/jobs/rendezvous';
import type { Clock } from '@quorate/kit/clock';
import { type ClaimGuard, claimGuard, freedStep, readRunning } from '../store/limits-store';
import type { KnownQueue } from '../store/queues-store';
import type { Step } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';

/**
 * The maximum time that a queue stays on hold, because the worker that finished a job may not have known about the
 * limit.
 */
const MAX_HOLD_MS = 1_000;
/** The time that the chosen worker gets to count and claim freed capacity before other workers compete for it. */
const HEAD_START_MS = 15;

/** A number of jobs from one class. */
type JobGroup = { readonly queueId: string; readonly count: number };

export type Admission<T> = { readonly admitted: readonly T[]; readonly guard: ClaimGuard };

export type Limits = {
  /** Replaces the cached queue records, which are keyed by class ID. */
  readonly setQueues: (queues: ReadonlyMap<string, KnownQueue>) => void;
  /** Reports that capacity was freed in these queues at this revision. */
  readonly onFreed: (signal: { readonly queues: readonly string[]; readonly revision: bigint }) => void;
  /** Returns the rules of the queue that a class belongs to, or null if the class is not known yet. */
  readonly getRules: (queueId: string) => KnownQueue | null;
  /** Returns true if the class's queue has a cluster-wide limit. */
  readonly isLimited: (queueId: string) => boolean;
  /**
   * Returns the maximum number of jobs that are worth claiming now. This is 0 while the queue is paused, on hold or
   * unknown.
   */
  readonly claimableCount: (queueId: string) => number;
  /**
   * Returns the guard for a claim from queues that need no counting. Returns null if a queue is paused, limited
   * cluster-wide or unknown.
   */
  readonly guardIfUnlimited: (queueIds: Iterable<string>) => ClaimGuard | null;
  /**
   * Returns the jobs that may be claimed now, in order, and the guard that the claim must include. Throws on etcd
   * errors.
   */
  readonly admit: <T extends JobGroup>(jobs: readonly T[]) => Promise<Admission<T>>;
  /** Builds the freed-capacity signals for a transaction that ends attempts in the named queues. */
  readonly freed: (queues: Iterable<string>) => Step;
};

type LimitsDeps = {
  readonly etcd: Pick<JobsEtcd, 'txn' | 'range'>;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly signal: AbortSignal;
  /** Returns the ID of the local worker. */
  readonly self: () => string;
  /** Returns the IDs of all built-in workers. */
  readonly workerIds: () => readonly string[];
  /** Called when a queue on hold may have capacity again. */
  readonly wake: () => void;
};

/** Creates the limit check. The queue cache keeps it up to date. */
export const createLimits = ({ etcd, clock, signal, self, workerIds, wake }: LimitsDeps): Limits => {
  let classes: ReadonlyMap<string, KnownQueue> = new Map();
  let rules: ReadonlyMap<string, KnownQueue> = new Map();
  const onHold = new Map<string, symbol>();
  const freedAt = new Map<string, bigint>();

  const getRules = (queueId: string): KnownQueue | null => rules.get(classes.get(queueId)?.name ?? '') ?? null;
  const isLimitedName = (name: string): boolean => rules.get(name)?.clusterLimit != null;

  /** Puts a queue on hold, unless capacity was freed after `revision`, at which the jobs were counted. */
  const hold = (name: string, revision: bigint): void => {
    if ((freedAt.get(name) ?? 0n) > revision) return;
    holdFor(name, MAX_HOLD_MS);
  };

  const holdFor = (name: string, ms: number): void => {
    const mark = Symbol(name);
    onHold.set(name, mark);
    const releaseHold = (): void => {
      if (onHold.get(name) !== mark) return;
      onHold.delete(name);
      wake();
    };
    // The timer is canceled when the engine stops.
    void clock.sleep(ms, signal).then(releaseHold, () => undefined);
  };

  /**
   * Returns true if this worker is chosen for a freed-capacity signal. All replicas choose the same worker, and the
   * choice varies with the revision.
   */
  const isChosenWorker = (name: string, revision: bigint): boolean =>
    chooseByWeight(`${name}/${revision}`, workerIds()) === self();

  /** Returns a lower bound for the free capacity of each limited queue. */
  const countCapacity = async (limited: readonly KnownQueue[]) => {
    const getQueueName = (queueId: string): string | null => classes.get(queueId)?.name ?? null;
    const { counts, guards, revision } = await readRunning(
      etcd,
      { queues: limited.map(({ name }) => name), getQueueName },
      signal,
    );
    const capacity = new Map(
      limited.map(({ name, clusterLimit }) => [name, (clusterLimit ?? 0) - (counts.get(name) ?? 0)]),
    );
    return { capacity, guards, revision };
  };

  return {
    getRules,
    setQueues: (queues) => {
      classes = queues;
      rules = new Map([...queues.values()].flatMap((queue) => (isDefaultClass(queue) ? [[queue.name, queue]] : [])));
      onHold.clear();
    },
    onFreed: ({ queues, revision }) => {
      for (const name of queues) {
        freedAt.set(name, revision);
        if (!onHold.has(name)) continue;
        if (isChosenWorker(name, revision)) onHold.delete(name);
        else holdFor(name, HEAD_START_MS);
      }
      wake();
    },
    isLimited: (queueId) => getRules(queueId)?.clusterLimit != null,
    claimableCount: (queueId) => {
      const queue = getRules(queueId);
      if (queue === null || queue.isPaused || onHold.has(queue.name)) return 0;
      return queue.clusterLimit ?? Number.POSITIVE_INFINITY;
    },
    guardIfUnlimited: (queueIds) => {
      const used = new Map<string, KnownQueue>();
      for (const queueId of queueIds) {
        const queue = getRules(queueId);
        if (queue === null || queue.isPaused || queue.clusterLimit !== null) return null;
        used.set(queue.name, queue);
      }
      return claimGuard([...used.values()], new Map());
    },
    admit: async (jobs) => {
      const getQueueName = ({ queueId }: JobGroup): string => classes.get(queueId)?.name ?? '';
      const used = [...new Set(jobs.map(getQueueName))]
        .flatMap((name) => rules.get(name) ?? [])
        .filter(({ isPaused }) => !isPaused);
      const limited = used.filter(({ clusterLimit }) => clusterLimit !== null);
      const counted = limited.length === 0 ? NOTHING_COUNTED : await countCapacity(limited);
      const { admitted, short } = admitWithin(
        jobs,
        getQueueName,
        new Map(used.map(({ name }) => [name, counted.capacity.get(name) ?? Number.POSITIVE_INFINITY])),
      );
      for (const { name } of limited) if (short.has(name)) hold(name, counted.revision);
      const touched = used.filter(({ name }) => admitted.some((job) => getQueueName(job) === name));
      return {
        admitted,
        guard: claimGuard(
          touched,
          new Map([...counted.guards].filter(([name]) => touched.some((queue) => queue.name === name))),
        ),
      };
    },
    freed: (queues) => freedStep([...new Set(queues)].filter(isLimitedName)),
  };
};

const NOTHING_COUNTED = { capacity: new Map<string, number>(), guards: new Map<string, bigint>(), revision: 0n };

/**
 * Admits the first jobs of each queue up to its capacity. `short` lists the queues that did not have enough capacity.
 */
export const admitWithin = <T extends { readonly count: number }>(
  jobs: readonly T[],
  getQueueName: (job: T) => string,
  capacityByQueue: ReadonlyMap<string, number>,
) => {
  const remaining = new Map(capacityByQueue);
  const short = new Set<string>();
  const admitted = jobs.flatMap((job): T[] => {
    const available = remaining.get(getQueueName(job)) ?? 0;
    remaining.set(getQueueName(job), available - job.count);
    if (available < job.count) short.add(getQueueName(job));
    return available > 0 ? [{ ...job, count: Math.min(available, job.count) }] : [];
  });
  return { admitted, short };
};
