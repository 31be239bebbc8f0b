// Aggregates the recorder's samples into the two time series that the dashboard charts show.

import { METRICS_STEPS, type MetricsPoint } from '@quorate/core/api/metrics';
import { percentile } from '@quorate/host/percentile';
import { type JobsInterval, summarizeJobs } from './job-metrics';

/**
 * The measurements of one fine interval. `writesMs` holds at most `MAX_WRITES` durations, and `writeCount` counts all
 * writes.
 */
export type Sample = Omit<MetricsPoint, 'writes' | 'jobs'> & {
  readonly writesMs: readonly number[];
  readonly writeCount: number;
  readonly jobs: JobsInterval;
};

/** The number of write durations kept per interval. It is enough for a 99th percentile and bounds memory use. */
export const MAX_WRITES = 512;

const FINE_PER_COARSE = METRICS_STEPS.coarse.stepSeconds / METRICS_STEPS.fine.stepSeconds;

/** The fine and the coarse metrics history. */
export type Series = {
  readonly add: (sample: Sample) => void;
  readonly fine: () => readonly MetricsPoint[];
  readonly coarse: () => readonly MetricsPoint[];
};

/**
 * Creates two ring buffers of points, oldest first: one fine point per sample, and one coarse point per twelve samples.
 */
export const createSeries = (): Series => {
  const fine: MetricsPoint[] = [];
  const coarse: MetricsPoint[] = [];
  let pending: Sample[] = [];
  return {
    add: (sample) => {
      pushToRing(fine, summarize([sample]), METRICS_STEPS.fine.points);
      pending.push(sample);
      if (pending.length < FINE_PER_COARSE) return;
      pushToRing(coarse, summarize(pending), METRICS_STEPS.coarse.points);
      pending = [];
    },
    fine: () => fine,
    coarse: () => coarse,
  };
};

const pushToRing = (ring: MetricsPoint[], point: MetricsPoint | null, capacity: number): void => {
  if (point !== null) ring.push(point);
  if (ring.length > capacity) ring.shift();
};

/**
 * Combines consecutive samples into one point: percentiles over all writes, the highest lag and read latency, the mean
 * fsync time and the latest sizes. Returns null if there are no samples.
 */
export const summarize = (samples: readonly Sample[]): MetricsPoint | null => {
  const [first] = samples;
  const last = samples.at(-1);
  if (first === undefined || last === undefined) return null;
  const { writesMs: _writes, writeCount: _count, ...latest } = last;
  const durations = samples.flatMap((sample) => sample.writesMs);
  const count = samples.reduce((sum, sample) => sum + sample.writeCount, 0);
  return {
    ...latest,
    at: first.at,
    writes:
      count === 0
        ? null
        : { count, p50Ms: round(percentile(durations, 0.5)), p99Ms: round(percentile(durations, 0.99)) },
    confirmedReadMs: worstLatency(samples.map((sample) => sample.confirmedReadMs)),
    fsyncMs: mean(samples.flatMap((sample) => (sample.fsyncMs === null ? [] : [sample.fsyncMs]))),
    lag: worstLag(samples),
    jobs: summarizeJobs(samples.map((sample) => sample.jobs)),
  };
};

/** Returns the highest latency, or null if any read failed, because a failed read is worse than a slow one. */
const worstLatency = (values: readonly (number | null)[]): number | null => {
  const presentValues = values.filter((value) => value !== null);
  return presentValues.length < values.length || presentValues.length === 0 ? null : Math.max(...presentValues);
};

const mean = (values: readonly number[]): number | null =>
  values.length === 0 ? null : round(values.reduce((sum, value) => sum + value, 0) / values.length);

const worstLag = (samples: readonly Sample[]): Record<string, number> => {
  const lag = new Map<string, number>();
  for (const sample of samples)
    for (const [id, entries] of Object.entries(sample.lag)) lag.set(id, Math.max(entries, lag.get(id) ?? 0));
  return Object.fromEntries(lag);
};

const round = (ms: number): number => Math.round(ms * 100) / 100;
