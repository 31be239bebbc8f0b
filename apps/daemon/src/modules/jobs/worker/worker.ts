/**
 * One life of a worker: from its registration to its end, under one lease. It claims jobs, runs handlers and writes how they
 * ended. When anything makes it unsure of its lease or its claims it ends at once and records nothing more; the next life registers under
 * another id, and what this one held is recovered like that of any lost worker. See DESIGN.md.
 */

import { setMaxListeners } from 'node:events';
import { raceAbort, untilAborted } from '@quorate/kit/abort';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { registerWorker, unregisterWorker } from '../store/worker-store';
import { assembleCrew, type WorkerCrew } from './crew';
import { keepLease } from './lease-keeper';
import { STOP } from './run-attempt';
import type { Life, WorkerDeps, WorkerOptions } from './worker-deps';

/** Jobs reach out of the cluster: whoever works them needs a pass. */
export type WorkPass = OutwardPass;

const UNREGISTER_MS = 2_000;
/** Handlers get five seconds to end; what cannot be written down by then is left to whoever recovers it. */
const HAND_BACK_MS = 8_000;
const LOOK_FOR_LEADER_MS = 100;

/**
 * Lives until `stop` aborts (then hands everything back and resolves), or until it is lost or `options.over` aborts (then resolves too, and whoever runs it
 * begins the next life). Throws when it cannot register.
 */
export const liveAsWorker = async (deps: WorkerDeps, options: WorkerOptions, stop: AbortSignal): Promise<void> => {
  const { etcd, clock, logger } = deps;
  const { replica, commands } = options;
  const record = {
    v: 2 as const,
    replica,
    startedAtMs: clock.now(),
    ...(commands === undefined ? {} : { commands: [...commands] }),
  };
  const registration = { id: options.id, ttlSeconds: options.ttlSeconds, record };
  const worker = await registerWorker(etcd, registration, AbortSignal.any([stop, options.over]));
  const life = new AbortController();
  // Every watch and loop listens to it.
  setMaxListeners(0, life.signal);
  const lost = (error: unknown): void => {
    if (life.signal.aborted) return;
    logger.warn(
      { worker: worker.id, err: error },
      'the job worker lost its lease or a claimed job; restarting the worker',
    );
    life.abort(STOP.lost);
  };
  const end = (): void => life.abort(STOP.lost);
  options.over.addEventListener('abort', end, { once: true });
  if (options.over.aborted) end();
  const back = { atMs: clock.monotonic(), wasAway: false };
  const mayHaveMissed: Life['mayHaveMissed'] = (writtenAt, withinMs) =>
    clock.monotonic() - back.atMs < withinMs && (back.wasAway || writtenAt < worker.fence);
  const crew = assembleCrew(deps, { options, worker, lost, mayHaveMissed, signal: life.signal });
  const changed = (isSure: boolean): void => {
    Object.assign(back, { atMs: clock.monotonic(), wasAway: true });
    if (isSure) {
      logger.info({ worker: worker.id }, 'the job worker reconnected to the cluster and still holds its lease');
      return;
    }
    logger.warn(
      { worker: worker.id },
      'the job worker cannot reach the cluster; stopping its running jobs and keeping the results of finished jobs',
    );
    crew.end(STOP.unsure);
  };
  const keeping = keepLease({ etcd, clock, worker, ttlMs: options.ttlSeconds * 1_000, changed }, life.signal).then(() =>
    lost(STOP.lost),
  );
  deps.writer.present(crew.hand);
  await Promise.race([untilAborted(stop), untilAborted(life.signal)]);
  const leaving = new AbortController();
  if (stop.aborted) void untilStranded(deps, crew, leaving.signal).then(() => leaving.abort());
  if (!life.signal.aborted)
    await raceAbort(
      crew.handBack(),
      AbortSignal.any([life.signal, leaving.signal, AbortSignal.timeout(HAND_BACK_MS)]),
    ).catch(() => undefined);
  deps.writer.present(null);
  crew.end(STOP.lost);
  life.abort(STOP.lost);
  await keeping;
  await Promise.all(crew.loops.map(({ done }) => done));
  options.over.removeEventListener('abort', end);
  // What is left of it ends by itself with the lease.
  await unregisterWorker(
    etcd,
    worker,
    AbortSignal.any([options.over, leaving.signal, AbortSignal.timeout(UNREGISTER_MS)]),
  ).catch(() => undefined);
  leaving.abort();
};

/**
 * Resolves when the worker holds no job and its etcd knows no leader, as on the last replica of a cluster that is shut down; or with the signal. Only the end
 * of a job is worth waiting for an election.
 */
const untilStranded = async ({ etcd, clock }: WorkerDeps, crew: WorkerCrew, signal: AbortSignal): Promise<void> => {
  while (!signal.aborted) {
    const status = await etcd.status({ signal }).catch(() => null);
    if ((status === null || status.leaderId === 0n) && crew.held() === 0) return;
    await clock.sleep(LOOK_FOR_LEADER_MS, signal).catch(() => undefined);
  }
};
