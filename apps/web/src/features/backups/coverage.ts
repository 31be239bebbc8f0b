/** Which days a snapshot is kept of: the last twelve weeks, Monday first, in UTC, as retention counts them. Pure. */
import type { Snapshot } from '@quorate/core/api/backups';
import { formatPlural } from '../../lib/format';

export const COVERAGE_WEEKS = 12;
const DAY_MS = 86_400_000;

export type DayState = 'verified' | 'taken' | 'failed' | 'none' | 'future';
export type CoverageDay = {
  /** "2026-11-21". */
  readonly day: string;
  readonly state: DayState;
  /** Snapshots taken on it. */
  readonly taken: number;
};
export type Coverage = { /** Oldest first, seven days each. */ readonly weeks: readonly (readonly CoverageDay[])[] };
type Covering = Pick<Snapshot, 'takenAt' | 'currentAt' | 'state'>;

const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
/** 1 January 1970 was a Thursday. */
const mondayOf = (ms: number): number => {
  const day = Math.floor(ms / DAY_MS);
  return (day - ((day + 3) % 7)) * DAY_MS;
};

/** The first moment of the calendar. */
export const coverageStart = (nowMs: number): number => mondayOf(nowMs) - (COVERAGE_WEEKS - 1) * 7 * DAY_MS;

const better: Record<DayState, number> = { future: 0, none: 0, failed: 1, taken: 2, verified: 3 };
const stateOf = { verified: 'verified', 'not-yet': 'taken', failed: 'failed' } as const satisfies Record<
  Snapshot['state'],
  DayState
>;

/** The calendar. A snapshot covers the day it was taken on, and those up to the last on which nothing had changed since. */
export const coverDays = (snapshots: readonly Covering[], nowMs: number): Coverage => {
  const start = coverageStart(nowMs);
  const states = new Map<string, DayState>();
  const taken = new Map<string, number>();
  for (const { takenAt, currentAt, state } of snapshots) {
    const from = Date.parse(takenAt);
    taken.set(dayOf(from), (taken.get(dayOf(from)) ?? 0) + 1);
    const until = Math.min(nowMs, Math.max(from, Date.parse(currentAt)));
    for (let at = Math.max(start, Math.floor(from / DAY_MS) * DAY_MS); at <= until; at += DAY_MS) {
      const own = stateOf[state];
      if (better[own] > better[states.get(dayOf(at)) ?? 'none']) states.set(dayOf(at), own);
    }
  }
  const weeks = Array.from({ length: COVERAGE_WEEKS }, (_, week) =>
    Array.from({ length: 7 }, (_, weekday): CoverageDay => {
      const atMs = start + (week * 7 + weekday) * DAY_MS;
      const day = dayOf(atMs);
      return { day, state: atMs > nowMs ? 'future' : (states.get(day) ?? 'none'), taken: taken.get(day) ?? 0 };
    }),
  );
  return { weeks };
};

export const dayWords = {
  verified: 'verified',
  taken: 'not verified',
  failed: 'verification failed',
  none: 'no backup',
  future: 'in the future',
} as const satisfies Record<DayState, string>;

/** "2026-11-21: verified, 4 snapshots". */
export const describeDay = ({ day, state, taken }: CoverageDay): string =>
  `${day}: ${dayWords[state]}${taken > 0 ? `, ${formatPlural(taken, 'backup')}` : state === 'none' || state === 'future' ? '' : ', no changes since the previous backup'}`;

/** The whole calendar in a sentence. */
export const describeCoverage = ({ weeks }: Coverage): string => {
  const days = weeks.flat().filter(({ state }) => state !== 'future');
  const count = (state: DayState): number => days.filter((one) => one.state === state).length;
  const parts = [
    `${count('verified')} with a verified backup`,
    ...(count('taken') > 0 ? [`${count('taken')} with an unverified backup`] : []),
    ...(count('failed') > 0 ? [`${count('failed')} with a backup that failed verification`] : []),
    `${count('none')} without a backup`,
  ];
  return `Last ${days.length} days: ${parts.join(', ')}.`;
};

/** Where an arrow key leads in the calendar: weeks are columns, days rows. Null: no key of ours. */
export const moveInCalendar = (
  place: { readonly week: number; readonly weekday: number },
  key: string,
): { week: number; weekday: number } | null => {
  const { week, weekday } = place;
  switch (key) {
    case 'ArrowUp':
      return weekday > 0
        ? { week, weekday: weekday - 1 }
        : week > 0
          ? { week: week - 1, weekday: 6 }
          : { week, weekday };
    case 'ArrowDown':
      return weekday < 6
        ? { week, weekday: weekday + 1 }
        : week < COVERAGE_WEEKS - 1
          ? { week: week + 1, weekday: 0 }
          : { week, weekday };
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

/** Above the first week that begins in a month its name; above the others nothing. A month of which only the last week is shown has none: no room. */
export const monthLabel = (weeks: Coverage['weeks'], index: number): string => {
  const monthOf = (at: number): string | undefined => weeks[at]?.[0]?.day.slice(5, 7);
  const own = monthOf(index);
  const isFirst = index === 0 ? monthOf(1) === own : monthOf(index - 1) !== own;
  return isFirst && own !== undefined ? (MONTHS[Number(own) - 1] ?? '') : '';
};
