import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { simulateNodeFailure } from '@quorate/core/placement/node-failure';
import { buildCluster, buildNode, buildVm } from '@quorate/core/placement/testing/placement-cluster';
import { GIB } from '@quorate/core/units';
import { expect, it, vi } from 'vitest';
import type { VmsDeps } from '../state/deps';
import { addFailoverChecks } from './failover-checks';
import type { PlacementState } from './placement-state';

const { signal } = new AbortController();
const toPool = (name: string) => ({ name, type: 'dir', path: `/srv/${name}` });
const networks = [
  { ...DEFAULT_NETWORK, name: 'lan', type: 'bridge', bridge: 'br0', vlan: 7, mtu: 9_000 },
  { ...DEFAULT_NETWORK, name: 'private' },
];
const toBridges = (changes = {}) => ({
  bridges: ['br0'],
  details: [{ name: 'br0', isVlanAware: true, mtu: 9_000, ...changes }],
});
const HEALTHY = {
  bridges: toBridges() as object | null,
  serviceError: null as string | null,
  haProblem: null as string | null,
  freeBytes: GIB,
  archiveNodes: ['a', 'b'],
};

/** Simulates the failure of node a, which has two HA VMs. `changes` apply to node b. */
const simulate = async (changes: Partial<typeof HEALTHY>) => {
  const facts = { ...HEALTHY, ...changes };
  const onTarget = <K extends keyof typeof HEALTHY>(key: K, node?: string) => (node === 'b' ? facts : HEALTHY)[key];
  const vms = ['db', 'web'].map((name) => ({ name, node: 'a', ha: true, project: 'default', startOrder: 100 }));
  const devices = {
    disks: [{ volume: { pool: toPool('nas') } }],
    unusedDisks: [{ volume: { pool: toPool('archive') } }],
    nics: networks.map((network) => ({ network, forwards: [] })),
  };
  const pools = [
    { place: toPool('nas'), nodes: ['a', 'b'] },
    { place: toPool('archive'), nodes: facts.archiveNodes },
  ];
  const nodes = [buildNode('a'), buildNode('b')];
  const records = vms.map((vm) => ({ spec: { ...vm, ...devices, memoryBytes: GIB }, node: 'a', desired: 'running' }));
  const state = {
    nodes,
    pools,
    pool: (name: string) => pools.find(({ place }) => place.name === name),
    inventory: { vms: records.map((value) => ({ value })) },
    cluster: {
      ...buildCluster(nodes, { a: vms.map(({ name }) => buildVm(name)) }),
      poolNodes: new Map(pools.map((pool) => [pool.place.name, new Set(pool.nodes)])),
    },
  };
  const getBridges = vi.fn(async (node: string) => onTarget('bridges', node));
  const deps = {
    pools: {
      findHaProblem: async (pool: { nodes: string[] }) => onTarget('haProblem', pool.nodes[0]),
      getFreeBytes: async (_pool: unknown, node: string) => onTarget('freeBytes', node),
    },
    networks: {
      places: async () => networks,
      findServiceError: async (node: string) => onTarget('serviceError', node),
      getBridges,
    },
  };
  const cluster = await addFailoverChecks(deps as unknown as VmsDeps, state as unknown as PlacementState, signal);
  return { outcomes: simulateNodeFailure(cluster, { failedNodes: ['a'], vms }), getBridges };
};

it('predicts a restart on a healthy node, and asks each node for its bridges only once', async () => {
  const { outcomes, getBridges } = await simulate({});
  expect(outcomes).toMatchObject([{ restartsOn: 'b' }, { restartsOn: 'b' }]);
  expect(getBridges.mock.calls.map(([node]) => node)).toEqual(['a', 'b']);
});

it.each([
  ['host b has no bridge named br0', { bridges: { bridges: [], details: [] } }],
  ['host b did not report its network bridges', { bridges: null }],
  ['host b cannot use VLAN 7', { bridges: toBridges({ isVlanAware: false }) }],
  ['host b has an MTU of 1500', { bridges: toBridges({ mtu: 1_500 }) }],
  ['host b has no working network service', { serviceError: 'it has crashed' }],
  ['the mount has no locks', { haProblem: 'the mount has no locks' }],
  ['b has 0 MiB free in storage pool nas', { freeBytes: 0 }],
  ['b does not have storage pool archive', { archiveNodes: ['a'] }],
])('predicts no restart if %s', async (problem, changes) => {
  const stranded = { restartsOn: null, problem: expect.stringContaining(problem) };
  expect((await simulate(changes)).outcomes).toMatchObject([stranded, stranded]);
});
