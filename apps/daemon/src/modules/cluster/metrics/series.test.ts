import { describe, expect, it } from 'vitest';
import { createSeries, type Sample, summarize } from './series';

const sample = (overrides: Partial<Sample> = {}): Sample => ({
  at: '2026-01-01T00:00:00.000Z',
  writesMs: [],
  writeCount: 0,
  confirmedReadMs: 1,
  fsyncMs: 0.2,
  lag: {},
  dbSizeBytes: 100,
  dbInUseBytes: 50,
  leaderId: 'a',
  jobs: { enqueued: 2, succeeded: 1, failed: 0, running: 4, waitsMs: [3] },
  ...overrides,
});

describe('summarize', () => {
  it('reports null instead of a zero duration if there were no writes', () => {
    expect(summarize([sample()])?.writes).toBeNull();
  });

  it('computes percentiles over all sampled writes and counts the unsampled writes too', () => {
    const point = summarize([
      sample({ writesMs: [1, 2, 3], writeCount: 3 }),
      sample({ writesMs: [100], writeCount: 997 }),
    ]);
    expect(point?.writes).toEqual({ count: 1000, p50Ms: 2, p99Ms: 100 });
  });

  it('reports the highest lag, the latest sizes, and null if a read failed', () => {
    const point = summarize([
      sample({ lag: { a: 7, b: 1 }, confirmedReadMs: 2 }),
      sample({ lag: { a: 3 }, confirmedReadMs: null, dbSizeBytes: 200 }),
    ]);
    expect(point).toMatchObject({ lag: { a: 7, b: 1 }, confirmedReadMs: null, dbSizeBytes: 200 });
  });
});

it('sums the jobs of its samples', () => {
  expect(summarize([sample(), sample()])?.jobs).toEqual({
    enqueued: 4,
    succeeded: 2,
    failed: 0,
    pickupP50Ms: 3,
    pickupP99Ms: 3,
    running: 4,
  });
});

describe('createSeries', () => {
  it('keeps 30 minutes of fine points and combines every twelve into one coarse point', () => {
    const series = createSeries();
    for (let index = 0; index < 400; index += 1) series.add(sample({ at: new Date(index * 5_000).toISOString() }));
    expect(series.fine()).toHaveLength(360);
    expect(series.fine()[0]?.at).toBe(new Date(40 * 5_000).toISOString());
    expect(series.coarse()).toHaveLength(33);
    expect(series.coarse()[1]?.at).toBe(new Date(60_000).toISOString());
  });
});
