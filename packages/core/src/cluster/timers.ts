/**
 * Chooses etcd's heartbeat interval and election timeout from named profiles, and checks that they are safe.
 *
 * The rules come from etcd's tuning guide (https://etcd.io/docs/v3.5/tuning/). The heartbeat interval should be 0.5 to
 * 1.5 times the round-trip time between members. The election timeout should be at least ten round trips and at most 50
 * s. etcd does not start with a timeout below five heartbeats (embed/config.go). A leader sends a heartbeat only after
 * its own log is on disk, so a slow fsync has the same effect as a slow network.
 *
 * The `default` profile has etcd's defaults. Measurements never reject it, so that a replica can always start.
 */
import * as z from 'zod';

/** The heartbeat interval and election timeout of etcd. */
export const TimersSchema = z.object({
  heartbeatMs: z.number().int().positive(),
  electionMs: z.number().int().positive(),
});
export type Timers = z.infer<typeof TimersSchema>;

export const TIMER_PROFILES = {
  default: { heartbeatMs: 100, electionMs: 1000 },
  lan: { heartbeatMs: 50, electionMs: 500 },
  fast: { heartbeatMs: 20, electionMs: 250 },
} as const satisfies Record<string, Timers>;
export type TimerProfile = keyof typeof TIMER_PROFILES;

/** The minimum election timeout, in round trips. An election takes several round trips, and some may be slow. */
export const ELECTION_PER_ROUND_TRIP = 10;
/** The election timeout must exceed this many heartbeats, so that a few lost heartbeats do not cause an election. */
export const ELECTION_PER_HEARTBEAT = 5;
/** The highest acceptable p99 fsync latency, as a fraction of the heartbeat interval. */
export const FSYNC_PER_HEARTBEAT = 0.5;
/** The largest election timeout that etcd accepts. */
export const ELECTION_MAX_MS = 50_000;

export type TimerRequest = {
  readonly profile: TimerProfile | 'auto';
  /** `heartbeatMs` and `electionMs` override the profile, and must be set together. */
  readonly heartbeatMs?: number | undefined;
  readonly electionMs?: number | undefined;
  /** The longest round-trip time between members. Null if there is no other member or it was not measured. */
  readonly rttMs: number | null;
  /** The 99th percentile of the time to write and sync a log entry, or null if it was not measured. */
  readonly fsyncP99Ms: number | null;
};

/** The chosen timers with an explanation, or the reason why the request was rejected. */
export type TimerChoice =
  | {
      readonly ok: true;
      readonly timers: Timers;
      readonly profile: TimerProfile | 'custom';
      readonly explanation: string;
    }
  | { readonly ok: false; readonly reason: string };

/** Returns the timers to start etcd with, or the reason why the requested timers are unsafe on this host. */
export const chooseTimers = (request: TimerRequest): TimerChoice => {
  const { profile, heartbeatMs, electionMs } = request;
  if (heartbeatMs !== undefined && electionMs !== undefined) return chooseCustom({ heartbeatMs, electionMs }, request);
  if (heartbeatMs !== undefined || electionMs !== undefined)
    return { ok: false, reason: 'the heartbeat interval and the election timeout must be set together' };
  if (profile === 'auto') return chooseFastest(request);
  if (profile === 'default')
    return { ok: true, timers: TIMER_PROFILES.default, profile, explanation: 'the etcd defaults' };
  const reason = findUnsafeLatency(TIMER_PROFILES[profile], request);
  if (reason !== null) return { ok: false, reason: `profile ${profile}: ${reason}` };
  return { ok: true, timers: TIMER_PROFILES[profile], profile, explanation: `safe with ${describeMeasured(request)}` };
};

const chooseCustom = (timers: Timers, measured: Measurements): TimerChoice => {
  const reason = findUnsafeRatio(timers) ?? findUnsafeLatency(timers, measured);
  return reason === null
    ? { ok: true, timers, profile: 'custom', explanation: 'as configured' }
    : { ok: false, reason };
};

/** Chooses the fastest safe profile, or `default` if a measurement is missing. */
const chooseFastest = (measured: Measurements): TimerChoice => {
  const { rttMs, fsyncP99Ms } = measured;
  if (rttMs === null || fsyncP99Ms === null)
    return {
      ok: true,
      timers: TIMER_PROFILES.default,
      profile: 'default',
      explanation: 'the round-trip time or the fsync latency is unknown',
    };
  for (const profile of ['fast', 'lan'] as const)
    if (findUnsafeLatency(TIMER_PROFILES[profile], measured) === null)
      return {
        ok: true,
        timers: TIMER_PROFILES[profile],
        profile,
        explanation: `the fastest profile that is safe with ${describeMeasured(measured)}`,
      };
  return {
    ok: true,
    timers: TIMER_PROFILES.default,
    profile: 'default',
    explanation: `no faster profile is safe with ${describeMeasured(measured)}`,
  };
};

type Measurements = Pick<TimerRequest, 'rttMs' | 'fsyncP99Ms'>;

const findUnsafeRatio = ({ heartbeatMs, electionMs }: Timers): string | null => {
  if (electionMs <= ELECTION_PER_HEARTBEAT * heartbeatMs)
    return `the election timeout (${electionMs} ms) must be more than ${ELECTION_PER_HEARTBEAT} times the heartbeat interval (${heartbeatMs} ms)`;
  if (electionMs > ELECTION_MAX_MS)
    return `the election timeout (${electionMs} ms) must be at most ${ELECTION_MAX_MS} ms`;
  return null;
};

const findUnsafeLatency = ({ heartbeatMs, electionMs }: Timers, { rttMs, fsyncP99Ms }: Measurements): string | null => {
  if (rttMs !== null && rttMs > heartbeatMs)
    return `the round-trip time between members (${formatMs(rttMs)}) is longer than the heartbeat interval (${heartbeatMs} ms)`;
  if (rttMs !== null && electionMs < ELECTION_PER_ROUND_TRIP * rttMs)
    return `the election timeout (${electionMs} ms) is less than ${ELECTION_PER_ROUND_TRIP} times the round-trip time (${formatMs(rttMs)})`;
  const fsyncLimitMs = FSYNC_PER_HEARTBEAT * heartbeatMs;
  if (fsyncP99Ms !== null && fsyncP99Ms > fsyncLimitMs)
    return `the p99 fsync latency is ${formatMs(fsyncP99Ms)}, but a heartbeat interval of ${heartbeatMs} ms allows at most ${formatMs(fsyncLimitMs)}`;
  return null;
};

const describeMeasured = ({ rttMs, fsyncP99Ms }: Measurements): string =>
  `round trip ${rttMs === null ? 'not measured' : formatMs(rttMs)}, fsync p99 ${fsyncP99Ms === null ? 'not measured' : formatMs(fsyncP99Ms)}`;

const formatMs = (ms: number): string => `${Math.round(ms * 10) / 10} ms`;
