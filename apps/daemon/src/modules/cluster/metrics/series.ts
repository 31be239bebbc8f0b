import { METRICS_STEPS, type MetricsPoint } from '@quorate/core/api/metrics';
import { percentile } from '@quorate/host/percentile';
import { type JobsPart, summariseJobs } from './job-figures';

/** What is measured in one fine interval. `writesMs` holds at most `MAX_WRITES` durations; `writeCount` counts them all. */
export type Sample = Omit<MetricsPoint, 'writes' | 'jobs'> & {
  readonly writesMs: readonly number[];
  readonly writeCount: number;
  readonly jobs: JobsPart;
};

/** Durations kept per interval: enough for a 99th percentile, bounded under any load. */
export const MAX_WRITES = 512;

const FINE_PER_COARSE = METRICS_STEPS.coarse.stepSeconds / METRICS_STEPS.fine.stepSeconds;

export type Series = {
  readonly add: (sample: Sample) => void;
  readonly fine: () => readonly MetricsPoint[];
  readonly coarse: () => readonly MetricsPoint[];
};

/** Two rings of points, oldest first: the fine ones as they come, and one coarse point for every twelve. */
export const createSeries = (): Series => {
  const fine: MetricsPoint[] = [];
  const coarse: MetricsPoint[] = [];
  let pending: Sample[] = [];
  return {
    add: (sample) => {
      keep(fine, summarise([sample]), METRICS_STEPS.fine.points);
      pending.push(sample);
      if (pending.length < FINE_PER_COARSE) return;
      keep(coarse, summarise(pending), METRICS_STEPS.coarse.points);
      pending = [];
    },
    fine: () => fine,
    coarse: () => coarse,
  };
};

const keep = (ring: MetricsPoint[], point: MetricsPoint | null, most: number): void => {
  if (point !== null) ring.push(point);
  if (ring.length > most) ring.shift();
};

/** One point for some samples in a row: percentiles over all writes, the worst lag and read, the mean disk sync, the last sizes. */
export const summarise = (samples: readonly Sample[]): MetricsPoint | null => {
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
    confirmedReadMs: worst(samples.map((sample) => sample.confirmedReadMs)),
    fsyncMs: mean(samples.flatMap((sample) => (sample.fsyncMs === null ? [] : [sample.fsyncMs]))),
    lag: worstLag(samples),
    jobs: summariseJobs(samples.map((sample) => sample.jobs)),
  };
};

/** Null as soon as one is: a read that failed is worse than any that took long. */
const worst = (values: readonly (number | null)[]): number | null => {
  const known = values.filter((value) => value !== null);
  return known.length < values.length || known.length === 0 ? null : Math.max(...known);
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
