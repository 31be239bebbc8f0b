/** Reads the VMs, nodes and pools that are needed to place a VM, and connects them to the scheduler (`placeVm`). */
import { isInService } from '@quorate/core/compute/node';
import { findPinReason, type PlacementRequest, placeVm } from '@quorate/core/compute/placement';
import type { VmNic, VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import type { UsablePool, VmsDeps } from './deps';

type VmRequirements = Omit<PlacementRequest, 'checkNode' | 'pools'> & {
  /** The required pools. `bytes` is the amount written immediately, or null to skip the free space check. */
  readonly pools: readonly { readonly name: string; readonly bytes: number | null }[];
  readonly nics: readonly VmNic[];
};

/** Reads the current VMs, nodes and pools. A migrating VM counts as load on both its source and its target. */
export const readPlacementState = async (deps: VmsDeps, signal: AbortSignal) => {
  // The VMs are read first. If a node or pool is removed after this read, the allocation guard fails.
  const inventory = await deps.store.inventory(signal);
  const [nodes, pools] = await Promise.all([deps.nodes(signal), deps.pools.usable(signal)]);
  const vms = inventory.vms.flatMap(({ value: { spec, node, wanted: poolRequests, move, task } }) => {
    const isMigrating = move !== undefined && move.to !== node && task?.kind === 'vm.move';
    return (isMigrating ? [node, move.to] : [node]).map((nodeName) => ({
      name: spec.name,
      node: nodeName,
      memoryBytes: spec.memoryBytes,
      isRunning: poolRequests === 'running',
    }));
  });

  /** Returns a pool by name. Throws `NOT_FOUND`. */
  const pool = (name: string): UsablePool => {
    const found = pools.find(({ place }) => place.name === name);
    if (found !== undefined) return found;
    throw new AppError('NOT_FOUND', {
      message: `storage pool ${name} does not exist`,
      hint: `Available pools: ${pools.map(({ place }) => place.name).join(', ')}.`,
    });
  };
  const otherVms = (name: string) => inventory.vms.flatMap(({ value }) => (value.spec.name === name ? [] : [value]));
  return {
    inventory,
    otherVms,
    nodes,
    pools,
    pool,
    /** Chooses a node and returns its name. Throws the errors of `placeVm`. */
    place: async ({ nics, ...request }: VmRequirements): Promise<string> => {
      const others = otherVms(request.name);
      const candidates = nodes.filter((node) => isInService(node) && node.name === (request.node ?? node.name));
      const problems = new Map(
        await Promise.all(
          candidates.map(
            async ({ name }) => [name, await deps.networks.checkNode({ nics, node: name, others }, signal)] as const,
          ),
        ),
      );
      const record = inventory.vms.find(({ value }) => value.spec.name === request.name)?.value;
      const pinReason =
        record === undefined || request.node === record.node
          ? null
          : findPinReason(record, { pools, networks: await deps.networks.places(signal) });
      if (pinReason !== null)
        for (const { name } of candidates) if (name !== record?.node) problems.set(name, pinReason);
      const poolRequests = request.pools.map(({ name, bytes }) => ({ pool: { name, nodes: pool(name).nodes }, bytes }));
      return placeVm(
        { ...request, pools: poolRequests, checkNode: (node) => problems.get(node) ?? null },
        { nodes, vms },
      );
    },
  };
};
export type PlacementState = Awaited<ReturnType<typeof readPlacementState>>;

/** Returns what an existing VM requires of a node to run there. */
export const getRequirements = ({ name, memoryBytes, disks, nics }: VmSpec): VmRequirements => ({
  name,
  memoryBytes,
  pools: disks.map(({ volume }) => ({ name: volume.pool.name, bytes: null })),
  nics,
});
