/** Predicts what happens to the VMs if nodes fail. */

import { type OrderedVm, sortInTurns } from '../vms/start-order';
import { createClusterLoad } from './cluster-load';
import { evaluateNodes, findBestNode, type PlacementCluster, toPlacementError } from './placement';
import type { VmFailureOutcome } from './placement-reports';

type RunningVm = OrderedVm & { readonly name: string; readonly node: string; readonly ha: boolean };

/**
 * Simulates the simultaneous failure of nodes. The HA VMs are placed in the order of a real failover. The cluster
 * is not modified. The work is proportional to the affected HA VMs times the number of nodes.
 *
 * @param vms - The running VMs. Those on other nodes than `failedNodes` affect only the order.
 */
export const simulateNodeFailure = (
  cluster: PlacementCluster,
  { failedNodes, vms }: { readonly failedNodes: readonly string[]; readonly vms: readonly RunningVm[] },
): VmFailureOutcome[] => {
  const draft = { ...cluster, load: createClusterLoad(cluster.load) };
  const failed = new Set(failedNodes);
  const ordered = [true, false].flatMap((isHa) =>
    sortInTurns(
      vms.filter(({ ha }) => ha === isHa),
      (vm) => vm,
    ),
  );
  const affected = ordered.flatMap((entry) => {
    const vm = failed.has(entry.node) ? cluster.load.on(entry.node).vms.get(entry.name) : undefined;
    return vm === undefined ? [] : [{ ...entry, vm }];
  });
  return affected.map(({ name, node, ha, vm }) => {
    const stopped = { name, node, ha, restartsOn: null, problem: null };
    if (!ha) return stopped;
    const request = { vm, excludedNodes: failedNodes };
    const evaluations = evaluateNodes(request, draft);
    const best = findBestNode(evaluations);
    if (best === null) return { ...stopped, problem: toPlacementError(request, evaluations, draft).message };
    draft.load.add(best.node, vm);
    return { ...stopped, restartsOn: best.node };
  });
};
