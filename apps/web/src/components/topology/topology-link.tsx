// The lines and labels of the links in the topology diagram.

import type { Link } from '@quorate/core/cluster/links';
import { labelPoint, type Point } from './topology-layout';

/** A Raft link between two replicas in the diagram. */
export type DrawnLink = {
  readonly fromId: string;
  readonly toId: string;
  /** `off` means that the link's state is irrelevant, because one of its ends is down. */
  readonly state: Link['state'] | 'off';
  /** The label for a link that is up, or null for no label. */
  readonly label: string | null;
};

type LinkStyle = {
  readonly line: string;
  readonly width: number;
  readonly dash?: string;
  readonly label: string | null;
  readonly text: string;
  readonly pill: string;
};

/** Each state has its own line pattern and label, so that it is not conveyed by color alone. */
const LINK_STYLES = {
  up: { line: 'stroke-accent-line', width: 1.75, label: null, text: 'fill-soft', pill: 'fill-surface stroke-line' },
  'one-way': {
    line: 'stroke-warning',
    width: 2,
    dash: '10 5',
    label: 'one-way',
    text: 'fill-warning',
    pill: 'fill-warning-soft stroke-warning',
  },
  cut: {
    line: 'stroke-critical',
    width: 2.5,
    dash: '3 7',
    label: 'down',
    text: 'fill-critical',
    pill: 'fill-critical-soft stroke-critical',
  },
  unknown: {
    line: 'stroke-field',
    width: 1.25,
    dash: '1 5',
    label: 'unknown',
    text: 'fill-soft',
    pill: 'fill-surface stroke-line',
  },
  off: { line: 'stroke-line', width: 1, dash: '2 6', label: null, text: 'fill-soft', pill: 'fill-surface stroke-line' },
} as const satisfies Record<DrawnLink['state'], LinkStyle>;

type LinkProps = { readonly link: DrawnLink; readonly from: Point; readonly to: Point };

export const TopologyLine = ({ link, from, to }: LinkProps) => {
  const style: LinkStyle = LINK_STYLES[link.state];
  return (
    <line
      x1={from.x}
      y1={from.y}
      x2={to.x}
      y2={to.y}
      strokeWidth={style.width}
      strokeDasharray={style.dash}
      strokeLinecap="round"
      className={style.line}
    />
  );
};

/** The label of a link, which shows its round-trip time or its problem. */
export const TopologyLabel = ({ link, from, to, fraction }: LinkProps & { readonly fraction: number }) => {
  const style: LinkStyle = LINK_STYLES[link.state];
  const label = style.label ?? link.label;
  if (label === null) return null;
  const { x, y } = labelPoint(from, to, fraction);
  const isCut = link.state === 'cut';
  const width = label.length * 6 + (isCut ? 34 : 18);
  return (
    <g transform={`translate(${x} ${y})`} pointerEvents="none">
      <rect x={-width / 2} y="-10" width={width} height="20" rx="10" className={style.pill} />
      {isCut && (
        <path
          d="M-3.5-3.5l7 7M3.5-3.5l-7 7"
          transform={`translate(${-width / 2 + 12} 0)`}
          strokeWidth="2.25"
          strokeLinecap="round"
          className="stroke-critical"
        />
      )}
      <text
        x={isCut ? 7 : 0}
        y="4"
        textAnchor="middle"
        className={`text-[11px] tabular-nums select-none ${isCut ? 'font-semibold' : ''} ${style.text}`}
      >
        {label}
      </text>
    </g>
  );
};
