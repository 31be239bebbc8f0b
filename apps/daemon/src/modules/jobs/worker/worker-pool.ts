/**
 * Assembles the parts of one built-in worker session. It starts a handler for each claimed job and passes each outcome
 * to the outcome writer.
 */

import { builtInRule } from '@quorate/core/jobs/built-in-kinds';
import { hasCommitPoint } from '@quorate/core/jobs/commit-points';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { getPageName } from '@quorate/core/jobs/job-id';
import { decideRestoredJob, OBSOLETE_END } from '@quorate/core/jobs/restored-jobs';
import type { LoadedClaim } from '../lifecycle/claim';
import { ENQUEUE_OPS_MAX, type LocalWorker } from '../lifecycle/enqueue';
import { readySinceMs } from '../lifecycle/job-metrics';
import { type ActiveClaim, createOutcomeWriter } from '../lifecycle/outcome-writer';
import { type AttemptOutcome, createBudget } from '../store/outcome-store';
import { getFencingToken } from '../store/worker-store';
import { createWriteChannel } from '../store/write-channel';
import { createCapacity, toJobType } from './capacity';
import { startExternalMonitor } from './external-monitor';
import { createIntake } from './intake';
import { startMaintenance } from './maintenance';
import { createReporter } from './report';
import { type RunningJob, runAttempt, STOP } from './run-attempt';
import { runCommittingAttempt } from './run-committing';
import { createStopper, type Stopper } from './stopper';
import { getChannelName, type WorkerDeps, type WorkerSession } from './worker-deps';

export type WorkerPool = ReturnType<typeof startWorkerPool>;

const logCorruptJobs = (logger: WorkerDeps['logger'], claimed: LoadedClaim): void => {
  const corruptIds = claimed.jobs.filter(({ record }) => record === null).map(({ id }) => id);
  if (corruptIds.length > 0)
    logger.warn(
      { pages: [...new Set(corruptIds.map(getPageName))], jobs: corruptIds },
      'quarantining jobs whose records are unreadable',
    );
};

/** Returns the function that runs an attempt, and the stopper that aborts it. A cancellation never aborts an undo. */
const prepareAttempt = (
  { kinds, generation }: WorkerDeps,
  { id, record, number, fence }: Omit<RunningJob, 'stopper'>,
) => {
  type RunDeps = Parameters<typeof runCommittingAttempt>[2];
  const kind = kinds.get(record.kind);
  const job = { id, record, number, fence, stopper: createStopper() };
  if (decideRestoredJob(record, generation) === 'cancel')
    return { stopper: job.stopper, run: async (_: RunDeps): Promise<AttemptEnd | null> => OBSOLETE_END };
  if (!hasCommitPoint(record.kind))
    return { stopper: job.stopper, run: (deps: RunDeps) => runAttempt(kind, job, deps) };
  const undoStopper = createStopper();
  const abort = (reason: Error): void => {
    job.stopper.abort(reason);
    if (reason !== STOP.cancelled) undoStopper.abort(reason);
  };
  return { stopper: { abort }, run: (deps: RunDeps) => runCommittingAttempt(kind, { ...job, undoStopper }, deps) };
};

/** Creates a session's capacity tracker, which counts toward the replica's limits until the session ends. */
const trackCapacity = ({ kinds, capacities }: WorkerDeps, { options, signal }: WorkerSession) => {
  const capacity = createCapacity(options.concurrency, kinds);
  capacities.add(capacity);
  signal.addEventListener('abort', () => capacities.delete(capacity), { once: true });
  return capacity;
};

/** Creates a session's outcome writer. The outcomes of long jobs are rare, and share no transaction with new jobs. */
const createSessionOutcomes = (
  { etcd, clock, random, metrics, queueCache, writer }: WorkerDeps,
  { options, worker, lost, signal }: WorkerSession,
  onOutcomesWritten: (outcomes: readonly AttemptOutcome[]) => void,
) => {
  const writeAlone = (): void => outcomeWriter.take(createBudget(ENQUEUE_OPS_MAX))?.writeSeparately();
  const outcomeWriter = createOutcomeWriter({
    etcd,
    channel: createWriteChannel(etcd, getChannelName(options, 's0')),
    worker,
    clock,
    random,
    signal,
    lost,
    onOutcomesWritten,
    metrics,
    limits: queueCache.limits,
    wake: options.isLong ? writeAlone : writer.wake,
  });
  return outcomeWriter;
};

/** Starts claiming jobs and starts the maintenance loops. Everything stops when the session's signal aborts. */
export const startWorkerPool = (deps: WorkerDeps, session: WorkerSession) => {
  const { etcd, clock, logger, generation, metrics, queueCache } = deps;
  const { options, worker, signal } = session;
  const capacity = trackCapacity(deps, session);
  const running = new Map<string, Pick<Stopper, 'abort'>>();
  const reporter = createReporter(
    {
      etcd,
      channel: createWriteChannel(etcd, getChannelName(options, 'l0')),
      worker,
      clock,
      logger,
      admitOutput: deps.admitOutput,
    },
    signal,
  );
  const runDeps = { reporter, vault: deps.vault, etcd, generation, worker, signal };
  /** Set during a graceful shutdown, and called when no jobs are left. Null while the worker is running normally. */
  let whenIdle: (() => void) | null = null;

  const onChange = (): void => {
    metrics.running(signal.aborted ? 0 : running.size);
    if (capacity.held() === 0) whenIdle?.();
    intake.wake();
  };
  const onOutcomesWritten = (outcomes: readonly AttemptOutcome[]): void => {
    for (const { job } of outcomes) if (job.record !== null) capacity.written(toJobType(job.record));
    deps.dependents.notifyFinished(outcomes.map(({ job }) => job.id));
    onChange();
    // The replica's other session may be waiting for the limit of a system queue.
    if (outcomes.some(({ job }) => builtInRule(job.record?.kind ?? '')?.queue)) queueCache.changed();
  };
  const outcomeWriter = createSessionOutcomes(deps, session, onOutcomesWritten);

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
    const { stopper, run: runJob } = prepareAttempt(deps, { id, record, number: attempt, fence: timing.fence });
    const sinceMs = readySinceMs(record);
    capacity.reserve(toJobType(record), 1);
    running.set(id, stopper);
    if (sinceMs !== null) metrics.recordPickup(Math.max(0, timing.nowMs - sinceMs));
    if (queueCache.cancelRequests().has(id)) stopper.abort(STOP.cancelled);
    if (whenIdle !== null) stopper.abort(STOP.stopping);
    // `runJob` never rejects.
    void runJob(runDeps).then((end) => {
      running.delete(id);
      capacity.onJobFinished(record.queue);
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
    loops: options.isLong ? [] : [...startMaintenance(deps, session), startExternalMonitor(deps, session)],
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
