import type { NodeInfo, NodeState } from '@quorate/core/nodes/node';
import { X86_CAPABILITIES } from '@quorate/core/placement/testing/placement-cluster';
import { GIB } from '@quorate/core/units';
import { expect, it } from 'vitest';
import type { VmResource } from '../../resources/definitions/vm';
import { findCapacityProblems } from './capacity';

const place = { name: 'nas', type: 'dir', path: '/srv/nas' } as const;
const node = (name: string, state: NodeState = 'ready') =>
  ({
    name,
    state,
    isAlive: state !== 'not-ready',
    cpus: 8,
    memoryBytes: 4 * GIB,
    qemuVersion: '9.0',
    capabilities: X86_CAPABILITIES,
    labels: {},
  }) as NodeInfo;
const vm = (name: string, nodeName: string, { ha = false, desired = 'running' } = {}) => {
  const spec = { name, ha, cpus: 1, memoryBytes: 2 * GIB, startOrder: 100, disks: [{ volume: { pool: place } }] };
  return {
    value: { spec: { ...spec, nics: [] }, node: nodeName, desired },
    metadata: { labels: {} },
  } as unknown as VmResource;
};
const web = vm('web', 'a', { ha: true });
const cluster = {
  vms: [web],
  nodes: [node('a'), node('b')],
  pools: [{ place, nodes: ['a', 'b'] }],
  overcommit: { memory: 1, cpu: 0 },
};

it.each([
  ['another node has the memory', {}],
  ['the other VM is stopped', { vms: [web, vm('db', 'b', { desired: 'stopped' })] }],
  ['memory is overcommitted', { vms: [web, vm('db', 'b')], overcommit: { memory: 2, cpu: 0 } }],
  ['there are no HA VMs', { vms: [vm('db', 'a')], nodes: [node('a')] }],
  ['the node has already failed', { nodes: [node('a', 'not-ready')] }],
])('reports nothing if %s', async (_title, changes) => {
  expect(await findCapacityProblems({ ...cluster, ...changes })).toEqual([]);
});

it.each([
  ['needs its memory for a VM and the host', { vms: [web, vm('db', 'b')] }],
  ['is cordoned', { nodes: [node('a'), node('b', 'cordoned')] }],
  ['lacks the pool', { pools: [{ place, nodes: ['a'] }] }],
])('reports an HA VM if the only other node %s', async (_title, changes) => {
  expect(await findCapacityProblems({ ...cluster, ...changes })).toEqual([{ node: 'a', vms: ['web'] }]);
});
