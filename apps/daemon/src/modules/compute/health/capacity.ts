import { setImmediate } from 'node:timers/promises';
import { createClusterLoad, type PlacementVm, toPlacementVm } from '@quorate/core/compute/cluster-load';
import { createFailoverEstimator } from '@quorate/core/compute/failover-capacity';
import type { NodeInfo } from '@quorate/core/compute/node';
import { compareRestartOrder } from '@quorate/core/compute/node-failure';
import type { PlacementCluster } from '@quorate/core/compute/placement';
import type { ComputeFacts } from '@quorate/core/health/compute-messages';
import type { VmResource } from '../definitions/vm';
import type { KnownPool } from '../pools/deps';

type Cluster = Pick<PlacementCluster, 'overcommit' | 'securityGroups'> & {
  readonly vms: readonly Pick<VmResource, 'value' | 'metadata'>[];
  readonly nodes: readonly NodeInfo[];
  readonly pools: readonly Pick<KnownPool, 'place' | 'nodes'>[];
};

/**
 * Returns the live nodes whose HA VMs could not all be restarted elsewhere, in the order of `nodes`. The VMs of a node
 * that has already failed are left to the health check `VM_HA_RESTART_FAILED`.
 */
export const findCapacityProblems = async ({
  vms,
  nodes,
  pools,
  ...limits
}: Cluster): Promise<ComputeFacts['VM_HA_CAPACITY_LOW']> => {
  if (!vms.some(({ value }) => value.spec.ha && value.desired === 'running')) return [];
  const load = createClusterLoad();
  const haVmsByNode = new Map(nodes.filter(({ isAlive }) => isAlive).map(({ name }) => [name, [] as PlacementVm[]]));
  const inRestartOrder = vms.toSorted(({ value: a }, { value: b }) => compareRestartOrder(a.spec, b.spec));
  for (const { value, metadata } of inRestartOrder) {
    const isRunning = value.desired === 'running';
    const vm = toPlacementVm(value.spec, { labels: metadata.labels, isRunning });
    load.add(value.node, vm);
    if (value.spec.ha && isRunning) haVmsByNode.get(value.node)?.push(vm);
  }
  const poolNodes = new Map(pools.map((pool) => [pool.place.name, new Set(pool.nodes)]));
  const findUnplaced = createFailoverEstimator({ nodes, load, poolNodes, ...limits });
  const problems: ComputeFacts['VM_HA_CAPACITY_LOW'][number][] = [];
  for (const [node, haVms] of haVmsByNode) {
    // Yield after each node, so that a large cluster does not delay lease renewals.
    await setImmediate();
    const unplaced = findUnplaced(node, haVms);
    if (unplaced.length > 0) problems.push({ node, vms: unplaced });
  }
  return problems;
};
