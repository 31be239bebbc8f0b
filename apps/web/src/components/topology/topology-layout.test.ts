import { describe, expect, it } from 'vitest';
import { NODE, placeNodes, requiredHeight, shortNames } from './topology-layout';

const nodes = (count: number) => Array.from({ length: count }, (_, index) => `r${index + 1}`);
const cases = [290, 480, 560, 760, 1200].flatMap((width) =>
  [1, 2, 3, 4, 5, 6, 7, 9].map((count) => [count, width] as const),
);

describe('placeNodes', () => {
  it.each(cases)('places %i replicas without overlap inside a diagram that is %i pixels wide', (count, width) => {
    const { nodes: placed, height, nodeWidth } = placeNodes(nodes(count), { width, height: 0 });
    expect(placed).toHaveLength(count);
    for (const node of placed) {
      expect(node.x - nodeWidth / 2).toBeGreaterThanOrEqual(0);
      expect(node.x + nodeWidth / 2).toBeLessThanOrEqual(width);
      expect(node.y - NODE.height / 2).toBeGreaterThanOrEqual(0);
      expect(node.y + NODE.height / 2).toBeLessThanOrEqual(height);
      for (const other of placed) {
        if (other === node) continue;
        expect(Math.abs(other.x - node.x) >= nodeWidth || Math.abs(other.y - node.y) >= NODE.height).toBe(true);
      }
    }
  });

  it('uses the available height, but at least the required height', () => {
    expect(placeNodes(nodes(3), { width: 700, height: 500 }).height).toBe(500);
    expect(placeNodes(nodes(3), { width: 700, height: 10 }).height).toBe(requiredHeight(3, 700));
  });

  it('preserves the order of the nodes', () => {
    expect(placeNodes(['b', 'a'], { width: 700, height: 0 }).nodes.map(({ node }) => node)).toEqual(['b', 'a']);
  });

  it('reports when there is no space for link labels', () => {
    const crowded = (count: number, width: number) => placeNodes(nodes(count), { width, height: 0 }).isCrowded;
    expect([crowded(3, 290), crowded(4, 290), crowded(5, 700), crowded(6, 700)]).toEqual([false, true, false, true]);
  });
});

describe('shortNames', () => {
  it('keeps names with a common prefix distinguishable and leaves short names unchanged', () => {
    expect(shortNames(['n1', 'n2'], 14)).toEqual(['n1', 'n2']);
    expect(shortNames(['node-17.lab.example.org', 'node-18.lab.example.org'], 14)).toEqual(['node-17', 'node-18']);
    expect(shortNames(['storage-rack-east-1', 'storage-rack-east-2', 'b'], 14)).toEqual([
      '…e-rack-east-1',
      '…e-rack-east-2',
      'b',
    ]);
    expect(shortNames(['a-very-long-name-indeed', 'b'], 10)).toEqual(['a-very-lo…', 'b']);
  });
});
