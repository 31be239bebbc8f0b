import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { type KeyboardEvent, useId, useMemo, useRef, useState } from 'react';
import { useNow } from '../../components/clock';
import { Panel } from '../../ui/panel';
import {
  type CoverageDay,
  computeCoverage,
  describeCoverage,
  describeDay,
  monthLabel,
  moveInCalendar,
} from './coverage';
import { DayMark } from './day-mark';

type CoverageCalendarProps = {
  readonly snapshots: readonly Snapshot[];
  /** The day (YYYY-MM-DD) by which the backup list is filtered, or null. */
  readonly selectedDay: string | null;
  readonly onSelect: (day: string | null) => void;
};

const WEEKDAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'] as const;
/** The current time is rounded to this step, so that the calendar is not recomputed on every clock tick. */
const STEP_MS = 600_000;

/**
 * A 12-week calendar that shows for each day whether a backup exists and is verified. The arrow keys move the focus,
 * and clicking a day filters the backup list.
 */
export const CoverageCalendar = ({ snapshots, selectedDay, onSelect }: CoverageCalendarProps) => {
  const step = Math.floor(useNow() / STEP_MS);
  const coverage = useMemo(() => computeCoverage(snapshots, (step + 1) * STEP_MS - 1), [snapshots, step]);
  const summaryId = useId();
  const grid = useRef<HTMLTableElement>(null);
  const days = coverage.weeks.flat();
  const todayIndex = days.findLastIndex(({ state }) => state !== 'future');
  const [focusedIndex, setFocusedIndex] = useState<number | null>(null);
  const activeIndex =
    focusedIndex ?? Math.max(0, selectedDay === null ? todayIndex : days.findIndex(({ day }) => day === selectedDay));
  const onKeyDown = (event: KeyboardEvent): void => {
    const next = moveInCalendar({ week: Math.floor(activeIndex / 7), weekday: activeIndex % 7 }, event.key);
    if (next === null) return;
    event.preventDefault();
    const index = Math.min(todayIndex, next.week * 7 + next.weekday);
    setFocusedIndex(index);
    grid.current?.querySelector<HTMLElement>(`[data-day="${index}"]`)?.focus();
  };
  const activeDay = days[activeIndex];
  return (
    <Panel title="Cluster backups by day" note="last 12 weeks (UTC)">
      <p id={summaryId} className="pb-3 text-soft">
        {describeCoverage(coverage)}
      </p>
      <div ref={scrollToLatest} className="-mx-2 overflow-x-auto px-2 py-1">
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
                  const dayIndex = index * 7 + weekday;
                  return (
                    <td key={day.day} className="p-0">
                      <DayButton
                        day={day}
                        dayIndex={dayIndex}
                        isCurrent={dayIndex === activeIndex}
                        isSelected={day.day === selectedDay}
                        onFocus={() => setFocusedIndex(dayIndex)}
                        onKeyDown={onKeyDown}
                        onSelect={onSelect}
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
        {activeDay ? describeDay(activeDay) : ''}
      </p>
      <Legend />
    </Panel>
  );
};

/**
 * A ref callback that scrolls to the most recent weeks if the container is too narrow for the calendar, including after
 * a resize.
 */
const scrollToLatest = (container: HTMLElement | null): (() => void) | undefined => {
  if (container === null) return undefined;
  const observer = new ResizeObserver(() => {
    container.scrollLeft = container.scrollWidth;
  });
  observer.observe(container);
  return () => observer.disconnect();
};

type DayButtonProps = {
  readonly day: CoverageDay;
  readonly dayIndex: number;
  readonly isCurrent: boolean;
  readonly isSelected: boolean;
  readonly onFocus: () => void;
  readonly onKeyDown: (event: KeyboardEvent) => void;
  readonly onSelect: (day: string | null) => void;
};

const DayButton = ({ day, dayIndex, isCurrent, isSelected, onFocus, onKeyDown, onSelect }: DayButtonProps) => {
  if (day.state === 'future') return <span aria-hidden className="block size-6" />;
  return (
    <button
      type="button"
      data-day={dayIndex}
      tabIndex={isCurrent ? 0 : -1}
      aria-label={describeDay(day)}
      aria-pressed={isSelected}
      title={describeDay(day)}
      onFocus={onFocus}
      onKeyDown={onKeyDown}
      onClick={() => onSelect(isSelected ? null : day.day)}
      className="grid size-6 place-items-center rounded-sm hover:bg-raised focus-visible:-outline-offset-1 aria-pressed:bg-accent-soft aria-pressed:outline-2 aria-pressed:-outline-offset-1 aria-pressed:outline-accent"
    >
      <DayMark state={day.state} />
    </button>
  );
};

const legend = [
  { state: 'verified', label: 'verified' },
  { state: 'unverified', label: 'not verified' },
  { state: 'failed', label: 'failed' },
  { state: 'none', label: 'no backup' },
] as const;

const Legend = () => (
  <ul aria-label="Legend" className="flex flex-wrap gap-x-4 gap-y-1 pt-2 text-xs text-faint">
    {legend.map(({ state, label }) => (
      <li key={state} className="flex items-center gap-1.5">
        <DayMark state={state} />
        {label}
      </li>
    ))}
  </ul>
);
