// Exposes the cluster-wide job counts and sizes as Prometheus gauges.

import type { Queue } from '@quorate/core/api/jobs';
import type { Clock } from '@quorate/kit/clock';
import { Gauge, type Registry } from 'prom-client';

/** The number of jobs in each phase and their size, for each queue. */
export type QueueJobCounts = readonly Pick<Queue, 'name' | 'counts' | 'backlogBytes' | 'history'>[];

/** The counts are cached for this long, regardless of the scrape interval. */
const CACHE_MS = 5_000;
const READ_TIMEOUT_MS = 5_000;

type SizeGauge = { name: string; help: string; getValue: (queue: QueueJobCounts[number]) => number | null };
const SIZE_GAUGES: readonly SizeGauge[] = [
  {
    name: 'quorate_job_backlog_bytes',
    help: 'Estimated size of the unfinished jobs in the cluster, by queue.',
    getValue: ({ backlogBytes }) => backlogBytes,
  },
  {
    name: 'quorate_job_history_bytes',
    help: 'Estimated size of the finished jobs and the job logs in the cluster, by queue.',
    getValue: ({ history }) => history.bytes,
  },
  {
    name: 'quorate_job_history_oldest_timestamp_seconds',
    help: 'Time at which the oldest job in the history finished, by queue.',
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

  const gauge: Gauge<'queue' | 'phase'> = new Gauge({
    name: 'quorate_jobs',
    help: 'Number of jobs in the cluster, by queue and phase.',
    labelNames: ['queue', 'phase'],
    registers: [registry],
    collect: async () => {
      const queues = await readCounts();
      gauge.reset();
      for (const { name: queue, counts } of queues ?? [])
        for (const [phase, count] of Object.entries(counts)) gauge.set({ queue, phase }, count);
    },
  });
  for (const { name, help, getValue } of SIZE_GAUGES) {
    const sizeGauge: Gauge<'queue'> = new Gauge({
      name,
      help,
      labelNames: ['queue'],
      registers: [registry],
      collect: async () => {
        const queues = await readCounts();
        sizeGauge.reset();
        for (const queue of queues ?? []) {
          const value = getValue(queue);
          if (value !== null) sizeGauge.set({ queue: queue.name }, value);
        }
      },
    });
  }
};
