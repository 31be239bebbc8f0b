import { describe, expect, it } from 'vitest';
import {
  COVERAGE_WEEKS,
  type Coverage,
  coverageStart,
  coverDays,
  describeCoverage,
  describeDay,
  monthLabel,
  moveInCalendar,
} from './coverage';

/** A Saturday. */
const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const taken = (takenAt: string, state: 'verified' | 'not-yet' | 'failed' = 'verified', currentAt = takenAt) => ({
  takenAt,
  currentAt,
  state,
});
const dayIn = ({ weeks }: Coverage, day: string) => weeks.flat().find((one) => one.day === day);

describe('coverDays', () => {
  it('holds twelve whole weeks that begin on Monday, and marks what is still to come', () => {
    const { weeks } = coverDays([], NOW);
    expect(weeks).toHaveLength(COVERAGE_WEEKS);
    expect(weeks.every((week) => week.length === 7)).toBe(true);
    expect(weeks[0]?.[0]?.day).toBe('2026-08-31');
    expect(coverageStart(NOW)).toBe(Date.parse('2026-08-31T00:00:00.000Z'));
    expect(dayIn({ weeks }, '2026-11-21')?.state).toBe('none');
    expect(dayIn({ weeks }, '2026-11-22')?.state).toBe('future');
  });

  it('begins the week on Monday on a Sunday and on a Monday too', () => {
    expect(coverageStart(Date.parse('2026-11-22T23:59:59.000Z'))).toBe(Date.parse('2026-08-31T00:00:00.000Z'));
    expect(coverageStart(Date.parse('2026-11-23T00:00:00.000Z'))).toBe(Date.parse('2026-09-07T00:00:00.000Z'));
  });

  it('shows the best of a day, and how many were taken on it', () => {
    const coverage = coverDays(
      [
        taken('2026-11-20T18:00:00.000Z', 'failed'),
        taken('2026-11-20T12:00:00.000Z'),
        taken('2026-11-20T06:00:00.000Z', 'not-yet'),
      ],
      NOW,
    );
    expect(dayIn(coverage, '2026-11-20')).toEqual({ day: '2026-11-20', state: 'verified', taken: 3 });
    expect(dayIn(coverDays([taken('2026-11-20T18:00:00.000Z', 'failed')], NOW), '2026-11-20')?.state).toBe('failed');
    expect(dayIn(coverDays([taken('2026-11-20T18:00:00.000Z', 'not-yet')], NOW), '2026-11-20')?.state).toBe('taken');
  });

  it('covers the days on which nothing had changed since', () => {
    const coverage = coverDays([taken('2026-11-17T23:00:00.000Z', 'verified', '2026-11-19T05:00:00.000Z')], NOW);
    expect(
      ['2026-11-16', '2026-11-17', '2026-11-18', '2026-11-19', '2026-11-20'].map((day) => dayIn(coverage, day)?.state),
    ).toEqual(['none', 'verified', 'verified', 'verified', 'none']);
    expect(describeDay({ day: '2026-11-18', state: 'verified', taken: 0 })).toBe(
      '2026-11-18: verified, no changes since the previous backup',
    );
  });

  it('does not go through years for a snapshot that began before the calendar, or ends after now', () => {
    const coverage = coverDays([taken('1999-01-01T00:00:00.000Z', 'verified', '2099-01-01T00:00:00.000Z')], NOW);
    expect(dayIn(coverage, '2026-08-31')?.state).toBe('verified');
    expect(dayIn(coverage, '2026-11-22')?.state).toBe('future');
  });
});

describe('the words of the calendar', () => {
  it('sums up in a sentence, leaving out what there is none of', () => {
    expect(describeCoverage(coverDays([taken('2026-11-20T12:00:00.000Z')], NOW))).toBe(
      'Last 83 days: 1 with a verified backup, 82 without a backup.',
    );
    expect(
      describeCoverage(
        coverDays([taken('2026-11-20T12:00:00.000Z', 'not-yet'), taken('2026-11-19T12:00:00.000Z', 'failed')], NOW),
      ),
    ).toBe(
      'Last 83 days: 0 with a verified backup, 1 with an unverified backup, 1 with a backup that failed verification, 81 without a backup.',
    );
  });

  it('tells a day with its state and how many there are', () => {
    expect(describeDay({ day: '2026-11-20', state: 'taken', taken: 1 })).toBe('2026-11-20: not verified, 1 backup');
    expect(describeDay({ day: '2026-11-20', state: 'none', taken: 0 })).toBe('2026-11-20: no backup');
  });

  it('names a month above its first week, and one that is only begun not at all', () => {
    const { weeks } = coverDays([], NOW);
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
  ])('%s at %j leads to %j', (key, from, to) => {
    expect(moveInCalendar(from, key)).toEqual(to);
  });
});
