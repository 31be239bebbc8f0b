/**
 * Tells `txn.ts` when to resend a write that has no response yet.
 *
 * A proposal is almost only lost when the leader changes. If the disk is busy, the proposal is merely delayed, and
 * resending it would add load. So while a write is overdue, this module polls the local member for the current leader.
 * The member can report that without disk or network access.
 */
import type { EtcdClient } from '@quorate/etcd/api';

type LeaderMonitor = {
  /** Records the latency of an attempt that got a response. */
  readonly recordLatency: (latencyMs: number) => void;
  /** Returns how long to wait before an attempt counts as lost even though the leader has not changed. */
  readonly resendTimeoutMs: () => number;
  /** Calls `wake` whenever a new leader or Raft term is observed. Returns a function that unsubscribes. */
  readonly onNewLeader: (wake: () => void) => () => void;
};

type Bounds = { readonly min: number; readonly max: number };

/**
 * The poll interval is the recent commit latency, clamped to this range. A leadership transfer takes about three
 * commits.
 */
const POLL_INTERVAL_MS: Bounds = { min: 4, max: 20 };
const RESEND_TIMEOUT_MS: Bounds = { min: 500, max: 1_500 };
/** An attempt is overdue when it takes this many times as long as usual. */
const OVERDUE_FACTOR = 2;
/** An attempt counts as lost when it takes this many times as long as usual. */
const LOST_FACTOR = 8;
/** The weight of the latest sample in the moving average of the commit latency. */
const SMOOTHING_FACTOR = 0.2;
const STATUS_TIMEOUT_MS = 500;
/**
 * No election takes `afterMs`, so a longer wait means an outage. Without a quorum, writes may be retried for hours, so
 * the member is then polled less often.
 */
const OUTAGE = { afterMs: 5_000, pollMs: 100 };

const monitors = new WeakMap<EtcdClient['status'], LeaderMonitor>();

/**
 * Returns the monitor that all writes through this client share, including writes through shallow copies of the client.
 * The monitor polls once when it is created, and after that only while a write is overdue.
 */
export const getLeaderMonitor = ({ status }: Pick<EtcdClient, 'status'>): LeaderMonitor => {
  const monitor = monitors.get(status) ?? createLeaderMonitor(status);
  monitors.set(status, monitor);
  return monitor;
};

const createLeaderMonitor = (status: EtcdClient['status']): LeaderMonitor => {
  /** The subscribers, oldest first, with the time at which each started waiting. */
  const waiting = new Map<() => void, number>();
  let averageLatencyMs = 0;
  let leaderAndTerm: string | null = null;
  let isPolling = true;
  /** When the first attempt since the last response was sent, or null if no attempt was sent since. */
  let silentSince: number | null = null;

  const poll = async (): Promise<void> => {
    const { leaderId, raftTerm } = await status({ timeoutMs: STATUS_TIMEOUT_MS });
    const previous = leaderAndTerm;
    leaderAndTerm = `${leaderId} ${raftTerm}`;
    if (leaderId !== 0n && previous !== null && previous !== leaderAndTerm) for (const wake of waiting.keys()) wake();
  };
  const schedulePoll = (): void => {
    isPolling = waiting.size > 0;
    const isOutage = silentSince !== null && performance.now() - silentSince > OUTAGE.afterMs;
    if (isPolling)
      setTimeout(pollIfOverdue, isOutage ? OUTAGE.pollMs : clamp(POLL_INTERVAL_MS, averageLatencyMs)).unref();
  };
  const pollIfOverdue = (): void => {
    const [since = Number.POSITIVE_INFINITY] = waiting.values();
    if (performance.now() - since < OVERDUE_FACTOR * Math.min(averageLatencyMs, POLL_INTERVAL_MS.max)) schedulePoll();
    else poll().then(schedulePoll, schedulePoll);
  };
  poll().then(schedulePoll, schedulePoll);

  return {
    recordLatency: (latencyMs) => {
      silentSince = null;
      averageLatencyMs += SMOOTHING_FACTOR * (latencyMs - averageLatencyMs);
    },
    resendTimeoutMs: () => clamp(RESEND_TIMEOUT_MS, LOST_FACTOR * averageLatencyMs),
    onNewLeader: (wake) => {
      waiting.set(wake, performance.now());
      silentSince ??= performance.now();
      if (!isPolling) schedulePoll();
      return () => void waiting.delete(wake);
    },
  };
};

const clamp = ({ min, max }: Bounds, ms: number): number => Math.round(Math.min(max, Math.max(min, ms)));
