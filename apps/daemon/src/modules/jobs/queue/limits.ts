/**
 * What holds for queues, as this replica knows it, and the one check that every claim passes, whatever worker it is for: `admit`. A claim compares
 * the rules of its queues, so that none follows rules that have changed: after a pause is written, nothing of the queue begins anywhere.
 * Queues without a cluster-wide limit cost that comparison and nothing else. For the others what runs is counted anew with each claim; while there is no
 * place the queue is held, until a place becomes free.
 */
import { chooseByWeight } from '@quorate/core/jobs/rendezvous';
import type { Clock } from '@quorate/kit/clock';
import { type ClaimGuard, claimGuard, freedStep, readRunning } from '../store/limits-store';
import type { KnownQueue } from '../store/queues-store';
import type { Step } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';

/** A held queue is looked at again after this long at the latest: whoever ended a job may not have known of the limit. */
const HELD_MS = 1_000;
/** Head start of the worker that comes first for a place that became free: a count and a claim. The others would only be in its way. */
const HEAD_START_MS = 15;

/** So many jobs of a class. */
type Wanted = { readonly queueId: string; readonly count: number };

export type Admission<T> = { readonly admitted: readonly T[]; readonly guard: ClaimGuard };

export type Limits = {
  /** What is known of the queues, by id of their classes. */
  readonly heard: (queues: ReadonlyMap<string, KnownQueue>) => void;
  /** Places have become free in these queues, by this revision. */
  readonly heardFreed: (news: { readonly queues: readonly string[]; readonly revision: bigint }) => void;
  /** What people said about the queue that a class belongs to; null when the class is not known yet. */
  readonly rulesOf: (queueId: string) => KnownQueue | null;
  /** True: only so many of its jobs may run in the whole cluster. */
  readonly isLimited: (queueId: string) => boolean;
  /** How many jobs of a queue it makes sense to claim now: 0 while it is paused, held or not known. */
  readonly open: (queueId: string) => number;
  /** What a claim of these queues compares when nobody has paused any of them, or limited it cluster-wide; null: it must be admitted first. */
  readonly plainGuard: (queueIds: Iterable<string>) => ClaimGuard | null;
  /** Of these jobs, in their order, those that may be claimed now, and what that claim must compare and write. Throws what etcd refuses with. */
  readonly admit: <T extends Wanted>(jobs: readonly T[]) => Promise<Admission<T>>;
  /** Rides in the transaction that ends jobs of these queues (names). */
  readonly freed: (queues: Iterable<string>) => Step;
};

type LimitsDeps = {
  readonly etcd: Pick<JobsEtcd, 'txn' | 'range'>;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly signal: AbortSignal;
  /** The worker of this replica, and all built-in ones. */
  readonly self: () => string;
  readonly crew: () => readonly string[];
  /** A held queue may have places again. */
  readonly poke: () => void;
};

export const createLimits = ({ etcd, clock, signal, self, crew, poke }: LimitsDeps): Limits => {
  let classes: ReadonlyMap<string, KnownQueue> = new Map();
  let rules: ReadonlyMap<string, KnownQueue> = new Map();
  const held = new Map<string, symbol>();
  const freedAt = new Map<string, bigint>();

  const rulesOf = (queueId: string): KnownQueue | null => rules.get(classes.get(queueId)?.name ?? '') ?? null;
  const isLimitedName = (name: string): boolean => rules.get(name)?.clusterLimit != null;

  /** `revision`: of what was counted. A place that became free later is not lost. */
  const hold = (name: string, revision: bigint): void => {
    if ((freedAt.get(name) ?? 0n) > revision) return;
    holdFor(name, HELD_MS);
  };

  const holdFor = (name: string, ms: number): void => {
    const mark = Symbol(name);
    held.set(name, mark);
    const again = (): void => {
      if (held.get(name) !== mark) return;
      held.delete(name);
      poke();
    };
    // Aborts with the engine, which needs no further look then.
    void clock.sleep(ms, signal).then(again, () => undefined);
  };

  /** Another worker each time, the same for all who hear of it: so that they take turns and do not meet. */
  const isFirst = (name: string, revision: bigint): boolean => chooseByWeight(`${name}/${revision}`, crew()) === self();

  /** Places in each limited queue of these, as of one moment at the latest. */
  const countRoom = async (limited: readonly KnownQueue[]) => {
    const queueOf = (queueId: string): string | null => classes.get(queueId)?.name ?? null;
    const { counts, guards, revision } = await readRunning(
      etcd,
      { queues: limited.map(({ name }) => name), queueOf },
      signal,
    );
    const room = new Map(
      limited.map(({ name, clusterLimit }) => [name, (clusterLimit ?? 0) - (counts.get(name) ?? 0)]),
    );
    return { room, guards, revision };
  };

  return {
    rulesOf,
    heard: (queues) => {
      classes = queues;
      rules = new Map(
        [...queues.values()].flatMap((queue) =>
          queue.kind === undefined && queue.replica === undefined ? [[queue.name, queue]] : [],
        ),
      );
      held.clear();
    },
    heardFreed: ({ queues, revision }) => {
      for (const name of queues) {
        freedAt.set(name, revision);
        if (!held.has(name)) continue;
        if (isFirst(name, revision)) held.delete(name);
        else holdFor(name, HEAD_START_MS);
      }
      poke();
    },
    isLimited: (queueId) => rulesOf(queueId)?.clusterLimit != null,
    open: (queueId) => {
      const queue = rulesOf(queueId);
      if (queue === null || queue.isPaused || held.has(queue.name)) return 0;
      return queue.clusterLimit ?? Number.POSITIVE_INFINITY;
    },
    plainGuard: (queueIds) => {
      const used = new Map<string, KnownQueue>();
      for (const queueId of queueIds) {
        const queue = rulesOf(queueId);
        if (queue === null || queue.isPaused || queue.clusterLimit !== null) return null;
        used.set(queue.name, queue);
      }
      return claimGuard([...used.values()], new Map());
    },
    admit: async (jobs) => {
      const nameOf = ({ queueId }: Wanted): string => classes.get(queueId)?.name ?? '';
      const used = [...new Set(jobs.map(nameOf))]
        .flatMap((name) => rules.get(name) ?? [])
        .filter(({ isPaused }) => !isPaused);
      const limited = used.filter(({ clusterLimit }) => clusterLimit !== null);
      const counted = limited.length === 0 ? NOTHING_COUNTED : await countRoom(limited);
      const { admitted, short } = admitWithin(
        jobs,
        nameOf,
        new Map(used.map(({ name }) => [name, counted.room.get(name) ?? Number.POSITIVE_INFINITY])),
      );
      for (const { name } of limited) if (short.has(name)) hold(name, counted.revision);
      const touched = used.filter(({ name }) => admitted.some((job) => nameOf(job) === name));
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

const NOTHING_COUNTED = { room: new Map<string, number>(), guards: new Map<string, bigint>(), revision: 0n };

/** The first ones of each queue, as many as it has places; `short`: the queues that had too few. */
export const admitWithin = <T extends { readonly count: number }>(
  jobs: readonly T[],
  nameOf: (job: T) => string,
  places: ReadonlyMap<string, number>,
) => {
  const left = new Map(places);
  const short = new Set<string>();
  const admitted = jobs.flatMap((job): T[] => {
    const now = left.get(nameOf(job)) ?? 0;
    left.set(nameOf(job), now - job.count);
    if (now < job.count) short.add(nameOf(job));
    return now > 0 ? [{ ...job, count: Math.min(now, job.count) }] : [];
  });
  return { admitted, short };
};
