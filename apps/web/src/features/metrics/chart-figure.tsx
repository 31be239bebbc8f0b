'use client';

import { type ReactNode, useId, useState } from 'react';
import { formatClock, formatDate } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { type Chart, newestOf, summarise, tabulate } from './chart-series';
import { LineChart } from './line-chart';
import { lineLook } from './line-looks';

const TABLE_ROWS = 30;

type ChartFigureProps = {
  readonly chart: Chart;
  readonly range: readonly [number, number];
  /** For charts of any time in the past: told what somebody has dragged over. Their times are written with the day. */
  readonly onZoom?: (range: readonly [number, number]) => void;
  /** More about the present value, below the lines. */
  readonly children?: ReactNode;
};

/** A chart with everything that it says: values under the crosshair, a summary in words, and the same as a table. */
export const ChartFigure = ({ chart, range, onZoom, children }: ChartFigureProps) => {
  const zone = usePreference(timeZonePreference);
  const [index, setIndex] = useState<number | null>(null);
  const headingId = useId();
  const when = (seconds: number): string =>
    onZoom
      ? `${formatDate(seconds * 1000, zone)} ${formatClock(seconds * 1000, zone).slice(0, 5)}`
      : formatClock(seconds * 1000, zone);
  const at = index === null ? undefined : chart.times[index];
  return (
    <figure aria-labelledby={headingId} className="flex min-w-0 flex-col gap-2 bg-surface p-4">
      <div className="flex flex-wrap items-baseline justify-between gap-x-4">
        <h3 id={headingId} className="font-semibold">
          {chart.title}
        </h3>
        <span aria-hidden className="text-xs text-faint tabular-nums">
          {at === undefined ? 'latest values' : `${when(at)}${zone === 'utc' ? ' UTC' : ''}`}
        </span>
      </div>
      <ul className="flex flex-wrap gap-x-5 gap-y-1">
        {chart.lines.map((line, place) => {
          const value = at === undefined || index === null ? newestOf(line) : (line.values[index] ?? null);
          return (
            <li key={line.key} className="flex items-center gap-1.5 text-xs">
              <LineSample place={place} />
              <span className="text-soft">{line.label}</span>
              <span className="font-semibold tabular-nums">{value === null ? 'no data' : chart.format(value)}</span>
            </li>
          );
        })}
      </ul>
      <LineChart chart={chart} range={range} zone={zone} onPoint={setIndex} onZoom={onZoom} />
      {children}
      <figcaption className="text-xs text-soft">
        <span className="block">{summarise(chart, when)}</span>
        <span className="block text-faint">{chart.meaning}</span>
      </figcaption>
      <ChartTable chart={chart} when={when} zoneName={zone === 'utc' ? 'UTC' : 'local'} />
    </figure>
  );
};

const LineSample = ({ place }: { readonly place: number }) => {
  const look = lineLook(place);
  return (
    <svg aria-hidden="true" width="22" height="8" className={look.className}>
      <line
        x1="1"
        y1="4"
        x2="21"
        y2="4"
        stroke="currentColor"
        strokeWidth="2"
        strokeDasharray={look.dash.length === 0 ? undefined : look.dash.join(' ')}
      />
    </svg>
  );
};

type ChartTableProps = { readonly chart: Chart; readonly when: (seconds: number) => string; readonly zoneName: string };

/** Built only while it is open: it changes with every poll. */
const ChartTable = ({ chart, when, zoneName }: ChartTableProps) => {
  const [isOpen, setIsOpen] = useState(false);
  return (
    <details onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary className="w-fit rounded-sm text-xs text-soft underline-offset-4 select-none hover:underline">
        {chart.title} as a table
      </summary>
      {isOpen && (
        <div className="mt-2 max-h-64 overflow-y-auto rounded-lg border border-line">
          <Table
            label={chart.title}
            head={
              <>
                <Head>Time ({zoneName})</Head>
                {chart.lines.map((line) => (
                  <Head key={line.key} align="right">
                    {line.label}
                  </Head>
                ))}
              </>
            }
          >
            {tabulate(chart, TABLE_ROWS).map((row) => (
              <tr key={row.fromSeconds}>
                <RowHead>{when(row.fromSeconds)}</RowHead>
                {chart.lines.map((line, place) => (
                  <Cell key={line.key} align="right">
                    {row.values[place] == null ? (
                      <span className="text-faint">No data</span>
                    ) : (
                      chart.format(row.values[place])
                    )}
                  </Cell>
                ))}
              </tr>
            ))}
          </Table>
          <p className="px-4 py-2 text-xs text-faint">
            Rows are sorted newest first. A row that covers several intervals shows the{' '}
            {chart.isLowWorse ? 'lowest' : 'highest'} value.
          </p>
        </div>
      )}
    </details>
  );
};
