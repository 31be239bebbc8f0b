/**
 * Runs one session of a built-in worker, from registration to shutdown, under one lease. If the worker loses its lease
 * or cannot tell whether a claim was written, the session ends and records nothing more. The next session registers
 * with a new ID, and the old session's jobs are recovered like those of any lost worker. See ../DESIGN.md.
 */

import { setMaxListeners } from 'node:events';
import { raceAbort, untilAborted } from '@quorate/kit/abort';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { registerWorker, unregisterLongWorkers, unregisterWorker } from '../store/worker-store';
import { keepLeaseAlive } from './lease-renewal';
import { STOP } from './run-attempt';
import type { WorkerDeps, WorkerOptions, WorkerSession } from './worker-deps';
import { startWorkerPool, type WorkerPool } from './worker-pool';

/** The permission for external side effects, which running jobs requires. */
export type WorkPass = ExternalPass;

const UNREGISTER_MS = 2_000;
/**
 * The deadline for releasing jobs. Handlers get five seconds to stop, and jobs that are not released in time are
 * recovered by another worker.
 */
const RELEASE_TIMEOUT_MS = 8_000;
const LEADER_POLL_MS = 100;

/**
 * Runs a session until `stop` aborts, and then releases its jobs. Also resolves, without releasing jobs, if the session
 * is lost or `options.shutdownSignal` aborts. Throws if the worker cannot register.
 */
export const runWorkerSession = async (deps: WorkerDeps, options: WorkerOptions, stop: AbortSignal): Promise<void> => {
  const { etcd, clock, logger } = deps;
  const { replica, commands, isLong } = options;
  const record = {
    v: 1 as const,
    replica,
    startedAtMs: clock.now(),
    ...(commands === undefined ? {} : { commands: [...commands] }),
    ...(isLong && { isLong }),
  };
  const registration = { id: options.id, ttlSeconds: options.ttlSeconds, record };
  const startSignal = AbortSignal.any([stop, options.shutdownSignal]);
  if (isLong) await unregisterLongWorkers(etcd, replica, startSignal);
  const worker = await registerWorker(etcd, registration, startSignal);
  const session = new AbortController();
  // Every watch and loop adds a listener to this signal.
  setMaxListeners(0, session.signal);
  const lost = (error: unknown): void => {
    if (session.signal.aborted) return;
    logger.warn(
      { worker: worker.id, err: error },
      'the job worker lost its lease or a claimed job; restarting the worker',
    );
    session.abort(STOP.lost);
  };
  const abortSession = (): void => session.abort(STOP.lost);
  options.shutdownSignal.addEventListener('abort', abortSession, { once: true });
  if (options.shutdownSignal.aborted) abortSession();
  const lastReconnect = { atMs: clock.monotonic(), hadOutage: false };
  const mayHaveMissed: WorkerSession['mayHaveMissed'] = (writtenAt, withinMs) =>
    clock.monotonic() - lastReconnect.atMs < withinMs && (lastReconnect.hadOutage || writtenAt < worker.fence);
  const pool = startWorkerPool(deps, { options, worker, lost, mayHaveMissed, signal: session.signal });
  const changed = (isLeaseValid: boolean): void => {
    Object.assign(lastReconnect, { atMs: clock.monotonic(), hadOutage: true });
    if (isLeaseValid) {
      logger.info({ worker: worker.id }, 'the job worker reconnected to the cluster and still holds its lease');
      return;
    }
    logger.warn(
      { worker: worker.id },
      'the job worker cannot reach the cluster; stopping its running jobs and keeping the results of finished jobs',
    );
    pool.end(STOP.disconnected);
  };
  const renewal = keepLeaseAlive(
    { etcd, clock, worker, ttlMs: options.ttlSeconds * 1_000, changed },
    session.signal,
  ).then(() => lost(STOP.lost));
  if (!isLong) deps.writer.setWorker(pool.localWorker);
  await Promise.race([untilAborted(stop), untilAborted(session.signal)]);
  const stopWaiting = new AbortController();
  if (stop.aborted) void waitUntilIdleWithoutLeader(deps, pool, stopWaiting.signal).then(() => stopWaiting.abort());
  if (!session.signal.aborted)
    await raceAbort(
      pool.releaseAll(),
      AbortSignal.any([session.signal, stopWaiting.signal, AbortSignal.timeout(RELEASE_TIMEOUT_MS)]),
    ).catch(() => undefined);
  if (!isLong) deps.writer.setWorker(null);
  pool.end(STOP.lost);
  session.abort(STOP.lost);
  await renewal;
  await Promise.all(pool.loops.map(({ done }) => done));
  options.shutdownSignal.removeEventListener('abort', abortSession);
  // If this fails, the registration expires with the lease.
  await unregisterWorker(
    etcd,
    worker,
    AbortSignal.any([options.shutdownSignal, stopWaiting.signal, AbortSignal.timeout(UNREGISTER_MS)]),
  ).catch(() => undefined);
  stopWaiting.abort();
};

/**
 * Resolves when the worker holds no jobs and its etcd member has no leader, as on the last replica of a cluster that is
 * shutting down, or when the signal aborts. Waiting for an election is worthwhile only to store job outcomes.
 */
const waitUntilIdleWithoutLeader = async (
  { etcd, clock }: WorkerDeps,
  pool: WorkerPool,
  signal: AbortSignal,
): Promise<void> => {
  while (!signal.aborted) {
    const status = await etcd.status({ signal }).catch(() => null);
    if ((status === null || status.leaderId === 0n) && pool.held() === 0) return;
    await clock.sleep(LEADER_POLL_MS, signal).catch(() => undefined);
  }
};
