import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { GIB } from '../units';
import { type MeasuredLoad, type NodeUsage, summarizeUsage } from './measured-load';
import type { PlacementCluster } from './placement';
import { planRebalance, type Relief } from './rebalance';
import { buildCluster, buildNode, buildVm } from './testing/placement-cluster';

const nodes = ['n1', 'n2', 'n3'].map((name) => buildNode(name));
const sixVms = (options: Parameters<typeof buildVm>[2] = {}) => [...'abcdef'].map((name) => buildVm(name, 1, options));
const measure = (usages: Record<string, Partial<NodeUsage>>, busyCpus: Record<string, number> = {}): MeasuredLoad => ({
  nodes: new Map(Object.entries(usages).map(([name, it]) => [name, { cpu: 0, memory: 0, cpuWaitPercent: 0, ...it }])),
  getBusyCpus: (vm) => busyCpus[vm] ?? 0,
});
const plan = (cluster: PlacementCluster, options: Partial<Parameters<typeof planRebalance>[1]> = {}) =>
  planRebalance(cluster, { maxMigrations: 20, measured: measure({}), haVms: [], findBlocker: () => null, ...options });

describe('planRebalance', () => {
  it('evens out the allocated memory without modifying the cluster', () => {
    const cluster = buildCluster(nodes, { n1: sixVms() });
    const { migrations, nodes: shares, isTruncated } = plan(cluster);
    expect(migrations.map(({ to }) => to)).toEqual(['n2', 'n3', 'n2', 'n3']);
    expect(shares.map(({ afterPercent }) => afterPercent)).toEqual([25, 25, 25]);
    expect(isTruncated).toBe(false);
    expect(cluster.load.on('n1').memoryBytes).toBe(6 * GIB);
    expect(plan(cluster, { maxMigrations: 1 })).toMatchObject({ migrations: [{ name: 'a' }], isTruncated: true });
  });

  it('plans nothing if a migration would only shift the imbalance, or if the difference is small', () => {
    expect(plan(buildCluster(nodes, { n1: [buildVm('large', 6)] })).migrations).toEqual([]);
    const vms = { n1: [...sixVms().slice(1), buildVm('small', 0.25)], n2: [buildVm('other', 4.5)] };
    expect(plan(buildCluster(nodes.slice(0, 2), vms)).migrations).toEqual([]);
  });

  it('gives an empty node its share of small VMs, unless that node is busy', () => {
    const cluster = buildCluster(nodes, { n1: [buildVm('a', 0.0625), buildVm('b', 0.0625)] });
    expect(plan(cluster).migrations).toMatchObject([{ to: 'n2' }]);
    expect(plan(cluster, { measured: measure({ n2: { cpu: 0.75 }, n3: { memory: 0.85 } }) }).migrations).toEqual([]);
  });

  it('relieves a node whose tasks wait for a CPU, if the target stays below the limit', () => {
    const cluster = buildCluster(nodes.slice(0, 2), { n1: sixVms().slice(0, 3), n2: sixVms().slice(3) });
    const planFor = (cpuWaitPercent: number, cpu: number) =>
      plan(cluster, { measured: measure({ n1: { cpu: 1, cpuWaitPercent }, n2: { cpu } }, { b: 1.5, c: 2.5 }) });
    expect(planFor(30, 0.1).migrations[0]).toMatchObject({ name: 'b', reason: expect.stringContaining('wait of 30%') });
    expect(planFor(5, 0.1).migrations).toEqual([]);
    expect(planFor(30, 0.4).migrations).toEqual([]);
  });

  it('relieves a node that is short of memory', () => {
    const cluster = buildCluster(nodes.slice(0, 2), { n1: sixVms().slice(0, 3), n2: sixVms().slice(3) });
    const { migrations } = plan(cluster, { measured: measure({ n1: { memory: 0.95 }, n2: { memory: 0.4 } }) });
    expect(migrations).toMatchObject([{ from: 'n1', reason: 'n1 uses 95% of its memory, and n2 uses 40%' }]);
  });

  it('keeps the capacity that a failover needs', () => {
    const cluster = buildCluster(nodes, { n1: [buildVm('large', 6)], n2: sixVms().slice(2) });
    expect(plan(cluster).migrations).toHaveLength(2);
    expect(plan(cluster, { haVms: ['large'] }).migrations).toHaveLength(1);
  });

  it('does not give up a rule or migrate a blocked VM for balance', () => {
    const labeled = [buildNode('n1', { labels: { disk: 'ssd' } }), buildNode('n2')];
    for (const rules of [{ requiredNodeSelectors: ['disk=ssd'] }, { preferredNodeSelectors: ['disk=ssd'] }])
      expect(plan(buildCluster(labeled, { n1: sixVms({ rules }) })).migrations).toEqual([]);
    expect(plan(buildCluster(nodes, { n1: sixVms() }), { findBlocker: () => 'it is busy' }).migrations).toEqual([]);
  });

  it('fixes violated rules, and reports those that it cannot fix', () => {
    const options = { labels: { app: 'db' }, rules: { requiredAntiAffinity: ['app=db'] } };
    const vms = ['db1', 'db2', 'db3'].map((name) => buildVm(name, 0.125, options));
    expect(plan(buildCluster(nodes, { n1: vms }))).toMatchObject({
      migrations: [{ to: 'n2' }, { to: 'n3' }],
      unresolved: [],
    });
    expect(plan(buildCluster(nodes.slice(0, 2), { n1: vms }))).toMatchObject({
      migrations: [{ name: 'db1', to: 'n2' }],
      unresolved: [{ name: 'db2', reason: expect.stringContaining('no other host') }, { name: 'db3' }],
    });
  });
});

