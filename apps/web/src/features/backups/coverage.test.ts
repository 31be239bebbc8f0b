import { describe, expect, it } from 'vitest';
import {
  COVERAGE_WEEKS,
  type Coverage,
  computeCoverage,
  coverageStart,
  describeCoverage,
  describeDay,
  monthLabel,
  moveInCalendar,
} from './coverage';

/** A Saturday. */
const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const createSnapshot = (
  takenAt: string,
  state: 'verified' | 'pending' | 'failed' = 'verified',
  currentAt = takenAt,
) => ({
  takenAt,
  currentAt,
  state,
});
const findDay = ({ weeks }: Coverage, day: string) => weeks.flat().find((entry) => entry.day === day);

describe('computeCoverage', () => {
  it('returns twelve full weeks that start on Monday and marks future days', () => {
    const { weeks } = computeCoverage([], NOW);
    expect(weeks).toHaveLength(COVERAGE_WEEKS);
    expect(weeks.every((week) => week.length === 7)).toBe(true);
    expect(weeks[0]?.[0]?.day).toBe('2026-08-31');
    expect(coverageStart(NOW)).toBe(Date.parse('2026-08-31T00:00:00.000Z'));
    expect(findDay({ weeks }, '2026-11-21')?.state).toBe('none');
    expect(findDay({ weeks }, '2026-11-22')?.state).toBe('future');
  });

  it('starts a new week between Sunday and Monday', () => {
    expect(coverageStart(Date.parse('2026-11-22T23:59:59.000Z'))).toBe(Date.parse('2026-08-31T00:00:00.000Z'));
    expect(coverageStart(Date.parse('2026-11-23T00:00:00.000Z'))).toBe(Date.parse('2026-09-07T00:00:00.000Z'));
  });

  it('shows the best state of a day and the number of backups created on it', () => {
    const coverage = computeCoverage(
      [
        createSnapshot('2026-11-20T18:00:00.000Z', 'failed'),
        createSnapshot('2026-11-20T12:00:00.000Z'),
        createSnapshot('2026-11-20T06:00:00.000Z', 'pending'),
      ],
      NOW,
    );
    expect(findDay(coverage, '2026-11-20')).toEqual({ day: '2026-11-20', state: 'verified', backupCount: 3 });
    expect(
      findDay(computeCoverage([createSnapshot('2026-11-20T18:00:00.000Z', 'failed')], NOW), '2026-11-20')?.state,
    ).toBe('failed');
    expect(
      findDay(computeCoverage([createSnapshot('2026-11-20T18:00:00.000Z', 'pending')], NOW), '2026-11-20')?.state,
    ).toBe('unverified');
  });

  it('covers the following days on which the data did not change', () => {
    const coverage = computeCoverage(
      [createSnapshot('2026-11-17T23:00:00.000Z', 'verified', '2026-11-19T05:00:00.000Z')],
      NOW,
    );
    expect(
      ['2026-11-16', '2026-11-17', '2026-11-18', '2026-11-19', '2026-11-20'].map(
        (day) => findDay(coverage, day)?.state,
      ),
    ).toEqual(['none', 'verified', 'verified', 'verified', 'none']);
    expect(describeDay({ day: '2026-11-18', state: 'verified', backupCount: 0 })).toBe(
      '2026-11-18: verified, no changes since the previous backup',
    );
  });

  it("limits a backup's coverage to the range between the calendar's start and now", () => {
    const coverage = computeCoverage(
      [createSnapshot('1999-01-01T00:00:00.000Z', 'verified', '2099-01-01T00:00:00.000Z')],
      NOW,
    );
    expect(findDay(coverage, '2026-08-31')?.state).toBe('verified');
    expect(findDay(coverage, '2026-11-22')?.state).toBe('future');
  });
});

describe('calendar text', () => {
  it('summarizes the calendar in one sentence and omits empty optional categories', () => {
    expect(describeCoverage(computeCoverage([createSnapshot('2026-11-20T12:00:00.000Z')], NOW))).toBe(
      'Last 83 days: 1 with a verified backup, 82 without a backup.',
    );
    expect(
      describeCoverage(
        computeCoverage(
          [createSnapshot('2026-11-20T12:00:00.000Z', 'pending'), createSnapshot('2026-11-19T12:00:00.000Z', 'failed')],
          NOW,
        ),
      ),
    ).toBe(
      'Last 83 days: 0 with a verified backup, 1 with an unverified backup, 1 with a backup that failed verification, 81 without a backup.',
    );
  });

  it('describes a day by its state and number of backups', () => {
    expect(describeDay({ day: '2026-11-20', state: 'unverified', backupCount: 1 })).toBe(
      '2026-11-20: not verified, 1 backup',
    );
    expect(describeDay({ day: '2026-11-20', state: 'none', backupCount: 0 })).toBe('2026-11-20: no backup');
  });

  it('labels the first week of each month, except for a month with only one week shown', () => {
    const { weeks } = computeCoverage([], NOW);
    expect(weeks.map((_, index) => monthLabel(weeks, index))).toEqual([
      '',
      'Sep',
      '',
      '',
      '',
      'Oct',
      '',
      '',
      '',
      'Nov',
      '',
      '',
    ]);
  });
});

describe('moveInCalendar', () => {
  it.each([
    ['ArrowUp', { week: 3, weekday: 0 }, { week: 2, weekday: 6 }],
    ['ArrowUp', { week: 0, weekday: 0 }, { week: 0, weekday: 0 }],
    ['ArrowDown', { week: 3, weekday: 6 }, { week: 4, weekday: 0 }],
    ['ArrowDown', { week: 11, weekday: 6 }, { week: 11, weekday: 6 }],
    ['ArrowLeft', { week: 0, weekday: 4 }, { week: 0, weekday: 4 }],
    ['ArrowRight', { week: 3, weekday: 4 }, { week: 4, weekday: 4 }],
    ['ArrowRight', { week: 11, weekday: 4 }, { week: 11, weekday: 4 }],
    ['Home', { week: 3, weekday: 4 }, { week: 0, weekday: 0 }],
    ['End', { week: 3, weekday: 4 }, { week: 11, weekday: 6 }],
    ['Enter', { week: 3, weekday: 4 }, null],
  ])('%s moves from %j to %j', (key, from, to) => {
    expect(moveInCalendar(from, key)).toEqual(to);
  });
});
