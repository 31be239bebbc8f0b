import { useEffect, useRef } from 'react';
import uPlot from 'uplot';
import { formatClock, formatDate } from '../../lib/format';
import { useTheme } from '../../lib/theme';
import type { TimeZone } from '../../lib/time-zone';
import { useElementSize } from '../../lib/use-element-size';
import { useMediaQuery } from '../../lib/use-media-query';
import { type Chart, findIsolatedIndexes } from './chart-series';
import { getLineStyle } from './line-styles';
import { MARK_KINDS, type Mark } from './marks';

const HEIGHT = 168;
/** Charts with the same key show their crosshairs at the same time. */
const SYNC_KEY = 'quorate-metrics';

type LineChartProps = {
  readonly chart: Chart;
  /** The range of the time axis, in Unix seconds. */
  readonly range: readonly [number, number];
  readonly zone: TimeZone;
  readonly marks: readonly Mark[] | undefined;
  /** Called with the index of the point under the crosshair, or null if there is none. */
  readonly onPoint: (index: number | null) => void;
  /** Called with the time range that the user has dragged across. */
  readonly onZoom: (range: readonly [number, number]) => void;
};

/**
 * Draws a chart with uPlot. The canvas is hidden from screen readers, because `ChartFigure` provides the same data as
 * text and as a table.
 */
