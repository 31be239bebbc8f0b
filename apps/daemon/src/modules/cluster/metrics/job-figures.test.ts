import { Registry } from 'prom-client';
import { describe, expect, it } from 'vitest';
import { createJobFigures, summariseJobs } from './job-figures';

const setUp = () => {
  const registry = new Registry();
  return { registry, figures: createJobFigures(registry) };
};

describe('the figures of jobs', () => {
  it('are gathered for one interval, and then begin anew', () => {
    const { figures } = setUp();
    figures.enqueued(1_000);
    figures.running(3);
    figures.pickedUp(2);
    figures.finished('succeeded', 10);
    figures.finished('cancelled', 10);
    figures.running(1);
    expect(figures.take()).toEqual({ enqueued: 1_000, succeeded: 1, failed: 0, running: 3, waitsMs: [2] });
    expect(figures.take()).toEqual({ enqueued: 0, succeeded: 0, failed: 0, running: 1, waitsMs: [] });
  });

  it('keep a bounded number of waits under any load', () => {
    const { figures } = setUp();
    for (let at = 0; at < 20_000; at += 1) figures.pickedUp(at);
    expect(figures.take().waitsMs).toHaveLength(512);
  });

  it('are told to monitoring, zeros too', async () => {
    const { registry, figures } = setUp();
    figures.pickedUp(4);
    figures.finished('failed', 700);
    figures.running(7);
    const text = await registry.metrics();
    expect(text).toContain('quorate_jobs_finished_total{phase="failed"} 1');
    expect(text).toContain('quorate_jobs_finished_total{phase="succeeded"} 0');
    expect(text).toContain('quorate_job_pickup_seconds_bucket{le="0.006"} 1');
    expect(text).toContain('quorate_job_duration_seconds_bucket{le="0.5"} 0');
    expect(text).toContain('quorate_jobs_running 7');
  });
});

describe('a point of jobs', () => {
  const part = { enqueued: 5, succeeded: 3, failed: 1, running: 2, waitsMs: [1, 2, 3] };

  it('sums what was counted, and takes the most that ran at once', () => {
    expect(summariseJobs([part, { ...part, running: 9, waitsMs: [100] }])).toEqual({
      enqueued: 10,
      succeeded: 6,
      failed: 2,
      pickupP50Ms: 2,
      pickupP99Ms: 100,
      running: 9,
    });
  });

  it('has no wait where nothing began', () => {
    expect(summariseJobs([{ ...part, waitsMs: [] }])).toMatchObject({ pickupP50Ms: null, pickupP99Ms: null });
    expect(summariseJobs([])).toMatchObject({ enqueued: 0, running: 0 });
  });
});
