import { mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TrendGridSchema, TrendsInputSchema } from '@quorate/core/api/diagnostics';
import type { MetricsPoint } from '@quorate/core/api/metrics';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createTrends, planGrid } from './trends';

const RING = 60 * 1_440;
/** Two minutes before the ring begins anew. */
const FIRST = 346 * RING - 2;
const { signal } = new AbortController();

const pointOf = (confirmedReadMs: number | null): MetricsPoint => ({
  ...{ at: '', fsyncMs: null, dbSizeBytes: 4_096, dbInUseBytes: null, leaderId: null, jobs: null },
  writes: { count: 10, p50Ms: 1, p99Ms: 2 },
  lag: { a1: 3, b2: 900 },
  confirmedReadMs,
});

const arrange = (name = 'trends') => {
  const dir = mkdtempSync(join(tmpdir(), 'trends-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, name);
  const logger = { info: vi.fn(), warn: vi.fn() };
  let nowMs = 0;
  let looks = 0;
  const hostUse = () => ({
    allMs: 1_000 * ++looks,
    idleMs: 750 * looks,
    availableBytes: 2 ** 33,
    residentBytes: 2 ** 26,
  });
  const start = () =>
    createTrends({
      file,
      clock: { now: () => nowMs },
      logger,
      memberId: () => 'a1',
      hostUse,
      diskFreeBytes: () => 2 ** 40,
    });
  const note = (trends: ReturnType<typeof start>, minute: number, readMs: number | null) => {
    nowMs = minute * 60_000;
    trends.note(pointOf(readMs));
  };
  /** A run of one minute. */
  const live = async (minute: number, readMs: number) => {
    const trends = start();
    note(trends, minute, readMs);
    await trends.close();
  };
  const reads = async (firstMinute: number, stepMinutes: number, count: number) =>
    (await start().read({ firstMinute, stepMinutes, count }, signal))['confirmedReadMs'];
  return { file, logger, start, note, live, reads };
};

describe('figures over weeks', () => {
  it('tell the minute that runs before anything is written, and write it when the next begins', async () => {
    const { start, note, reads } = arrange();
    const trends = start();
    for (const readMs of [2, null, 7, 3]) note(trends, FIRST, readMs);
    expect(await trends.read({ firstMinute: FIRST, stepMinutes: 1, count: 1 }, signal)).toEqual({
      ...{
        cpuPercent: [25],
        memoryFreeBytes: [2 ** 33],
        diskFreeBytes: [2 ** 40],
        daemonBytes: [2 ** 26],
        writesPerSecond: [2],
      },
      ...{ writeP99Ms: [2], confirmedReadMs: [7], fsyncMs: [null], lagEntries: [3], dbSizeBytes: [4_096] },
    });
    note(trends, FIRST + 1, 1);
    await expect.poll(() => reads(FIRST, 1, 2)).toEqual([7, null]);
  });

  it('outlive their process, with a gap where it did not run, and keep the worst minute of a step', async () => {
    const { live, reads } = arrange();
    await live(FIRST, 4);
    await live(FIRST + 1, 9);
    await live(FIRST + 3, 5);
    await live(FIRST + 30 * 1_440, 6);
    expect(await reads(FIRST, 1, 5)).toEqual([4, 9, null, 5, null]);
    expect(await reads(FIRST, 15 * 1_440, 3)).toEqual([9, null, 6]);
  });

  it('give way to those of sixty days later, and never pass for them', async () => {
    const { file, live, reads } = arrange();
    await live(FIRST, 4);
    await live(FIRST + 1, 9);
    await live(FIRST + RING, 8);
    expect([await reads(FIRST, 1, 2), await reads(FIRST + RING, 1, 2)]).toEqual([
      [null, 9],
      [8, null],
    ]);
    expect([statSync(file).size, statSync(file).mode & 0o777]).toEqual([RING * 64, 0o600]);
  });

  it('are read as far as a file that was cut has them', async () => {
    const { file, live, reads } = arrange();
    await live(FIRST, 4);
    await live(FIRST + 1, 9);
    truncateSync(file, RING * 64 - 62);
    expect(await reads(FIRST, 1, 2)).toEqual([4, null]);
  });

  it('say once that they cannot be kept', async () => {
    const { logger, start, note } = arrange('no-such-directory/trends');
    const trends = start();
    note(trends, FIRST, 1);
    await trends.close();
    await trends.close();
    expect(logger.warn).toHaveBeenCalledOnce();
  });
});

describe('the steps of a span', () => {
  const nowMs = Date.parse('2026-11-21T14:03:22Z');
  const plan = (input: object) => {
    const { firstMinute, ...rest } = TrendGridSchema.parse(planGrid(TrendsInputSchema.parse(input), nowMs));
    return { from: new Date(firstMinute * 60_000).toISOString().slice(0, 16), ...rest };
  };

  it('end with the one that runs, or where they are told to', () => {
    expect(plan({ span: '30d' })).toEqual({ from: '2026-10-22T16:00', stepMinutes: 120, count: 360 });
    expect(plan({ span: '1h', until: '2026-11-20T13:00+01:00' })).toEqual({
      from: '2026-11-20T11:00',
      stepMinutes: 1,
      count: 60,
    });
    expect(plan({ span: '60d', points: 10, until: '2999-01-01T00:00Z' }).count).toBe(10);
  });

  it.each([
    { span: '61d' },
    { span: '5s' },
    { until: '2026-11-20T13:00' },
    { until: '2026-13-40T13:00Z' },
    { points: 721 },
  ])('refuse %j', (input) => {
    expect(TrendsInputSchema.safeParse(input).success).toBe(false);
  });
});
