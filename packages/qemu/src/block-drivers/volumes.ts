/** Finds the block driver of a volume, and applies the drivers to the volumes of a VM. */
import type { PoolType } from '@quorate/core/compute/pool-types';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import type { FileAccess } from '../disk-access';
import type { DiskLocation } from '../disk-location';
import type { BlockDriver } from './block-driver';
import { FILE_BLOCK_DRIVER } from './file';
import { RBD_BLOCK_DRIVER } from './rbd';

const BLOCK_DRIVERS: Readonly<Record<PoolType, BlockDriver>> = { dir: FILE_BLOCK_DRIVER, rbd: RBD_BLOCK_DRIVER };

/** Returns the block driver for the type of a volume's pool. */
export const getBlockDriver = ({ pool }: Pick<Volume, 'pool'>): BlockDriver => BLOCK_DRIVERS[pool.type];

/** Returns the name and the format with which QEMU's tools open a volume. */
export const locateVolume = (volume: Volume, getPath: (volume: Volume) => string): DiskLocation => ({
  path: getPath(volume),
  format: getBlockDriver(volume).getStoredFormat(volume.format),
});

/** Calls `BlockDriver.prepare` for each attached disk, and returns the results by path. */
export const prepareDisks = async (
  { disks, ha }: VmSpec,
  getPath: (volume: Volume) => string,
): Promise<Map<string, FileAccess>> => {
  const fileAccess = new Map<string, FileAccess>();
  for (const { volume } of disks) {
    const path = getPath(volume);
    fileAccess.set(path, await getBlockDriver(volume).prepare(volume, { path, ha }));
  }
  return fileAccess;
};
