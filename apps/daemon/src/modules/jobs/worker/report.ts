/**
 * What handlers say while they run, on its way into etcd: lines of logs and how far they are. Handlers never wait for it and never learn of a failure.
 *
 * The first line of an attempt is written at once, so that it is there even if the job kills its process; the others gather. One transaction at a
 * time carries what all jobs of this worker have said by then, and compares its registration: a worker that has lost its lease adds nothing. Both
 * memory and writes are bounded; what comes too fast is dropped, and a note says how much.
 */
import type { JobLogLine } from '@quorate/core/api/job-log';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Buckets } from '../store/buckets';
import { LANE_BYTES_MAX, LANE_OPS_MAX, type Lane, type LaneResult } from '../store/lane';
import {
  EMPTY_LOG,
  isFarFromBound,
  isTailGood,
  LOG_CHUNK_BYTES,
  LOG_TRIM_MAX,
  type LogLine,
  type LogPlan,
  type LogTail,
  planAppend,
} from '../store/log-plan';
import { readLogTail } from '../store/log-store';
import { dropProgress, type Progress, putProgress } from '../store/progress-store';
import { type JobsEtcd, type Registration, registered } from '../store/worker-store';
import { createPump } from './pump';
import { createAllowance, createPendingLines, PENDING_MAX_BYTES, type PendingLines } from './report-pending';

/** Lines gather this long, or up to a chunk. */
const GATHER_MS = 250;
/** Flushes of one job follow each other no faster. */
const FLUSH_EVERY_MS = 100;
const PROGRESS_EVERY_MS = 1_000;
const LOOK_EVERY_MS = 50;
/** Of all jobs of a worker together. */
const WRITES = { bytesPerSecond: 4_000_000, burstBytes: 4_000_000 };
/** Tries to write behind a log that somebody else changes. */
const TRIES = 3;

/** What a handler is given. */
export type AttemptReport = {
  readonly progress: (at: Progress) => void;
  readonly log: (text: string, stream?: JobLogLine['stream']) => void;
};
export type OpenReport = AttemptReport & {
  /** Hears nothing more. Null: nothing is left to write; else resolves when it is written, or cannot be. Never rejects. */
  readonly end: () => Promise<void> | null;
};
export type Reporter = {
  /** `isFirst`: the job has never run, so it has no log. */
  readonly open: (attempt: { readonly id: string; readonly number: number; readonly isFirst: boolean }) => OpenReport;
};

type ReportDeps = {
  readonly etcd: Pick<JobsEtcd, 'range' | 'get'>;
  readonly lane: Lane;
  readonly worker: Registration;
  readonly buckets: Buckets;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
};

/** One attempt that has said something. */
type Entry = {
  readonly id: string;
  readonly attempt: number;
  readonly pending: PendingLines;
  /** Null: read before the next write. */
  tail: LogTail | null;
  progress: Progress | null;
  hasProgress: boolean;
  /** On the clock that never jumps; when each was written last. */
  wroteLinesAt: number | null;
  wroteProgressAt: number;
  oldestAt: number;
  isBusy: boolean;
  end: (() => void) | null;
};
type Part = {
  readonly entry: Entry;
  readonly lines: readonly LogLine[];
  readonly lost: number;
  readonly progress: Progress | null;
};

export const createReporter = (deps: ReportDeps, signal: AbortSignal): Reporter => {
  const { clock, lane } = deps;
  const dirty = new Set<Entry>();
  const allowance = createAllowance(WRITES, clock.monotonic);
  let isLookSet = false;

  const lookLater = (): void => {
    if (isLookSet) return;
    isLookSet = true;
    setTimeout(() => {
      isLookSet = false;
      pump.poke();
    }, LOOK_EVERY_MS);
  };
  const touched = (entry: Entry): void => {
    if (signal.aborted) return;
    dirty.add(entry);
    if (isDue(entry, clock.monotonic())) pump.poke();
    lookLater();
  };

  const next = (): readonly Part[] | null => {
    if (signal.aborted) return null;
    const now = clock.monotonic();
    const parts: Part[] = [];
    let ops = 0;
    let size = 0;
    for (const entry of dirty) {
      if (!allowance.has()) break;
      if (entry.isBusy || !isDue(entry, now)) continue;
      // The chunks, one that grows, how far the job is, and what may have to go.
      ops +=
        Math.ceil(entry.pending.bytes() / LOG_CHUNK_BYTES) +
        3 +
        (entry.tail !== null && isFarFromBound(entry.tail) ? 0 : LOG_TRIM_MAX);
      size += entry.pending.bytes();
      if (parts.length > 0 && (ops > LANE_OPS_MAX || size > LANE_BYTES_MAX / 2)) break;
      const { lines, lost, bytes } = entry.pending.take(PENDING_MAX_BYTES, clock.now());
      allowance.spend(bytes);
      parts.push({ entry, lines, lost, progress: entry.progress });
      entry.progress = null;
      entry.isBusy = true;
    }
    if (dirty.size > 0) lookLater();
    return parts.length === 0 ? null : parts;
  };

  const finish = (entry: Entry): void => {
    dirty.delete(entry);
    entry.end?.();
  };

  const send = async (_lane: Lane, parts: readonly Part[]): Promise<void> => {
    let isWritten = true;
    try {
      await write({ ...deps, lane }, parts, signal);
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
      // What is left goes behind what others have to say.
      dirty.delete(entry);
      const isLeft =
        entry.pending.bytes() > 0 || entry.progress !== null || (entry.end !== null && entry.hasProgress && isWritten);
      if (isLeft && !signal.aborted) dirty.add(entry);
      else finish(entry);
    }
  };

  const pump = createPump([lane], { next, send });
  // Nobody waits for what can no longer be written.
  const lose = (): void => {
    for (const entry of dirty) finish(entry);
  };
  signal.addEventListener('abort', lose, { once: true });
  return { open: (attempt) => openReport(attempt, { clock, signal, touched }) };
};