describe('with a periodic load', () => {
  /** `busyCpus` applies in the 12 half hours from `start` of each day. */
  type PeriodicVm = { name: string; node: string; gib: number; busyCpus: number; start: number };

  /** Applies the first migration of a plan every half hour, and returns the migrations. */
  const run = (cpusByNode: readonly number[], vms: readonly PeriodicVm[], days: number) => {
    const hosts = cpusByNode.map((cpus, index) => buildNode(`n${index + 1}`, { cpus, memoryBytes: 32 * GIB }));
    const listOn = (host: string) => vms.filter(({ node }) => node === host);
    const moves: (Relief & { day: number; isRelief?: boolean | undefined })[] = [];
    for (let round = 0; round < days * 48; round += 1) {
      const getDemand = ({ start, busyCpus }: PeriodicVm) => ((round + 48 - start) % 48 < 12 ? busyCpus : 0.1);
      const usages = hosts.map(({ name, cpus }) => {
        const share = listOn(name).reduce((sum, vm) => sum + getDemand(vm), 0) / cpus;
        return [name, { cpu: Math.min(1, share), cpuWaitPercent: 100 * Math.max(0, 1 - 1 / share) }];
      });
      const placed = hosts.map(({ name }) => [name, listOn(name).map((vm) => buildVm(vm.name, vm.gib))]);
      const [move] = plan(buildCluster(hosts, Object.fromEntries(placed)), {
        maxMigrations: 1,
        measured: measure(Object.fromEntries(usages), Object.fromEntries(vms.map((vm) => [vm.name, getDemand(vm)]))),
        reliefs: moves.filter(({ isRelief }) => isRelief),
      }).migrations;
      if (move === undefined) continue;
      Object.assign(vms.find(({ name }) => name === move.name) ?? {}, { node: move.to });
      moves.push({ ...move, day: Math.floor(round / 48) });
    }
    return moves;
  };

  it('leaves a VM with a nightly job on the host that has the CPUs for it', () => {
    const rows = [
      ['n1', 4, 0.5],
      ['n1', 1, 3],
      ['n2', 4, 0.1],
      ['n3', 2, 3],
      ['n3', 1, 0.1],
      ['n3', 2, 3],
    ] as const;
    const vms = rows.map(([node, gib, busyCpus], index) => ({ name: `v${index}`, node, gib, busyCpus, start: 0 }));
    expect(run([4, 8, 4], vms, 5).filter(({ name }) => name === 'v3')).toMatchObject([{ to: 'n2', day: 0 }]);
  });

  it('comes to rest in random clusters', () => {
    const lateMoves = Array.from({ length: 60 }, (_, seed) => {
      let draws = 0;
      const pick = (...values: number[]): number => {
        draws += 1;
        return values[createHash('sha256').update(`${seed}/${draws}`).digest().readUInt32BE() % values.length] ?? 0;
      };
      const cpusByNode = Array.from({ length: pick(2, 3, 4) }, () => pick(4, 8));
      const vms = Array.from({ length: pick(4, 6, 8, 10) }, (_vm, index) => ({
        name: `v${index}`,
        node: `n${pick(...cpusByNode.keys()) + 1}`,
        gib: pick(1, 2, 4),
        busyCpus: pick(0.1, 0.5, 2, 3),
        start: pick(0, 0, 6, 24),
      }));
      return run(cpusByNode, vms, 7).flatMap((move) => (move.day >= 4 ? [{ seed, ...move }] : []));
    });
    expect(lateMoves.flat()).toEqual([]);
  });

  it('balances a VM again after a failover has moved it', () => {
    const cluster = buildCluster(nodes.slice(0, 2), { n1: sixVms().slice(0, 2) });
    const planAfter = (to: string) => plan(cluster, { reliefs: ['a', 'b'].map((name) => ({ name, from: 'n2', to })) });
    expect([planAfter('n1').migrations.length, planAfter('n3').migrations.length]).toEqual([0, 1]);
  });
});

it('does not move VMs from KVM to emulation to balance memory', () => {
  const nodes = [buildNode('n1', { accel: 'kvm' }), buildNode('n2', { accel: 'tcg' })];
  const cluster = buildCluster(nodes, { n1: [buildVm('a', 2), buildVm('b', 2)] });
  expect(plan(cluster).migrations).toEqual([]);
});

it('counts only a CPU wait that has lasted, and a rise of the CPU usage immediately', () => {
  const busy = { cpuPercent: 90, cpuWaitPercent: 40 };
  expect(summarizeUsage([{}, {}, {}, {}, busy])).toMatchObject({ cpu: 0.9, cpuWaitPercent: 0 });
  expect(summarizeUsage([busy]).cpuWaitPercent).toBe(0);
  expect(summarizeUsage([busy, busy, busy, busy, busy]).cpuWaitPercent).toBe(40);
});
