import { describe, expect, it } from 'vitest';
import { HOUR_MS } from '../units';
import {
  DEFAULT_QUEUE_RETENTION,
  type HistoryList,
  MIN_HISTORY_AGE_MS,
  planRetention,
  planSpaceEviction,
  selectEvictions,
} from './eviction';

const NOW = 1_000_000_000_000;
const OLD = NOW - MIN_HISTORY_AGE_MS;
const SPACE = { budgetBytes: 1_000, excessBytes: 0 };
const list = (queueId: string, overrides: Partial<HistoryList> = {}): HistoryList => ({
  queueId,
  queue: 'mail',
  group: 'succeeded',
  isSystem: false,
  rule: DEFAULT_QUEUE_RETENTION.succeeded,
  jobs: 10,
  recordBytes: 100,
  logBytesPerJob: 0,
  oldestAtMs: OLD - 1,
  ...overrides,
});
const planFirst = (lists: readonly HistoryList[], space = SPACE) =>
  planSpaceEviction(lists, space, NOW)[0]?.lists.map(({ queueId }) => queueId);

describe('planRetention', () => {
  it('applies a count to all classes of a queue together, and spares young jobs', () => {
    const rule = { ageMs: 3_600_000, count: 15 };
    expect(planRetention([list('a', { rule })], NOW, HOUR_MS)).toEqual([]);
    const both = [list('a', { rule }), list('b', { rule })];
    expect(planRetention(both, NOW, HOUR_MS)).toMatchObject([{ jobs: 5, beforeMs: OLD }]);
    expect(planRetention([list('a', { rule: { ageMs: 1, count: 0 }, oldestAtMs: OLD })], NOW, HOUR_MS)).toEqual([]);
  });

  it('applies a short age soon after a restart or a clock jump, a long age later, and a count immediately', () => {
    const plan = (rule: HistoryList['rule'], steadyMs: number) =>
      planRetention([list('a', { rule, oldestAtMs: 1 })], NOW, steadyMs);
    expect(plan({ ageMs: HOUR_MS, count: null }, 60_000)).toMatchObject([{ expiredBeforeMs: NOW - HOUR_MS }]);
    expect(plan(DEFAULT_QUEUE_RETENTION.failed, HOUR_MS)).toEqual([]);
    expect(plan({ ageMs: HOUR_MS, count: 3 }, 0)).toMatchObject([{ jobs: 7, expiredBeforeMs: 0 }]);
  });

  it('applies a count to jobs that finished before the clock was set back', () => {
    const future = list('a', { rule: { ageMs: HOUR_MS, count: 3 }, oldestAtMs: NOW + HOUR_MS });
    expect(planRetention([future], NOW, 0)).toMatchObject([{ jobs: 7 }]);
  });
});

describe('planSpaceEviction', () => {
  it('evicts successful jobs before older failed jobs, and never the jobs of Quorate for those of users', () => {
    const failed = list('failed', { group: 'failed', oldestAtMs: 1 });
    const system = list('system', { isSystem: true, oldestAtMs: 1 });
    expect(planFirst([failed, system, list('a', { recordBytes: 800 })])).toBeUndefined();
    expect(planFirst([failed, system, list('a', { recordBytes: 801, oldestAtMs: NOW })])).toEqual(['a']);
    expect(planFirst([system], { ...SPACE, excessBytes: 5_000 })).toBeUndefined();
    expect(planFirst([{ ...system, recordBytes: 251 }])).toEqual(['system']);
  });

  it('keeps space for new results when failures fill the history', () => {
    const failed = list('failed', { group: 'failed', recordBytes: 950 });
    expect(planFirst([failed, list('a', { oldestAtMs: NOW })])).toEqual(['failed']);
    expect(planFirst([failed, list('a')])).toEqual(['a']);
  });

  it('evicts jobs that finished before the clock was set back', () => {
    expect(planFirst([list('a', { isSystem: true, recordBytes: 251, oldestAtMs: NOW + HOUR_MS })])).toEqual(['a']);
  });

  it('counts logs and the excess of other data', () => {
    expect(planFirst([list('a', { logBytesPerJob: 91 })])).toEqual(['a']);
    expect(planFirst([list('a')], { ...SPACE, excessBytes: 901 })).toEqual(['a']);
  });
});

describe('selectEvictions', () => {
  const candidates = [3, 1, 2].map((endedAtMs) => ({ endedAtMs, jobs: 10, bytes: 100 }));
  it.each([
    [{ jobs: 13 }, [10, 3]],
    [{ bytes: 101 }, [10, 10]],
    [{ expiredBeforeMs: 2 }, [10]],
    [{ jobs: 30, beforeMs: 3 }, [10, 10]],
  ])('takes the oldest jobs for %j', (limits, expected) => {
    const { selected } = selectEvictions(candidates, { beforeMs: 9, expiredBeforeMs: 0, jobs: 0, bytes: 0, ...limits });
    expect(selected.map(({ candidate, jobs }) => [candidate.endedAtMs, jobs])).toEqual(
      expected.map((jobs, index) => [index + 1, jobs]),
    );
  });

  it('skips young jobs, but not those with an end time in the future', () => {
    const goal = { beforeMs: 2, futureAfterMs: 2, expiredBeforeMs: 0, jobs: 30, bytes: 0 };
    expect(selectEvictions(candidates, goal).selected.map(({ candidate }) => candidate.endedAtMs)).toEqual([1, 3]);
  });
});
