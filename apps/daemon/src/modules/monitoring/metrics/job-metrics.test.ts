import { Registry } from 'prom-client';
import { describe, expect, it } from 'vitest';
import { createJobMetrics } from './job-metrics';

describe('createJobMetrics', () => {
  it('exposes Prometheus metrics, including zero counts', async () => {
    const registry = new Registry();
    const metrics = createJobMetrics(registry);
    metrics.enqueued(3);
    metrics.recordPickup(4);
    metrics.finished('failed', 700);
    metrics.running(7);
    const text = await registry.metrics();
    expect(text).toContain('quorate_jobs_finished_total{phase="failed"} 1');
    expect(text).toContain('quorate_jobs_finished_total{phase="succeeded"} 0');
    expect(text).toContain('quorate_job_pickup_seconds_bucket{le="0.006"} 1');
    expect(text).toContain('quorate_job_duration_seconds_bucket{le="0.5"} 0');
    expect(text).toContain('quorate_jobs_running 7');
    expect(text).toContain('quorate_jobs_enqueued_total 3');
  });
});
