// Exposes the cluster-wide job counts as the Prometheus gauge `quorate_jobs`.

import type { JobPhase } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { Gauge, type Registry } from 'prom-client';

/** The number of jobs in each phase, for each queue. */
export type QueueJobCounts = readonly { readonly queue: string; readonly counts: Readonly<Record<JobPhase, number>> }[];

/** The counts are cached for this long, regardless of the scrape interval. */
const CACHE_MS = 5_000;
const READ_TIMEOUT_MS = 5_000;

/**
 * Registers `quorate_jobs`. The gauge has the same values on every replica, and is absent while the counts cannot be
 * read.
 */
export const registerQueueGauges = (
  registry: Registry,
  deps: { clock: Pick<Clock, 'monotonic'>; read: (signal: AbortSignal) => Promise<QueueJobCounts> },
): void => {
  let cached: Promise<QueueJobCounts | null> | null = null;
  let readAtMs = 0;

  const readCounts = (): Promise<QueueJobCounts | null> => {
    const nowMs = deps.clock.monotonic();
    if (cached !== null && nowMs - readAtMs < CACHE_MS) return cached;
    readAtMs = nowMs;
    cached = deps.read(AbortSignal.timeout(READ_TIMEOUT_MS)).catch(() => null);
    return cached;
  };

  const gauge: Gauge<'queue' | 'phase'> = new Gauge({
    name: 'quorate_jobs',
    help: 'Number of jobs in the cluster, by queue and phase.',
    labelNames: ['queue', 'phase'],
    registers: [registry],
    collect: async () => {
      const queues = await readCounts();
      gauge.reset();
      for (const { queue, counts } of queues ?? [])
        for (const [phase, count] of Object.entries(counts)) gauge.set({ queue, phase }, count);
    },
  });
};
