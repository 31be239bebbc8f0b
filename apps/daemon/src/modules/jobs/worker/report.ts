/**
 * Writes the log lines and progress of running handlers to etcd. Handlers never wait for these writes and never see
 * their errors.
 *
 * The first line of an attempt is written immediately, so that it survives if the job crashes the process. Later lines
 * of all jobs are batched into one transaction at a time, which compares the worker's registration. Memory and write
 * rate are limited, and a note in the log reports dropped lines.
 */
import type { JobLogLine } from '@quorate/core/api/job-log';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { createBatcher } from '../store/batcher';
import {
  EMPTY_LOG,
  isFarFromLimit,
  isTailUsable,
  LOG_CHUNK_BYTES,
  LOG_TRIM_MAX,
  type LogLine,
  type LogPlan,
  type LogTail,
  planAppend,
  sizeOfLine,
} from '../store/log-plan';
import { readLogTail } from '../store/log-store';
import { dropProgress, type Progress, putProgress } from '../store/progress-store';
import { type JobsEtcd, type Registration, registered } from '../store/worker-store';
import { type QueueWriteResult, WRITE_BYTES_MAX, WRITE_OPS_MAX, type WriteChannel } from '../store/write-channel';
import { createPendingLines, createTokenBucket, PENDING_MAX_BYTES, type PendingLines } from './log-buffer';
import type { WorkerDeps } from './worker-deps';

/** How long lines are buffered, unless they fill a chunk first. */
const BUFFER_MS = 250;
/** The minimum interval between two flushes of one job. */
const FLUSH_EVERY_MS = 100;
const PROGRESS_EVERY_MS = 1_000;
const CHECK_INTERVAL_MS = 50;
/** The write rate limit for all jobs of a worker together. */
const WRITE_RATE = { bytesPerSecond: 4_000_000, burstBytes: 4_000_000 };
/** The maximum number of tries if a log is changed concurrently. */
const MAX_TRIES = 3;

/** The reporting functions that a handler receives. */
export type AttemptReport = {
  readonly progress: (state: Progress) => void;
  readonly log: (text: string, stream?: JobLogLine['stream']) => void;
};
export type OpenReport = AttemptReport & {
  /**
   * Stops accepting reports. Returns null if nothing is left to write, or a promise that resolves when the rest is
   * written or dropped. Never rejects.
   */
  readonly end: () => Promise<void> | null;
};
export type Reporter = {
  /**
   * Opens the report for an attempt. `isFirst` means that the job has never run and has no log yet. With `isUserJob`,
   * lines are dropped while the database has no space for users' data.
   */
  readonly open: (attempt: {
    readonly id: string;
    readonly number: number;
    readonly isFirst: boolean;
    readonly isUserJob?: boolean;
  }) => OpenReport;
};

type ReportDeps = {
  readonly etcd: Pick<JobsEtcd, 'range' | 'get'>;
  readonly channel: WriteChannel;
  readonly worker: Registration;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
  readonly admitOutput?: WorkerDeps['admitOutput'];
};

/** The state of an attempt that has reported something. */
type AttemptState = {
  readonly id: string;
  readonly attempt: number;
  readonly isUserJob: boolean;
  readonly pending: PendingLines;
  /** The cached tail of the log, or null if it must be read before the next write. */
  tail: LogTail | null;
  progress: Progress | null;
  hasProgress: boolean;
  /** The monotonic time of the last write of lines, or null before the first one. */
  wroteLinesAt: number | null;
  wroteProgressAt: number;
  oldestAt: number;
  isBusy: boolean;
  end: (() => void) | null;
};
type PendingWrite = {
  readonly entry: AttemptState;
  readonly lines: readonly LogLine[];
  readonly lost: number;
  readonly progress: Progress | null;
};

