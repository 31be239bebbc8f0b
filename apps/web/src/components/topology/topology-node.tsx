import { Crown, X } from 'lucide-react';
import { NODE, type Placed } from './topology-layout';

const RING_RADIUS = 12;
const RING_LENGTH = 2 * Math.PI * RING_RADIUS;
/** Where the text begins, and about how wide a letter of a name is. */
const TEXT_X = 50;
const LETTER_WIDTH = 7.4;
const CAPTION_LETTER_WIDTH = 5.6;

/** Letters of a name that a node of this width has room for. */
export const lettersIn = (width: number): number => Math.floor((width - TEXT_X - 8) / LETTER_WIDTH);

/** A replica as it is drawn. */
export type DrawnNode = {
  readonly id: string;
  readonly label: string;
  /** One short line below the name. */
  readonly caption: string;
  readonly look: 'leader' | 'voter' | 'learner' | 'stalled' | 'down';
  /** 0..100 of the data that a learner has; null where that is not known or not asked. */
  readonly percent: number | null;
  /** It is not there yet: only thought of. */
  readonly isGhost?: boolean;
  /** It is up, but cannot serve. */
  readonly isMuted?: boolean;
};

type TopologyNodeViewProps = {
  readonly placed: Placed<DrawnNode>;
  /** As it fits. */
  readonly name: string;
  readonly width: number;
  readonly onPress?: (() => void) | undefined;
};

/** One replica: a card with a glyph for its role, its name and its state. Pressing is for the pointer; the keyboard has the list beside the drawing. */
export const TopologyNodeView = ({ placed: { node, x, y }, name, width, onPress }: TopologyNodeViewProps) => (
  // biome-ignore lint/a11y/noStaticElementInteractions: the same is a switch or a link in the list beside the drawing
  <g
    transform={`translate(${x - width / 2} ${y - NODE.height / 2})`}
    onClick={onPress}
    className={onPress ? 'group cursor-pointer' : undefined}
  >
    <rect
      width={width}
      height={NODE.height}
      rx="10"
      strokeWidth={node.look === 'leader' ? 1.75 : 1}
      strokeDasharray={node.look === 'down' || node.isGhost ? '4 4' : undefined}
      className={`${node.isMuted ? 'fill-warning-soft' : 'fill-surface'} ${frameOf(node)} group-hover:stroke-2`}
    />
    <g transform={`translate(27 ${NODE.height / 2})`}>
      <Glyph node={node} />
    </g>
    <text x={TEXT_X} y="23" className="fill-ink text-[13px] font-semibold select-none">
      {name}
    </text>
    <text
      x={TEXT_X}
      y="40"
      className={`text-[11px] tabular-nums select-none ${node.look === 'down' ? 'fill-critical' : node.isMuted ? 'fill-warning' : 'fill-soft'}`}
    >
      {fitCaption(node.caption, Math.floor((width - TEXT_X - 6) / CAPTION_LETTER_WIDTH))}
    </text>
  </g>
);

const frameOf = (node: DrawnNode): string => {
  if (node.look === 'down') return 'stroke-critical';
  if (node.isMuted) return 'stroke-warning';
  if (node.look === 'leader') return 'stroke-accent';
  return node.look === 'voter' ? 'stroke-field' : 'stroke-info-line';
};

const Glyph = ({ node }: { readonly node: DrawnNode }) => {
  if (node.look === 'down') {
    return (
      <>
        <circle r="15" className="fill-critical-soft" />
        <X x={-8} y={-8} width={16} height={16} className="text-critical" />
      </>
    );
  }
  if (node.look === 'learner' || node.look === 'stalled')
    return <ProgressRing percent={node.percent} isStalled={node.look === 'stalled'} />;
  if (node.look === 'leader') {
    return (
      <>
        <circle r="15" className="fill-accent" />
        <Crown x={-8} y={-8.5} width={16} height={16} className="text-on-accent" />
      </>
    );
  }
  return (
    <>
      <circle r="15" className="fill-accent-soft" />
      <circle r="4.5" className="fill-accent" />
    </>
  );
};

/** How much of the log a learner has: drawn from the top, clockwise. */
const ProgressRing = ({ percent, isStalled }: { readonly percent: number | null; readonly isStalled: boolean }) => (
  <g fill="none" strokeWidth="4" transform="rotate(-90)">
    <circle r={RING_RADIUS} className="stroke-line" />
    <circle
      r={RING_RADIUS}
      strokeLinecap="round"
      strokeDasharray={`${((percent ?? 0) / 100) * RING_LENGTH} ${RING_LENGTH}`}
      className={`transition-[stroke-dasharray] duration-500 ${isStalled ? 'stroke-warning' : 'stroke-info'}`}
    />
  </g>
);

const clip = (name: string, length: number): string => (name.length <= length ? name : `${name.slice(0, length - 1)}…`);

/** What stands behind the last comma is the first to go. */
const fitCaption = (caption: string, length: number): string =>
  caption.length <= length ? caption : clip(caption.split(', ')[0] ?? '', length);
