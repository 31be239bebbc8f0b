import { describe, expect, it } from 'vitest';
import { createSeries, type Sample, summarise } from './series';

const sample = (part: Partial<Sample> = {}): Sample => ({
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
  ...part,
});

describe('a point', () => {
  it('says that nothing was written, instead of a duration of zero', () => {
    expect(summarise([sample()])?.writes).toBeNull();
  });

  it('holds percentiles over the writes of all its samples, and the count of those that were not kept too', () => {
    const point = summarise([
      sample({ writesMs: [1, 2, 3], writeCount: 3 }),
      sample({ writesMs: [100], writeCount: 997 }),
    ]);
    expect(point?.writes).toEqual({ count: 1000, p50Ms: 2, p99Ms: 100 });
  });

  it('shows the worst lag, the last sizes, and a failed read as no figure', () => {
    const point = summarise([
      sample({ lag: { a: 7, b: 1 }, confirmedReadMs: 2 }),
      sample({ lag: { a: 3 }, confirmedReadMs: null, dbSizeBytes: 200 }),
    ]);
    expect(point).toMatchObject({ lag: { a: 7, b: 1 }, confirmedReadMs: null, dbSizeBytes: 200 });
  });
});

it('sums the jobs of its samples', () => {
  expect(summarise([sample(), sample()])?.jobs).toEqual({
    enqueued: 4,
    succeeded: 2,
    failed: 0,
    pickupP50Ms: 3,
    pickupP99Ms: 3,
    running: 4,
  });
});

describe('the series', () => {
  it('keeps half an hour of fine points and makes one coarse point of twelve', () => {
    const series = createSeries();
    for (let at = 0; at < 400; at += 1) series.add(sample({ at: new Date(at * 5_000).toISOString() }));
    expect(series.fine()).toHaveLength(360);
    expect(series.fine()[0]?.at).toBe(new Date(40 * 5_000).toISOString());
    expect(series.coarse()).toHaveLength(33);
    expect(series.coarse()[1]?.at).toBe(new Date(60_000).toISOString());
  });
});