export const LineChart = ({ chart, range, zone, marks, onPoint, onZoom }: LineChartProps) => {
  const [ref, size] = useElementSize();
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  // The plot's callbacks outlive a render, so they read the current props from this ref.
  const latest = useRef({ range, marks, onPoint, onZoom });
  latest.current = { range, marks, onPoint, onZoom };
  const theme = useTheme();
  const isDark = useMediaQuery('(prefers-color-scheme: dark)');
  const plotKey = `${chart.lines.map((line) => `${line.key} ${Boolean(line.peaks)}`).join(' ')} ${zone} ${theme} ${isDark}`;
  const width = size?.width ?? 0;

  // biome-ignore lint/correctness/useExhaustiveDependencies: other effects update the data and width
  useEffect(() => {
    if (!container.current || width === 0) return;
    const newPlot = new uPlot(
      buildPlotOptions({ chart, zone, width, latest, container: container.current }),
      toPlotData(chart),
      container.current,
    );
    plot.current = newPlot;
    return () => {
      plot.current = null;
      newPlot.destroy();
    };
  }, [plotKey, width === 0]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: new marks require a redraw
  useEffect(() => plot.current?.setData(toPlotData(chart)), [chart.lines, marks]);
  useEffect(() => {
    if (width > 0) plot.current?.setSize({ width, height: HEIGHT });
  }, [width]);

  return (
    <div ref={ref} aria-hidden className="h-[168px] min-w-0 overflow-hidden [&_.u-select]:bg-accent/20!">
      <div ref={container} />
    </div>
  );
};

const toPlotData = (chart: Chart): uPlot.AlignedData => [
  [...chart.times],
  ...chart.lines.map((line) => [...line.values]),
  ...chart.lines.flatMap((line) => (line.peaks ? [[...line.peaks]] : [])),
];

type OptionsInput = {
  readonly chart: Chart;
  readonly zone: TimeZone;
  readonly width: number;
  readonly container: HTMLElement;
  readonly latest: { readonly current: Pick<LineChartProps, 'range' | 'marks' | 'onPoint' | 'onZoom'> };
};

const buildPlotOptions = ({ chart, zone, width, container, latest }: OptionsInput): uPlot.Options => {
  const axis = {
    stroke: resolveColor(container, 'text-faint'),
    font: `11px ${getComputedStyle(container).fontFamily}`,
    ticks: { show: false },
  } as const;
  const grid = { stroke: resolveColor(container, 'text-line'), width: 1 };
  return {
    width,
    height: HEIGHT,
    // The right padding holds half of a time label that is centered on the end of the axis.
    padding: [14, 20, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      drag: { x: true, y: false, setScale: false },
      sync: { key: SYNC_KEY, filters: { pub: (type) => type === 'mousemove' } },
      points: { size: 7 },
    },
    tzDate: (seconds) =>
      zone === 'utc' ? uPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC') : new Date(seconds * 1000),
    scales: {
      x: { time: true, range: () => [latest.current.range[0], latest.current.range[1]] },
      y: { range: (_, __, max) => [0, getAxisMax(max, chart.minAxisMax)] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        space: 80,
        size: 26,
        values: (_, times) => times.map((time) => formatTimeTick(time * 1000, zone)),
      },
      {
        ...axis,
        grid,
        size: 70,
        space: 28,
        ...(chart.steps ? { incrs: [...chart.steps] } : {}),
        values: (_, values) => values.map((value) => chart.format(value)),
      },
    ],
    series: buildSeries(chart, container),
    hooks: {
      draw: [(plot) => drawMarks(plot, latest.current.marks ?? [])],
      setCursor: [(plot) => latest.current.onPoint(plot.cursor.idx ?? null)],
      setSelect: [(plot) => handleZoom(plot, latest.current.onZoom)],
    },
  };
};

/** Returns the series in the order of `toPlotData`: a line for each value, and then a shaded area for each maximum. */
const buildSeries = ({ lines }: Chart, container: HTMLElement): uPlot.Series[] => {
  const values = lines.map((line, index): uPlot.Series => {
    const style = getLineStyle(index);
    const stroke = resolveColor(container, style.className);
    const filter: uPlot.Series.Points.Filter = (plot, seriesIndex) =>
      findIsolatedIndexes([...(plot.data[seriesIndex] ?? [])]);
    const points = { show: true, size: 4, fill: stroke, filter };
    return { label: line.label, stroke, width: 1.75, dash: [...style.dash], spanGaps: false, points };
  });
  const peaks = lines.flatMap((line, index): uPlot.Series[] => {
    if (!line.peaks) return [];
    const color = resolveColor(container, getLineStyle(index).className);
    return [{ fill: color, width: 0, alpha: 0.18, spanGaps: false, points: { show: false } }];
  });
  return [{}, ...values, ...peaks];
};

/** The distance in CSS pixels below which a mark gets no letter, because it would overlap the previous one. */
const MARK_SPACING = 14;

/** Draws a dotted vertical line for each mark, with the first letter of its kind above the plot. */
const drawMarks = (plot: uPlot, marks: readonly Mark[]): void => {
  const { ctx, bbox } = plot;
  const scale = uPlot.pxRatio;
  const colors = new Map<string, string>();
  let lastLetterX = Number.POSITIVE_INFINITY;
  ctx.save();
  ctx.font = `bold ${10 * scale}px system-ui, sans-serif`;
  ctx.textAlign = 'center';
  ctx.textBaseline = 'bottom';
  ctx.lineWidth = scale;
  ctx.setLineDash([2 * scale, 3 * scale]);
  for (const { atMs, kind } of marks) {
    const x = Math.round(plot.valToPos(atMs / 1000, 'x', true));
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    const { label, className } = MARK_KINDS[kind];
    const color = colors.get(kind) ?? resolveColor(plot.root, className);
    colors.set(kind, color);
    ctx.strokeStyle = color;
    ctx.fillStyle = color;
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    if (Math.abs(lastLetterX - x) < MARK_SPACING * scale) continue;
    ctx.fillText(label.slice(0, 1), x, bbox.top - scale);
    lastLetterX = x;
  }
  ctx.restore();
};

/** A drag of fewer pixels counts as a click. */
const MIN_DRAG_PIXELS = 6;

const handleZoom = (plot: uPlot, onZoom: LineChartProps['onZoom']): void => {
  const { left, width } = plot.select;
  plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  if (width >= MIN_DRAG_PIXELS) onZoom([plot.posToVal(left, 'x'), plot.posToVal(left + width, 'x')]);
};

/** Formats a tick on the time axis as the time of day, or as the date at midnight. */
const formatTimeTick = (atMs: number, zone: TimeZone): string => {
  const time = formatClock(atMs, zone).slice(0, 5);
  return time === '00:00' ? formatDate(atMs, zone).slice(5) : time;
};

/** Returns the top of the value axis, which leaves 15% of headroom and is at least `minimum`. */
const getAxisMax = (max: number | null, minimum: number): number => Math.max(minimum, (max ?? 0) * 1.15);

/**
 * Resolves a CSS color class in the current theme. A canvas cannot use classes, so the color is read from a temporary
 * element.
 */
const resolveColor = (container: HTMLElement, className: string): string => {
  const probe = document.createElement('span');
  probe.className = className;
  container.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
};
