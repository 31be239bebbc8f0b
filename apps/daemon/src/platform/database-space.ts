/**
 * Keeps space in the etcd database for Quorate itself. Each replica measures its own member, compacts old revisions
 * when they take too much space, and admits users' data only below a limit. See `modules/cluster/database/DESIGN.md`.
 */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import {
  type DatabaseBudgets,
  findSpaceShortage,
  getDatabaseBudgets,
  type SpaceShortage,
} from '@quorate/core/health/database-space';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import type { EtcdStatus } from '@quorate/etcd/api';
import { runLoop } from '@quorate/kit/loop';
import { type CompactionDeps, type FindNeededRevision, startCompaction } from './database-compaction';

/** The space in the etcd database, as one replica sees it. */
export type DatabaseSpace = {
  readonly budgets: DatabaseBudgets;
  /**
   * Reserves space for a write of users' jobs, results, logs or keys. If the database is above the limit for users'
   * data, waits up to five seconds for compaction and eviction. Callers do not wait once that has failed.
   *
   * @throws AppError `NO_SPACE`, or the signal's reason.
   */
  readonly admit: (bytes: number, signal: AbortSignal) => Promise<void>;
  /**
   * Returns the bytes by which the job history must stay below its budget, so that the live data does not exceed its
   * target level. Old revisions are not counted. The value falls when other data is deleted, not when jobs are evicted.
   */
  readonly excessBytes: () => number;
};

type SpaceDeps = Omit<CompactionDeps, 'samples' | 'measure' | 'isWriteWaiting' | 'findNeededRevision'> & {
  /** The status that the observer last read, or null while etcd is down. */
  readonly etcdStatus: () => EtcdStatus | null;
  readonly members: () => readonly { readonly isSelf: boolean; readonly dbSizeBytes: number | null }[];
};

/** etcd commits to its file, and so updates its sizes, at this interval. */
const MEASURE_INTERVAL_MS = 100;
const IDLE_INTERVAL_MS = 1_000;
/** A change of less than this fraction of the quota does not need a measurement. */
const SIGNIFICANT_RATIO = 0.0025;
const MAX_SAMPLES = 300;
const ADMIT_TIMEOUT_MS = 5_000;
/** After a write has waited this long, compaction stops waiting for readers, so that the write is not rejected. */
const MAX_READER_WAIT_MS = 2_000;

const SHORTAGE_MESSAGES = {
  data: {
    message:
      'the etcd database has no space left for jobs and keys, because the rest is reserved for VMs, backups and membership',
    hint: advice`Retry later. If the error persists, run ${step('defragment-database')}, which lists the data that uses the most space, and delete jobs or keys that you no longer need. Alternatively, increase etcd.quota_backend_bytes on every replica and restart the replicas one at a time.`,
  },
  file: {
    message: "an etcd member's database file has nearly reached its quota, so new jobs and keys are rejected",
    hint: advice`Run ${step('defragment-database')} to shrink the file.`,
  },
} satisfies Record<SpaceShortage, { message: string; hint: Wording }>;

/** Starts to measure and compact the database, until the signal aborts. An idle replica sends no requests for this. */
export const startDatabaseSpace = (deps: SpaceDeps) => {
  const { clock, quotaBytes } = deps;
  const budgets = getDatabaseBudgets(quotaBytes);
  const meter = startMeter(deps, () => compaction.wake());
  /** The current period in which writes have been waiting or rejected, or null if the last write was admitted. */
  let shortage: { readonly sinceMs: number; readonly lastMs: number } | null = null;
  /** The last time at which a write had waited for more than `MAX_READER_WAIT_MS`. */
  let overdueAtMs = Number.NEGATIVE_INFINITY;
  let findNeededRevision: FindNeededRevision = async () => null;
  const compaction: ReturnType<typeof startCompaction> = startCompaction({
    ...deps,
    samples: meter.samples,
    measure: meter.measure,
    isWriteWaiting: () => shortage !== null && clock.monotonic() - shortage.lastMs < IDLE_INTERVAL_MS,
    findNeededRevision: async (signal) =>
      clock.monotonic() - overdueAtMs < IDLE_INTERVAL_MS ? null : findNeededRevision(signal),
  });

  const admit: DatabaseSpace['admit'] = async (bytes, signal) => {
    let waitingSinceMs = Number.POSITIVE_INFINITY;
    for (let kind = meter.reserve(bytes); kind !== null; kind = meter.reserve(bytes)) {
      const nowMs = clock.monotonic();
      const sinceMs = shortage !== null && nowMs - shortage.lastMs < ADMIT_TIMEOUT_MS ? shortage.sinceMs : nowMs;
      shortage = { sinceMs, lastMs: nowMs };
      waitingSinceMs = Math.min(waitingSinceMs, sinceMs);
      if (nowMs - waitingSinceMs >= MAX_READER_WAIT_MS) overdueAtMs = nowMs;
      if (nowMs - waitingSinceMs >= ADMIT_TIMEOUT_MS)
        throw new AppError('NO_SPACE', { ...SHORTAGE_MESSAGES[kind], data: { outcome: 'not-applied' } });
      await clock.sleep(MEASURE_INTERVAL_MS, signal);
    }
    shortage = null;
  };

  return {
    budgets,
    admit,
    excessBytes: compaction.excessBytes,
    /**
     * Returns the space that neither compaction nor the eviction of jobs can free, or 0 if the database never needed a
     * full compaction. The job history counts as free until it has had to give up its whole budget.
     */
    liveBytes: (): number => Math.max(0, compaction.liveBytes() - (budgets.jobHistory - compaction.excessBytes())),
    /** Makes compaction wait for a reader that must see every revision, until a write has waited for two seconds. */
    keepRevisionsFor: (find: FindNeededRevision): void => {
      findNeededRevision = find;
    },
  };
};
/** The space of a running replica, with the parts that only monitoring and continuous backup use. */
export type ReplicaSpace = ReturnType<typeof startDatabaseSpace>;

