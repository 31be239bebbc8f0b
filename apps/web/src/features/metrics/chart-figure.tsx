'use client';

import { useId, useState } from 'react';
import { formatClock, formatDate } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { DataTable } from '../../ui/data-table';
import { type Chart, summarizeChart, type TableRow, tabulate } from './chart-series';
import { LineChart } from './line-chart';
import { getLineStyle } from './line-styles';
import type { Mark } from './marks';

const TABLE_ROWS = 30;

type ChartFigureProps = {
  readonly chart: Chart;
  /** The range of the time axis, in Unix seconds. */
  readonly range: readonly [number, number];
  /** Called with the time range that the user has dragged across. */
  readonly onZoom: (range: readonly [number, number]) => void;
  readonly marks?: readonly Mark[] | undefined;
};

/** Shows a line chart with a legend of the values under the crosshair, a text summary, and the same data as a table. */
export const ChartFigure = ({ chart, range, onZoom, marks }: ChartFigureProps) => {
  const zone = usePreference(timeZonePreference);
  const [index, setIndex] = useState<number | null>(null);
  const headingId = useId();
  const formatTime = (seconds: number): string =>
    `${formatDate(seconds * 1000, zone)} ${formatClock(seconds * 1000, zone).slice(0, 5)}`;
  const hoveredTime = index === null ? undefined : chart.times[index];
  return (
    <figure aria-labelledby={headingId} className="flex min-w-0 flex-col gap-2 bg-surface p-4">
      <div className="flex flex-wrap items-baseline justify-between gap-x-4">
        <h3 id={headingId} className="font-semibold">
          {chart.title}
        </h3>
        <span aria-hidden className="text-xs text-faint tabular-nums">
          {hoveredTime === undefined
            ? `${chart.isPast ? 'last' : 'latest'} ${chart.pointLabel}`
            : `${formatTime(hoveredTime)}${zone === 'utc' ? ' UTC' : ''}`}
        </span>
      </div>
      <ul className="flex flex-wrap gap-x-4 gap-y-1">
        {chart.lines.map((line, lineIndex) => {
          const shownIndex =
            hoveredTime === undefined || index === null ? line.values.findLastIndex((value) => value !== null) : index;
          const value = line.values[shownIndex] ?? null;
          const peak = line.peaks?.[shownIndex];
          return (
            <li key={line.key} className="grid grid-cols-[auto_auto_auto] content-start items-center gap-x-1.5 text-xs">
              <LineSample place={lineIndex} />
              <span className="text-soft">{line.label}</span>
              <span className="font-semibold tabular-nums">{value === null ? 'no data' : chart.format(value)}</span>
              {/* The line keeps its height in a gap, so that the chart does not move under the pointer. */}
              {line.peaks && (
                <span className="col-span-2 col-start-2 h-4 text-faint tabular-nums">
                  {peak != null && `max ${chart.format(peak)}`}
                </span>
              )}
            </li>
          );
        })}
      </ul>
      <LineChart chart={chart} range={range} zone={zone} marks={marks} onPoint={setIndex} onZoom={onZoom} />
      <figcaption className="text-xs text-soft">
        {/* Each sentence describes one line of the chart and gets its own row. */}
        {summarizeChart(chart, formatTime)
          .split(/(?<=\. )/)
          .map((sentence) => (
            <span key={sentence} className="block">
              {sentence}
            </span>
          ))}
        <span className="block text-faint">{chart.meaning}</span>
      </figcaption>
      <ChartTable chart={chart} formatTime={formatTime} zoneName={zone === 'utc' ? 'UTC' : 'local'} />
    </figure>
  );
};

const LineSample = ({ place: lineIndex }: { readonly place: number }) => {
  const style = getLineStyle(lineIndex);
  return (
    <svg aria-hidden="true" width="22" height="8" className={style.className}>
      <line
        x1="1"
        y1="4"
        x2="21"
        y2="4"
        stroke="currentColor"
        strokeWidth="2"
        strokeDasharray={style.dash.length === 0 ? undefined : style.dash.join(' ')}
      />
    </svg>
  );
};

type ChartTableProps = {
  readonly chart: Chart;
  readonly formatTime: (seconds: number) => string;
  readonly zoneName: string;
};

/** Renders the table only while it is expanded, because the data changes with every poll. */
const ChartTable = ({ chart, formatTime, zoneName }: ChartTableProps) => {
  const [isOpen, setIsOpen] = useState(false);
  return (
    <details onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary className="w-fit rounded-sm text-xs text-soft underline-offset-4 select-none hover:underline">
        {chart.title} as a table
      </summary>
      {isOpen && (
        <div className="mt-2 max-h-64 overflow-y-auto rounded-lg border border-line">
          <DataTable
            label={chart.title}
            rows={tabulate(chart, TABLE_ROWS)}
            getRowId={({ fromSeconds }) => String(fromSeconds)}
            columns={[
              { header: `Time (${zoneName})`, cell: ({ fromSeconds }) => formatTime(fromSeconds) },
              ...chart.lines.map(({ key, label }, lineIndex) => ({
                ...{ id: key, header: label, align: 'right' as const },
                cell: ({ values: { [lineIndex]: value } }: TableRow) =>
                  value == null ? <span className="text-faint">No data</span> : chart.format(value),
              })),
            ]}
          />
          <p className="px-4 py-2 text-xs text-faint">
            Rows are sorted newest first. A row that covers several intervals shows the{' '}
            {chart.isLowWorse ? 'lowest' : 'highest'} value.
          </p>
        </div>
      )}
    </details>
  );
};
