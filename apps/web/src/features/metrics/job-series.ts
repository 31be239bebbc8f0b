/** Builds the charts of the Jobs page from the metrics history of one replica. */
import type { MetricsOutput, MetricsPoint } from '@quorate/core/api/metrics';
import { formatRoundTrip } from '../../lib/format';
import { type Chart, type ChartLine, insertGaps } from './chart-series';

/** Builds the throughput and queue wait time charts. Returns null if there were no jobs in the whole time range. */
export const buildJobCharts = (history: Pick<MetricsOutput, 'points' | 'stepSeconds'>): readonly Chart[] | null => {
  if (
    !history.points.some(
      ({ jobs }) => jobs && (jobs.enqueued > 0 || jobs.succeeded > 0 || jobs.failed > 0 || jobs.running > 0),
    )
  )
    return null;
  const rows = insertGaps(history);
  const times = rows.map(({ time }) => time);
  const line = (
    key: string,
    label: string,
    pick: (jobs: NonNullable<MetricsPoint['jobs']>) => number | null,
  ): ChartLine => ({
    key,
    label,
    values: rows.map(({ point }) => (point?.jobs ? pick(point.jobs) : null)),
  });
  const perSecond = (count: number): number => count / history.stepSeconds;
  return [
    {
      id: 'throughput',
      title: 'Throughput',
      meaning: 'Jobs per second that were enqueued on this replica or finished by its workers.',
      times,
      lines: [
        line('enqueued', 'Enqueued', ({ enqueued }) => perSecond(enqueued)),
        line('succeeded', 'Succeeded', ({ succeeded }) => perSecond(succeeded)),
        line('failed', 'Failed', ({ failed }) => perSecond(failed)),
      ],
      format: formatRate,
      minAxisMax: 1,
    },
    {
      id: 'pickup',
      title: 'Queue wait time',
      meaning: 'Time from when a job is ready to run until a worker on this replica starts it.',
      times,
      lines: [
        line('p50', 'p50', ({ pickupP50Ms }) => pickupP50Ms),
        line('p99', 'p99', ({ pickupP99Ms }) => pickupP99Ms),
      ],
      format: formatRoundTrip,
      minAxisMax: 1,
    },
  ];
};

/** Formats a rate per second, such as "0/s", "0.24/s" or "12/s". */
export const formatRate = (rate: number): string =>
  `${rate >= 10 ? Math.round(rate) : Number(rate.toFixed(rate < 1 ? 2 : 1))}/s`;
