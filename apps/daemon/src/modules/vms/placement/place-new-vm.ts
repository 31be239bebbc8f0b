import type { PoolLocation } from '@quorate/core/vms/vm';
import { listNodesWithoutShare } from '../../resources/admission/pool-shares';
import { VM_OVERHEAD_BYTES } from '../../resources/admission/pool-use';
import type { VmsDeps } from '../state/deps';
import type { PlacementState } from './placement-state';

type NewVm = {
  readonly cluster: PlacementState;
  readonly disks: readonly { readonly pool: PoolLocation; readonly sizeBytes: number }[];
  /** A node that is chosen only if no other node is suitable. */
  readonly avoidedNode?: string | undefined;
};

/**
 * Returns a variant of `cluster.place` that prefers the nodes on which the project's share of a pool has space for the
 * disks. If no such node is suitable, another node is chosen, and admission then reports the budget.
 */
export const createNewVmPlacer =
  (deps: VmsDeps, { cluster, disks, avoidedNode }: NewVm, signal: AbortSignal): PlacementState['place'] =>
  async (requirements) => {
    if (requirements.node !== undefined) return cluster.place(requirements);
    const added = disks.map(({ pool, sizeBytes }, index) => ({
      pool,
      bytes: sizeBytes + (index === 0 ? VM_OVERHEAD_BYTES : 0),
    }));
    const excludedNodes = await listNodesWithoutShare(deps, { project: requirements.project, disks: added }, signal);
    const placeWithShare = (): Promise<string> =>
      excludedNodes.length === 0
        ? cluster.place(requirements)
        : cluster.place({ ...requirements, excludedNodes }).catch(() => cluster.place(requirements));
    if (avoidedNode === undefined) return placeWithShare();
    return cluster.place({ ...requirements, excludedNodes: [...excludedNodes, avoidedNode] }).catch(placeWithShare);
  };