/** Creates the reporter for one worker session. */
export const createReporter = (deps: ReportDeps, signal: AbortSignal): Reporter => {
  const { clock, channel } = deps;
  const dirty = new Set<AttemptState>();
  const rateLimit = createTokenBucket(WRITE_RATE, clock.monotonic);
  let isCheckScheduled = false;

  const scheduleCheck = (): void => {
    if (isCheckScheduled) return;
    isCheckScheduled = true;
    setTimeout(() => {
      isCheckScheduled = false;
      batcher.wake();
    }, CHECK_INTERVAL_MS);
  };
  const markDirty = (entry: AttemptState): void => {
    if (signal.aborted) return;
    dirty.add(entry);
    if (isDue(entry, clock.monotonic())) batcher.wake();
    scheduleCheck();
  };

  const next = (): readonly PendingWrite[] | null => {
    if (signal.aborted) return null;
    const now = clock.monotonic();
    const parts: PendingWrite[] = [];
    let ops = 0;
    let size = 0;
    for (const entry of dirty) {
      if (!rateLimit.has()) break;
      if (entry.isBusy || !isDue(entry, now)) continue;
      // Count the new chunks, an extended chunk, the progress key and any chunks that may have to be deleted.
      ops +=
        Math.ceil(entry.pending.bytes() / LOG_CHUNK_BYTES) +
        3 +
        (entry.tail !== null && isFarFromLimit(entry.tail) ? 0 : LOG_TRIM_MAX);
      size += entry.pending.bytes();
      if (parts.length > 0 && (ops > WRITE_OPS_MAX || size > WRITE_BYTES_MAX / 2)) break;
      const { lines, lost, bytes } = entry.pending.take(PENDING_MAX_BYTES, clock.now());
      rateLimit.spend(bytes);
      parts.push({ entry, lines, lost, progress: entry.progress });
      entry.progress = null;
      entry.isBusy = true;
    }
    if (dirty.size > 0) scheduleCheck();
    return parts.length === 0 ? null : parts;
  };

  const finish = (entry: AttemptState): void => {
    dirty.delete(entry);
    entry.end?.();
  };

  const send = async (_channel: WriteChannel, offered: readonly PendingWrite[]): Promise<void> => {
    const parts = await admitLines(deps, offered, signal);
    let isWritten = true;
    try {
      await write({ ...deps, channel }, parts, signal);
    } catch (error) {
      isWritten = false;
      if (!signal.aborted)
        deps.logger.warn({ err: error, jobs: parts.length }, 'failed to store job progress and logs');
    }
    const now = clock.monotonic();
    for (const { entry, lines, lost, progress } of parts) {
      if (!isWritten) entry.pending.lose(lines.length + lost);
      entry.isBusy = false;
      if (lines.length > 0) entry.wroteLinesAt = now;
      if (progress !== null) entry.wroteProgressAt = now;
      // Move the entry to the end of the set, so that other jobs go first.
      dirty.delete(entry);
      const hasMore =
        entry.pending.bytes() > 0 || entry.progress !== null || (entry.end !== null && entry.hasProgress && isWritten);
      if (hasMore && !signal.aborted) dirty.add(entry);
      else finish(entry);
    }
  };

  const batcher = createBatcher([channel], { next, send });
  // When the session ends, nothing more can be written, so release all waiting attempts.
  const finishAll = (): void => {
    for (const entry of dirty) finish(entry);
  };
  signal.addEventListener('abort', finishAll, { once: true });
  return { open: (attempt) => openReport(attempt, { clock, signal, markDirty }) };
};

type OpenReportDeps = {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly markDirty: (entry: AttemptState) => void;
};

const openReport = (
  { id, number, isFirst, isUserJob = false }: Parameters<Reporter['open']>[0],
  { clock, signal, markDirty }: OpenReportDeps,
): OpenReport => {
  // Most jobs report nothing, so the entry is created lazily.
  let entry: AttemptState | null = null;
  let isEnded = false;
  const getEntry = (): AttemptState => {
    entry ??= {
      ...{
        id,
        attempt: number,
        isUserJob,
        pending: createPendingLines(),
        tail: isFirst ? EMPTY_LOG : null,
        progress: null,
        hasProgress: false,
      },
      ...{ wroteLinesAt: null, wroteProgressAt: -PROGRESS_EVERY_MS, oldestAt: 0, isBusy: false, end: null },
    };
    return entry;
  };
  return {
    log: (text, stream = 'out') => {
      if (isEnded || signal.aborted) return;
      const state = getEntry();
      if (state.pending.bytes() === 0) state.oldestAt = clock.monotonic();
      state.pending.push({ atMs: clock.now(), stream, text });
      markDirty(state);
    },
    progress: ({ percent, message }) => {
      if (isEnded || signal.aborted) return;
      getEntry().progress = { percent, message };
      markDirty(getEntry());
    },
    end: () => {
      isEnded = true;
      const state = entry;
      if (state === null || signal.aborted) return null;
      // Unwritten progress is obsolete once the attempt has ended.
      state.progress = null;
      if (!state.isBusy && !state.hasProgress && state.pending.bytes() === 0) return null;
      return new Promise((resolve) => {
        state.end = resolve;
        markDirty(state);
      });
    },
  };
};

