/** Runs the evictor on the primary worker. */
import { type Loop, runLoop } from '@quorate/kit/loop';
import { createEvictor, type EvictionStatus } from '../lifecycle/evictor';
import { joinWrites } from '../store/records';
import { registered } from '../store/worker-store';
import { createWriteChannel, type QueueWrite } from '../store/write-channel';
import type { WorkerDeps, WorkerSession } from './worker-deps';

/** The delay before the next round. */
const DELAYS_MS = { more: 0, pressure: 200, done: 1_000 } satisfies Record<EvictionStatus, number>;
/** Finished jobs reach the end of their retention without a write. */
const MAX_PAUSE_MS = 30_000;

/** Starts the loop. It has its own channel, so that large deletions never delay recovery or due jobs. */
export const startEviction = (deps: WorkerDeps, session: WorkerSession, isPrimary: () => boolean): Loop => {
  const { etcd, clock, logger, changes } = deps;
  const { options, worker, signal } = session;
  const channel = createWriteChannel(etcd, `${options.replica}-h0`);
  const write = (change: QueueWrite) =>
    channel.write(joinWrites([{ compares: [registered(worker)] }, change]), { signal, retryUntilKnown: false });
  const evict = createEvictor({ ...deps, write, signal });
  let status: EvictionStatus = 'done';
  return runLoop({
    name: 'job history',
    signal,
    logger,
    clock,
    everyMs: () => DELAYS_MS[status],
    pause: { until: changes, unless: () => status !== 'done', maxMs: MAX_PAUSE_MS },
    run: async () => {
      status = 'done';
      if (isPrimary()) status = await evict();
    },
  });
};
