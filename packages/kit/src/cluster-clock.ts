/**
 * The time of the cluster. Services take it for now, so that the wrong clock of one host fires no schedule early, ends no session and lets no token live on.
 *
 * Whoever reads the clocks of other replicas tells it, once a second. In between time passes by the monotonic clock: setting the clock of this host moves
 * nothing before it was compared with the others. A replica that is alone goes by its own clock.
 */
import { type ClockOffset, judgeClocks } from '@quorate/core/cluster/clocks';
import type { Clock } from './clock';

/** What a replica says of time, ISO 8601: its host's clock, and what it takes for the time of the cluster; null while it has not compared clocks. */
export type ToldTime = { readonly time: string; readonly clusterTime: string | null };
/** `askedAtMs`: on the monotonic clock of this host. */
export type HeardTime = ToldTime & { readonly askedAtMs: number; readonly rttMs: number };

export type ClusterClock = Clock & {
  /** Resolves when the clocks of a majority were compared, soon after the start: before that nothing is done by the time that cannot be taken back. */
  readonly settled: (signal: AbortSignal) => Promise<void>;
  readonly tell: () => ToldTime;
  readonly hear: (memberId: string, answer: HeardTime) => void;
  /** Judges anew, and finds out whether the clock of this host was set. */
  readonly judge: (selfId: string, members: readonly { readonly id: string; readonly role: string }[]) => void;
  /** Calls back whenever the clock of this host was set, with the milliseconds by which it was. */
  readonly whenSet: (act: (byMs: number) => void) => void;
  /** Every clock that was read, this host's too. */
  readonly offsets: () => readonly ClockOffset[];
};

/** A clock this near to the time of the cluster is taken as it is: reading the others over a network is no better. */
const CLOSE_MS = 250;
/** Less is how a clock is kept right; more is how it is set. */
const JUMP_MS = 1_000;
/** What each new reading takes from the worth of the one before: clocks drift. */
const AGING_MS = 1;
/** A replica that hears from too few for this long goes by what it has. */
const ALONE_AFTER_MS = 15_000;
const SETTLED_SOON_MS = 100;

/** `epochMs`: what the clock said when the monotonic clock of this host was 0. */
type Reading = { readonly epochMs: number; readonly errorMs: number };

export const createClusterClock = (host: Clock): ClusterClock => {
  const readings = new Map<string, Reading>();
  const listeners: ((byMs: number) => void)[] = [];
  const readHost = (): Reading => ({ epochMs: host.now() - host.monotonic(), errorMs: 0 });
  const startedAtMs = host.monotonic();
  let own = readHost();
  let selfId = '';
  let epochMs = own.epochMs;
  /** Where the time of the cluster was last; of another replica's making until this one has compared clocks itself. */
  let knownMs: number | null = null;
  let isCompared = false;

  const now = (): number => {
    const hostMs = host.now();
    const clusterMs = host.monotonic() + epochMs;
    return Math.abs(hostMs - clusterMs) <= CLOSE_MS ? hostMs : Math.floor(clusterMs);
  };

  return {
    now,
    monotonic: host.monotonic,
    sleep: host.sleep,
    settled: async (signal) => {
      while (!isCompared && host.monotonic() - startedAtMs < ALONE_AFTER_MS) await host.sleep(SETTLED_SOON_MS, signal);
    },
    tell: () => ({
      time: new Date(host.now()).toISOString(),
      clusterTime: isCompared ? new Date(now()).toISOString() : null,
    }),
    hear: (memberId, { askedAtMs, rttMs, time, clusterTime }) => {
      const atMs = askedAtMs + rttMs / 2;
      readings.set(memberId, better(readings.get(memberId), { epochMs: Date.parse(time) - atMs, errorMs: rttMs / 2 }));
      if (clusterTime !== null) knownMs ??= Date.parse(clusterTime) - atMs;
    },
    judge: (self, members) => {
      const before = own;
      own = readHost();
      selfId = self;
      for (const id of readings.keys()) if (!members.some((member) => member.id === id)) readings.delete(id);
      const voters = members.filter(({ role }) => role === 'voter');
      const heard = voters.flatMap(({ id }) => (id === self ? own : (readings.get(id) ?? [])));
      epochMs =
        judgeClocks(
          heard.map((reading) => reading.epochMs),
          knownMs,
        ) ?? own.epochMs;
      if (heard.length > voters.length / 2) {
        isCompared = true;
        knownMs = epochMs;
      }
      const setByMs = Math.round(own.epochMs - before.epochMs);
      if (Math.abs(setByMs) >= JUMP_MS) for (const act of listeners) act(setByMs);
    },
    whenSet: (act) => void listeners.push(act),
    offsets: () =>
      [...readings, [selfId, own] as const].map(([memberId, { epochMs: of, errorMs }]) => ({
        memberId,
        offsetMs: Math.round(of - epochMs),
        errorMs,
      })),
  };
};

/** Of two readings of one clock the more exact one; the new one when the clock was set in between. */
const better = (before: Reading | undefined, next: Reading): Reading => {
  if (before === undefined || before.errorMs + AGING_MS >= next.errorMs) return next;
  const aged = { ...before, errorMs: before.errorMs + AGING_MS };
  return Math.abs(aged.epochMs - next.epochMs) <= aged.errorMs + next.errorMs ? aged : next;
};
