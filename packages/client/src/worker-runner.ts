/**
 * Starts a worker's jobs as its handlers become free, and decides how many jobs to claim.
 *
 * A worker with short jobs claims more jobs than it can start, so that one request serves many jobs. It prefetches only
 * what it expects to start within `PREFETCH_HORIZON_MS`, so long jobs are never kept from other workers. A prefetched
 * job that cannot start in time is released, which does not count as an attempt.
 *
 * JavaScript cannot kill a handler. If one still runs after the grace period that follows its abort, the runner
 * abandons it: the attempt ends, the slot becomes free, and the runner keeps no reference to the handler.
 */
import type { AssignedJob } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import type { WorkerHandler } from './worker-api';
import { ABORT_REASONS, createTimeoutReason, type Outcome, RELEASED, runAttempt, toAborted } from './worker-attempt';
import type { HeldJob, HeldJobs } from './worker-reports';

const PREFETCH_HORIZON_MS = 100;
/** The longest wait of a prefetched job. The cluster counts a job's timeout from its claim, with 5 s of grace. */
const MAX_PREFETCH_WAIT_MS = 1_000;
/** The weight of the latest duration in the moving average of handler durations. */
const DURATION_WEIGHT = 0.1;
/** The longest delay that `setTimeout` supports. The cluster enforces longer timeouts. */
const MAX_TIMER_MS = 2 ** 31 - 1;

type RunnerDeps = {
  readonly held: HeldJobs;
  readonly kinds: Readonly<Record<string, WorkerHandler>>;
  readonly concurrency: number;
  readonly prefetch: number;
  /** How long an aborted handler may keep its slot. */
  readonly graceMs: number;
  readonly now: () => number;
  readonly onError: (error: unknown) => void;
  /** Returns false while the worker is stopping or cannot be sure of its lease. */
  readonly mayStart: () => boolean;
  /** Called when a handler has finished or was abandoned. */
  readonly onFree: () => void;
};

/** A running handler. `stopped` is the first abort after which the worker no longer waits for a result. */
type Slot = {
  readonly startedAtMs: number;
  readonly timer: ReturnType<typeof setTimeout> | undefined;
  stopped?: { readonly reason: Error; readonly atMs: number };
};

/** Creates the runner for one registration of a worker. */
export const createRunner = (deps: RunnerDeps) => {
  const { held, kinds, concurrency, prefetch, now, mayStart } = deps;
  let prefetched: HeldJob[] = [];
  let averageMs: number | null = null;
  const slots = createSlots(deps, (tookMs) => {
    averageMs = averageMs === null ? tookMs : averageMs + DURATION_WEIGHT * (tookMs - averageMs);
    startJobs();
    deps.onFree();
  });
  const { running, abort } = slots;

  const mustRelease = ({ receivedAtMs }: HeldJob): boolean => {
    if (now() - receivedAtMs <= MAX_PREFETCH_WAIT_MS) return !mayStart();
    // The jobs take longer than expected, so prefetching stops until short jobs have finished again.
    averageMs = Math.max(averageMs ?? 0, concurrency * PREFETCH_HORIZON_MS + 1);
    return true;
  };
  const startJobs = (): void => {
    while (running.size < concurrency && prefetched.length > 0) {
      const entry = prefetched.shift() as HeldJob;
      const handler = kinds[entry.job.kind];
      if (!held.isHeld(entry)) continue;
      // The cluster cancels a released job that has a cancel request.
      if (handler === undefined || entry.controller.signal.aborted || mustRelease(entry)) held.finish(entry, RELEASED);
      else slots.start(entry, handler);
    }
  };
  /** Aborts a job that the worker no longer holds, and reports nothing more about it. */
  const drop = (entry: HeldJob): void => {
    if (entry.outcome === null) abort(entry, ABORT_REASONS.lost);
    held.forget(entry);
  };

  return {
    drop,
    abandonStopped: slots.abandonStopped,
    /** Returns the number of jobs that the worker can take now. */
    capacity: (): number => {
      const expected = averageMs === null ? 0 : (concurrency * PREFETCH_HORIZON_MS) / Math.max(1, averageMs);
      return concurrency + Math.min(prefetch, Math.floor(expected)) - running.size - prefetched.length;
    },
    isIdle: (): boolean => running.size === 0,
    /**
     * Takes claimed jobs, and aborts the jobs that have a cancel request before any job starts. A job that is delivered
     * again with the same fencing token is ignored.
     */
    accept: (jobs: readonly AssignedJob[], cancelledIds: readonly string[]): void => {
      for (const job of jobs) {
        const earlier = held.byId.get(job.id);
        if (earlier?.job.fence === job.fence) continue;
        if (earlier !== undefined) drop(earlier);
        prefetched.push(held.add(job));
      }
      for (const entry of cancelledIds.flatMap((id) => held.byId.get(id) ?? [])) abort(entry, ABORT_REASONS.cancelled);
      startJobs();
    },
    /** Releases the prefetched jobs that have waited too long, or all of them if no job may start. */
    releaseWaiting: (): void => {
      const released = new Set(prefetched.filter(mustRelease));
      prefetched = prefetched.filter((entry) => !released.has(entry));
      for (const entry of released) held.finish(entry, RELEASED);
    },
    abortRunning: (reason: Error): void => {
      for (const entry of running.keys()) abort(entry, reason);
    },
  };
};
export type Runner = ReturnType<typeof createRunner>;

