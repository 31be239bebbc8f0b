/**
 * Compacts etcd's old revisions by size, in addition to etcd's own hourly compaction. `planCompaction` decides when and
 * how far. `database-space.ts` starts this loop and supplies the measurements.
 */
import {
  type CompactionState,
  estimateLiveBytes,
  planCompaction,
  REMEASURE_INTERVAL_MS,
  type SpaceSample,
} from '@quorate/core/health/compaction';
import { adjustExcessBytes, isAboveTarget } from '@quorate/core/health/database-space';
import type { EtcdClient } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { keys } from './store/keys';

/** Returns the last revision that a reader has processed, or null if no reader needs old revisions. */
export type FindNeededRevision = (signal: AbortSignal) => Promise<bigint | null>;

export type CompactionDeps = {
  readonly etcd: Pick<EtcdClient, 'compact' | 'leaseGrant' | 'leaseRevoke' | 'range' | 'status'>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn' | 'info'>;
  readonly signal: AbortSignal;
  readonly quotaBytes: number;
  /** Returns the recent measurements of the local member, oldest first. */
  readonly samples: () => readonly SpaceSample[];
  /** Adds a measurement to `samples`. */
  readonly measure: () => Promise<void>;
  readonly isWriteWaiting: () => boolean;
  /** While a snapshot is being read, etcd reports freed pages as in use. */
  readonly isSnapshotRunning: () => boolean;
  readonly findNeededRevision: FindNeededRevision;
};

type Compaction = { readonly wake: () => void; readonly liveBytes: () => number; readonly excessBytes: () => number };

/** The time that the job history needs to follow a change of the excess. An earlier measurement would not show it. */
const EVICTION_DELAY_MS = 3_000;
const COMPACT_TIMEOUT_MS = 10 * 60_000;
/** Slightly more than the interval at which etcd commits to its file. */
const COMMIT_DELAY_MS = 120;
const LEASE_TTL_SECONDS = 5;

/** Starts the compaction loop. Call `wake` after each measurement. */
export const startCompaction = (deps: CompactionDeps): Compaction => {
  const { clock, etcd, logger, quotaBytes, signal } = deps;
  let state: CompactionState = { halvings: 0, floorBytes: 0, floorAtMs: 0 };
  let compactedRevision = 0n;
  let liveBytes = 0;
  const inUseBytes = (): number => deps.samples().at(-1)?.inUseBytes ?? 0;
  let excess = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };
  const updateExcess = (measuredAtMs: number): void => {
    const bytes = adjustExcessBytes(excess.bytes, { liveBytes, quotaBytes });
    if (bytes !== excess.bytes && (bytes === 0 || measuredAtMs - excess.atMs >= EVICTION_DELAY_MS))
      excess = { bytes, atMs: clock.monotonic() };
  };

  const run = async (): Promise<void> => {
    liveBytes = Math.min(liveBytes, inUseBytes());
    if (!isAboveTarget(inUseBytes(), quotaBytes)) updateExcess(clock.monotonic());
    const facts = { samples: deps.samples(), nowMs: clock.monotonic(), quotaBytes };
    const plan = planCompaction({ ...facts, isWriteWaiting: deps.isWriteWaiting() }, state);
    state = plan.state;
    if (plan.step === null) return;
    // The measurement wakes this loop again.
    if (plan.step === 'measure') return clock.sleep(COMMIT_DELAY_MS, signal).then(deps.measure);
    const { upTo, isHalf, isForced } = plan.step;
    compactedRevision = await findCompactedRevision(deps, compactedRevision, upTo);
    const needed = isForced ? null : await deps.findNeededRevision(signal);
    const planned = isHalf ? (compactedRevision + upTo) / 2n : upTo;
    const target = needed !== null && needed < planned ? needed : planned;
    const isNew = target > compactedRevision;
    const wasSnapshotRunning = deps.isSnapshotRunning();
    if (isNew) await etcd.compact(target, { signal, timeoutMs: COMPACT_TIMEOUT_MS });
    await publishFreePages(deps);
    await deps.measure();
    if (isHalf) return;
    state = { ...state, floorBytes: inUseBytes(), floorAtMs: clock.monotonic() };
    // Only this replica's own compaction is known to have finished.
    if (!isNew || wasSnapshotRunning || deps.isSnapshotRunning()) return;
    liveBytes = estimateLiveBytes(deps.samples(), target);
    updateExcess(facts.nowMs);
  };
  const loop = runLoop({ name: 'compaction', everyMs: REMEASURE_INTERVAL_MS, signal, logger, clock, run });
  return { wake: loop.wake, liveBytes: () => liveBytes, excessBytes: () => excess.bytes };
};

/**
 * Returns the revision of the last compaction, limited to the range from `known` to `upTo`. etcd does not report it,
 * and other replicas and etcd compact too, so this searches for the oldest revision that can be read.
 */
const findCompactedRevision = async ({ etcd, signal }: CompactionDeps, known: bigint, upTo: bigint) => {
  let low = known > 1n ? known : 1n;
  let high = upTo;
  while (low < high) {
    const revision = (low + high) / 2n;
    try {
      await etcd.range({ prefix: keys.ca, keysOnly: true, limit: 1, serializable: true, revision }, { signal });
      high = revision;
    } catch (error) {
      if (!isEtcdFailure(error, 'compacted')) throw error;
      low = revision + 1n;
    }
  }
  return low;
};

/**
 * etcd counts the pages that a compaction has freed only after two more commits, which never happen while all writers
 * wait for space. Granting and revoking a lease causes those commits without creating a revision.
 */
const publishFreePages = async ({ clock, etcd, signal }: CompactionDeps): Promise<void> => {
  const lease = await etcd.leaseGrant(LEASE_TTL_SECONDS, { signal }).catch(() => null);
  await clock.sleep(COMMIT_DELAY_MS, signal);
  if (lease !== null) await etcd.leaseRevoke(lease, { signal }).catch(() => undefined);
  await clock.sleep(COMMIT_DELAY_MS, signal);
};
