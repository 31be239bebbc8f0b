import { mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TrendGridSchema, TrendsInputSchema } from '@quorate/core/api/diagnostics';
import type { MetricsPoint } from '@quorate/core/api/metrics';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createTrends, planGrid } from './trends';

const RING_ROWS = 60 * 1_440;
/** Two minutes before the ring buffer wraps around. */
const FIRST_MINUTE = 346 * RING_ROWS - 2;
const { signal } = new AbortController();

const createPoint = (confirmedReadMs: number | null): MetricsPoint => ({
  ...{ at: '', fsyncMs: null, dbSizeBytes: 4_096, dbInUseBytes: null, leaderId: null, jobs: null },
  writes: { count: 10, p50Ms: 1, p99Ms: 2 },
  lag: { a1: 3, b2: 900 },
  confirmedReadMs,
});

const setUp = (name = 'trends') => {
  const dir = mkdtempSync(join(tmpdir(), 'trends-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, name);
  const logger = { info: vi.fn(), warn: vi.fn() };
  let nowMs = 0;
  let sampleCount = 0;
  const hostUse = () => ({
    allMs: 1_000 * ++sampleCount,
    idleMs: 750 * sampleCount,
    availableBytes: 2 ** 33,
    residentBytes: 2 ** 26,
  });
  const start = () =>
    createTrends({
      file,
      clock: { now: () => nowMs },
      logger,
      memberId: () => 'a1',
      readHostUsage: hostUse,
      diskFreeBytes: () => 2 ** 40,
    });
  const recordPoint = (trends: ReturnType<typeof start>, minute: number, readMs: number | null) => {
    nowMs = minute * 60_000;
    trends.record(createPoint(readMs));
  };
  /** Simulates a daemon that runs during one minute and then stops. */
  const runForOneMinute = async (minute: number, readMs: number) => {
    const trends = start();
    recordPoint(trends, minute, readMs);
    await trends.close();
  };
  const readLatencies = async (firstMinute: number, stepMinutes: number, count: number) =>
    (await start().read({ firstMinute, stepMinutes, count }, signal))['confirmedReadMs'];
  return { file, logger, start, recordPoint, runForOneMinute, readLatencies };
};

describe('createTrends', () => {
  it('returns the current minute from memory, and writes it when the next minute starts', async () => {
    const { start, recordPoint, readLatencies } = setUp();
    const trends = start();
    for (const readMs of [2, null, 7, 3]) recordPoint(trends, FIRST_MINUTE, readMs);
    expect(await trends.read({ firstMinute: FIRST_MINUTE, stepMinutes: 1, count: 1 }, signal)).toEqual({
      ...{
        cpuPercent: [25],
        memoryFreeBytes: [2 ** 33],
        diskFreeBytes: [2 ** 40],
        daemonBytes: [2 ** 26],
        writesPerSecond: [2],
      },
      ...{ writeP99Ms: [2], confirmedReadMs: [7], fsyncMs: [null], lagEntries: [3], dbSizeBytes: [4_096] },
    });
    recordPoint(trends, FIRST_MINUTE + 1, 1);
    await expect.poll(() => readLatencies(FIRST_MINUTE, 1, 2)).toEqual([7, null]);
  });

  it('persists across restarts, leaves gaps for downtime, and reports the worst minute of each step', async () => {
    const { runForOneMinute, readLatencies } = setUp();
    await runForOneMinute(FIRST_MINUTE, 4);
    await runForOneMinute(FIRST_MINUTE + 1, 9);
    await runForOneMinute(FIRST_MINUTE + 3, 5);
    await runForOneMinute(FIRST_MINUTE + 30 * 1_440, 6);
    expect(await readLatencies(FIRST_MINUTE, 1, 5)).toEqual([4, 9, null, 5, null]);
    expect(await readLatencies(FIRST_MINUTE, 15 * 1_440, 3)).toEqual([9, null, 6]);
  });

  it('overwrites a row after 60 days, and never returns an old row for a new minute', async () => {
    const { file, runForOneMinute, readLatencies } = setUp();
    await runForOneMinute(FIRST_MINUTE, 4);
    await runForOneMinute(FIRST_MINUTE + 1, 9);
    await runForOneMinute(FIRST_MINUTE + RING_ROWS, 8);
    expect([await readLatencies(FIRST_MINUTE, 1, 2), await readLatencies(FIRST_MINUTE + RING_ROWS, 1, 2)]).toEqual([
      [null, 9],
      [8, null],
    ]);
    expect([statSync(file).size, statSync(file).mode & 0o777]).toEqual([RING_ROWS * 64, 0o600]);
  });

  it('reads the remaining rows of a truncated file', async () => {
    const { file, runForOneMinute, readLatencies } = setUp();
    await runForOneMinute(FIRST_MINUTE, 4);
    await runForOneMinute(FIRST_MINUTE + 1, 9);
    truncateSync(file, RING_ROWS * 64 - 62);
    expect(await readLatencies(FIRST_MINUTE, 1, 2)).toEqual([4, null]);
  });

  it('logs repeated write failures only once', async () => {
    const { logger, start, recordPoint } = setUp('no-such-directory/trends');
    const trends = start();
    recordPoint(trends, FIRST_MINUTE, 1);
    await trends.close();
    await trends.close();
    expect(logger.warn).toHaveBeenCalledOnce();
  });
});

describe('planGrid', () => {
  const nowMs = Date.parse('2026-11-21T14:03:22Z');
  const plan = (input: object) => {
    const { firstMinute, ...rest } = TrendGridSchema.parse(planGrid(TrendsInputSchema.parse(input), nowMs));
    return { from: new Date(firstMinute * 60_000).toISOString().slice(0, 16), ...rest };
  };

  it('ends the grid at the current step, or at `until`', () => {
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
  ])('rejects the input %j', (input) => {
    expect(TrendsInputSchema.safeParse(input).success).toBe(false);
  });
});
