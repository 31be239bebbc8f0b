import { useId, useState } from 'react';
import { Help } from '../../components/help';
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
  /** Shows the data as a table instead of a plot. */
  readonly isTable: boolean;
  readonly marks?: readonly Mark[] | undefined;
};

/** Shows a chart's title, its current values or those under the crosshair, and its plot. A tooltip has the summary. */
export const ChartFigure = ({ chart, range, onZoom, isTable, marks }: ChartFigureProps) => {
  const zone = usePreference(timeZonePreference);
  const [index, setIndex] = useState<number | null>(null);
  const headingId = useId();
  const formatTime = (seconds: number): string =>
    `${formatDate(seconds * 1000, zone)} ${formatClock(seconds * 1000, zone).slice(0, 5)}`;
  const hoveredTime = index === null ? undefined : chart.times[index];
  const hoveredIndex = hoveredTime === undefined ? null : index;
  const hoveredPeaks = chart.lines.flatMap(({ peaks }) => peaks?.[hoveredIndex ?? -1] ?? []);
  const hasLegend = chart.lines.length > 1;
  return (
    <figure aria-labelledby={headingId} className="flex min-w-0 flex-col gap-1 bg-surface px-4 pt-3 pb-1">
      <div className="flex flex-wrap items-center gap-x-1">
        <h3 id={headingId} className="font-semibold">
          {chart.title}
        </h3>
        <Help topic={chart.title} text={`${chart.meaning} ${summarizeChart(chart, formatTime)}`} />
      </div>
      <ul className="flex flex-wrap gap-x-3 text-xs">
        {chart.lines.map((line, lineIndex) => {
          const value = line.values[hoveredIndex ?? line.values.findLastIndex((value) => value !== null)] ?? null;
          return (
            <li key={line.key} className="flex items-center gap-1.5">
              {hasLegend && <LineSample place={lineIndex} />}
              {hasLegend && <span className="text-soft">{line.label}</span>}
              <span className="font-semibold tabular-nums">{value === null ? '–' : chart.format(value)}</span>
            </li>
          );
        })}
      </ul>
      {isTable ? (
        <ChartTable chart={chart} formatTime={formatTime} zoneName={zone === 'utc' ? 'UTC' : 'local'} />
      ) : (
        <div className="relative mt-auto">
          <LineChart chart={chart} range={range} zone={zone} marks={marks} onPoint={setIndex} onZoom={onZoom} />
          {hoveredTime !== undefined && (
            <span
              aria-hidden
              className="pointer-events-none absolute -top-1 right-0 bg-surface text-xs text-faint tabular-nums"
            >
              {formatTime(hoveredTime)}
              {zone === 'utc' && ' UTC'}, {chart.pointLabel}
              {hoveredPeaks.length > 0 && `, peak ${chart.format(Math.max(...hoveredPeaks))}`}
            </span>
          )}
        </div>
      )}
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

const ChartTable = ({ chart, formatTime, zoneName }: ChartTableProps) => (
  <div className="mb-3 max-h-64 overflow-y-auto rounded-lg border border-line">
    <DataTable
      label={chart.title}
      rows={tabulate(chart, TABLE_ROWS)}
      getRowId={({ fromSeconds }) => String(fromSeconds)}
      columns={[
        { header: `Time (${zoneName})`, cell: ({ fromSeconds }) => formatTime(fromSeconds) },
        ...chart.lines.map(({ key, label }, lineIndex) => ({
          ...{ id: key, header: `${label} (${chart.isLowWorse ? 'lowest' : 'highest'})`, align: 'right' as const },
          cell: ({ values: { [lineIndex]: value } }: TableRow) =>
            value == null ? <span className="text-faint">No data</span> : chart.format(value),
        })),
      ]}
    />
  </div>
);
