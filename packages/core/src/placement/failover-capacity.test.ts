import { expect, it } from 'vitest';
import { GIB } from '../units';
import { createFailoverEstimator } from './failover-capacity';
import { buildCluster, buildNode, buildVm } from './testing/placement-cluster';

/** Builds nodes with this much allocatable memory, in GiB. */
const buildNodes = (sizes: Record<string, number>) =>
  Object.entries(sizes).map(([name, gib]) => buildNode(name, { memoryBytes: (gib + 0.5) * GIB }));
const estimate = (sizes: Record<string, number>) => createFailoverEstimator(buildCluster(buildNodes(sizes)));

it('does not count the free memory of the failed node', () => {
  expect(estimate({ a: 9 })('a', [buildVm('web')])).toEqual(['web']);
});

it('spreads the VMs of a failed node over the other nodes, and reports the VMs that are left', () => {
  const vms = [buildVm('db', 4), buildVm('web', 3), buildVm('cache', 2), buildVm('dns', 1)];
  expect(estimate({ b: 3, c: 5 })('a', vms)).toEqual(['cache']);
  expect(estimate({ b: 5, c: 5 })('a', vms)).toEqual([]);
});

it('does not count the memory that is reserved for Ceph', () => {
  const findUnplaced = (gib: number, storageGib: number) =>
    createFailoverEstimator(buildCluster([buildNode('b', { storageMemoryBytes: storageGib * GIB })]))('a', [
      buildVm('db', gib),
    ]);
  expect(findUnplaced(5.5, 2)).toEqual([]);
  expect(findUnplaced(6, 2)).toEqual(['db']);
});

it('uses the same spare memory for the failure of each node', () => {
  const findUnplaced = estimate({ c: 4 });
  expect([findUnplaced('a', [buildVm('db', 4)]), findUnplaced('b', [buildVm('web', 4)])]).toEqual([[], []]);
});

it('obeys required anti-affinity between the restarted VMs', () => {
  const options = { labels: { app: 'db' }, rules: { requiredAntiAffinity: ['app=db'] } };
  const vms = [buildVm('db1', 1, options), buildVm('db2', 1, options)];
  expect(estimate({ b: 9 })('a', vms)).toEqual(['db2']);
  expect(estimate({ b: 9, c: 2 })('a', vms)).toEqual([]);
});

it('evaluates about one node per VM in an evenly loaded cluster of 500 nodes', () => {
  let evaluations = 0;
  const checkNode = () => {
    evaluations += 1;
    return null;
  };
  const nodes = Array.from({ length: 500 }, (_, index) => buildNode(`n${index}`));
  const vms = Array.from({ length: 20 }, (_, index) => buildVm(`vm${index}`, 7));
  expect(createFailoverEstimator({ ...buildCluster(nodes), checkNode })('n0', vms)).toEqual([]);
  expect(evaluations).toBe(20);
});
