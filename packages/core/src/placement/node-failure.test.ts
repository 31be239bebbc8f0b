import { expect, it } from 'vitest';
import { GIB } from '../units';
import { simulateNodeFailure } from './node-failure';
import { buildCluster, buildNode, buildVm } from './testing/placement-cluster';

it('restarts HA VMs in start order until the remaining nodes are full, and leaves other VMs stopped', () => {
  const cluster = buildCluster([buildNode('n1'), buildNode('n2')], {
    n1: [buildVm('web', 3), buildVm('db', 2), buildVm('dev', 1)],
    n2: [buildVm('mail', 4)],
  });
  const vms = [
    { name: 'web', node: 'n1', ha: true, project: 'default', startOrder: 100 },
    { name: 'db', node: 'n1', ha: true, project: 'default', startOrder: 10 },
    { name: 'dev', node: 'n1', ha: false, project: 'default', startOrder: 100 },
    { name: 'mail', node: 'n2', ha: true, project: 'default', startOrder: 100 },
  ];
  expect(simulateNodeFailure(cluster, { failedNodes: ['n1'], vms })).toMatchObject([
    { name: 'db', restartsOn: 'n2', problem: null },
    { name: 'web', restartsOn: null, problem: expect.stringContaining('n2 has 1536 MiB of unallocated memory') },
    { name: 'dev', restartsOn: null, problem: null },
  ]);
  expect(cluster.load.on('n2').memoryBytes).toBe(4 * GIB);
});

it('places the VMs of one start order by name, as a failover does, even if a larger VM then does not fit', () => {
  const cluster = buildCluster([buildNode('n1'), buildNode('n2')], {
    n1: [buildVm('web', 3), buildVm('db', 2)],
    n2: [buildVm('mail', 4)],
  });
  const vms = ['web', 'db'].map((name) => ({ name, node: 'n1', ha: true, project: 'default', startOrder: 100 }));
  expect(simulateNodeFailure(cluster, { failedNodes: ['n1'], vms })).toMatchObject([
    { name: 'db', restartsOn: 'n2' },
    { name: 'web', restartsOn: null },
  ]);
});

it('lets projects take turns after the project default, whatever their start orders are', () => {
  const vms = [
    ...Array.from({ length: 250 }, (_, index) => ({ name: `a${index}`, project: 'noisy', startOrder: 0 })),
    { name: 'web', project: 'shop', startOrder: 100 },
    { name: 'dns', project: 'default', startOrder: 100 },
  ].map((vm) => ({ ...vm, node: 'n1', ha: true }));
  const cluster = buildCluster([buildNode('n1'), buildNode('n2')], { n1: vms.map(({ name }) => buildVm(name, 2)) });
  const restarted = simulateNodeFailure(cluster, { failedNodes: ['n1'], vms }).filter(({ restartsOn }) => restartsOn);
  expect(restarted.map(({ name }) => name)).toEqual(['dns', 'a0', 'web']);
});
