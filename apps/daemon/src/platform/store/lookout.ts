/**
 * When a write that nobody has answered is worth another copy. A proposal is lost with the leader that it was sent to, and hardly ever else; behind a busy disk
 * it only waits, and a copy would add to that. So while one is overdue the own member is asked who leads: it knows without a disk and without the others.
 */
import type { EtcdClient } from '@quorate/etcd/api';

type Lookout = {
  /** A copy was answered after so many milliseconds. */
  readonly answered: (tookMs: number) => void;
  /** Milliseconds of silence after which a copy is taken for lost although the leader is the same. */
  readonly patienceMs: () => number;
  /** Calls `wake` when a leader or a term is seen that was not known when this was called, until the returned function is. */
  readonly onNewLeader: (wake: () => void) => () => void;
};

type Bounds = { readonly least: number; readonly most: number };

/** Between two looks: as long as a commit takes of late, within these. A hand-over takes about three commits. */
const LOOK_MS: Bounds = { least: 4, most: 20 };
const PATIENCE_MS: Bounds = { least: 500, most: 1_500 };
/** An attempt is overdue when it takes this many times as long as usual. */
const OVERDUE = 2;
/** An attempt counts as lost when it takes this many times as long as usual. */
const LOST = 8;
/** The part that one more answer has in what is usual. */
const NEWEST_PART = 0.2;
const STATUS_MS = 500;
/** No election takes so long: without a quorum a write may be repeated for hours, and the member is asked seldom. */
const OUTAGE = { afterMs: 5_000, lookMs: 100 };

const lookouts = new WeakMap<EtcdClient['status'], Lookout>();

/** The one that all writes through this client share, also through copies of the client. It asks nothing while no write is overdue, but once at first. */
export const lookoutOf = ({ status }: Pick<EtcdClient, 'status'>): Lookout => {
  const lookout = lookouts.get(status) ?? createLookout(status);
  lookouts.set(status, lookout);
  return lookout;
};

const createLookout = (status: EtcdClient['status']): Lookout => {
  /** Oldest first, each with the time at which it began to wait. */
  const waiting = new Map<() => void, number>();
  let usualMs = 0;
  let reign: string | null = null;
  let isLooking = true;
  /** When the first copy was sent since the last answer. */
  let silentSince: number | null = null;

  const look = async (): Promise<void> => {
    const { leaderId, raftTerm } = await status({ timeoutMs: STATUS_MS });
    const before = reign;
    reign = `${leaderId} ${raftTerm}`;
    if (leaderId !== 0n && before !== null && before !== reign) for (const wake of waiting.keys()) wake();
  };
  const lookLater = (): void => {
    isLooking = waiting.size > 0;
    const isOutage = silentSince !== null && performance.now() - silentSince > OUTAGE.afterMs;
    if (isLooking) setTimeout(lookIfOverdue, isOutage ? OUTAGE.lookMs : within(LOOK_MS, usualMs)).unref();
  };
  const lookIfOverdue = (): void => {
    const [since = Number.POSITIVE_INFINITY] = waiting.values();
    if (performance.now() - since < OVERDUE * Math.min(usualMs, LOOK_MS.most)) lookLater();
    else look().then(lookLater, lookLater);
  };
  look().then(lookLater, lookLater);

  return {
    answered: (tookMs) => {
      silentSince = null;
      usualMs += NEWEST_PART * (tookMs - usualMs);
    },
    patienceMs: () => within(PATIENCE_MS, LOST * usualMs),
    onNewLeader: (wake) => {
      waiting.set(wake, performance.now());
      silentSince ??= performance.now();
      if (!isLooking) lookLater();
      return () => void waiting.delete(wake);
    },
  };
};

const within = ({ least, most }: Bounds, ms: number): number => Math.round(Math.min(most, Math.max(least, ms)));
