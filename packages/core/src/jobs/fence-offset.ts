/**
 * A fencing token is the etcd revision of a job's claim plus an offset that is stored in etcd. Revisions alone are not
 * enough, because they go back when a restore is undone, and they repeat when the same snapshot is
 * restored twice. See `modules/jobs/fencing/DESIGN.md` in the daemon.
 */
import { maxRevision, REVISIONS_SKIPPED } from '../cluster-restore/restore/revision-bump';

/**
 * Neither a wrong clock nor a node can push tokens beyond this value (the year 2112 in microseconds). The limit keeps
 * tokens exact for workers that parse them as double-precision numbers.
 */
export const MAX_FENCE_FLOOR = 2n ** 52n;

/** `floor` is the token that the offset produced at the revision where the offset was chosen. */
export type FenceLevel = { readonly generation: number; readonly offset: bigint; readonly floor: bigint };

type FenceFacts = {
  /** Null if the data has no readable offset. */
  readonly stored: FenceLevel | null;
  readonly generation: number;
  /** The current etcd revision. */
  readonly revision: bigint;
  /** Cluster time in milliseconds since the epoch. */
  readonly nowMs: number;
  /** The highest token known from outside of etcd: from this replica's disk or from a node. */
  readonly highestKnown: bigint;
  /** Whether this replica has not checked the offset since it started. */
  readonly isStart: boolean;
};

/**
 * Decides whether the fencing offset must change, so that the next token is higher than every token issued before.
 *
 * The clock, in microseconds, is the first source: a cluster writes far fewer than one revision per microsecond, so the
 * clock is ahead of all tokens, even those that nobody remembers. If the clock is behind a known token, the offset
 * skips far past that token instead.
 *
 * @returns The level to store, or null if the stored one is sufficient.
 */
export const planFenceLevel = ({
  stored,
  generation,
  revision,
  nowMs,
  highestKnown,
  isStart,
}: FenceFacts): FenceLevel | null => {
  // The offset of another generation is not reused. No token of this generation exists yet, and adding the revisions
  // that a restore skips would push tokens ahead of the clock.
  const isCurrent = stored?.generation === generation;
  const lastIssued = revision + (isCurrent ? stored.offset : 0n);
  const known = maxRevision([highestKnown, stored?.floor ?? 0n]);
  const isBehind = known > lastIssued;
  if (isCurrent && !isBehind && !isStart) return null;

  const microseconds = BigInt(Math.floor(nowMs)) * 1_000n;
  const isClockUsable = microseconds > known && microseconds <= MAX_FENCE_FLOOR;
  const afterKnown = isBehind ? known + REVISIONS_SKIPPED : 0n;
  const floor = maxRevision([lastIssued, isClockUsable ? microseconds : afterKnown]);
  if (isCurrent && floor === lastIssued) return null;
  return { generation, offset: floor - revision, floor };
};
