'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { type KeyboardEvent, useId, useMemo, useRef, useState } from 'react';
import { useNow } from '../../components/clock';
import { Panel } from '../../ui/panel';
import { type CoverageDay, coverDays, describeCoverage, describeDay, monthLabel, moveInCalendar } from './coverage';
import { DayMark } from './day-mark';

type CoverageCalendarProps = {
  readonly snapshots: readonly Snapshot[];
  /** The day that narrows the list; null: none. */
  readonly chosen: string | null;
  readonly onChoose: (day: string | null) => void;
};

const WEEKDAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'] as const;
/** So that the calendar is not worked out anew with every tick of the clock. */
const STEP_MS = 600_000;

/** Twelve weeks, a square for each day: whether a snapshot of it is kept, and proven. Arrow keys move; pressing a day narrows the list to it. */
export const CoverageCalendar = ({ snapshots, chosen, onChoose }: CoverageCalendarProps) => {
  const step = Math.floor(useNow() / STEP_MS);
  const coverage = useMemo(() => coverDays(snapshots, (step + 1) * STEP_MS - 1), [snapshots, step]);
  const summaryId = useId();
  const grid = useRef<HTMLTableElement>(null);
  const days = coverage.weeks.flat();
  const today = days.findLastIndex(({ state }) => state !== 'future');
  const [at, setAt] = useState<number | null>(null);
  const current = at ?? Math.max(0, chosen === null ? today : days.findIndex(({ day }) => day === chosen));
  const onKeyDown = (event: KeyboardEvent): void => {
    const next = moveInCalendar({ week: Math.floor(current / 7), weekday: current % 7 }, event.key);
    if (next === null) return;
    event.preventDefault();
    const index = Math.min(today, next.week * 7 + next.weekday);
    setAt(index);
    grid.current?.querySelector<HTMLElement>(`[data-day="${index}"]`)?.focus();
  };
  const told = days[current];
  return (
    <Panel title="Coverage" note="last 12 weeks (UTC)">
      <p id={summaryId} className="pb-3 text-soft">
        {describeCoverage(coverage)}
      </p>
      <div ref={showToday} className="-mx-2 overflow-x-auto px-2 py-1">
        <table
          ref={grid}
          aria-label="Backups by day"
          aria-describedby={summaryId}
          className="border-separate border-spacing-0"
        >
          <thead>
            <tr className="text-left text-xs text-faint">
              <td />
              {coverage.weeks.map((week, index) => (
                <th key={week[0]?.day} scope="col" className="h-4 max-w-6 p-0 pl-1 font-normal whitespace-nowrap">
                  <span aria-hidden>{monthLabel(coverage.weeks, index)}</span>
                  <span className="sr-only">Week of {week[0]?.day}</span>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {WEEKDAYS.map((name, weekday) => (
              <tr key={name}>
                <th scope="row" className="pr-2 text-left text-xs font-normal text-faint">
                  {name}
                </th>
                {coverage.weeks.map((week, index) => {
                  const day = week[weekday];
                  if (day === undefined) return null;
                  const place = index * 7 + weekday;
                  return (
                    <td key={day.day} className="p-0">
                      <DayButton
                        day={day}
                        place={place}
                        isCurrent={place === current}
                        isChosen={day.day === chosen}
                        onFocus={() => setAt(place)}
                        onKeyDown={onKeyDown}
                        onChoose={onChoose}
                      />
                    </td>
                  );
                })}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p role="status" className="min-h-5 pt-2 text-xs text-soft">
        {told ? describeDay(told) : ''}
      </p>
      <Legend />
    </Panel>
  );
};

/** Where it is too narrow for twelve weeks the newest are seen first, also when it has just become so narrow. */
const showToday = (box: HTMLElement | null): (() => void) | undefined => {
  if (box === null) return undefined;
  const observer = new ResizeObserver(() => {
    box.scrollLeft = box.scrollWidth;
  });
  observer.observe(box);
  return () => observer.disconnect();
};

type DayButtonProps = {
  readonly day: CoverageDay;
  readonly place: number;
  readonly isCurrent: boolean;
  readonly isChosen: boolean;
  readonly onFocus: () => void;
  readonly onKeyDown: (event: KeyboardEvent) => void;
  readonly onChoose: (day: string | null) => void;
};

const DayButton = ({ day, place, isCurrent, isChosen, onFocus, onKeyDown, onChoose }: DayButtonProps) => {
  if (day.state === 'future') return <span aria-hidden className="block size-6" />;
  return (
    <button
      type="button"
      data-day={place}
      tabIndex={isCurrent ? 0 : -1}
      aria-label={describeDay(day)}
      aria-pressed={isChosen}
      title={describeDay(day)}
      onFocus={onFocus}
      onKeyDown={onKeyDown}
      onClick={() => onChoose(isChosen ? null : day.day)}
      className="grid size-6 place-items-center rounded-sm hover:bg-raised focus-visible:-outline-offset-1 aria-pressed:bg-accent-soft aria-pressed:outline-2 aria-pressed:-outline-offset-1 aria-pressed:outline-accent"
    >
      <DayMark state={day.state} />
    </button>
  );
};

const legend = [
  { state: 'verified', words: 'verified' },
  { state: 'taken', words: 'not verified' },
  { state: 'failed', words: 'failed' },
  { state: 'none', words: 'no backup' },
] as const;

const Legend = () => (
  <ul aria-label="Legend" className="flex flex-wrap gap-x-4 gap-y-1 pt-2 text-xs text-faint">
    {legend.map(({ state, words }) => (
      <li key={state} className="flex items-center gap-1.5">
        <DayMark state={state} />
        {words}
      </li>
    ))}
  </ul>
);
