/**
 * Pure rules for compacting etcd's old revisions by size. etcd reports only the total space in use, so the rules halve
 * the kept revisions until the database is small enough, and estimate the live data from what remains.
 */
import { isAboveTarget } from './database-space';

/** One measurement of the local member. `atMs` is monotonic. */
export type SpaceSample = {
  readonly atMs: number;
  readonly revision: bigint;
  readonly inUseBytes: number;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
};

export type CompactionState = {
  /** The number of consecutive compactions that kept half of the revisions. */
  readonly halvings: number;
  /** The lowest space in use since the last compaction that kept only the latest revisions, and its time. */
  readonly floorBytes: number;
  readonly floorAtMs: number;
};

type CompactionStep = {
  /** The newest revision that may be compacted. */
  readonly upTo: bigint;
  /** True to compact only the older half of the revisions before `upTo`. */
  readonly isHalf: boolean;
  /** True if the reserve is at risk, so that the compaction must not wait for continuous backup. */
  readonly isForced: boolean;
};

type CompactionFacts = {
  /** The recent measurements, oldest first. */
  readonly samples: readonly SpaceSample[];
  readonly nowMs: number;
  readonly quotaBytes: number;
  readonly isWriteWaiting: boolean;
};

/** Below this fraction of the quota, etcd keeps its full hour of revisions. */
const START_RATIO = 0.5;
const URGENT_RATIO = 0.65;
const FORCED_RATIO = 0.8;
/**
 * The growth, as a fraction of the quota, that justifies another compaction, each of which scans the whole database.
 * Followers also start later by this amount, so that they act only if their member is larger than the leader's.
 */
const STEP_RATIO = 0.03;
const MAX_HALVINGS = 3;
/** The revisions of this period are always kept, so that watches that are slightly behind do not have to start over. */
const KEEP_MS = 1_000;
const URGENT_KEEP_MS = 250;
/** While the live data is above its target, it is measured again at this interval, to notice deletions. */
export const REMEASURE_INTERVAL_MS = 30_000;

/**
 * Returns the next step and the state for the next call. The step is null if no compaction is due, and `measure` if one
 * is due but needs another measurement first.
 */
export const planCompaction = (
  { samples, nowMs, quotaBytes, isWriteWaiting }: CompactionFacts,
  previous: CompactionState,
): { readonly step: CompactionStep | 'measure' | null; readonly state: CompactionState } => {
  const latest = samples.at(-1);
  if (latest === undefined || latest.isLearner) return { step: null, state: previous };
  const { inUseBytes } = latest;
  const floorBytes = Math.min(previous.floorBytes, inUseBytes);
  const stepBytes = STEP_RATIO * quotaBytes;
  const startBytes = START_RATIO * quotaBytes + (latest.isLeader ? 0 : stepBytes);
  const isDue =
    inUseBytes >= Math.max(startBytes, floorBytes + stepBytes) ||
    (isWriteWaiting && inUseBytes >= START_RATIO * quotaBytes) ||
    (isAboveTarget(floorBytes, quotaBytes) && nowMs - previous.floorAtMs >= REMEASURE_INTERVAL_MS);
  if (!isDue) return { step: null, state: { ...previous, floorBytes, halvings: 0 } };
  const isUrgent = isWriteWaiting || inUseBytes >= URGENT_RATIO * quotaBytes;
  const keptSinceMs = nowMs - (isUrgent ? URGENT_KEEP_MS : KEEP_MS);
  const kept = samples.findLast(({ atMs }) => atMs <= keptSinceMs);
  const isHalf = !isUrgent && floorBytes < START_RATIO * quotaBytes && previous.halvings < MAX_HALVINGS;
  // After a pause in the measurements, no revision is known to be just old enough.
  if (kept === undefined || (!isHalf && kept.atMs <= keptSinceMs - KEEP_MS))
    return { step: 'measure', state: { ...previous, floorBytes } };
  return {
    step: { upTo: kept.revision, isHalf, isForced: inUseBytes >= FORCED_RATIO * quotaBytes },
    state: { ...previous, floorBytes, halvings: isHalf ? previous.halvings + 1 : 0 },
  };
};

/**
 * Estimates the space that the data needed at `compactedRevision`: the space in use, less the writes since then. The
 * size of a revision comes from the intervals in which the database grew, because compactions hide the others' growth.
 *
 * @param samples - The measurements, oldest first. The last one follows the compaction.
 */
export const estimateLiveBytes = (samples: readonly SpaceSample[], compactedRevision: bigint): number => {
  const latest = samples.at(-1);
  if (latest === undefined) return 0;
  let grownBytes = 0;
  let revisions = 0;
  for (const [index, sample] of samples.entries()) {
    const before = samples[index - 1];
    if (before === undefined || sample.revision <= compactedRevision || sample.inUseBytes < before.inUseBytes) continue;
    grownBytes += sample.inUseBytes - before.inUseBytes;
    revisions += Number(sample.revision - before.revision);
  }
  const recentBytes = revisions === 0 ? 0 : (grownBytes / revisions) * Number(latest.revision - compactedRevision);
  return Math.max(0, Math.round(latest.inUseBytes - recentBytes));
};
