/**
 * The maintenance loops of a built-in worker. Every worker recovers the jobs of lost workers. The primary
 * (longest-registered) worker also releases due jobs, applies cancel requests, checks dependencies, reports outcomes
 * and evicts finished jobs.
 */
import { PHASES_BY_JOB_ACTION } from '@quorate/core/jobs/phase';
import { chooseByWeight } from '@quorate/core/jobs/rendezvous';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { withBoundedRanges } from '../../../platform/store/bounded-ranges';
import { keys } from '../../../platform/store/keys';
import { prepareCancellation } from '../lifecycle/cancel-inactive';
import { createChannelMutex } from '../store/channel-mutex';
import { isExternalId } from '../store/external-registry';
import { readLostClaims, recoverClaim, releaseDue, watchDueTimes } from '../store/maintenance-store';
import { findJob } from '../store/read-store';
import { deleteOp, joinWrites, unchanged } from '../store/records';
import { getWorkerProcess, readClaims } from '../store/worker-store';
import { createWriteChannel, type QueueWrite, type WriteChannel } from '../store/write-channel';
import { startEviction } from './eviction';
import { reportOutcomes, watchUnreported } from './report-outcomes';
import type { WorkerDeps, WorkerSession } from './worker-deps';

/** `withChannel` runs a function with exclusive use of the maintenance channel. */
type MaintenanceDeps = WorkerDeps &
  WorkerSession & {
    readonly withChannel: <T>(work: (channel: WriteChannel) => Promise<T>) => Promise<T>;
    readonly isPrimary: () => boolean;
  };

/** The fallback polling interval. Normally, watches wake the loops. */
const POLL_INTERVAL_MS = 5_000;
/** The polling interval while a lost worker's claims exist. */
const RECOVERY_EVERY_MS = 1_000;
/** The polling interval while cancel requests exist. */
const CANCEL_INTERVAL_MS = 200;
const DUE_RETRY = { baseMs: 200, maxMs: 30_000 };
/** The polling interval of a loop that has nothing to do until a watch wakes it. */
const IDLE_INTERVAL_MS = 3_600_000;

/** Starts the maintenance loops, which stop when the worker session ends. */
export const startMaintenance = (workerDeps: WorkerDeps, session: WorkerSession): readonly Loop[] => {
  const { etcd, clock, logger, queueCache, changes } = workerDeps;
  const { signal, worker, options } = session;
  const isPrimary = (): boolean => queueCache.workerList().workers[0] === worker.id;
  const deps = {
    ...workerDeps,
    ...session,
    isPrimary,
    withChannel: createChannelMutex(createWriteChannel(etcd, `${options.replica}-t0`)),
  };
  const write = (change: QueueWrite) =>
    deps.withChannel((channel) => channel.write(change, { signal, retryUntilKnown: false }));
  const common = { signal, logger, clock };
  const recovery = createRecovery(deps);
  const due = createDueReleaser(deps);
  const runOnPrimary = (name: string, everyMs: number | (() => number), run: () => Promise<void>): Loop =>
    runLoop({ ...common, name, everyMs, run: () => (isPrimary() ? run() : undefined) });
  const recoveryLoop = runLoop({
    ...common,
    name: 'job recovery',
    everyMs: () => (recovery.isInProgress() ? RECOVERY_EVERY_MS : POLL_INTERVAL_MS),
    pause: { until: changes, unless: recovery.isInProgress },
    run: recovery.runOnce,
  });
  const dueLoop = runLoop({
    ...common,
    name: 'due jobs',
    everyMs: due.nextDelayMs,
    pause: { until: changes, unless: due.isAnyWaiting },
    jitter: 0,
    run: due.runOnce,
    wake: due.watchEarlierJobs(signal),
    backoff: DUE_RETRY,
  });
  const cancelLoop = runOnPrimary(
    'job cancellations',
    () => (queueCache.cancelRequests().size > 0 ? CANCEL_INTERVAL_MS : IDLE_INTERVAL_MS),
    () => applyCancelRequests(deps, write),
  );
  const evictionLoop = startEviction(workerDeps, session, isPrimary);
  const reportLoop = runLoop({
    ...common,
    name: 'job outcomes',
    everyMs: POLL_INTERVAL_MS,
    pause: { until: changes },
    wake: watchUnreported(workerDeps, signal),
    run: () => isPrimary() && reportOutcomes(workerDeps, signal),
  });
  let workerList = queueCache.workerList();
  let wasPrimary = isPrimary();
  let cancelRequestCount = 0;
  const unsubscribe = queueCache.listen(() => {
    const latest = queueCache.workerList();
    const isGone = (id: string): boolean =>
      !latest.external.has(id) && !latest.workers.includes(id) && !latest.longWorkers.includes(id);
    if (
      latest !== workerList &&
      [...workerList.workers, ...workerList.longWorkers, ...workerList.external.keys()].some(isGone)
    )
      recoveryLoop.wake();
    if (isPrimary() && !wasPrimary) for (const loop of [dueLoop, cancelLoop, evictionLoop, reportLoop]) loop.wake();
    if (queueCache.cancelRequests().size > cancelRequestCount) cancelLoop.wake();
    workerList = latest;
    wasPrimary = isPrimary();
    cancelRequestCount = queueCache.cancelRequests().size;
  });
  signal.addEventListener('abort', unsubscribe, { once: true });
  const dependencyLoop = runLoop({
    ...common,
    name: 'job dependencies',
    everyMs: POLL_INTERVAL_MS,
    pause: { until: changes, unless: workerDeps.dependents.isAnyWaiting },
    run: () => isPrimary() && workerDeps.dependents.sweep(signal),
  });
  return [recoveryLoop, dueLoop, cancelLoop, evictionLoop, reportLoop, dependencyLoop];
};