/** Drops the lines of users' jobs if they do not fit in the database. A later write notes their number in the log. */
const admitLines = async (
  { admitOutput }: ReportDeps,
  parts: readonly PendingWrite[],
  signal: AbortSignal,
): Promise<readonly PendingWrite[]> => {
  const lines = parts.flatMap((part) => (part.entry.isUserJob ? part.lines : []));
  const bytes = lines.reduce((sum, { text }) => sum + sizeOfLine(text), 0);
  if (admitOutput === undefined || (await admitOutput(bytes, signal))) return parts;
  return parts.map((part) => {
    if (!part.entry.isUserJob) return part;
    part.entry.pending.lose(part.lines.length + part.lost);
    return { ...part, lines: [], lost: 0 };
  });
};

const isDue = (entry: AttemptState, now: number): boolean => {
  const bytes = entry.pending.bytes();
  if (entry.end !== null) return true;
  if (entry.progress !== null && now - entry.wroteProgressAt >= PROGRESS_EVERY_MS) return true;
  if (bytes === 0) return false;
  if (entry.wroteLinesAt === null) return true;
  return bytes >= LOG_CHUNK_BYTES ? now - entry.wroteLinesAt >= FLUSH_EVERY_MS : now - entry.oldestAt >= BUFFER_MS;
};

/**
 * Writes all parts in one transaction, and retries if a log has changed. Throws on etcd errors and if the worker is no
 * longer registered.
 */
const write = async (deps: ReportDeps, parts: readonly PendingWrite[], signal: AbortSignal): Promise<void> => {
  const createError = () => new Error("the worker is no longer registered, or another worker is writing the job's log");
  return retryOnConflict({ signal, maxAttempts: MAX_TRIES, createError }, async () => {
    const result = await writeOnce(deps, parts, signal);
    if (result.ok) return;
    for (const { entry } of parts) entry.tail = null;
    return RETRY;
  });
};

const writeOnce = async (
  { etcd, channel, worker }: ReportDeps,
  parts: readonly PendingWrite[],
  signal: AbortSignal,
): Promise<QueueWriteResult> => {
  const plans = await Promise.all(
    parts.map(async ({ entry, lines, lost, progress }) => {
      const { id, attempt } = entry;
      const hasUsableTail = entry.tail !== null && isTailUsable(entry.tail);
      const tail = lines.length === 0 ? null : hasUsableTail ? entry.tail : await readLogTail(etcd, id, signal);
      const isLast = entry.end !== null && entry.pending.bytes() === 0;
      const storesProgress = progress !== null && !isLast;
      const ops = storesProgress
        ? [putProgress(worker, id, progress)]
        : isLast && entry.hasProgress
          ? [dropProgress(id)]
          : [];
      return {
        entry,
        storesProgress,
        ops,
        log: tail === null ? null : planAppend(tail, { id, attempt, lines, lost }),
      };
    }),
  );
  const logs = plans.map(({ log }) => log).filter((log): log is LogPlan => log !== null);
  const ops = [...logs.flatMap((log) => log.ops), ...plans.flatMap((plan) => plan.ops)];
  if (ops.length === 0) return { ok: true, revision: 0n };
  const compares = [registered(worker), ...logs.flatMap((log) => log.compares)];
  const counts = logs.flatMap((log) => log.counts);
  const result = await channel.write({ compares, ops, counts }, { signal, retryUntilKnown: true });
  if (!result.ok) return result;
  for (const { entry, log, storesProgress, ops: progressOps } of plans) {
    if (log !== null) entry.tail = log.after(result.revision);
    if (progressOps.length > 0) entry.hasProgress = storesProgress;
  }
  return result;
};