/** Measures the local member ten times a second while its size changes, and counts the bytes admitted in between. */
const startMeter = (deps: SpaceDeps, onSample: () => void) => {
  const { clock, etcd, logger, quotaBytes, signal } = deps;
  const significantBytes = SIGNIFICANT_RATIO * quotaBytes;
  const samples: ReturnType<CompactionDeps['samples']>[number][] = [];
  let largestFileBytes = 0;
  let replicas = 1;
  // A write appears in etcd's sizes after a delay, so admitted bytes count until the second measurement after them.
  let admittedBytes = 0;
  let earlierBytes = 0;
  let isRequested = false;

  const measure = async (): Promise<void> => {
    const status = await etcd.status({ signal });
    const members = deps.members();
    const otherFiles = members.map(({ isSelf, dbSizeBytes }) => (isSelf ? 0 : (dbSizeBytes ?? 0)));
    largestFileBytes = Math.max(Number(status.dbSizeBytes), ...otherFiles);
    replicas = Math.max(1, members.length);
    samples.push({
      atMs: clock.monotonic(),
      revision: status.revision,
      inUseBytes: Number(status.dbInUseBytes),
      isLeader: status.leaderId === status.memberId,
      isLearner: status.isLearner,
    });
    if (samples.length > MAX_SAMPLES) samples.shift();
    onSample();
  };
  const differs = (inUseBytes: number, index: number): boolean =>
    Math.abs(inUseBytes - (samples.at(index)?.inUseBytes ?? Number.POSITIVE_INFINITY)) > significantBytes;
  const run = async (): Promise<void> => {
    const observed = deps.etcdStatus();
    if (observed === null) {
      // Writes then fail with etcd's own error, which must not turn into `NO_SPACE`.
      admittedBytes = 0;
      earlierBytes = 0;
      isRequested = false;
      return;
    }
    let isChanging = isRequested || differs(Number(observed.dbInUseBytes), -1);
    while (isChanging) {
      isRequested = false;
      const countedBytes = admittedBytes;
      await measure();
      earlierBytes = countedBytes;
      admittedBytes -= countedBytes;
      await clock.sleep(MEASURE_INTERVAL_MS, signal);
      isChanging = isRequested || earlierBytes > significantBytes || differs(samples.at(-1)?.inUseBytes ?? 0, -3);
    }
  };
  // The health checks already report an etcd that does not respond.
  const loop = runLoop({
    name: 'database space',
    everyMs: IDLE_INTERVAL_MS,
    signal,
    logger,
    clock,
    run: () => run().catch((error: unknown) => (isAppError(error) ? undefined : Promise.reject(error))),
  });
  const requestMeasurement = (): void => {
    if (!isRequested) loop.wake();
    isRequested = true;
  };

  return {
    samples: () => samples,
    measure,
    /** Counts `bytes` as admitted and returns null, or returns why they do not fit. */
    reserve: (bytes: number): SpaceShortage | null => {
      // The other replicas may have admitted as much as this one since the last measurement.
      const inUseBytes = (samples.at(-1)?.inUseBytes ?? 0) + replicas * (admittedBytes + earlierBytes);
      const kind = findSpaceShortage({ sizeBytes: largestFileBytes, inUseBytes, quotaBytes }, bytes);
      if (kind === null) admittedBytes += bytes;
      if (kind !== null || admittedBytes > significantBytes) requestMeasurement();
      return kind;
    },
  };
};
