import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CATCH_UP_MAX, COUNT_MAX, type MissedTicks, ON_TIME_MS, planTicks } from './plan-ticks';
import { createTicks } from './ticks';

const HOUR = 3_600_000;
const hourly = createTicks({ everyMs: HOUR }, 0);
const plan = (missed: MissedTicks, doneMs: number, nowMs: number) => planTicks(hourly, { doneMs, nowMs, missed });

describe('planTicks', () => {
  it('plans nothing before the next tick', () => {
    for (const missed of ['skip', 'once', 'all'] as const) expect(plan(missed, HOUR, 2 * HOUR - 1)).toEqual([]);
  });

  it('runs a tick that is on time under every policy', () => {
    for (const missed of ['skip', 'once', 'all'] as const)
      expect(plan(missed, HOUR, 2 * HOUR)).toEqual([{ toMs: 2 * HOUR, isRun: true, missed: 0 }]);
  });

  it('with "skip", drops missed ticks but runs one that just became due', () => {
    expect(plan('skip', HOUR, 4.5 * HOUR)).toEqual([{ toMs: 4 * HOUR, isRun: false, missed: 3 }]);
    expect(plan('skip', HOUR, 4 * HOUR + ON_TIME_MS - 1)).toEqual([{ toMs: 4 * HOUR, isRun: true, missed: 2 }]);
    expect(plan('skip', HOUR, 4 * HOUR + ON_TIME_MS)).toEqual([{ toMs: 4 * HOUR, isRun: false, missed: 3 }]);
  });

  it('with "once", runs only the latest missed tick', () => {
    expect(plan('once', HOUR, 4.5 * HOUR)).toEqual([{ toMs: 4 * HOUR, isRun: true, missed: 2 }]);
  });

  it('with "all", runs the latest 100 missed ticks, oldest first', () => {
    expect(plan('all', HOUR, 4.5 * HOUR).map(({ toMs }) => toMs / HOUR)).toEqual([2, 3, 4]);
    const many = plan('all', 0, 250 * HOUR);
    expect(many).toHaveLength(CATCH_UP_MAX);
    expect(many[0]).toEqual({ toMs: 151 * HOUR, isRun: true, missed: 150 });
    expect(many.at(-1)).toEqual({ toMs: 250 * HOUR, isRun: true, missed: 0 });
  });

  it('caps the count of missed ticks, even after years', () => {
    expect(plan('once', 0, 10_000 * HOUR)).toEqual([{ toMs: 10_000 * HOUR, isRun: true, missed: COUNT_MAX - 1 }]);
    const everySecond = createTicks({ cron: '* * * * * *', zone: 'UTC' }, 0);
    expect(planTicks(everySecond, { doneMs: 0, nowMs: 1e12, missed: 'once' })[0]?.missed).toBe(COUNT_MAX - 1);
  });

  it('handles each tick exactly once, for any polling intervals', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 1, max: 5 * HOUR }), { minLength: 1, maxLength: 20 }),
        fc.constantFrom('skip', 'once', 'all'),
        (intervals, missed) => {
          let doneMs = 0;
          let nowMs = 0;
          let ran = 0;
          let lost = 0;
          for (const interval of intervals) {
            nowMs += interval;
            for (const step of plan(missed as MissedTicks, doneMs, nowMs)) {
              expect(step.toMs).toBeGreaterThan(doneMs);
              expect(step.toMs).toBeLessThanOrEqual(nowMs);
              doneMs = step.toMs;
              ran += step.isRun ? 1 : 0;
              lost += step.missed;
            }
          }
          expect(ran + lost).toBe(Math.floor(nowMs / HOUR));
          if (missed === 'all') expect(lost).toBe(0);
        },
      ),
    );
  });

  it('does not repeat ticks when the clock is set back', () => {
    expect(plan('all', 5 * HOUR, 2 * HOUR)).toEqual([]);
  });
});
