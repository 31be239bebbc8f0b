/** What the job queue tells of its work on this replica: counted for monitoring, and gathered for the points of the charts. */
import { randomInt } from 'node:crypto';
import type { MetricsPoint } from '@quorate/core/api/metrics';
import { FINISHED_JOB_PHASES, type FinishedJobPhase } from '@quorate/core/jobs/phase';
import { percentile } from '@quorate/host/percentile';
import { Counter, Gauge, Histogram, type Registry } from 'prom-client';

/** Bounds in seconds: at low load a job is picked up within milliseconds, behind a backlog after hours. */
const PICKUP_BUCKETS = [0.001, 0.002, 0.003, 0.006, 0.0125, 0.025, 0.05, 0.1, 0.25, 1, 5, 30, 300, 3_600];
const DURATION_BUCKETS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 30, 60, 300, 1_800, 3_600];
/** Waits kept for one point: enough for a 99th percentile, bounded under any load. */
const MAX_WAITS = 512;

export type JobsPart = Omit<NonNullable<MetricsPoint['jobs']>, 'pickupP50Ms' | 'pickupP99Ms'> & {
  readonly waitsMs: readonly number[];
};

export type JobFigures = {
  readonly enqueued: (jobs: number) => void;
  readonly pickedUp: (waitedMs: number) => void;
  readonly finished: (phase: FinishedJobPhase, tookMs: number) => void;
  readonly running: (jobs: number) => void;
  /** What came together since the last call. */
  readonly take: () => JobsPart;
};

export const createJobFigures = (registry: Registry): JobFigures => {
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

  const empty = (now: number) => ({
    enqueued: 0,
    succeeded: 0,
    failed: 0,
    running: now,
    waitsMs: [] as number[],
    waits: 0,
  });
  let now = 0;
  let part = empty(0);
  return {
    enqueued: (jobs) => {
      part.enqueued += jobs;
    },
    pickedUp: (waitedMs) => {
      pickup.observe(waitedMs / 1_000);
      part.waits += 1;
      // Reservoir sampling (Vitter, algorithm R): every wait of the interval has the same chance to be kept.
      const at = part.waitsMs.length < MAX_WAITS ? part.waitsMs.length : randomInt(part.waits);
      if (at < MAX_WAITS) part.waitsMs[at] = waitedMs;
    },
    finished: (phase, tookMs) => {
      finished.inc({ phase });
      duration.observe(tookMs / 1_000);
      if (phase === 'succeeded') part.succeeded += 1;
      if (phase === 'failed') part.failed += 1;
    },
    running: (jobs) => {
      now = jobs;
      running.set(jobs);
      part.running = Math.max(part.running, jobs);
    },
    take: () => {
      const { waits: _waits, ...taken } = part;
      part = empty(now);
      return taken;
    },
  };
};

/** One part for some intervals in a row: sums, percentiles over all waits, the most that ran at once. */
export const summariseJobs = (parts: readonly JobsPart[]): NonNullable<MetricsPoint['jobs']> => {
  const waitsMs = parts.flatMap((part) => part.waitsMs);
  const sum = (of: 'enqueued' | 'succeeded' | 'failed'): number => parts.reduce((total, part) => total + part[of], 0);
  const at = (share: number): number | null =>
    waitsMs.length === 0 ? null : Math.round(percentile(waitsMs, share) * 100) / 100;
  return {
    enqueued: sum('enqueued'),
    succeeded: sum('succeeded'),
    failed: sum('failed'),
    pickupP50Ms: at(0.5),
    pickupP99Ms: at(0.99),
    running: Math.max(0, ...parts.map((part) => part.running)),
  };
};
