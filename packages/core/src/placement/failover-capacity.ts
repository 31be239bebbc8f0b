/**
 * Estimates whether the HA VMs of a node could be restarted on the other nodes. `simulateNodeFailure` predicts the
 * exact targets, but evaluates every node for every VM, which is too slow to repeat for each node of a large cluster.
 */
import { createClusterLoad, type PlacementVm } from './cluster-load';
import { evaluateNode, getAllocatableBytes, isSuitable, type PlacementCluster, type PlacementNode } from './placement';

type Candidate = { readonly node: PlacementNode; readonly freeBytes: number };

/**
 * Prepares the estimate for a cluster. Each VM goes to the node with the most free memory (worst fit) among those that
 * the scheduler accepts. The nodes are sorted only once, so a VM usually needs one evaluation.
 *
 * @returns A function that takes a failed node and its HA VMs in restart order, and returns the names of the VMs that
 *   would stay down. The calls do not affect each other or the cluster.
 */
export const createFailoverEstimator = (cluster: PlacementCluster) => {
  const getFreeBytes = (node: PlacementNode, state: PlacementCluster): number =>
    getAllocatableBytes(node, state) - state.load.on(node.name).memoryBytes;
  const mostFreeFirst = cluster.nodes
    .filter(({ state }) => state === 'ready')
    .map((node): Candidate => ({ node, freeBytes: getFreeBytes(node, cluster) }))
    .sort((a, b) => b.freeBytes - a.freeBytes);

  const chooseTarget = (vm: PlacementVm, failedNode: string, draft: PlacementCluster): string | null => {
    let best: Candidate | null = null;
    for (const { node, freeBytes } of mostFreeFirst) {
      // The remaining nodes have even less memory, so none of them can be a better choice.
      if (freeBytes < vm.memoryBytes || (best !== null && freeBytes <= best.freeBytes)) break;
      const leftBytes = getFreeBytes(node, draft);
      const isBetter: boolean = best === null ? leftBytes >= vm.memoryBytes : leftBytes > best.freeBytes;
      if (isBetter && node.name !== failedNode && isSuitable(evaluateNode(vm, node, draft)))
        best = { node, freeBytes: leftBytes };
    }
    return best?.node.name ?? null;
  };

  return (failedNode: string, vms: readonly PlacementVm[]): string[] => {
    const draft = { ...cluster, load: createClusterLoad(cluster.load) };
    const unplaced: string[] = [];
    for (const vm of vms) {
      const target = chooseTarget(vm, failedNode, draft);
      if (target === null) unplaced.push(vm.name);
      else draft.load.add(target, vm);
    }
    return unplaced;
  };
};
