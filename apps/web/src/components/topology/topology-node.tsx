// The box that represents a replica in the topology diagram.

import { Crown, X } from 'lucide-react';
import { NODE, type Placed } from './topology-layout';

const RING_RADIUS = 12;
const RING_LENGTH = 2 * Math.PI * RING_RADIUS;
/** The horizontal offset of the text and the approximate character widths, in pixels. */
const TEXT_X = 50;
const LETTER_WIDTH = 7.4;
const CAPTION_LETTER_WIDTH = 5.6;

/** Returns how many characters of a name fit into a box of the given width. */
export const maxNameLength = (width: number): number => Math.floor((width - TEXT_X - 8) / LETTER_WIDTH);

/** A replica in the diagram. */
export type DrawnNode = {
  readonly id: string;
  readonly label: string;
  /** A short line below the name. */
  readonly caption: string;
  readonly variant: 'leader' | 'voter' | 'learner' | 'stalled' | 'down';
  /** A learner's replication progress from 0 to 100, or null if it is unknown or does not apply. */
  readonly percent: number | null;
};

type TopologyNodeViewProps = {
  readonly placed: Placed<DrawnNode>;
  /** The name, shortened to fit. */
  readonly name: string;
  readonly width: number;
  readonly onPress: () => void;
};

/**
 * Draws a replica with an icon for its role, its name and its state. Only pointers can activate it. Keyboard users use
 * the list next to the diagram.
 */
export const TopologyNodeView = ({ placed: { node, x, y }, name, width, onPress }: TopologyNodeViewProps) => (
  // biome-ignore lint/a11y/noStaticElementInteractions: the list next to the diagram has an equivalent control
  <g
    transform={`translate(${x - width / 2} ${y - NODE.height / 2})`}
    onClick={onPress}
    className="group cursor-pointer"
  >
    <rect
      width={width}
      height={NODE.height}
      rx="10"
      strokeWidth={node.variant === 'leader' ? 1.75 : 1}
      strokeDasharray={node.variant === 'down' ? '4 4' : undefined}
      className={`fill-surface ${getBorderClass(node)} group-hover:stroke-2`}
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
      className={`text-[11px] tabular-nums select-none ${node.variant === 'down' ? 'fill-critical' : 'fill-soft'}`}
    >
      {fitCaption(node.caption, Math.floor((width - TEXT_X - 6) / CAPTION_LETTER_WIDTH))}
    </text>
  </g>
);

const getBorderClass = (node: DrawnNode): string => {
  if (node.variant === 'down') return 'stroke-critical';
  if (node.variant === 'leader') return 'stroke-accent';
  return node.variant === 'voter' ? 'stroke-field' : 'stroke-info-line';
};

const Glyph = ({ node }: { readonly node: DrawnNode }) => {
  if (node.variant === 'down') {
    return (
      <>
        <circle r="15" className="fill-critical-soft" />
        <X x={-8} y={-8} width={16} height={16} className="text-critical" />
      </>
    );
  }
  if (node.variant === 'learner' || node.variant === 'stalled')
    return <ProgressRing percent={node.percent} isStalled={node.variant === 'stalled'} />;
  if (node.variant === 'leader') {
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

/** Shows a learner's replication progress as a ring that fills clockwise from the top. */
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

const truncate = (name: string, length: number): string =>
  name.length <= length ? name : `${name.slice(0, length - 1)}…`;

/** Shortens a caption that is too long, first by dropping everything after its first comma. */
const fitCaption = (caption: string, length: number): string =>
  caption.length <= length ? caption : truncate(caption.split(', ')[0] ?? '', length);
