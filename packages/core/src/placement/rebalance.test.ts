import { describe, expect, it } from 'vitest';
import type { PlacementCluster } from './placement';
import { planRebalance } from './rebalance';
import { buildCluster, buildNode, buildVm, GIB } from './testing/placement-cluster';

const nodes = ['n1', 'n2', 'n3'].map((name) => buildNode(name));
const sixVms = (options: Parameters<typeof buildVm>[2] = {}) => [...'abcdef'].map((name) => buildVm(name, 1, options));
const plan = (cluster: PlacementCluster, options: Partial<Parameters<typeof planRebalance>[1]> = {}) =>
  planRebalance(cluster, { maxMigrations: 20, findBlocker: () => null, ...options });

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
    expect(plan(buildCluster(nodes, { n1: [buildVm('a', 0.25), buildVm('b', 0.25)] })).migrations).toEqual([]);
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

it('does not move VMs from KVM to emulation to balance memory', () => {
  const nodes = [buildNode('n1', { accel: 'kvm' }), buildNode('n2', { accel: 'tcg' })];
  const cluster = buildCluster(nodes, { n1: [buildVm('a', 2), buildVm('b', 2)] });
  expect(planRebalance(cluster, { maxMigrations: 9, findBlocker: () => null }).migrations).toEqual([]);
});
