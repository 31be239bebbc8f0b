import { findAddressHolder, LoadBalancerSpecSchema, resolveBalancer } from '@quorate/core/networks/load-balancer';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { getNetworkId, type StateEntry, toBalancerEntries } from '@quorate/core/networks/network-state';
import { compileSelectors, listSelectors, matchSelectors } from '@quorate/core/networks/security-groups';
import { parseSecurityRule } from '@quorate/core/networks/security-rules';
import type { NetworkConfig, VmNic } from '@quorate/core/vms/vm';
import { createSnapshot, listChanges, listEntries } from '@quorate/network/state/snapshot';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { createStatePlanner, type NetworkedVm, type PlannedNetwork, type StateInput } from './plan-state';

const NODES = ['a', 'b', 'c'];
const PROJECT = 'default';
const RESTORED = { ...DEFAULT_NETWORK, name: 'restored' };
const BRIDGE: NetworkConfig = { ...DEFAULT_NETWORK, name: 'lan', type: 'bridge' };
/** The network `restored` has no record, and its NICs disagree about its settings. */
const NETWORKS = [DEFAULT_NETWORK, DEFAULT_NETWORK, RESTORED, { ...RESTORED, mtu: 1_300 }, BRIDGE];
const CLUSTER: StateInput = {
  networks: [DEFAULT_NETWORK],
  rules: new Map(),
  vnis: new Map([DEFAULT_NETWORK, RESTORED].map(({ name }, index) => [name, index + 1])),
  nodeIndexes: new Map(NODES.map((node, index) => [node, index + 1])),
  groups: [],
  balancers: [],
  virtualIps: [],
  getGeneration: () => 1,
};

const toGroup = (name: string, selector: string, peer: string) => ({
  name,
  project: PROJECT,
  spec: { selector, inbound: [parseSecurityRule(`tcp:22 from ${peer}`, 'inbound')], outbound: null },
});
const toBalancer = (name: string, address: string, spec: object) => ({
  name,
  metadata: { project: PROJECT },
  value: { id: name, address, owner: 'a', spec: LoadBalancerSpecSchema.parse({ port: 80, ...spec }) },
});

const anyNode = fc.constantFrom(...NODES);
const anySelector = fc.constantFrom('app=web', 'app=db', 'app!=db');
const anyAddress = fc.integer({ min: 10, max: 25 }).map((number) => `10.92.0.${number}`);
const anyNic = fc.record({
  network: fc.constantFrom(...NETWORKS),
  mac: fc.constantFrom('52:54:00:00:00:01', '52:54:00:00:00:02', '52:54:00:00:00:03'),
  address: fc.option(anyAddress),
  securityGroups: fc.boolean(),
  forwards: fc.constant<VmNic['forwards']>([]),
});
const anyVm = fc.record({
  metadata: fc.record({ project: fc.constant(PROJECT), labels: fc.constantFrom({}, { app: 'web' }, { app: 'db' }) }),
  value: fc.record({
    node: anyNode,
    task: fc.option(
      anyNode.map((targetNode) => ({
        jobId: 'j',
        kind: 'vm.migrate',
        isDone: false,
        requestId: '',
        generation: 1,
        targetNode,
      })),
    ),
    spec: fc.record({ id: fc.uuid(), isolated: fc.boolean(), nics: fc.array(anyNic, { maxLength: 3 }) }),
  }),
});
const anyCluster = fc
  .record({
    groups: fc.array(fc.tuple(anySelector, anySelector), { maxLength: 2 }),
    balancers: fc.array(fc.tuple(anyAddress, anySelector, fc.constantFrom(null, { port: 30_080 })), { maxLength: 2 }),
  })
  .map(({ groups, balancers }) => ({
    ...CLUSTER,
    groups: groups.map(([selector, peer], index) => toGroup(`group-${index}`, selector, peer)),
    balancers: balancers.map(([address, selector, published], index) =>
      toBalancer(`lb-${index}`, address, { selector, published }),
    ),
  }));
const anyWrite = fc.tuple(fc.constantFrom('u', 'v', 'w', 'x', 'y', 'z'), fc.option(anyVm, { freq: 3 }));
/** The writes between two plans. */
const anyRound = fc.record({
  writes: fc.array(anyWrite, { maxLength: 4 }),
  cluster: fc.option(anyCluster, { freq: 2 }),
});

const planFromScratch = (vms: readonly NetworkedVm[], cluster: StateInput) => {
  const planner = createStatePlanner();
  for (const after of vms) planner.setVm({ after });
  return planner.plan(cluster);
};

