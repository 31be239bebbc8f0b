import { describe, expect, it } from 'vitest';
import { type PlacedNode, type PlacedVm, type PlacementWish, placeVm, whyPinned } from './placement';
import { NetworkPlaceSchema, type VmSpec } from './vm';

const GIB = 2 ** 30;
const node = (name: string, more: Partial<PlacedNode> = {}): PlacedNode => ({
  name,
  state: 'ready',
  memoryBytes: 8 * GIB,
  qemuVersion: '7.2.0',
  ...more,
});
const vm = (name: string, on: string, gib: number): PlacedVm => ({
  name,
  node: on,
  memoryBytes: gib * GIB,
  isRunning: gib > 0,
});
const wish = (more: Partial<PlacementWish> = {}): PlacementWish => ({
  name: 'web',
  memoryBytes: GIB,
  pools: [],
  ...more,
});
const three = [node('n1'), node('n2'), node('n10')];
const refusal = (code: string, words: string) =>
  expect.objectContaining({ code, message: expect.stringContaining(words) });

describe('placing a machine', () => {
  it('takes the node with the smallest part of its memory taken, then that with fewest machines', () => {
    expect(placeVm(wish(), { nodes: three, vms: [] })).toBe('n1');
    expect(placeVm(wish(), { nodes: three, vms: [vm('a', 'n1', 1), vm('b', 'n2', 0)] })).toBe('n10');
    expect(
      placeVm(wish(), { nodes: [node('n1'), node('n2', { memoryBytes: 64 * GIB })], vms: [vm('a', 'n2', 4)] }),
    ).toBe('n2');
  });

  it('keeps away from the machines that are named, as far as there are nodes', () => {
    const vms = [vm('twin', 'n1', 1), vm('large', 'n2', 6)];
    expect(placeVm(wish({ spread: ['twin'] }), { nodes: three.slice(0, 2), vms })).toBe('n2');
    expect(placeVm(wish({ spread: ['twin'] }), { nodes: three.slice(0, 1), vms })).toBe('n1');
  });

  it('promises no memory twice, and does not count the machine against itself', () => {
    const nodes = [node('n1')];
    expect(() => placeVm(wish(), { nodes, vms: [vm('a', 'n1', 7)] })).toThrow(
      refusal('NODE_UNSCHEDULABLE', 'n1 has 512 MiB of unallocated memory'),
    );
    expect(placeVm(wish({ memoryBytes: 7 * GIB }), { nodes, vms: [vm('web', 'n1', 7)] })).toBe('n1');
  });

  it('places no new VM on a cordoned node, but starts a VM that is already there', () => {
    const cluster = {
      nodes: [node('n1', { state: 'cordoned' }), node('n2')],
      vms: [vm('db', 'n1', 0), vm('large', 'n2', 4)],
    };
    expect(placeVm(wish(), cluster)).toBe('n2');
    expect(() => placeVm(wish({ name: 'large', node: 'n1' }), cluster)).toThrow('n1 is cordoned');
    expect(placeVm(wish({ name: 'db', node: 'n1' }), cluster)).toBe('n1');
  });

  it('refuses with the code that all nodes share, and names the reason of each', () => {
    const pool = { name: 'fast', nodes: [{ node: 'n1', freeBytes: 2 ** 20 }] };
    const pools = [{ pool, bytes: 0 }];
    expect(() => placeVm(wish(), { nodes: [node('n1', { qemuVersion: null })], vms: [] })).toThrow(
      refusal('QEMU_MISSING', 'n1 does not have QEMU installed'),
    );
    expect(() => placeVm(wish({ pools, node: 'n1' }), { nodes: three, vms: [] })).toThrow(
      refusal('POOL_FULL', '1 MiB free in storage pool fast'),
    );
    expect(() => placeVm(wish({ pools }), { nodes: three, vms: [] })).toThrow(
      refusal('NODE_UNSCHEDULABLE', 'n2 does not have storage pool fast'),
    );
    expect(placeVm(wish({ pools: [{ pool, bytes: null }] }), { nodes: three, vms: [] })).toBe('n1');
    expect(() => placeVm(wish({ node: 'n9' }), { nodes: three, vms: [] })).toThrow(
      refusal('NOT_FOUND', 'node n9 does not exist'),
    );
    expect(() => placeVm(wish({ notOn: ['n1'] }), { nodes: [node('n1')], vms: [] })).toThrow(
      refusal('NODE_UNSCHEDULABLE', 'no other node'),
    );
  });
});

describe('a machine whose spec its node has told', () => {
  const place = { name: 'shared', type: 'dir', path: '/srv/vms' } as const;
  const network = { name: 'lan', type: 'bridge', bridge: 'br0', cidr: null, gateway: null } as const;
  const known = { pools: [{ place, nodes: [{ node: 'n1' }] }], networks: [network] };
  const specWith = (pool: object, other: object) =>
    ({
      name: 'web',
      ha: true,
      iso: null,
      seed: null,
      disks: [{ volume: { pool: { ...place, ...pool } } }],
      nics: [{ network: { ...network, ...other } }],
    }) as unknown as VmSpec;

  it('may leave it only with pools and networks that the cluster knows, and that this node has', () => {
    expect(whyPinned({ spec: specWith({}, {}), node: 'n1' }, known)).toBeNull();
    expect(whyPinned({ spec: specWith({ path: '/srv/other' }, {}), node: 'n1' }, known)).toContain(
      'its storage pool shared',
    );
    expect(whyPinned({ spec: specWith({}, {}), node: 'n2' }, known)).toContain('its storage pool shared');
    expect(whyPinned({ spec: specWith({}, { bridge: 'br1' }), node: 'n1' }, known)).toContain('its network lan');
  });

  it('has nothing but addresses where QEMU is given addresses', () => {
    expect(NetworkPlaceSchema.safeParse({ ...network, cidr: '10.0.0.0/16,more' }).success).toBe(false);
  });
});
