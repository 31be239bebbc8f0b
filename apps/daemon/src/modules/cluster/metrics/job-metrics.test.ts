import { Registry } from 'prom-client';
import { describe, expect, it } from 'vitest';
import { createJobMetrics, summarizeJobs } from './job-metrics';

const setUp = () => {
  const registry = new Registry();
  return { registry, figures: createJobMetrics(registry) };
};

describe('createJobMetrics', () => {
  it('collects values for one interval and then resets them', () => {
    const { figures: metrics } = setUp();
    metrics.enqueued(1_000);
    metrics.running(3);
    metrics.recordPickup(2);
    metrics.finished('succeeded', 10);
    metrics.finished('cancelled', 10);
    metrics.running(1);
    expect(metrics.take()).toEqual({ enqueued: 1_000, succeeded: 1, failed: 0, running: 3, waitsMs: [2] });
    expect(metrics.take()).toEqual({ enqueued: 0, succeeded: 0, failed: 0, running: 1, waitsMs: [] });
  });

  it('keeps a bounded number of wait times under any load', () => {
    const { figures: metrics } = setUp();
    for (let index = 0; index < 20_000; index += 1) metrics.recordPickup(index);
    expect(metrics.take().waitsMs).toHaveLength(512);
  });

  it('exposes Prometheus metrics, including zero counts', async () => {
    const { registry, figures: metrics } = setUp();
    metrics.recordPickup(4);
    metrics.finished('failed', 700);
    metrics.running(7);
    const text = await registry.metrics();
    expect(text).toContain('quorate_jobs_finished_total{phase="failed"} 1');
    expect(text).toContain('quorate_jobs_finished_total{phase="succeeded"} 0');
    expect(text).toContain('quorate_job_pickup_seconds_bucket{le="0.006"} 1');
    expect(text).toContain('quorate_job_duration_seconds_bucket{le="0.5"} 0');
    expect(text).toContain('quorate_jobs_running 7');
  });
});

describe('summarizeJobs', () => {
  const interval = { enqueued: 5, succeeded: 3, failed: 1, running: 2, waitsMs: [1, 2, 3] };

  it('sums the counts and takes the maximum of running jobs', () => {
    expect(summarizeJobs([interval, { ...interval, running: 9, waitsMs: [100] }])).toEqual({
      enqueued: 10,
      succeeded: 6,
      failed: 2,
      pickupP50Ms: 2,
      pickupP99Ms: 100,
      running: 9,
    });
  });

  it('has no pickup percentiles if no job started', () => {
    expect(summarizeJobs([{ ...interval, waitsMs: [] }])).toMatchObject({ pickupP50Ms: null, pickupP99Ms: null });
    expect(summarizeJobs([])).toMatchObject({ enqueued: 0, running: 0 });
  });
});
