'use client';

import { useEffect, useRef } from 'react';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { formatClock, formatDate } from '../../lib/format';
import { useTheme } from '../../lib/theme';
import type { TimeZone } from '../../lib/time-zone';
import { useElementSize } from '../../lib/use-element-size';
import { useMediaQuery } from '../../lib/use-media-query';
import { type Chart, lonelyIndexes } from './chart-series';
import { lineLook } from './line-looks';

const HEIGHT = 168;
/** Charts with the same key show their crosshairs at the same time. */
const SYNC_KEY = 'quorate-metrics';

type LineChartProps = {
  readonly chart: Chart;
  /** Seconds since 1970: what the time axis spans. */
  readonly range: readonly [number, number];
  readonly zone: TimeZone;
  /** Told which point lies under the crosshair; null when none does. */
  readonly onPoint: (index: number | null) => void;
  /** Told the times that somebody has dragged over; absent: dragging does nothing. */
  readonly onZoom?: ((range: readonly [number, number]) => void) | undefined;
};

/** The drawing of a chart. Its words, figures and table stand around it: the canvas itself is hidden from screen readers. */
export const LineChart = ({ chart, range, zone, onPoint, onZoom }: LineChartProps) => {
  const [ref, size] = useElementSize();
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  // What the callbacks of the plot read; they outlive a render.
  const latest = useRef({ range, onPoint, onZoom });
  latest.current = { range, onPoint, onZoom };
  const theme = useTheme();
  const isDark = useMediaQuery('(prefers-color-scheme: dark)');
  const shape = `${chart.lines.map((line) => line.key).join(' ')} ${zone} ${theme} ${isDark}`;
  const width = size?.width ?? 0;

  // biome-ignore lint/correctness/useExhaustiveDependencies: a new plot only for another shape; data and width are set on the one there is
  useEffect(() => {
    if (!host.current || width === 0) return;
    const made = new uPlot(optionsOf({ chart, zone, width, latest, host: host.current }), dataOf(chart), host.current);
    plot.current = made;
    return () => {
      plot.current = null;
      made.destroy();
    };
  }, [shape, width === 0]);
  useEffect(() => plot.current?.setData(dataOf(chart)), [chart]);
  useEffect(() => {
    if (width > 0) plot.current?.setSize({ width, height: HEIGHT });
  }, [width]);

  return (
    <div ref={ref} aria-hidden className="h-[168px] min-w-0 overflow-hidden [&_.u-select]:bg-accent/20!">
      <div ref={host} />
    </div>
  );
};

const dataOf = (chart: Chart): uPlot.AlignedData => [[...chart.times], ...chart.lines.map((line) => [...line.values])];

type OptionsInput = {
  readonly chart: Chart;
  readonly zone: TimeZone;
  readonly width: number;
  readonly host: HTMLElement;
  readonly latest: { readonly current: Pick<LineChartProps, 'range' | 'onPoint' | 'onZoom'> };
};

const optionsOf = ({ chart, zone, width, host, latest }: OptionsInput): uPlot.Options => {
  const axis = {
    stroke: colourOf(host, 'text-faint'),
    font: '11px system-ui, sans-serif',
    ticks: { show: false },
  } as const;
  const grid = { stroke: colourOf(host, 'text-line'), width: 1 };
  return {
    width,
    height: HEIGHT,
    padding: [8, 10, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      drag: { x: latest.current.onZoom !== undefined, y: false, setScale: false },
      sync: { key: SYNC_KEY, filters: { pub: (type) => type === 'mousemove' } },
      points: { size: 7 },
    },
    tzDate: (seconds) =>
      zone === 'utc' ? uPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC') : new Date(seconds * 1000),
    scales: {
      x: { time: true, range: () => [latest.current.range[0], latest.current.range[1]] },
      y: { range: (_, __, max) => [0, niceMax(max, chart.leastTop)] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        space: 80,
        size: 26,
        values: (_, times) => times.map((time) => tickOf(time * 1000, zone)),
      },
      {
        ...axis,
        grid,
        size: 62,
        space: 34,
        ...(chart.steps ? { incrs: [...chart.steps] } : {}),
        values: (_, values) => values.map((value) => chart.format(value)),
      },
    ],
    series: [
      {},
      ...chart.lines.map((line, index): uPlot.Series => {
        const look = lineLook(index);
        const stroke = colourOf(host, look.className);
        return {
          label: line.label,
          stroke,
          width: 1.75,
          dash: [...look.dash],
          spanGaps: false,
          points: {
            show: true,
            size: 4,
            fill: stroke,
            filter: (plot, place) => lonelyIndexes([...(plot.data[place] ?? [])]),
          },
        };
      }),
    ],
    hooks: {
      setCursor: [(plot) => latest.current.onPoint(plot.cursor.idx ?? null)],
      setSelect: [(plot) => zoom(plot, latest.current.onZoom)],
    },
  };
};

/** Fewer pixels than this were a click. */
const LEAST_DRAG = 6;

const zoom = (plot: uPlot, onZoom: LineChartProps['onZoom']): void => {
  const { left, width } = plot.select;
  plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  if (width >= LEAST_DRAG) onZoom?.([plot.posToVal(left, 'x'), plot.posToVal(left + width, 'x')]);
};

/** The time of day; at midnight the day. */
const tickOf = (atMs: number, zone: TimeZone): string => {
  const time = formatClock(atMs, zone).slice(0, 5);
  return time === '00:00' ? formatDate(atMs, zone).slice(5) : time;
};

/** Headroom above the highest value, and never an axis without height. */
const niceMax = (max: number | null, least: number): number => Math.max(least, (max ?? 0) * 1.15);

/** A colour of the palette as it is in the present theme. Asked of an element, because a canvas does not know the names. */
const colourOf = (host: HTMLElement, className: string): string => {
  const probe = document.createElement('span');
  probe.className = className;
  host.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
};
