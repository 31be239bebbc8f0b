/**
 * Computes a learner's catch-up progress, estimated time remaining and stall reason for the API, the CLI and the
 * dashboard.
 */
import { formatDuration } from '../text/duration';
import type { JoinPhase } from './join-saga';

export type ProgressSample = { readonly atMs: number; readonly appliedIndex: bigint };

/**
 * A learner without progress for this long counts as stalled. This is well over two ticks of the slowest timer profile.
 */
export const STALLED_AFTER_MS = 10_000;
/** Samples older than this are too old to estimate the current rate. */
export const HISTORY_MS = 60_000;

/**
 * Returns the percentage of the leader's log that a learner has applied, rounded down to one decimal. Returns null if
 * either index is unknown.
 */
export const percentApplied = (appliedIndex: bigint | null, leaderIndex: bigint | null): number | null => {
  if (appliedIndex === null || leaderIndex === null || leaderIndex <= 0n) return null;
  if (appliedIndex >= leaderIndex) return 100;
  return Number((appliedIndex * 1000n) / leaderIndex) / 10;
};

/** Returns the history with the sample appended. The result is in time order and covers at most one minute. */
export const addSample = (history: readonly ProgressSample[], sample: ProgressSample): ProgressSample[] => [
  ...history.filter(({ atMs }) => atMs < sample.atMs && sample.atMs - atMs <= HISTORY_MS),
  sample,
];

/**
 * Estimates the seconds until the learner reaches the leader's current index, at the rate in the history. Returns null
 * if there is no progress or too little history.
 */
export const estimateEtaSeconds = (history: readonly ProgressSample[], leaderIndex: bigint | null): number | null => {
  const first = history[0];
  const last = history.at(-1);
  if (!first || !last || leaderIndex === null) return null;
  if (last.appliedIndex >= leaderIndex) return 0;
  const elapsedMs = last.atMs - first.atMs;
  const gained = last.appliedIndex - first.appliedIndex;
  if (elapsedMs <= 0 || gained <= 0n) return null;
  return Math.ceil((Number(leaderIndex - last.appliedIndex) * elapsedMs) / Number(gained) / 1000);
};

export type StallFacts = {
  readonly phase: JoinPhase;
  /** The position in the join queue, where 1 is next. Null if the join is not queued. */
  readonly queuePosition: number | null;
  /** The time since the learner's index last increased, or since the learner was added. */
  readonly idleMs: number;
  /** Whether this replica can reach the learner. */
  readonly isUp: boolean;
  /** Null if the learner's index is unknown. */
  readonly lagEntries: bigint | null;
  /** The setting `membership.promote_max_lag`. */
  readonly maxLagEntries: number;
  /** The setting `membership.evict_after`. */
  readonly evictAfterMs: number;
};

/** Returns a message that explains why a join makes no progress, or null if the join is progressing or has finished. */
export const describeStall = (facts: StallFacts): string | null => {
  const { phase, queuePosition, idleMs, lagEntries } = facts;
  if (phase === 'promoted' || phase === 'undone') return null;
  if (queuePosition !== null)
    return queuePosition === 1
      ? 'waiting for another host to finish joining'
      : `waiting at position ${queuePosition} in the join queue`;
  if (idleMs < STALLED_AFTER_MS) return null;
  const idle = formatSeconds(idleMs);
  if (phase === 'reserved' || phase === 'checked') return `the joining replica has made no progress for ${idle}`;
  const removal = `the learner will be evicted after ${formatDuration(facts.evictAfterMs)} without progress`;
  if (!facts.isUp)
    return `${phase === 'learner-added' ? 'no response from etcd' : 'unreachable'} for ${idle}; ${removal}`;
  if (lagEntries !== null && lagEntries <= BigInt(facts.maxLagEntries))
    return 'caught up and waiting for etcd to allow the promotion';
  return `reachable, but no progress for ${idle} (${lagEntries === null ? 'applied index unknown' : `${lagEntries} log entries behind`}); ${removal}`;
};

const formatSeconds = (ms: number): string => `${Math.floor(ms / 1000)} s`;
