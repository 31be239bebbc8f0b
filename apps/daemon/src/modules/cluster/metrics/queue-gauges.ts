import type { JobPhase } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { Gauge, type Registry } from 'prom-client';

export type QueueFigures = readonly { readonly queue: string; readonly counts: Readonly<Record<JobPhase, number>> }[];

/** However often monitoring asks, the counts are read so seldom; and no answer waits longer for them than this. */
const READ_EVERY_MS = 5_000;
const READ_MS = 5_000;

/** `quorate_jobs`: what lies in the cluster, the same on every replica. Absent while it cannot be read. */
export const registerQueueGauges = (
  registry: Registry,
  deps: { clock: Pick<Clock, 'monotonic'>; read: (signal: AbortSignal) => Promise<QueueFigures> },
): void => {
  let known: Promise<QueueFigures | null> | null = null;
  let readAtMs = 0;

  const figures = (): Promise<QueueFigures | null> => {
    const nowMs = deps.clock.monotonic();
    if (known !== null && nowMs - readAtMs < READ_EVERY_MS) return known;
    readAtMs = nowMs;
    known = deps.read(AbortSignal.timeout(READ_MS)).catch(() => null);
    return known;
  };

  const gauge: Gauge<'queue' | 'phase'> = new Gauge({
    name: 'quorate_jobs',
    help: 'Number of jobs in the cluster, by queue and phase.',
    labelNames: ['queue', 'phase'],
    registers: [registry],
    collect: async () => {
      const queues = await figures();
      gauge.reset();
      for (const { queue, counts } of queues ?? [])
        for (const [phase, count] of Object.entries(counts)) gauge.set({ queue, phase }, count);
    },
  });
};
