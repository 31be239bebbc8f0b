/**
 * Records the job queue's activity on this replica, both as Prometheus metrics and as samples for the dashboard charts.
 */
import { randomInt } from 'node:crypto';
import type { MetricsPoint } from '@quorate/core/api/metrics';
import { FINISHED_JOB_PHASES, type FinishedJobPhase } from '@quorate/core/jobs/phase';
import { percentile } from '@quorate/host/percentile';
import { Counter, Gauge, Histogram, type Registry } from 'prom-client';

/**
 * The bucket bounds in seconds. A job starts within milliseconds at low load, but can wait for hours behind a backlog.
 */
const PICKUP_BUCKETS = [0.001, 0.002, 0.003, 0.006, 0.0125, 0.025, 0.05, 0.1, 0.25, 1, 5, 30, 300, 3_600];
const DURATION_BUCKETS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 30, 60, 300, 1_800, 3_600];
/** The number of wait times kept per interval. It is enough for a 99th percentile and bounds memory use. */
const MAX_WAITS = 512;

/** The job activity in one interval. `waitsMs` is a sample of the times that jobs waited before they started. */
export type JobsInterval = Omit<NonNullable<MetricsPoint['jobs']>, 'pickupP50Ms' | 'pickupP99Ms'> & {
  readonly waitsMs: readonly number[];
};

/** The callbacks through which the job queue reports its activity. */
export type JobMetrics = {
  readonly enqueued: (jobs: number) => void;
  readonly recordPickup: (waitedMs: number) => void;
  readonly finished: (phase: FinishedJobPhase, tookMs: number) => void;
  readonly running: (jobs: number) => void;
  /** Returns the activity since the previous call and starts a new interval. */
  readonly take: () => JobsInterval;
};

/** Registers the job metrics and returns the callbacks through which the job queue updates them. */
export const createJobMetrics = (registry: Registry): JobMetrics => {
  const registers = [registry];
  const finished = new Counter({
    name: 'quorate_jobs_finished_total',
    help: 'Total number of jobs that finished on this replica, by final phase.',
    labelNames: ['phase'],
    registers,
  });
  const pickup = new Histogram({
    name: 'quorate_job_pickup_seconds',
    help: 'Time that each ready job waited before it started on this replica.',
    buckets: PICKUP_BUCKETS,
    registers,
  });
  const duration = new Histogram({
    name: 'quorate_job_duration_seconds',
    help: 'Duration of the final attempt of each job that finished on this replica.',
    buckets: DURATION_BUCKETS,
    registers,
  });
  const running = new Gauge({
    name: 'quorate_jobs_running',
    help: 'Number of jobs currently running on this replica.',
    registers,
  });
  for (const phase of FINISHED_JOB_PHASES) finished.inc({ phase }, 0);

  const emptyInterval = (runningCount: number) => ({
    enqueued: 0,
    succeeded: 0,
    failed: 0,
    running: runningCount,
    waitsMs: [] as number[],
    waits: 0,
  });
  let runningCount = 0;
  let interval = emptyInterval(0);
  return {
    enqueued: (jobs) => {
      interval.enqueued += jobs;
    },
    recordPickup: (waitedMs) => {
      pickup.observe(waitedMs / 1_000);
      interval.waits += 1;
      // Reservoir sampling (Vitter's algorithm R) gives every wait time in the interval the same chance of being kept.
      const slot = interval.waitsMs.length < MAX_WAITS ? interval.waitsMs.length : randomInt(interval.waits);
      if (slot < MAX_WAITS) interval.waitsMs[slot] = waitedMs;
    },
    finished: (phase, tookMs) => {
      finished.inc({ phase });
      duration.observe(tookMs / 1_000);
      if (phase === 'succeeded') interval.succeeded += 1;
      if (phase === 'failed') interval.failed += 1;
    },
    running: (jobs) => {
      runningCount = jobs;
      running.set(jobs);
      interval.running = Math.max(interval.running, jobs);
    },
    take: () => {
      const { waits: _waits, ...completed } = interval;
      interval = emptyInterval(runningCount);
      return completed;
    },
  };
};

/**
 * Combines consecutive intervals into one chart point: sums of the counts, percentiles over all wait times, and the
 * maximum number of running jobs.
 */
export const summarizeJobs = (intervals: readonly JobsInterval[]): NonNullable<MetricsPoint['jobs']> => {
  const waitsMs = intervals.flatMap((interval) => interval.waitsMs);
  const sum = (field: 'enqueued' | 'succeeded' | 'failed'): number =>
    intervals.reduce((total, interval) => total + interval[field], 0);
  const waitPercentile = (quantile: number): number | null =>
    waitsMs.length === 0 ? null : Math.round(percentile(waitsMs, quantile) * 100) / 100;
  return {
    enqueued: sum('enqueued'),
    succeeded: sum('succeeded'),
    failed: sum('failed'),
    pickupP50Ms: waitPercentile(0.5),
    pickupP99Ms: waitPercentile(0.99),
    running: Math.max(0, ...intervals.map((interval) => interval.running)),
  };
};