/**
 * Cancels the jobs that have a cancel request and are not running, and deletes the requests for finished jobs. A
 * running job is aborted by its own worker.
 */
const applyCancelRequests = async (
  { etcd, queueCache, clock, dependents, kinds, signal }: MaintenanceDeps,
  write: (change: QueueWrite) => Promise<unknown>,
): Promise<void> => {
  if (queueCache.cancelRequests().size === 0) return;
  const running = new Set((await readClaims(etcd, {}, signal)).claims.flatMap(({ jobs }) => jobs.map(({ id }) => id)));
  for (const [id, modRevision] of [...queueCache.cancelRequests()].filter(([jobId]) => !running.has(jobId))) {
    const job = await findJob(etcd, id, signal);
    const key = keys.jobs.cancel(id);
    if (job?.phase === 'running') continue;
    const isCancelable = job !== null && PHASES_BY_JOB_ACTION.cancel.some((phase) => phase === job.phase);
    const step = isCancelable ? await prepareCancellation({ kinds, clock }, job, signal) : { ops: [deleteOp(key)] };
    await write(joinWrites([{ compares: [unchanged({ key, modRevision })] }, step]));
    dependents.notifyFinished([id]);
  }
};

/** For this long after a cluster outage, a lost attempt does not count against the job. */
const OUTAGE_GRACE_MS = 60_000;
/**
 * The number of iterations for which a lost worker's claims are left to the worker that is assigned to recover them.
 */
const TAKEOVER_AFTER_ITERATIONS = 3;

type Recovery = {
  /** Runs one idempotent recovery pass. The assigned worker goes first, and the others take over if it does not act. */
  readonly runOnce: (signal: AbortSignal) => Promise<void>;
  readonly isInProgress: () => boolean;
};

const createRecovery = ({
  etcd,
  worker,
  mayHaveMissed,
  clock,
  logger,
  withChannel,
  random,
  generation,
}: MaintenanceDeps): Recovery => {
  let timesSeen = new Map<string, number>();
  const runOnce = async (signal: AbortSignal): Promise<void> => {
    const { lost, workers } = await readLostClaims(etcd, signal);
    timesSeen = new Map(lost.map(({ key }) => [key, (timesSeen.get(key) ?? 0) + 1]));
    const processes = new Set(workers.map(getWorkerProcess));
    const hasSurvived = (lostWorker: string): boolean => processes.has(getWorkerProcess(lostWorker));
    for (const claim of lost) {
      if (
        chooseByWeight(claim.worker, workers) !== worker.id &&
        (timesSeen.get(claim.key) ?? 0) <= TAKEOVER_AFTER_ITERATIONS
      )
        continue;
      // After an outage, an external worker was probably healthy and only unable to reach the cluster.
      const wasClusterAway = isExternalId(claim.worker) && mayHaveMissed(claim.createRevision, OUTAGE_GRACE_MS);
      const recovered = await withChannel((channel) =>
        recoverClaim({ etcd, channel, random, generation, signal }, claim, {
          nowMs: clock.now(),
          wasClusterAway,
          hasSurvived,
        }),
      );
      if (recovered > 0)
        logger.info({ worker: claim.worker, jobs: recovered }, 'released the jobs of a worker whose lease expired');
    }
  };
  return { runOnce, isInProgress: () => timesSeen.size > 0 };
};

/**
 * Creates the state of the loop that queues due jobs on the primary worker. The loop runs when the first job is due,
 * and when an earlier due time is written.
 */
const createDueReleaser = ({ etcd, clock, withChannel, isPrimary }: MaintenanceDeps) => {
  const near = withBoundedRanges(etcd);
  let nextAtMs: number | null = null;
  return {
    isAnyWaiting: (): boolean => nextAtMs !== null,
    nextDelayMs: (): number =>
      Math.min(POLL_INTERVAL_MS, Math.max(0, (nextAtMs ?? Number.POSITIVE_INFINITY) - clock.now())),
    runOnce: async (signal: AbortSignal): Promise<void> => {
      nextAtMs = null;
      if (!isPrimary()) return;
      do nextAtMs = await withChannel((channel) => releaseDue({ etcd: near, channel }, { nowMs: clock.now(), signal }));
      while (nextAtMs !== null && nextAtMs <= clock.now() && !signal.aborted);
    },
    watchEarlierJobs: async function* (signal: AbortSignal): AsyncGenerator<void> {
      while (!signal.aborted) {
        try {
          for await (const atMs of watchDueTimes(etcd, signal))
            if (isPrimary() && atMs < (nextAtMs ?? Number.POSITIVE_INFINITY)) yield;
        } catch {
          // Wake the loop, because the failed watch may have missed writes.
          yield;
        }
        await clock.sleep(DUE_RETRY.baseMs, signal).catch(() => undefined);
      }
    },
  };
};
