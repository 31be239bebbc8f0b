/**
 * Validates the backing files of a VM's disks before the VM starts. A disk may refer only to the pool's copy of its own
 * image. The agent passes the validated backing file to QEMU explicitly, so QEMU does not rely on the disk header.
 */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { VmDisk, Volume } from '@quorate/core/vms/vm';
import { getBlockDriver } from './block-drivers/volumes';

/**
 * Returns the backing volume of a disk, or null if it has none.
 * @throws AppError `IMAGE_INVALID`, or `POOL_UNUSABLE` if the file cannot be opened.
 */
export const resolveBacking = async (
  { volume, image }: Pick<VmDisk, 'volume' | 'image'>,
  getPath: (volume: Volume) => string,
): Promise<Volume | null> => {
  const { name, pool } = volume;
  const { validate } = getBlockDriver(volume);
  const base = await validate({ ...volume, path: getPath(volume) }).catch((error: Error) => {
    throw isAppError(error)
      ? error
      : new AppError('POOL_UNUSABLE', {
          message: `cannot read volume ${name} in storage pool ${pool.name}: ${error.message}`,
        });
  });
  if (base === null || (image !== null && base.name.startsWith(`image-${image}@`))) return base && { pool, ...base };
  throw new AppError('IMAGE_INVALID', {
    message: `volume ${name} has the backing file ${base.name}, which is not the image of this disk`,
  });
};
