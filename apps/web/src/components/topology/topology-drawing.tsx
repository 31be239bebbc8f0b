'use client';

import { useElementSize } from '../../lib/use-element-size';
import { type Placed, placeNodes, requiredHeight, shortNames } from './topology-layout';
import { type DrawnLink, TopologyLabel, TopologyLine } from './topology-link';
import { type DrawnNode, lettersIn, TopologyNodeView } from './topology-node';

type TopologyDrawingProps = {
  /** In the order in which they stand. */
  readonly nodes: readonly DrawnNode[];
  readonly links: readonly DrawnLink[];
  /** What the drawing shows, in words; null where a list beside it says and does the same. */
  readonly label: string | null;
  readonly onNode?: (id: string) => void;
  readonly onLink?: (fromId: string, toId: string) => void;
};

/** Replicas and the links between them. The list or table beside it tells the same in text. */
export const TopologyDrawing = ({ nodes, links, label, onNode, onLink }: TopologyDrawingProps) => {
  const [ref, size] = useElementSize();
  const drawn = size && placeNodes(nodes, size);
  const names =
    drawn === null
      ? []
      : shortNames(
          drawn.nodes.map(({ node }) => node.label),
          lettersIn(drawn.nodeWidth),
        );
  const named = label === null ? ({ 'aria-hidden': true } as const) : { role: 'img', 'aria-label': label };
  const ends = drawn
    ? links.flatMap((link) => {
        const from = findNode(drawn.nodes, link.fromId);
        const to = findNode(drawn.nodes, link.toId);
        return from && to ? [{ link, from, to, key: `${link.fromId}-${link.toId}` }] : [];
      })
    : [];
  return (
    <div ref={ref} className="relative min-h-36 grow">
      {/* Keeps the room that the drawing needs; the drawing itself fills whatever there is. */}
      <svg aria-hidden="true" width="0" height={requiredHeight(nodes.length, size?.width ?? 0)} className="block" />
      {drawn && (
        // biome-ignore lint/a11y/noSvgWithoutTitle: named by aria-label, or hidden
        <svg {...named} width={drawn.width} height={drawn.height} className="absolute inset-0">
          {ends.map(({ key, link, ...line }) => (
            <TopologyLine key={key} link={link} {...line} onPress={onLink && (() => onLink(link.fromId, link.toId))} />
          ))}
          {ends.map(({ key, link, from, to }) =>
            drawn.isCrowded && link.state === 'up' ? null : (
              <TopologyLabel key={key} link={link} from={from} to={to} share={shareOf(nodes, link)} />
            ),
          )}
          {drawn.nodes.map((placed, at) => (
            <TopologyNodeView
              key={placed.node.id}
              placed={placed}
              name={names[at] ?? placed.node.label}
              width={drawn.nodeWidth}
              onPress={onNode && (() => onNode(placed.node.id))}
            />
          ))}
        </svg>
      )}
    </div>
  );
};

const findNode = (nodes: readonly Placed<DrawnNode>[], id: string): Placed<DrawnNode> | undefined =>
  nodes.find(({ node }) => node.id === id);

/** The two diagonals of four replicas cross in the middle of both: there the words stand a little off it. */
const shareOf = (nodes: readonly DrawnNode[], link: DrawnLink): number => {
  const distance = Math.abs(
    nodes.findIndex(({ id }) => id === link.fromId) - nodes.findIndex(({ id }) => id === link.toId),
  );
  return nodes.length === 4 && distance === 2 ? 0.36 : 0.5;
};
