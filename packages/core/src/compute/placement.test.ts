import { describe, expect, it } from 'vitest';
import { findPinReason, type PlacementNode, type PlacementRequest, type PlacementVm, placeVm } from './placement';
import { NetworkConfigSchema, type VmSpec } from './vm';

const GIB = 2 ** 30;
const node = (name: string, overrides: Partial<PlacementNode> = {}): PlacementNode => ({
  name,
  state: 'ready',
  memoryBytes: 8 * GIB,
  qemuVersion: '7.2.0',
  ...overrides,
});
const vm = (name: string, nodeName: string, gib: number): PlacementVm => ({
  name,
  node: nodeName,
  memoryBytes: gib * GIB,
  isRunning: gib > 0,
});
const request = (overrides: Partial<PlacementRequest> = {}): PlacementRequest => ({
  name: 'web',
  memoryBytes: GIB,
  pools: [],
  ...overrides,
});
const threeNodes = [node('n1'), node('n2'), node('n10')];
const errorWith = (code: string, message: string) =>
  expect.objectContaining({ code, message: expect.stringContaining(message) });

describe('placeVm', () => {
  it('prefers the node with the smallest share of allocated memory, then the node with the fewest VMs', () => {
    expect(placeVm(request(), { nodes: threeNodes, vms: [] })).toBe('n1');
    expect(placeVm(request(), { nodes: threeNodes, vms: [vm('a', 'n1', 1), vm('b', 'n2', 0)] })).toBe('n10');
    expect(
      placeVm(request(), { nodes: [node('n1'), node('n2', { memoryBytes: 64 * GIB })], vms: [vm('a', 'n2', 4)] }),
    ).toBe('n2');
  });

  it('avoids the nodes of anti-affinity VMs if another node is available', () => {
    const vms = [vm('twin', 'n1', 1), vm('large', 'n2', 6)];
    expect(placeVm(request({ spread: ['twin'] }), { nodes: threeNodes.slice(0, 2), vms })).toBe('n2');
    expect(placeVm(request({ spread: ['twin'] }), { nodes: threeNodes.slice(0, 1), vms })).toBe('n1');
  });

  it('does not overcommit memory, and does not count the memory of the VM being placed twice', () => {
    const nodes = [node('n1')];
    expect(() => placeVm(request(), { nodes, vms: [vm('a', 'n1', 7)] })).toThrow(
      errorWith('NODE_UNSCHEDULABLE', 'n1 has 512 MiB of unallocated memory'),
    );
    expect(placeVm(request({ memoryBytes: 7 * GIB }), { nodes, vms: [vm('web', 'n1', 7)] })).toBe('n1');
  });

  it('places no new VM on a cordoned node, but starts a VM that is already there', () => {
    const cluster = {
      nodes: [node('n1', { state: 'cordoned' }), node('n2')],
      vms: [vm('db', 'n1', 0), vm('large', 'n2', 4)],
    };
    expect(placeVm(request(), cluster)).toBe('n2');
    expect(() => placeVm(request({ name: 'large', node: 'n1' }), cluster)).toThrow('n1 is cordoned');
    expect(placeVm(request({ name: 'db', node: 'n1' }), cluster)).toBe('n1');
  });

  it('fails with the error code that all nodes share, and gives the reason for each node', () => {
    const pool = { name: 'fast', nodes: [{ node: 'n1', freeBytes: 2 ** 20 }] };
    const pools = [{ pool, bytes: 0 }];
    expect(() => placeVm(request(), { nodes: [node('n1', { qemuVersion: null })], vms: [] })).toThrow(
      errorWith('QEMU_MISSING', 'n1 does not have QEMU installed'),
    );
    expect(() => placeVm(request({ pools, node: 'n1' }), { nodes: threeNodes, vms: [] })).toThrow(
      errorWith('POOL_FULL', '1 MiB free in storage pool fast'),
    );
    expect(() => placeVm(request({ pools }), { nodes: threeNodes, vms: [] })).toThrow(
      errorWith('NODE_UNSCHEDULABLE', 'n2 does not have storage pool fast'),
    );
    expect(placeVm(request({ pools: [{ pool, bytes: null }] }), { nodes: threeNodes, vms: [] })).toBe('n1');
    expect(() => placeVm(request({ node: 'n9' }), { nodes: threeNodes, vms: [] })).toThrow(
      errorWith('NOT_FOUND', 'node n9 does not exist'),
    );
    expect(() => placeVm(request({ excludedNodes: ['n1'] }), { nodes: [node('n1')], vms: [] })).toThrow(
      errorWith('NODE_UNSCHEDULABLE', 'no other node'),
    );
  });
});

describe('a VM whose spec was reported by its node', () => {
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

  it('may leave the node only if its pools and networks are registered for that node', () => {
    expect(findPinReason({ spec: specWith({}, {}), node: 'n1' }, known)).toBeNull();
    expect(findPinReason({ spec: specWith({ path: '/srv/other' }, {}), node: 'n1' }, known)).toContain(
      'its storage pool shared',
    );
    expect(findPinReason({ spec: specWith({}, {}), node: 'n2' }, known)).toContain('its storage pool shared');
    expect(findPinReason({ spec: specWith({}, { bridge: 'br1' }), node: 'n1' }, known)).toContain('its network lan');
  });

  it('cannot pass QEMU options in a CIDR field', () => {
    expect(NetworkConfigSchema.safeParse({ ...network, cidr: '10.0.0.0/16,more' }).success).toBe(false);
  });
});