/** Computes the members, load balancers and nodes of a network from all VMs, without the planner. */
const describeExpected = (id: string, all: readonly NetworkedVm[], cluster: StateInput) => {
  const listNics = (vm: NetworkedVm) =>
    vm.value.spec.nics.filter(({ network }) => getNetworkId(network, PROJECT) === id);
  const vms = all.filter((vm) => listNics(vm).length > 0);
  const selectors = compileSelectors(listSelectors(cluster.groups));
  const members = vms.flatMap((vm) =>
    listNics(vm)
      .filter(({ network, address }) => network.type === 'bridge' || address !== null)
      .map(({ mac, address }): StateEntry => {
        return { type: 'member', vm: vm.name, mac, address, selectors: matchSelectors(selectors, vm.metadata.labels) };
      }),
  );
  const resources = cluster.balancers.filter(({ value }) => value.spec.network === id);
  const getNodeIndex = (node: string) => cluster.nodeIndexes.get(node);
  const balancers = resources
    .filter((balancer) => findAddressHolder(balancer, vms) === undefined)
    .map((balancer) => resolveBalancer(balancer, { vms, getNodeIndex, virtualIps: [] }));
  const hosts = vms.flatMap(({ value }) => [value.node, value.task?.targetNode ?? value.node]);
  const isPublished = balancers.some(({ published }) => published !== null);
  return {
    entries: Object.fromEntries(listEntries(createSnapshot([...members, ...balancers.flatMap(toBalancerEntries)]))),
    nodes: new Set(isPublished ? NODES : [...hosts, ...resources.map(() => 'a')]),
  };
};

it('reaches the same states and digests by any sequence of changes as by planning from scratch', async () => {
  await fc.assert(
    fc.property(fc.array(anyRound, { minLength: 1, maxLength: 10 }), (rounds) => {
      const planner = createStatePlanner();
      const vms = new Map<string, NetworkedVm>();
      let cluster = CLUSTER;
      for (const round of rounds) {
        for (const [name, vm] of round.writes) {
          const after = vm === null ? undefined : ({ name, ...vm } as NetworkedVm);
          planner.setVm({ before: vms.get(name), after });
          if (after === undefined) vms.delete(name);
          else vms.set(name, after);
        }
        cluster = round.cluster ?? cluster;
        const planned = planner.plan(cluster);
        expect(planned).toEqual(planFromScratch([...vms.values()].reverse(), cluster));
        for (const [id, { snapshot, nodes }] of planned) {
          const entries = listEntries(snapshot).filter(([, { type }]) => type !== 'overlay' && type !== 'group');
          const expected = describeExpected(id, [...vms.values()], cluster);
          expect(Object.fromEntries(entries)).toMatchObject(expected.entries);
          expect([entries.length, nodes]).toEqual([Object.keys(expected.entries).length, expected.nodes]);
        }
      }
    }),
  );
});

it('reads no other VM and hashes only the buckets of the new entries when a VM is added', () => {
  let reads = 0;
  const toVm = (number: number): NetworkedVm => {
    const nic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: `10.92.${number >> 8}.${number & 255}` };
    const value = { node: 'a', spec: { id: `${number}`, nics: [{ ...nic, forwards: [] }] } };
    const vm = { name: `vm-${number}`, metadata: { project: PROJECT, labels: { app: 'web' } }, value };
    const count = (target: typeof vm, key: keyof typeof vm) => {
      if (number < 2_000) reads += 1;
      return target[key];
    };
    return new Proxy(vm, { get: count });
  };
  const groups = [toGroup('web', 'app=web', 'app!=db')];
  const cluster = { ...CLUSTER, groups, balancers: [toBalancer('lb', '10.92.200.1', { selector: 'app' })] };
  const planner = createStatePlanner();
  const plan = () => planner.plan(cluster).get('default') as PlannedNetwork;
  for (let number = 0; number < 2_000; number += 1) planner.setVm({ after: toVm(number) });
  const before = plan();
  expect(plan()).toBe(before);
  reads = 0;
  planner.setVm({ after: toVm(2_000) });
  const { snapshot, subjects } = plan();
  expect(reads).toBe(0);
  expect([...listChanges(before.snapshot, snapshot).keys()].sort()).toEqual([
    'backend/lb/vm-2000',
    'member/vm-2000/52:54:00:00:00:01',
  ]);
  // The overlay, the group and the load balancer are added to every plan.
  const hashed = [...snapshot.buckets].filter(([index, bucket]) => before.snapshot.buckets.get(index) !== bucket);
  expect(hashed.length).toBeLessThanOrEqual(5);
  const changed = [...subjects].filter(([subject, { digest }]) => before.subjects.get(subject)?.digest !== digest);
  expect(changed.map(([subject]) => subject)).toEqual(['group/web', 'balancer/lb']);
});