/** Runs handlers and enforces their timeouts. `onEnd` receives the milliseconds for which a slot was occupied. */
const createSlots = ({ held, graceMs, now, onError }: RunnerDeps, onEnd: (tookMs: number) => void) => {
  const running = new Map<HeldJob, Slot>();
  const abort = (entry: HeldJob, reason: Error): void => {
    const slot = running.get(entry);
    // After an outage, the worker may still hold the job, so a late result remains useful.
    if (slot !== undefined && reason !== ABORT_REASONS.unreachable) slot.stopped ??= { reason, atMs: now() };
    entry.controller.abort(reason);
  };
  const end = (entry: HeldJob, outcome: Outcome): void => {
    const slot = running.get(entry);
    if (slot === undefined) return;
    clearTimeout(slot.timer);
    running.delete(entry);
    held.finish(entry, outcome);
    onEnd(Math.max(0, now() - slot.startedAtMs));
  };
  return {
    running: running as ReadonlyMap<HeldJob, Slot>,
    abort,
    start: (entry: HeldJob, handler: WorkerHandler): void => {
      const { job, controller } = entry;
      const timeoutMs = job.timeoutMs ?? Number.POSITIVE_INFINITY;
      const timer =
        timeoutMs > MAX_TIMER_MS
          ? undefined
          : setTimeout(() => abort(entry, createTimeoutReason(timeoutMs)), timeoutMs);
      running.set(entry, { startedAtMs: now(), timer });
      const run = { signal: controller.signal, ...held.reporterFor(entry) };
      void runAttempt(handler, job, run).then((outcome) => end(entry, outcome));
    },
    /** Abandons the handlers that were aborted at least `afterMs` ago. Their later results are ignored. */
    abandonStopped: (afterMs = graceMs): void => {
      for (const [entry, { stopped }] of running) {
        // The system clock may have been set back.
        if (stopped === undefined || Math.abs(now() - stopped.atMs) < afterMs) continue;
        end(entry, toAborted(stopped.reason, `; the handler did not stop within ${graceMs} ms and was abandoned`));
        onError(toAbandonedError(entry.job, stopped.reason));
      }
    },
  };
};

const toAbandonedError = ({ id, kind, attempt }: AssignedJob, reason: Error): AppError =>
  new AppError('JOB_HANDLER_ABANDONED', {
    message: `the handler of job ${id} (${kind}) was abandoned, because it ignored its abort signal: ${reason.message}`,
    data: { jobId: id, kind, attempt },
  });
