/** One look at machines, nodes and pools: all that is needed to decide where a machine may be. */
import { isInService } from '@quorate/core/compute/node';
import { type PlacementWish, placeVm, whyPinned } from '@quorate/core/compute/placement';
import type { VmNic, VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import type { UsablePool, VmsDeps } from './deps';

type Wish = Omit<PlacementWish, 'lacks' | 'pools'> & {
  /** Names, each with what is written there at once; null: nothing. */
  readonly pools: readonly { readonly name: string; readonly bytes: number | null }[];
  readonly nics: readonly VmNic[];
};

export const survey = async (deps: VmsDeps, signal: AbortSignal) => {
  // The VMs are read first. If a node or pool is removed after this read, the comparison in `look.turn` fails.
  const look = await deps.store.look(signal);
  const [nodes, pools] = await Promise.all([deps.nodes(signal), deps.pools.usable(signal)]);
  const vms = look.vms.flatMap(({ value: { spec, node, wanted, move, task } }) => {
    const isMoving = move !== undefined && move.to !== node && task?.kind === 'vm.move';
    return (isMoving ? [node, move.to] : [node]).map((on) => ({
      name: spec.name,
      node: on,
      memoryBytes: spec.memoryBytes,
      isRunning: wanted === 'running',
    }));
  });

  /** Throws NOT_FOUND. */
  const pool = (name: string): UsablePool => {
    const found = pools.find(({ place }) => place.name === name);
    if (found !== undefined) return found;
    throw new AppError('NOT_FOUND', {
      message: `storage pool ${name} does not exist`,
      hint: `Available pools: ${pools.map(({ place }) => place.name).join(', ')}.`,
    });
  };
  const othersThan = (name: string) => look.vms.flatMap(({ value }) => (value.spec.name === name ? [] : [value]));
  return {
    look,
    othersThan,
    nodes,
    pools,
    pool,
    /** The node. Throws as `placeVm` does. */
    place: async ({ nics, ...wish }: Wish): Promise<string> => {
      const others = othersThan(wish.name);
      const asked = nodes.filter((node) => isInService(node) && node.name === (wish.node ?? node.name));
      const lacking = new Map(
        await Promise.all(
          asked.map(
            async ({ name }) => [name, await deps.networks.lacks({ nics, node: name, others }, signal)] as const,
          ),
        ),
      );
      const row = look.vms.find(({ value }) => value.spec.name === wish.name)?.value;
      const pinned =
        row === undefined || wish.node === row.node
          ? null
          : whyPinned(row, { pools, networks: await deps.networks.places(signal) });
      if (pinned !== null) for (const { name } of asked) if (name !== row?.node) lacking.set(name, pinned);
      const wanted = wish.pools.map(({ name, bytes }) => ({ pool: { name, nodes: pool(name).nodes }, bytes }));
      return placeVm({ ...wish, pools: wanted, lacks: (node) => lacking.get(node) ?? null }, { nodes, vms });
    },
  };
};
export type Survey = Awaited<ReturnType<typeof survey>>;

/** What a machine that is there needs of a node to run on it. */
export const needsOf = ({ name, memoryBytes, disks, nics }: VmSpec): Wish => ({
  name,
  memoryBytes,
  pools: disks.map(({ volume }) => ({ name: volume.pool.name, bytes: null })),
  nics,
});
