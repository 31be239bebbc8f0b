import { DAY_MS } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import {
  decideDamage,
  getScrubState,
  isScrubDue,
  isScrubOverdue,
  planSteps,
  withRequest,
  withSuspicion,
} from './scrub-plan';

const START_MS = Date.UTC(2026, 0, 1);
const NEW = getScrubState({ createdAt: new Date(START_MS).toISOString() });

describe('the daily check of a repository', () => {
  it('reads a small share each day, and every group within 30 days even if each run is late', () => {
    const lastReadMs = new Array<number>(256).fill(START_MS);
    let state = NEW;
    for (let nowMs = START_MS + DAY_MS; nowMs < START_MS + 100 * DAY_MS; nowMs += 1.5 * DAY_MS) {
      const { firstStep, count } = planSteps(state, nowMs);
      expect(count).toBeLessThan(16);
      expect(nowMs - Math.min(...lastReadMs)).toBeLessThanOrEqual(30 * DAY_MS);
      for (let step = firstStep; step < firstStep + count; step += 1) lastReadMs[step % 256] = nowMs;
      state = { ...state, nextStep: firstStep + count };
      expect(planSteps(state, nowMs).count).toBe(0);
    }
  });

  it('reads each group once after a long downtime, a failed read, or a clock that was far ahead', () => {
    expect(planSteps(NEW, START_MS + 400 * DAY_MS).count).toBe(256);
    expect(planSteps(withSuspicion(NEW, [], START_MS), START_MS).count).toBe(256);
    expect(planSteps(NEW, START_MS - 400 * DAY_MS).count).toBe(256);
  });

  it('is due after a day or on request, and a failed job is not replaced immediately', () => {
    const failed = { ...NEW, job: { id: 'job', retryAtMs: START_MS + 2 * DAY_MS } };
    const nowMs = START_MS + DAY_MS;
    expect([isScrubDue(NEW, nowMs - 1), isScrubDue(NEW, nowMs), isScrubDue(failed, nowMs)]).toEqual([
      false,
      true,
      false,
    ]);
    expect(isScrubDue(withRequest(failed), START_MS)).toBe(true);
  });

  it('is overdue after two days, unless all backups are newer', () => {
    const nowMs = START_MS + 3 * DAY_MS;
    expect([isScrubOverdue(NEW, 0, nowMs), isScrubOverdue(NEW, nowMs - DAY_MS, nowMs)]).toEqual([true, false]);
  });

  it.each([
    ['missing-data', null, false, null],
    ['unreadable-data', null, false, 'unreadable-data'],
    ['unreadable-data', null, true, null],
    ['unreadable-data', 'missing-data', false, 'missing-data'],
    ['unreadable-data', 'unreadable-repository', true, 'unreadable-data'],
    [null, 'missing-snapshot', false, 'missing-snapshot'],
  ] as const)('changes the mark %s after the loss %s (data read: %s) to %s', (current, loss, wasRead, expected) => {
    expect(decideDamage(current, { loss, wasRead })).toBe(expected);
  });
});
