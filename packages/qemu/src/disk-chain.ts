/** Which files a machine reads from: a disk may name the copy of its own image and nothing else, and QEMU is told that base instead of reading it there. */
import type { VmDisk, VmSpec, Volume } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { requireHarmless } from './disk-header';

/** The base of each disk; null: it has none. Throws IMAGE_INVALID, and POOL_UNUSABLE for a file that cannot be opened. */
export const basesOf = async (
  { disks, seed, iso }: VmSpec,
  pathOf: (volume: Volume) => string,
): Promise<readonly (Volume | null)[]> => {
  const baseOf = async ({ volume, image }: Pick<VmDisk, 'volume' | 'image'>): Promise<Volume | null> => {
    const { name, pool } = volume;
    const base = await requireHarmless({ ...volume, path: pathOf(volume) }).catch((error: Error) => {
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
  const others = [seed, iso?.volume].flatMap((volume) => (volume ? [{ volume, image: null }] : []));
  return (await Promise.all([...disks, ...others].map(baseOf))).slice(0, disks.length);
};
