/**
 * Computes the data of the coverage calendar, which shows the days of the last 12 weeks that have a backup. Days are in
 * UTC and weeks start on Monday, as in the retention rules.
 */

import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { DAY_MS } from '@quorate/core/units';
import { formatPlural } from '../../lib/format';

export const COVERAGE_WEEKS = 12;

/** The best backup that covers a day. `unverified` means that a backup exists but is not verified yet. */
export type DayState = 'verified' | 'unverified' | 'failed' | 'none' | 'future';
export type CoverageDay = {
  /** The date, for example "2026-11-21". */
  readonly day: string;
  readonly state: DayState;
  /** The number of backups that were created on this day. */
  readonly backupCount: number;
};
export type Coverage = {
  /** The weeks, oldest first. Each week has seven days. */ readonly weeks: readonly (readonly CoverageDay[])[];
};
type CoverageSnapshot = Pick<Snapshot, 'takenAt' | 'currentAt' | 'state'>;

const formatDay = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
/** Returns the start of the UTC week in Unix milliseconds. The offset is 3 because January 1, 1970 was a Thursday. */
const getWeekStart = (ms: number): number => {
  const day = Math.floor(ms / DAY_MS);
  return (day - ((day + 3) % 7)) * DAY_MS;
};

/** Returns the start of the calendar's first day in Unix milliseconds. */
export const coverageStart = (nowMs: number): number => getWeekStart(nowMs) - (COVERAGE_WEEKS - 1) * 7 * DAY_MS;

const stateRank: Record<DayState, number> = { future: 0, none: 0, failed: 1, unverified: 2, verified: 3 };
const dayStateBySnapshotState = {
  verified: 'verified',
  pending: 'unverified',
  failed: 'failed',
} as const satisfies Record<Snapshot['state'], DayState>;

/**
 * Builds the calendar. A backup covers the day on which it was created and each later day up to `currentAt`, the last
 * time at which the data was known to be unchanged.
 */
export const computeCoverage = (snapshots: readonly CoverageSnapshot[], nowMs: number): Coverage => {
  const start = coverageStart(nowMs);
  const states = new Map<string, DayState>();
  const countsByDay = new Map<string, number>();
  for (const { takenAt, currentAt, state } of snapshots) {
    const from = Date.parse(takenAt);
    countsByDay.set(formatDay(from), (countsByDay.get(formatDay(from)) ?? 0) + 1);
    const until = Math.min(nowMs, Math.max(from, Date.parse(currentAt)));
    for (
      let dayStartMs = Math.max(start, Math.floor(from / DAY_MS) * DAY_MS);
      dayStartMs <= until;
      dayStartMs += DAY_MS
    ) {
      const dayState = dayStateBySnapshotState[state];
      if (stateRank[dayState] > stateRank[states.get(formatDay(dayStartMs)) ?? 'none'])
        states.set(formatDay(dayStartMs), dayState);
    }
  }
  const weeks = Array.from({ length: COVERAGE_WEEKS }, (_, week) =>
    Array.from({ length: 7 }, (_, weekday): CoverageDay => {
      const atMs = start + (week * 7 + weekday) * DAY_MS;
      const day = formatDay(atMs);
      return {
        day,
        state: atMs > nowMs ? 'future' : (states.get(day) ?? 'none'),
        backupCount: countsByDay.get(day) ?? 0,
      };
    }),
  );
  return { weeks };
};

export const dayStateLabels = {
  verified: 'verified',
  unverified: 'not verified',
  failed: 'verification failed',
  none: 'no backup',
  future: 'in the future',
} as const satisfies Record<DayState, string>;

/** Describes a day, for example "2026-11-21: verified, 4 backups". */
export const describeDay = ({ day, state, backupCount }: CoverageDay): string => {
  const summary = `${day}: ${dayStateLabels[state]}`;
  if (backupCount > 0) return `${summary}, ${formatPlural(backupCount, 'backup')}`;
  if (state === 'none' || state === 'future') return summary;
  return `${summary}, no changes since the previous backup`;
};

/** Summarizes the calendar in one sentence. */
export const describeCoverage = ({ weeks }: Coverage): string => {
  const days = weeks.flat().filter(({ state }) => state !== 'future');
  const count = (state: DayState): number => days.filter((entry) => entry.state === state).length;
  const parts = [
    `${count('verified')} with a verified backup`,
    ...(count('unverified') > 0 ? [`${count('unverified')} with an unverified backup`] : []),
    ...(count('failed') > 0 ? [`${count('failed')} with a backup that failed verification`] : []),
    `${count('none')} without a backup`,
  ];
  return `Last ${days.length} days: ${parts.join(', ')}.`;
};

/**
 * Returns the cell that a navigation key moves to, or null for any other key. Weeks are columns and weekdays are rows.
 */
export const moveInCalendar = (
  position: { readonly week: number; readonly weekday: number },
  key: string,
): { week: number; weekday: number } | null => {
  const { week, weekday } = position;
  switch (key) {
    case 'ArrowUp':
      if (weekday > 0) return { week, weekday: weekday - 1 };
      return week > 0 ? { week: week - 1, weekday: 6 } : { week, weekday };
    case 'ArrowDown':
      if (weekday < 6) return { week, weekday: weekday + 1 };
      return week < COVERAGE_WEEKS - 1 ? { week: week + 1, weekday: 0 } : { week, weekday };
    case 'ArrowLeft':
      return { week: Math.max(0, week - 1), weekday };
    case 'ArrowRight':
      return { week: Math.min(COVERAGE_WEEKS - 1, week + 1), weekday };
    case 'Home':
      return { week: 0, weekday: 0 };
    case 'End':
      return { week: COVERAGE_WEEKS - 1, weekday: 6 };
    default:
      return null;
  }
};

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'] as const;

/**
 * Returns the month name for the first week that starts in a month, and an empty string for other weeks. A month of
 * which only the last week is shown has no label, because the label would not fit.
 */
export const monthLabel = (weeks: Coverage['weeks'], index: number): string => {
  const getMonth = (weekIndex: number): string | undefined => weeks[weekIndex]?.[0]?.day.slice(5, 7);
  const month = getMonth(index);
  const isFirst = index === 0 ? getMonth(1) === month : getMonth(index - 1) !== month;
  return isFirst && month !== undefined ? (MONTHS[Number(month) - 1] ?? '') : '';
};
