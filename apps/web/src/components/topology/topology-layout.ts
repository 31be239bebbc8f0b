import { sharedLength } from '@quorate/core/browse/key-order';

/**
 * Where replicas and the links between them are drawn. Pure: pixels in, pixels out.
 *
 * Wide drawings put replicas on an ellipse, narrow ones in a zigzag or in rows of two. The order is that of the caller, so nothing moves when the
 * leader changes.
 */
export const NODE = { width: 164, height: 56 } as const;
/** Below this width two replicas no longer fit beside a third. */
const NARROW_BELOW = 540;
/** Two replicas side by side on the narrowest screen, and six or more on an ellipse. */
const NARROW_NODE_WIDTH = 136;
const MANY = 6;
/** So many stand in a zigzag where it is narrow: room for what is written on each link. */
const ZIGZAG_UP_TO = 3;
const MARGIN = 6;
const ROW_GAP = 48;
const ZIGZAG_GAP = 26;

export type Placed<Node> = { readonly node: Node; readonly x: number; readonly y: number };
export type Placement<Node> = {
  readonly width: number;
  readonly height: number;
  readonly nodeWidth: number;
  readonly nodes: readonly Placed<Node>[];
  /** True where what is written on links would lie on other links or nodes: then only what is wrong is written. */
  readonly isCrowded: boolean;
};

/** Places up to about nine nodes in a drawing of this width and at least the height they need. x and y are centres. */
export const placeNodes = <Node>(
  nodes: readonly Node[],
  available: { readonly width: number; readonly height: number },
): Placement<Node> => {
  const { width } = available;
  const isNarrow = isNarrowFor(nodes.length, width);
  const isZigzag = isNarrow && nodes.length <= ZIGZAG_UP_TO;
  const height = Math.max(available.height, requiredHeight(nodes.length, width));
  const place = isZigzag ? placeInZigzag : isNarrow ? placeInRows : placeOnEllipse;
  const nodeWidth = isNarrow || nodes.length >= MANY ? NARROW_NODE_WIDTH : NODE.width;
  const points = place({ count: nodes.length, width, height, nodeWidth });
  const placed = nodes.flatMap((node, index) => {
    const point = points[index];
    return point ? [{ node, x: round(point.x), y: round(point.y) }] : [];
  });
  return { width, height, nodeWidth, nodes: placed, isCrowded: isNarrow ? !isZigzag : nodes.length >= MANY };
};

/** The height that so many nodes need in a drawing of this width. */
export const requiredHeight = (count: number, width: number): number => {
  if (width < NARROW_BELOW && count <= ZIGZAG_UP_TO)
    return count * (NODE.height + ZIGZAG_GAP) - ZIGZAG_GAP + 2 * MARGIN;
  if (isNarrowFor(count, width))
    return Math.ceil(count / 2) * (NODE.height + ROW_GAP) - (count > 1 ? ROW_GAP : 0) + 2 * MARGIN;
  if (count <= 2) return 150;
  if (count <= 4) return 250;
  return count < MANY ? 320 : 420;
};

/** Many need more room for an ellipse. */
const isNarrowFor = (count: number, width: number): boolean => width < NARROW_BELOW || (count > 7 && width < 760);

export type Point = { readonly x: number; readonly y: number };
type Frame = { readonly count: number; readonly width: number; readonly height: number; readonly nodeWidth: number };

const placeOnEllipse = ({ count, width, height, nodeWidth }: Frame): Point[] => {
  const centre = { x: width / 2, y: height / 2 };
  if (count === 1) return [centre];
  // A large panel does not pull its members apart for ever.
  const radiusX = Math.min((width - nodeWidth) / 2 - MARGIN, 360);
  const radiusY = Math.min((height - NODE.height) / 2 - MARGIN, 180);
  // Odd counts have one member on top; even ones stand symmetrically, two of them side by side. Counter-clockwise: the second is on the left.
  const start = count === 2 ? Math.PI : count % 2 === 1 ? -Math.PI / 2 : -Math.PI / 2 - Math.PI / count;
  // The lowest member of an odd ring stands higher than the radius: move the ring down to the middle of the drawing.
  const shiftY = count % 2 === 1 ? (radiusY * (1 - Math.cos(Math.PI / count))) / 2 : 0;
  return Array.from({ length: count }, (_, index) => {
    const angle = start - (index * 2 * Math.PI) / count;
    return { x: centre.x + radiusX * Math.cos(angle), y: centre.y + shiftY + radiusY * Math.sin(angle) };
  });
};

const placeInZigzag = ({ count, width, height, nodeWidth }: Frame): Point[] => {
  const pitch = NODE.height + ZIGZAG_GAP;
  const top = (height - requiredHeight(count, width)) / 2 + MARGIN + NODE.height / 2;
  if (count === 1) return [{ x: width / 2, y: height / 2 }];
  return Array.from({ length: count }, (_, index) => ({
    x: width / 2 + (index % 2 === 0 ? -1 : 1) * ((width - nodeWidth) / 2 - 1),
    y: top + index * pitch,
  }));
};

const placeInRows = ({ count, width, height, nodeWidth }: Frame): Point[] => {
  const pitch = NODE.height + ROW_GAP;
  const hasTop = count % 2 === 1;
  const top = (height - requiredHeight(count, width)) / 2 + MARGIN + NODE.height / 2;
  return Array.from({ length: count }, (_, index) => {
    if (hasTop && index === 0) return { x: width / 2, y: top };
    const place = hasTop ? index + 1 : index;
    const side = place % 2 === 0 ? -1 : 1;
    return { x: width / 2 + side * ((width - nodeWidth) / 2 - 1), y: top + Math.floor(place / 2) * pitch };
  });
};

/** Where the words of a link stand. Off the middle for lines that cross in it, so that no two are written on each other. */
export const labelPoint = (from: Point, to: Point, share = 0.5): Point => ({
  x: round(from.x + (to.x - from.x) * share),
  y: round(from.y + (to.y - from.y) * share),
});

const round = (value: number): number => Math.round(value * 10) / 10;

/** Names that fit into so many letters and can still be told apart: without the domain that all share, and from where each begins to differ from others. */
export const shortNames = (names: readonly string[], letters: number): readonly string[] => {
  const domain = names.length < 2 ? '' : (names[0]?.slice(sharedDomainAt(names)) ?? '');
  const bare = names.map((name) => (name.length <= letters ? name : name.slice(0, name.length - domain.length)));
  return bare.map((name, at) => {
    if (name.length <= letters) return name;
    const alike = Math.max(0, ...bare.map((other, index) => (index === at ? 0 : sharedLength(name, other))));
    if (alike < letters - 1) return `${name.slice(0, letters - 1)}…`;
    return name.length - alike < letters
      ? `…${name.slice(1 - letters)}`
      : `…${name.slice(alike, alike + letters - 2)}…`;
  });
};

/** Where in the first name the longest end of whole labels begins that all have. */
const sharedDomainAt = ([first = '', ...others]: readonly string[]): number => {
  for (let at = first.indexOf('.'); at > 0; at = first.indexOf('.', at + 1)) {
    const end = first.slice(at);
    if (others.every((name) => name.length > end.length && name.endsWith(end))) return at;
  }
  return first.length;
};
