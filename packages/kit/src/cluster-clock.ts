/**
 * The cluster time, which is derived from the clocks of the voters. Services use it as the current time, so that a
 * wrong clock on one host cannot fire a schedule early, expire a session or keep an expired token valid.
 *
 * The code that polls the other replicas passes in their clock readings once per second. Between readings, the cluster
 * time advances with the monotonic clock, so a jump of the host clock has no effect until it has been compared with the
 * other clocks. A single replica uses its own clock.
 */
import { type ClockOffset, chooseClusterTime } from '@quorate/core/cluster/clocks';
import type { Clock } from './clock';

/**
 * The times that a replica reports to other replicas, in ISO 8601. `time` is its host clock. `clusterTime` is its
 * estimate of the cluster time, or null if it has not compared clocks yet.
 */
export type TimeReport = { readonly time: string; readonly clusterTime: string | null };
/** A time report received from another replica. `requestedAtMs` is on the monotonic clock of this host. */
export type ReceivedTimeReport = TimeReport & { readonly requestedAtMs: number; readonly rttMs: number };

/** A Clock whose `now` returns the cluster time. */
export type ClusterClock = Clock & {
  /**
   * Resolves when the clocks of a majority of the voters have been compared, or 15 seconds after startup. Callers must
   * wait for this before they take an irreversible action that depends on the time.
   */
  readonly settled: (signal: AbortSignal) => Promise<void>;
  /** Returns the times that this replica reports to other replicas. */
  readonly report: () => TimeReport;
  /** Stores another replica's clock reading for the next `recompute`. */
  readonly recordReading: (memberId: string, report: ReceivedTimeReport) => void;
  /** Recomputes the cluster time from the stored readings, and detects whether the host clock has jumped. */
  readonly recompute: (selfId: string, members: readonly { readonly id: string; readonly role: string }[]) => void;
  /** Registers a listener that is called with the size of the jump, in milliseconds, when the host clock jumps. */
  readonly onHostClockJump: (listener: (jumpMs: number) => void) => void;
  /** Returns the offset from the cluster time of every clock that was read, including the clock of this host. */
  readonly offsets: () => readonly ClockOffset[];
};

/** If the host clock is this close to the cluster time, it is used directly. Network readings are no more precise. */
const HOST_CLOCK_TOLERANCE_MS = 250;
/** A smaller change of the host clock is a normal correction. A change of at least this size is reported as a jump. */
const JUMP_THRESHOLD_MS = 1_000;
/** The error that is added to a stored reading each time a new reading arrives, to account for clock drift. */
const DRIFT_PER_READING_MS = 1;
/** If a majority has not responded this long after startup, the replica continues with the readings that it has. */
const SETTLE_TIMEOUT_MS = 15_000;
const SETTLE_POLL_MS = 100;

/**
 * A reading of a wall clock. `epochMs` is the time on that clock when the monotonic clock of this host was 0, and
 * `errorMs` is the uncertainty of the reading.
 */
type Reading = { readonly epochMs: number; readonly errorMs: number };

/** Creates a cluster clock that equals the host clock until the first call to `recompute`. */
export const createClusterClock = (host: Clock): ClusterClock => {
  const readings = new Map<string, Reading>();
  const listeners: ((jumpMs: number) => void)[] = [];
  const readHost = (): Reading => ({ epochMs: host.now() - host.monotonic(), errorMs: 0 });
  const startedAtMs = host.monotonic();
  let localReading = readHost();
  let selfId = '';
  let epochMs = localReading.epochMs;
  /** The epoch of the last known cluster time. It comes from another replica until this one has compared clocks. */
  let lastKnownEpochMs: number | null = null;
  let hasComparedMajority = false;

  const now = (): number => {
    const hostMs = host.now();
    const clusterMs = host.monotonic() + epochMs;
    return Math.abs(hostMs - clusterMs) <= HOST_CLOCK_TOLERANCE_MS ? hostMs : Math.floor(clusterMs);
  };

  return {
    now,
    monotonic: host.monotonic,
    sleep: host.sleep,
    settled: async (signal) => {
      while (!hasComparedMajority && host.monotonic() - startedAtMs < SETTLE_TIMEOUT_MS)
        await host.sleep(SETTLE_POLL_MS, signal);
    },
    report: () => ({
      time: new Date(host.now()).toISOString(),
      clusterTime: hasComparedMajority ? new Date(now()).toISOString() : null,
    }),
    recordReading: (memberId, { requestedAtMs, rttMs, time, clusterTime }) => {
      const atMs = requestedAtMs + rttMs / 2;
      readings.set(
        memberId,
        chooseBetterReading(readings.get(memberId), { epochMs: Date.parse(time) - atMs, errorMs: rttMs / 2 }),
      );
      if (clusterTime !== null) lastKnownEpochMs ??= Date.parse(clusterTime) - atMs;
    },
    recompute: (self, members) => {
      const previous = localReading;
      localReading = readHost();
      selfId = self;
      for (const id of readings.keys()) if (!members.some((member) => member.id === id)) readings.delete(id);
      const voters = members.filter(({ role }) => role === 'voter');
      const voterReadings = voters.flatMap(({ id }) => (id === self ? localReading : (readings.get(id) ?? [])));
      epochMs =
        chooseClusterTime(
          voterReadings.map((reading) => reading.epochMs),
          lastKnownEpochMs,
        ) ?? localReading.epochMs;
      if (voterReadings.length > voters.length / 2) {
        hasComparedMajority = true;
        lastKnownEpochMs = epochMs;
      }
      const jumpMs = Math.round(localReading.epochMs - previous.epochMs);
      if (Math.abs(jumpMs) >= JUMP_THRESHOLD_MS) for (const listener of listeners) listener(jumpMs);
    },
    onHostClockJump: (listener) => void listeners.push(listener),
    offsets: () =>
      [...readings, [selfId, localReading] as const].map(([memberId, { epochMs: readingEpochMs, errorMs }]) => ({
        memberId,
        offsetMs: Math.round(readingEpochMs - epochMs),
        errorMs,
      })),
  };
};

/** Returns the more precise of two readings of the same clock, or the new reading if that clock has jumped. */
const chooseBetterReading = (previous: Reading | undefined, next: Reading): Reading => {
  if (previous === undefined || previous.errorMs + DRIFT_PER_READING_MS >= next.errorMs) return next;
  const aged = { ...previous, errorMs: previous.errorMs + DRIFT_PER_READING_MS };
  return Math.abs(aged.epochMs - next.epochMs) <= aged.errorMs + next.errorMs ? aged : next;
};
