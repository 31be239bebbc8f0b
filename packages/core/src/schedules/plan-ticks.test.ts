import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CATCH_UP_MAX, COUNT_MAX, type MissedTicks, ON_TIME_MS, planTicks } from './plan-ticks';
import { ticksOf } from './ticks';

const HOUR = 3_600_000;
const hourly = ticksOf({ everyMs: HOUR }, 0);
const plan = (missed: MissedTicks, doneMs: number, nowMs: number) => planTicks(hourly, { doneMs, nowMs, missed });

describe('ticks that are due', () => {
  it('are none before the next one', () => {
    for (const missed of ['skip', 'once', 'all'] as const) expect(plan(missed, HOUR, 2 * HOUR - 1)).toEqual([]);
  });

  it('run when they come, whatever the policy', () => {
    for (const missed of ['skip', 'once', 'all'] as const)
      expect(plan(missed, HOUR, 2 * HOUR)).toEqual([{ toMs: 2 * HOUR, isRun: true, missed: 0 }]);
  });

  it('that nobody was there for are lost with skip, but for one that just came', () => {
    expect(plan('skip', HOUR, 4.5 * HOUR)).toEqual([{ toMs: 4 * HOUR, isRun: false, missed: 3 }]);
    expect(plan('skip', HOUR, 4 * HOUR + ON_TIME_MS - 1)).toEqual([{ toMs: 4 * HOUR, isRun: true, missed: 2 }]);
    expect(plan('skip', HOUR, 4 * HOUR + ON_TIME_MS)).toEqual([{ toMs: 4 * HOUR, isRun: false, missed: 3 }]);
  });

  it('are made up for by one run with once, at the newest of them', () => {
    expect(plan('once', HOUR, 4.5 * HOUR)).toEqual([{ toMs: 4 * HOUR, isRun: true, missed: 2 }]);
  });

  it('each run with all, oldest first, up to the newest hundred', () => {
    expect(plan('all', HOUR, 4.5 * HOUR).map(({ toMs }) => toMs / HOUR)).toEqual([2, 3, 4]);
    const many = plan('all', 0, 250 * HOUR);
    expect(many).toHaveLength(CATCH_UP_MAX);
    expect(many[0]).toEqual({ toMs: 151 * HOUR, isRun: true, missed: 150 });
    expect(many.at(-1)).toEqual({ toMs: 250 * HOUR, isRun: true, missed: 0 });
  });

  it('are counted up to a bound, after years too', () => {
    expect(plan('once', 0, 10_000 * HOUR)).toEqual([{ toMs: 10_000 * HOUR, isRun: true, missed: COUNT_MAX - 1 }]);
    const everySecond = ticksOf({ cron: '* * * * * *', zone: 'UTC' }, 0);
    expect(planTicks(everySecond, { doneMs: 0, nowMs: 1e12, missed: 'once' })[0]?.missed).toBe(COUNT_MAX - 1);
  });

  it('are done exactly once each, however the time is cut into turns', () => {
    fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 1, max: 5 * HOUR }), { minLength: 1, maxLength: 20 }),
        fc.constantFrom('skip', 'once', 'all'),
        (pauses, missed) => {
          let doneMs = 0;
          let nowMs = 0;
          let ran = 0;
          let lost = 0;
          for (const pause of pauses) {
            nowMs += pause;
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

  it('do not come again when the clock is set back', () => {
    expect(plan('all', 5 * HOUR, 2 * HOUR)).toEqual([]);
  });
});
