/**
 * Assembles the parts of one built-in worker session. It starts a handler for each claimed job and passes each outcome
 * to the outcome writer.
 */

import { getPageName } from '@quorate/core/jobs/job-id';
import type { LoadedClaim } from '../lifecycle/claim';
import type { LocalWorker } from '../lifecycle/enqueue';
import { readySinceMs } from '../lifecycle/job-metrics';
import { type ActiveClaim, createOutcomeWriter } from '../lifecycle/outcome-writer';
import { createLane, type Lane } from '../store/lane';
import type { AttemptOutcome } from '../store/outcome-store';
import { getFencingToken } from '../store/worker-store';
import { createCapacity } from './capacity';
import { startExternalMonitor } from './external-monitor';
import { createIntake } from './intake';
import { startMaintenance } from './maintenance';
import { createReporter } from './report';
import { runAttempt, STOP } from './run-attempt';
import { createStopper, type Stopper } from './stopper';
import type { WorkerDeps, WorkerSession } from './worker-deps';

export type WorkerPool = ReturnType<typeof startWorkerPool>;

const logCorruptJobs = (logger: WorkerDeps['logger'], claimed: LoadedClaim): void => {
  const corruptIds = claimed.jobs.filter(({ record }) => record === null).map(({ id }) => id);
  if (corruptIds.length > 0)
    logger.warn(
      { pages: [...new Set(corruptIds.map(getPageName))], jobs: corruptIds },
      'quarantining jobs whose records are unreadable',
    );
};

/** Starts claiming jobs and starts the maintenance loops. Everything stops when the session's signal aborts. */
export const startWorkerPool = (deps: WorkerDeps, session: WorkerSession) => {
  const { etcd, clock, logger, random, buckets, kinds, metrics, queueCache } = deps;
  const { options, worker, lost, signal } = session;
  const lane = (name: string): Lane => createLane(etcd, `${options.replica}-${name}`);
  const capacity = createCapacity(options.concurrency, kinds);
  const running = new Map<string, Stopper>();
  const reporter = createReporter({ etcd, lane: lane('l0'), worker, buckets, clock, logger }, signal);
  const runDeps = { reporter, vault: deps.vault };
  /** Set during a graceful shutdown, and called when no jobs are left. Null while the worker is running normally. */
  let whenIdle: (() => void) | null = null;

  const onChange = (): void => {
    metrics.running(signal.aborted ? 0 : running.size);
    if (capacity.held() === 0) whenIdle?.();
    intake.wake();
  };
  const onOutcomesWritten = (outcomes: readonly AttemptOutcome[]): void => {
    for (const { job } of outcomes) if (job.record !== null) capacity.written(job.record);
    deps.dependents.notifyFinished(outcomes.map(({ job }) => job.id));
    onChange();
  };
  const outcomeWriter = createOutcomeWriter({
    etcd,
    lane: lane('s0'),
    worker,
    buckets,
    clock,
    random,
    signal,
    lost,
    onOutcomesWritten,
    metrics,
    limits: queueCache.limits,
    wake: deps.writer.wake,
  });

  const run = (
    activeClaim: ActiveClaim,
    job: LoadedClaim['jobs'][number],
    timing: { readonly fence: string; readonly nowMs: number },
  ): void => {
    const { id, record, attempt } = job;
    if (record === null) {
      outcomeWriter.add(activeClaim, { job, end: { kind: 'released' }, endedAtMs: timing.nowMs });
      return;
    }
    const stopper = createStopper();
    const sinceMs = readySinceMs(record);
    capacity.reserve(record, 1);
    running.set(id, stopper);
    if (sinceMs !== null) metrics.recordPickup(Math.max(0, timing.nowMs - sinceMs));
    if (queueCache.cancelRequests().has(id)) stopper.abort(STOP.cancelled);
    if (whenIdle !== null) stopper.abort(STOP.stopping);
    const runningJob = { id, record, number: attempt, fence: timing.fence, stopper };
    // `runAttempt` never rejects.
    void runAttempt(kinds.get(record.kind), runningJob, runDeps).then((end) => {
      running.delete(id);
      capacity.onJobFinished();
      if (end !== null && !signal.aborted) outcomeWriter.add(activeClaim, { job, end, endedAtMs: clock.now() });
      intake.wake();
    });
  };
  const startClaimedJobs = (claimed: LoadedClaim | null): void => {
    // If the session has ended in the meantime, another worker recovers the claim.
    if (claimed !== null && !signal.aborted) {
      const activeClaim = { claim: claimed.claim, outcomes: [], isBusy: false };
      const timing = { fence: getFencingToken(claimed.claim), nowMs: clock.now() };
      logCorruptJobs(logger, claimed);
      for (const job of claimed.jobs) run(activeClaim, job, timing);
    }
    onChange();
  };
  const intake = createIntake(deps, session, {
    capacity,
    startJobs: startClaimedJobs,
    isOpen: () => whenIdle === null && !signal.aborted,
  });

  const unsubscribe = queueCache.listen(() => {
    for (const id of queueCache.cancelRequests().keys()) running.get(id)?.abort(STOP.cancelled);
    intake.wake();
  });
  signal.addEventListener('abort', unsubscribe, { once: true });
  signal.addEventListener('abort', onChange, { once: true });
  intake.wake();

  /** Aborts all running handlers with this reason. */
  const end = (reason: Error): void => {
    for (const stopper of running.values()) stopper.abort(reason);
  };
  return {
    localWorker: { propose: intake.propose, outcomes: outcomeWriter.take } satisfies LocalWorker,
    loops: [...startMaintenance(deps, session), startExternalMonitor(deps, session)],
    /** Returns the number of jobs that are running or whose outcome is not written yet. */
    held: (): number => running.size + capacity.held() - capacity.active(),
    end,
    /**
     * Stops claiming and aborts the handlers. Resolves when all outcomes are written, including those of claims in
     * flight.
     */
    releaseAll: (): Promise<void> =>
      new Promise((resolve) => {
        whenIdle = resolve;
        end(STOP.stopping);
        onChange();
      }),
  };
};
