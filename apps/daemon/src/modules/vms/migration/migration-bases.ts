/** Safety checks that precede the transfer of a VM's disks. */

import { AppError } from '@quorate/core/errors/app-error';
import type { MigrationPlan } from '@quorate/core/placement/migration-plan';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { includesVolume, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import type { KnownPool } from '../../storage/pools/deps';
import type { TaskContext } from '../state/tasks';

type Transfer = Pick<MigrationPlan, 'copies'> & {
  /** The VM's spec on the source. */
  readonly spec: Pick<VmSpec, 'name' | 'disks' | 'unusedDisks'>;
  /** The base image of each disk on the target, by slot. */
  readonly bases: ReadonlyMap<number, Volume>;
};

/**
 * Checks that each copied disk gets the base image that it has on the source. A migration copies only what the guest
 * has written, so another base image would corrupt the disk. A spec refers to an image only by its name, and a cluster
 * restore can remove an image's record, after which a different image can get that name.
 *
 * @throws AppError `IMAGE_INVALID`.
 */
export const requireSameBases = async (source: TaskContext['call'], { spec, copies, bases }: Transfer) => {
  const copied = copies.map(({ from }) => from);
  for (const { image, slot, volume } of getAllDisks(spec)) {
    if (image === null || getPoolCapabilities(volume.pool).hasNativeClones || !includesVolume(copied, volume)) continue;
    const { base } = await source(volumeCalls.inspect, { volume });
    if (base !== undefined && base !== bases.get(slot)?.name)
      throw new AppError('IMAGE_INVALID', {
        message: `VM ${spec.name} cannot be migrated, because disk ${slot} is based on an earlier image named ${image}, which has different content`,
        hint: 'Back up the VM and restore the backup on the other host. A restored VM does not depend on an image.',
      });
  }
};

/**
 * Chooses the node that converts each volume that moves into or out of a pool that does not store files. That node
 * must reach both pools.
 *
 * @returns The node by the name of the new volume.
 * @throws AppError `VM_STATE` if the VM has snapshots, which would be lost, or if neither node reaches both pools.
 */
export const planConversions = (
  { spec, copies }: MigrationPlan,
  route: { readonly from: string; readonly to: string },
  pools: readonly Pick<KnownPool, 'place' | 'isShared' | 'nodes'>[],
): ReadonlyMap<string, string> => {
  const isSharedWith = ({ pool }: Volume, node: string): boolean =>
    pools.some(({ place, isShared, nodes }) => place.name === pool.name && isShared && nodes.includes(node));
  const storesFiles = ({ pool }: Volume): boolean => getPoolCapabilities(pool).storesFiles;
  const chooseNode = (from: Volume, to: Volume): string => {
    const { name } = (storesFiles(from) ? to : from).pool;
    const rejection = (reason: string, hint: Wording) =>
      new AppError('VM_STATE', {
        message: `VM ${spec.name} cannot be migrated from storage pool ${from.pool.name} to ${to.pool.name}: ${reason}`,
        hint,
        data: { isFinal: true },
      });
    if (spec.snapshots.length > 0)
      throw rejection(
        `snapshots cannot be copied into or out of storage pool ${name}`,
        advice`Delete the snapshots with ${step('delete-vm-snapshot')}.`,
      );
    if (route.from === route.to || isSharedWith(to, route.from)) return route.from;
    if (isSharedWith(from, route.to)) return route.to;
    throw rejection(
      `neither host ${route.from} nor host ${route.to} can access both pools`,
      advice`Add both hosts to storage pool ${name} with ${step('edit-pool')}.`,
    );
  };
  const converted = copies.filter(({ from, to }) => !storesFiles(from) || !storesFiles(to));
  return new Map(converted.map(({ from, to }) => [to.name, chooseNode(from, to)]));
};
