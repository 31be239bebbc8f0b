/** Builds nodes, VMs and clusters for the tests of the scheduler. */

import { GIB } from '../../units';
import { compileRules, NO_PLACEMENT_RULES, type PlacementRules } from '../../vms/placement-rules';
import { createClusterLoad, type PlacementVm } from '../cluster-load';
import type { PlacementCluster, PlacementNode } from '../placement';

/** The capabilities of a node that can run a VM with the default settings. */
export const X86_CAPABILITIES = [
  'hardware-2',
  'native-x86_64',
  'emulate-x86_64',
  'x86-64-v1',
  'x86-64-v2',
  'x86-64-v3',
];

/** Builds a ready node with 8 GiB of memory and 4 CPUs. */
export const buildNode = (name: string, overrides: Partial<PlacementNode> = {}): PlacementNode => ({
  name,
  state: 'ready',
  memoryBytes: 8 * GIB,
  cpus: 4,
  qemuVersion: '7.2.0',
  labels: {},
  ...overrides,
});

/** Builds a VM with one vCPU. With 0 GiB, the VM is stopped. */
export const buildVm = (
  name: string,
  gib = 1,
  { rules, ...overrides }: Partial<Omit<PlacementVm, 'rules'>> & { readonly rules?: Partial<PlacementRules> } = {},
): PlacementVm => ({
  name,
  project: 'default',
  memoryBytes: gib * GIB,
  cpus: gib === 0 ? 0 : 1,
  labels: {},
  rules: compileRules({ ...NO_PLACEMENT_RULES, ...rules }),
  pools: [],
  nics: [],
  ...overrides,
});

/** Builds a cluster without pools and with the default overcommit ratios. `vms` has the VMs of each node. */
export const buildCluster = (
  nodes: readonly PlacementNode[],
  vms: Readonly<Record<string, readonly PlacementVm[]>> = {},
): PlacementCluster => {
  const load = createClusterLoad();
  for (const [node, nodeVms] of Object.entries(vms)) for (const vm of nodeVms) load.add(node, vm);
  return { nodes, load, poolNodes: new Map(), overcommit: { memory: 1, cpu: 0 } };
};
