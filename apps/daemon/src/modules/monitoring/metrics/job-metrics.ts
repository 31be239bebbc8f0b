// Records the job queue's activity on this replica as Prometheus metrics.

import { FINISHED_JOB_PHASES, type FinishedJobPhase } from '@quorate/core/jobs/phase';
import type { Registry } from 'prom-client';
import { createCounter, createGauge, createHistogram } from '../../../platform/metrics/registry';

/**
 * The bucket bounds in seconds. A job starts within milliseconds at low load, but can wait for hours behind a backlog.
 */
const PICKUP_BUCKETS = [0.001, 0.002, 0.003, 0.006, 0.0125, 0.025, 0.05, 0.1, 0.25, 1, 5, 30, 300, 3_600];
const DURATION_BUCKETS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 30, 60, 300, 1_800, 3_600];

/** The callbacks through which the job queue reports its activity. */
export type JobMetrics = {
  readonly enqueued: (jobs: number) => void;
  readonly recordPickup: (waitedMs: number) => void;
  readonly finished: (phase: FinishedJobPhase, tookMs: number) => void;
  readonly running: (jobs: number) => void;
};

/** Registers the job metrics and returns the callbacks through which the job queue updates them. */
export const createJobMetrics = (registry: Registry): JobMetrics => {
  const enqueued = createCounter(registry, 'quorate_jobs_enqueued_total');
  const finished = createCounter(registry, 'quorate_jobs_finished_total');
  const pickup = createHistogram(registry, 'quorate_job_pickup_seconds', PICKUP_BUCKETS);
  const duration = createHistogram(registry, 'quorate_job_duration_seconds', DURATION_BUCKETS);
  const running = createGauge(registry, 'quorate_jobs_running');
  for (const phase of FINISHED_JOB_PHASES) finished.inc({ phase }, 0);

  return {
    enqueued: (jobs) => enqueued.inc(jobs),
    recordPickup: (waitedMs) => pickup.observe(waitedMs / 1_000),
    finished: (phase, tookMs) => {
      finished.inc({ phase });
      duration.observe(tookMs / 1_000);
    },
    running: (jobs) => running.set(jobs),
  };
};
