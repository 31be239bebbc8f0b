// Exposes the cluster-wide job counts and sizes as Prometheus gauges.

import type { Queue } from '@quorate/core/api/jobs';
import type { Clock } from '@quorate/kit/clock';
import type { Registry } from 'prom-client';
import type { GaugeName } from '../../../platform/metrics/catalog';
import { createGauge } from '../../../platform/metrics/registry';

/** The number of jobs in each phase and their size, for each queue. */
export type QueueJobCounts = readonly Pick<Queue, 'name' | 'counts' | 'backlogBytes' | 'history'>[];

/** The counts are cached for this long, regardless of the scrape interval. */
const CACHE_MS = 5_000;
const READ_TIMEOUT_MS = 5_000;

type SizeGauge = { name: GaugeName; getValue: (queue: QueueJobCounts[number]) => number | null };
const SIZE_GAUGES: readonly SizeGauge[] = [
  {
    name: 'quorate_job_backlog_bytes',
    getValue: ({ backlogBytes }) => backlogBytes,
  },
  {
    name: 'quorate_job_history_bytes',
    getValue: ({ history }) => history.bytes,
  },
  {
    name: 'quorate_job_history_oldest_timestamp_seconds',
    getValue: ({ history }) => (history.oldestAt === null ? null : Date.parse(history.oldestAt) / 1_000),
  },
];

/**
 * Registers the gauges. They have the same values on every replica, and are absent while the counts cannot be read.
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

  createGauge(registry, 'quorate_jobs', async (gauge) => {
    const queues = await readCounts();
    gauge.reset();
    for (const { name: queue, counts } of queues ?? [])
      for (const [phase, count] of Object.entries(counts)) gauge.set({ queue, phase }, count);
  });
  for (const { name, getValue } of SIZE_GAUGES) {
    createGauge(registry, name, async (gauge) => {
      const queues = await readCounts();
      gauge.reset();
      for (const queue of queues ?? []) {
        const value = getValue(queue);
        if (value !== null) gauge.set({ queue: queue.name }, value);
      }
    });
  }
};