type Opened = { readonly clock: Clock; readonly signal: AbortSignal; readonly touched: (entry: Entry) => void };

const openReport = (
  { id, number, isFirst }: Parameters<Reporter['open']>[0],
  { clock, signal, touched }: Opened,
): OpenReport => {
  // Most jobs say nothing: then this costs nothing.
  let entry: Entry | null = null;
  let isEnded = false;
  const own = (): Entry => {
    entry ??= {
      ...{
        id,
        attempt: number,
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
      const at = own();
      if (at.pending.bytes() === 0) at.oldestAt = clock.monotonic();
      at.pending.push({ atMs: clock.now(), stream, text });
      touched(at);
    },
    progress: ({ percent, words }) => {
      if (isEnded || signal.aborted) return;
      own().progress = { percent, words };
      touched(own());
    },
    end: () => {
      isEnded = true;
      const at = entry;
      if (at === null || signal.aborted) return null;
      // What it said last of how far it was is of no use any more.
      at.progress = null;
      if (!at.isBusy && !at.hasProgress && at.pending.bytes() === 0) return null;
      return new Promise((resolve) => {
        at.end = resolve;
        touched(at);
      });
    },
  };
};

const isDue = (entry: Entry, now: number): boolean => {
  const bytes = entry.pending.bytes();
  if (entry.end !== null) return true;
  if (entry.progress !== null && now - entry.wroteProgressAt >= PROGRESS_EVERY_MS) return true;
  if (bytes === 0) return false;
  if (entry.wroteLinesAt === null) return true;
  return bytes >= LOG_CHUNK_BYTES ? now - entry.wroteLinesAt >= FLUSH_EVERY_MS : now - entry.oldestAt >= GATHER_MS;
};

/** Writes all parts, in one transaction unless a log has changed under our hands. Throws what etcd refuses with, and when the worker is gone. */
const write = async (deps: ReportDeps, parts: readonly Part[], signal: AbortSignal): Promise<void> => {
  for (let tries = 0; tries < TRIES; tries += 1) {
    const result = await writeOnce(deps, parts, signal);
    if (result.ok) return;
    for (const { entry } of parts) entry.tail = null;
  }
  throw new Error("the worker is no longer registered, or another worker is writing the job's log");
};

const writeOnce = async (
  { etcd, lane, worker, buckets, clock }: ReportDeps,
  parts: readonly Part[],
  signal: AbortSignal,
): Promise<LaneResult> => {
  const { lease } = await buckets('log', clock.now(), signal);
  const plans = await Promise.all(
    parts.map(async ({ entry, lines, lost, progress }) => {
      const { id, attempt } = entry;
      const isKnown = entry.tail !== null && isTailGood(entry.tail);
      const tail = lines.length === 0 ? null : isKnown ? entry.tail : await readLogTail(etcd, id, signal);
      const isLast = entry.end !== null && entry.pending.bytes() === 0;
      const isShown = progress !== null && !isLast;
      const ops = isShown ? [putProgress(worker, id, progress)] : isLast && entry.hasProgress ? [dropProgress(id)] : [];
      return { entry, isShown, ops, log: tail === null ? null : planAppend(tail, { id, attempt, lines, lost, lease }) };
    }),
  );
  const logs = plans.map(({ log }) => log).filter((log): log is LogPlan => log !== null);
  const ops = [...logs.flatMap((log) => log.ops), ...plans.flatMap((plan) => plan.ops)];
  if (ops.length === 0) return { ok: true, revision: 0n };
  const compares = [registered(worker), ...logs.flatMap((log) => log.compares)];
  const result = await lane.write({ compares, ops, counts: [] }, { signal, untilSure: true });
  if (!result.ok) return result;
  for (const { entry, log, isShown, ops: shown } of plans) {
    if (log !== null) entry.tail = log.after(result.revision);
    if (shown.length > 0) entry.hasProgress = isShown;
  }
  return result;
};
