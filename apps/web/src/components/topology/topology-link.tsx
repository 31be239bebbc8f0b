import type { Link } from '@quorate/core/cluster/links';
import { labelPoint, type Point } from './topology-layout';

/** A Raft link as it is drawn. */
export type DrawnLink = {
  readonly fromId: string;
  readonly toId: string;
  /** `off`: nothing is to be said of it, because one end is down. */
  readonly state: Link['state'] | 'off';
  /** What is written on a link that is up; null for nothing. */
  readonly label: string | null;
};

type Look = {
  readonly line: string;
  readonly width: number;
  readonly dash?: string;
  readonly words: string | null;
  readonly text: string;
  readonly pill: string;
};

/** The state of a link is its kind of line and a word; the colour only underlines it. */
const looks = {
  up: { line: 'stroke-accent-line', width: 1.75, words: null, text: 'fill-soft', pill: 'fill-surface stroke-line' },
  'one-way': {
    line: 'stroke-warning',
    width: 2,
    dash: '10 5',
    words: 'one-way',
    text: 'fill-warning',
    pill: 'fill-warning-soft stroke-warning',
  },
  cut: {
    line: 'stroke-critical',
    width: 2.5,
    dash: '3 7',
    words: 'down',
    text: 'fill-critical',
    pill: 'fill-critical-soft stroke-critical',
  },
  unknown: {
    line: 'stroke-field',
    width: 1.25,
    dash: '1 5',
    words: 'unknown',
    text: 'fill-soft',
    pill: 'fill-surface stroke-line',
  },
  off: { line: 'stroke-line', width: 1, dash: '2 6', words: null, text: 'fill-soft', pill: 'fill-surface stroke-line' },
} as const satisfies Record<DrawnLink['state'], Look>;

type LinkProps = { readonly link: DrawnLink; readonly from: Point; readonly to: Point };

/** The line, and a wide invisible one over it for the pointer where it can be pressed. */
export const TopologyLine = ({
  link,
  from,
  to,
  onPress,
}: LinkProps & { readonly onPress?: (() => void) | undefined }) => {
  const look: Look = looks[link.state];
  const ends = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the same is a switch in the list beside the drawing
    <g onClick={onPress} className={onPress ? 'group cursor-pointer' : undefined}>
      {onPress && <line {...ends} strokeWidth="22" className="stroke-transparent group-hover:stroke-accent-soft" />}
      <line
        {...ends}
        strokeWidth={look.width}
        strokeDasharray={look.dash}
        strokeLinecap="round"
        className={look.line}
      />
    </g>
  );
};

/** The words in the middle of a link: its round trip, or what is wrong with it. */
export const TopologyLabel = ({ link, from, to, share }: LinkProps & { readonly share: number }) => {
  const look: Look = looks[link.state];
  const words = look.words ?? link.label;
  if (words === null) return null;
  const { x, y } = labelPoint(from, to, share);
  const isCut = link.state === 'cut';
  const width = words.length * 6 + (isCut ? 34 : 18);
  return (
    <g transform={`translate(${x} ${y})`} pointerEvents="none">
      <rect x={-width / 2} y="-10" width={width} height="20" rx="10" className={look.pill} />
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
        className={`text-[11px] tabular-nums select-none ${isCut ? 'font-semibold' : ''} ${look.text}`}
      >
        {words}
      </text>
    </g>
  );
};
