/** A safety check that precedes the transfer of a VM's disks. */
import type { MigrationPlan } from '@quorate/core/compute/migration-plan';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { includesVolume, type VmSpec, type Volume } from '@quorate/core/compute/vm';
import { getAllDisks } from '@quorate/core/compute/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import type { TaskContext } from './tasks';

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
    if (image === null || !includesVolume(copied, volume)) continue;
    const { base } = await source(volumeCalls.inspect, { volume });
    if (base !== undefined && base !== bases.get(slot)?.name)
      throw new AppError('IMAGE_INVALID', {
        message: `VM ${spec.name} cannot be migrated, because disk ${slot} is based on an earlier image named ${image}, which has different content`,
        hint: 'Back up the VM and restore the backup on the other node. A restored VM does not depend on an image.',
      });
  }
};
