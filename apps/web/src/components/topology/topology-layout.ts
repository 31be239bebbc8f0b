// Computes the layout of the topology diagram, in pixels. Wide diagrams place the replicas on an ellipse, and narrow
// ones in a zigzag or in rows of two. The caller's order is preserved, so nothing moves when the leader changes.

import { commonPrefixLength } from '@quorate/core/browse/key-order';

/** The size of a replica's box. */
export const NODE = { width: 164, height: 56 } as const;
/** The width below which three replicas no longer fit side by side. */
const NARROW_BELOW = 540;
/** The box width for narrow diagrams and for six or more replicas on an ellipse. */
const NARROW_NODE_WIDTH = 136;
const CROWDED_COUNT = 6;
/** The maximum number of replicas for the zigzag layout, which leaves space for link labels in a narrow diagram. */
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
  /** True if link labels would overlap other links or nodes. Only links with a problem are labeled then. */
  readonly isCrowded: boolean;
};

/**
 * Places up to about nine nodes in the available area, increasing the height if necessary. `x` and `y` are the centers
 * of the boxes.
 */
export const placeNodes = <Node>(
  nodes: readonly Node[],
  available: { readonly width: number; readonly height: number },
): Placement<Node> => {
  const { width } = available;
  const isNarrow = isNarrowFor(nodes.length, width);
  const isZigzag = isNarrow && nodes.length <= ZIGZAG_UP_TO;
  const height = Math.max(available.height, requiredHeight(nodes.length, width));
  const placeNarrow = isZigzag ? placeInZigzag : placeInRows;
  const place = isNarrow ? placeNarrow : placeOnEllipse;
  const nodeWidth = isNarrow || nodes.length >= CROWDED_COUNT ? NARROW_NODE_WIDTH : NODE.width;
  const points = place({ count: nodes.length, width, height, nodeWidth });
  const placed = nodes.flatMap((node, index) => {
    const point = points[index];
    return point ? [{ node, x: round(point.x), y: round(point.y) }] : [];
  });
  return { width, height, nodeWidth, nodes: placed, isCrowded: isNarrow ? !isZigzag : nodes.length >= CROWDED_COUNT };
};

/** Returns the minimum height for `count` nodes in a diagram of the given width. */
export const requiredHeight = (count: number, width: number): number => {
  if (width < NARROW_BELOW && count <= ZIGZAG_UP_TO)
    return count * (NODE.height + ZIGZAG_GAP) - ZIGZAG_GAP + 2 * MARGIN;
  if (isNarrowFor(count, width))
    return Math.ceil(count / 2) * (NODE.height + ROW_GAP) - (count > 1 ? ROW_GAP : 0) + 2 * MARGIN;
  if (count <= 2) return 150;
  if (count <= 4) return 250;
  return count < CROWDED_COUNT ? 320 : 420;
};

/** Returns true if the diagram is too narrow for an ellipse. More than seven nodes need extra width. */
const isNarrowFor = (count: number, width: number): boolean => width < NARROW_BELOW || (count > 7 && width < 760);

export type Point = { readonly x: number; readonly y: number };
type LayoutArea = {
  readonly count: number;
  readonly width: number;
  readonly height: number;
  readonly nodeWidth: number;
};

const placeOnEllipse = ({ count, width, height, nodeWidth }: LayoutArea): Point[] => {
  const center = { x: width / 2, y: height / 2 };
  if (count === 1) return [center];
  // Limit the radii, so that the replicas stay close together in a large panel.
  const radiusX = Math.min((width - nodeWidth) / 2 - MARGIN, 360);
  const radiusY = Math.min((height - NODE.height) / 2 - MARGIN, 180);
  // An odd count has one node at the top, and an even count has two nodes side by side. The order is counterclockwise.
  const start = count === 2 ? Math.PI : count % 2 === 1 ? -Math.PI / 2 : -Math.PI / 2 - Math.PI / count;
  // With an odd count no node is at the very bottom of the ellipse, so shift the ring down to center it.
  const shiftY = count % 2 === 1 ? (radiusY * (1 - Math.cos(Math.PI / count))) / 2 : 0;
  return Array.from({ length: count }, (_, index) => {
    const angle = start - (index * 2 * Math.PI) / count;
    return { x: center.x + radiusX * Math.cos(angle), y: center.y + shiftY + radiusY * Math.sin(angle) };
  });
};

const placeInZigzag = ({ count, width, height, nodeWidth }: LayoutArea): Point[] => {
  const pitch = NODE.height + ZIGZAG_GAP;
  const top = (height - requiredHeight(count, width)) / 2 + MARGIN + NODE.height / 2;
  if (count === 1) return [{ x: width / 2, y: height / 2 }];
  return Array.from({ length: count }, (_, index) => ({
    x: width / 2 + (index % 2 === 0 ? -1 : 1) * ((width - nodeWidth) / 2 - 1),
    y: top + index * pitch,
  }));
};

const placeInRows = ({ count, width, height, nodeWidth }: LayoutArea): Point[] => {
  const pitch = NODE.height + ROW_GAP;
  const hasTop = count % 2 === 1;
  const top = (height - requiredHeight(count, width)) / 2 + MARGIN + NODE.height / 2;
  return Array.from({ length: count }, (_, index) => {
    if (hasTop && index === 0) return { x: width / 2, y: top };
    const slot = hasTop ? index + 1 : index;
    const side = slot % 2 === 0 ? -1 : 1;
    return { x: width / 2 + side * ((width - nodeWidth) / 2 - 1), y: top + Math.floor(slot / 2) * pitch };
  });
};

/** Returns the position of a link's label, at `fraction` of the way from `from` to `to`. */
export const labelPoint = (from: Point, to: Point, fraction = 0.5): Point => ({
  x: round(from.x + (to.x - from.x) * fraction),
  y: round(from.y + (to.y - from.y) * fraction),
});

const round = (value: number): number => Math.round(value * 10) / 10;

/**
 * Shortens names to `maxLength` characters while keeping them distinguishable. It removes the domain that all names
 * share, and keeps the part in which each name differs from the others.
 */
export const shortNames = (names: readonly string[], maxLength: number): readonly string[] => {
  const domain = names.length < 2 ? '' : (names[0]?.slice(findSharedDomain(names)) ?? '');
  const withoutDomain = names.map((name) =>
    name.length <= maxLength ? name : name.slice(0, name.length - domain.length),
  );
  return withoutDomain.map((name, position) => {
    if (name.length <= maxLength) return name;
    const sharedPrefixLength = Math.max(
      0,
      ...withoutDomain.map((other, index) => (index === position ? 0 : commonPrefixLength(name, other))),
    );
    if (sharedPrefixLength < maxLength - 1) return `${name.slice(0, maxLength - 1)}…`;
    return name.length - sharedPrefixLength < maxLength
      ? `…${name.slice(1 - maxLength)}`
      : `…${name.slice(sharedPrefixLength, sharedPrefixLength + maxLength - 2)}…`;
  });
};

/**
 * Returns the index in the first name at which the longest domain suffix common to all names starts, or the name's
 * length if there is none.
 */
const findSharedDomain = ([first = '', ...others]: readonly string[]): number => {
  for (let position = first.indexOf('.'); position > 0; position = first.indexOf('.', position + 1)) {
    const suffix = first.slice(position);
    if (others.every((name) => name.length > suffix.length && name.endsWith(suffix))) return position;
  }
  return first.length;
};
