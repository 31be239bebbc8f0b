import { setImmediate } from 'node:timers/promises';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { createClusterLoad, type PlacementVm, toPlacementVm } from '@quorate/core/placement/cluster-load';
import { createFailoverEstimator } from '@quorate/core/placement/failover-capacity';
import type { PlacementCluster } from '@quorate/core/placement/placement';
import { sortInTurns } from '@quorate/core/vms/start-order';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { VmResource } from '../../resources/definitions/vm';
import type { KnownPool } from '../../storage/pools/deps';

type Cluster = Pick<PlacementCluster, 'overcommit' | 'securityGroups'> & {
  readonly vms: readonly Pick<VmResource, 'value' | 'metadata'>[];
  readonly nodes: readonly NodeInfo[];
  readonly pools: readonly Pick<KnownPool, 'place' | 'nodes'>[];
};

const toVm = memoizeByObject(({ value, metadata: { labels } }: Cluster['vms'][number]) =>
  toPlacementVm(value.spec, { labels, isRunning: value.desired === 'running' }),
);

/**
 * Returns the live nodes whose HA VMs could not all be restarted elsewhere, in the order of `nodes`. The VMs of a node
 * that has already failed are left to the health check `VM_HA_RESTART_FAILED`.
 */
export const findCapacityProblems = async ({
  vms,
  nodes,
  pools,
  ...limits
}: Cluster): Promise<PublishedFacts['VM_HA_CAPACITY_LOW']> => {
  const restartable = vms.filter(({ value }) => value.spec.ha && value.desired === 'running');
  if (restartable.length === 0) return [];
  const load = createClusterLoad();
  const haVmsByNode = new Map(nodes.filter(({ isAlive }) => isAlive).map(({ name }) => [name, [] as PlacementVm[]]));
  for (const vm of vms) load.add(vm.value.node, toVm(vm));
  for (const vm of sortInTurns(restartable, ({ value }) => value.spec)) haVmsByNode.get(vm.value.node)?.push(toVm(vm));
  const poolNodes = new Map(pools.map((pool) => [pool.place.name, new Set(pool.nodes)]));
  const findUnplaced = createFailoverEstimator({ nodes, load, poolNodes, ...limits });
  const problems: PublishedFacts['VM_HA_CAPACITY_LOW'][number][] = [];
  for (const [node, haVms] of haVmsByNode) {
    // Yield after each node, so that a large cluster does not delay lease renewals.
    await setImmediate();
    const unplaced = findUnplaced(node, haVms);
    if (unplaced.length > 0) problems.push({ node, vms: unplaced });
  }
  return problems;
};
