'use client';

import { useElementSize } from '../../lib/use-element-size';
import { type Placed, placeNodes, requiredHeight, shortNames } from './topology-layout';
import { type DrawnLink, TopologyLabel, TopologyLine } from './topology-link';
import { type DrawnNode, maxNameLength, TopologyNodeView } from './topology-node';

type TopologyDrawingProps = {
  /** The replicas, in layout order. */
  readonly nodes: readonly DrawnNode[];
  readonly links: readonly DrawnLink[];
  /** The text alternative of the diagram. */
  readonly label: string;
  readonly onNode: (id: string) => void;
};

/**
 * An SVG diagram of the replicas and the links between them. Callers also provide the same information as a list or
 * table.
 */
export const TopologyDrawing = ({ nodes, links, label, onNode }: TopologyDrawingProps) => {
  const [ref, size] = useElementSize();
  const layout = size && placeNodes(nodes, size);
  const names =
    layout === null
      ? []
      : shortNames(
          layout.nodes.map(({ node }) => node.label),
          maxNameLength(layout.nodeWidth),
        );
  const segments = layout
    ? links.flatMap((link) => {
        const from = findNode(layout.nodes, link.fromId);
        const to = findNode(layout.nodes, link.toId);
        return from && to ? [{ link, from, to, key: `${link.fromId}-${link.toId}` }] : [];
      })
    : [];
  return (
    <div ref={ref} className="relative min-h-36 grow">
      {/* Reserves the minimum height. The diagram itself fills the available space. */}
      <svg aria-hidden="true" width="0" height={requiredHeight(nodes.length, size?.width ?? 0)} className="block" />
      {layout && (
        <svg role="img" aria-label={label} width={layout.width} height={layout.height} className="absolute inset-0">
          {segments.map(({ key, link, ...line }) => (
            <TopologyLine key={key} link={link} {...line} />
          ))}
          {segments.map(({ key, link, from, to }) =>
            layout.isCrowded && link.state === 'up' ? null : (
              <TopologyLabel key={key} link={link} from={from} to={to} fraction={getLabelFraction(nodes, link)} />
            ),
          )}
          {layout.nodes.map((placed, index) => (
            <TopologyNodeView
              key={placed.node.id}
              placed={placed}
              name={names[index] ?? placed.node.label}
              width={layout.nodeWidth}
              onPress={() => onNode(placed.node.id)}
            />
          ))}
        </svg>
      )}
    </div>
  );
};

const findNode = (nodes: readonly Placed<DrawnNode>[], id: string): Placed<DrawnNode> | undefined =>
  nodes.find(({ node }) => node.id === id);

/**
 * Returns the position of a link's label as a fraction of the line. The diagonals between four replicas cross in the
 * middle, so their labels are moved off center.
 */
const getLabelFraction = (nodes: readonly DrawnNode[], link: DrawnLink): number => {
  const distance = Math.abs(
    nodes.findIndex(({ id }) => id === link.fromId) - nodes.findIndex(({ id }) => id === link.toId),
  );
  return nodes.length === 4 && distance === 2 ? 0.36 : 0.5;
};
