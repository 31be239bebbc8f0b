'use client';

import { EVENT_STYLES } from '../../../components/event-styles';
import { formatClock, formatDate, formatRawAmounts, formatTimestamp } from '../../../lib/format';
import type { TimeZone } from '../../../lib/time-zone';
import { useElementSize } from '../../../lib/use-element-size';
import { BAND_STYLES } from './band-styles';
import { computeTicks, groupMarks, type Lane, type Mark, type Range } from './plan-timeline';

const LANE_HEIGHT = 44;
const AXIS_HEIGHT = 24;
const TICK_SPACE = 110;
/** The minimum width of a band in pixels, so that a leadership period of a few seconds stays visible. */
const MIN_BAND_WIDTH = 2;
const DAY_MS = 86_400_000;
const MARK_SIZE = 12;
/** The diameter of the circle around an icon, and a small gap. */
const MARK_SPACING = MARK_SIZE + 6;

type TimelineDrawingProps = { readonly lanes: readonly Lane[]; readonly range: Range; readonly zone: TimeZone };

/**
 * Draws the timeline as SVG, with one lane per replica. It is hidden from screen readers, because the tables below it
 * have the same content.
 */
export const TimelineDrawing = ({ lanes, range, zone }: TimelineDrawingProps) => {
  const [ref, size] = useElementSize();
  const width = size?.width ?? 0;
  const x = (ms: number): number => ((ms - range.fromMs) / (range.toMs - range.fromMs)) * width;
  const getMarkX = (ms: number): number => Math.min(Math.max(x(ms) - MARK_SIZE / 2, 0), width - MARK_SIZE);
  const height = lanes.length * LANE_HEIGHT + AXIS_HEIGHT;
  const offsetMs = zone === 'utc' ? 0 : -new Date(range.toMs).getTimezoneOffset() * 60_000;
  const ticks = width === 0 ? [] : computeTicks(range, Math.max(1, Math.floor(width / TICK_SPACE)), offsetMs);
  const isLong = range.toMs - range.fromMs > 2 * DAY_MS;
  return (
    <div ref={ref} aria-hidden="true" className="min-w-0 overflow-hidden">
      {width > 0 && (
        <svg width={width} height={height} className="block">
          <title>Membership and leadership over time</title>
          {ticks.map((tickMs) => (
            <g key={tickMs}>
              <line x1={x(tickMs)} x2={x(tickMs)} y1={0} y2={height - AXIS_HEIGHT} className="stroke-line" />
              <text
                x={x(tickMs)}
                y={height - 7}
                textAnchor={x(tickMs) < 30 ? 'start' : x(tickMs) > width - 30 ? 'end' : 'middle'}
                className="fill-faint text-[11px] tabular-nums"
              >
                {isLong ? formatDate(tickMs, zone).slice(5) : formatClock(tickMs, zone).slice(0, 5)}
              </text>
            </g>
          ))}
          {lanes.map((lane, index) => (
            <g key={lane.name} transform={`translate(0 ${index * LANE_HEIGHT})`}>
              <line x1={0} x2={width} y1={LANE_HEIGHT} y2={LANE_HEIGHT} className="stroke-line" />
              <text x={4} y={13} className="fill-ink text-xs font-medium">
                {lane.name}
              </text>
              {lane.bands.map((band) => {
                const style = BAND_STYLES[band.role];
                const left = x(band.fromMs);
                return (
                  <rect
                    key={`${band.role} ${band.fromMs}`}
                    x={left}
                    y={LANE_HEIGHT - 5 - style.height}
                    width={Math.max(MIN_BAND_WIDTH, x(band.toMs) - left)}
                    height={style.height}
                    rx={2}
                    strokeDasharray={style.dash}
                    className={style.className}
                  >
                    <title>{`${lane.name}: ${style.label.toLowerCase()}, ${formatTimestamp(band.fromMs, zone)} to ${formatTimestamp(band.toMs, zone)}`}</title>
                  </rect>
                );
              })}
              {groupMarks(lane.marks, getMarkX, MARK_SPACING).map((group) => (
                <MarkIcon key={group.x} {...group} name={lane.name} zone={zone} />
              ))}
            </g>
          ))}
        </svg>
      )}
    </div>
  );
};

type MarkIconProps = {
  readonly x: number;
  readonly marks: readonly Mark[];
  readonly name: string;
  readonly zone: TimeZone;
};

/** Draws the icon of one event, or the number of events if there are several. The tooltip lists all of them. */
const MarkIcon = ({ x, marks, name, zone }: MarkIconProps) => {
  const lines = marks.map(({ atMs, type, detail }) => {
    const { before = '', after } = EVENT_STYLES[type];
    return `${formatTimestamp(atMs, zone)}: ${before} ${name} ${after}. ${formatRawAmounts(detail)}`;
  });
  const only = marks.length === 1 ? marks[0] : undefined;
  const Icon = only && EVENT_STYLES[only.type].icon;
  const center = MARK_SIZE / 2;
  return (
    <g transform={`translate(${x} ${LANE_HEIGHT - 21})`}>
      <title>{lines.join('\n')}</title>
      <circle cx={center} cy={center} r={center + 2} className="fill-surface stroke-field" />
      {Icon ? (
        <Icon width={MARK_SIZE} height={MARK_SIZE} className="text-ink" />
      ) : (
        <text x={center} y={center} textAnchor="middle" dominantBaseline="central" fontSize={10} className="fill-ink">
          {marks.length > 9 ? '9+' : marks.length}
        </text>
      )}
    </g>
  );
};
