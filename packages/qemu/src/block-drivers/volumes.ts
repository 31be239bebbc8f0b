/** Finds the block driver of a volume. */
import type { PoolType } from '@quorate/core/storage/pool-types';
import type { Volume } from '@quorate/core/vms/vm';
import type { DiskLocation } from '../disk-location';
import type { BlockDriver } from './block-driver';
import { FILE_BLOCK_DRIVER } from './file';
import { RBD_BLOCK_DRIVER } from './rbd';

const BLOCK_DRIVERS: Readonly<Record<PoolType, BlockDriver>> = { dir: FILE_BLOCK_DRIVER, rbd: RBD_BLOCK_DRIVER };

export const getBlockDriver = ({ pool }: Pick<Volume, 'pool'>): BlockDriver => BLOCK_DRIVERS[pool.type];

/** Returns the name and the format with which QEMU's tools open a volume. */
export const locateVolume = (volume: Volume, getPath: (volume: Volume) => string): DiskLocation => ({
  path: getPath(volume),
  format: getBlockDriver(volume).getStoredFormat(volume.format),
});
