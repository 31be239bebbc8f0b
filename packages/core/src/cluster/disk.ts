/** The usage of the disks that a replica needs, and the thresholds at which the disk health checks fail. */

import * as z from 'zod';
import { MIB } from '../units';

/**
 * `data` is the disk that etcd and quorated write to. `backups` is the disk of the backup directory, if it is a
 * separate disk.
 */
export const DISK_USES = ['data', 'backups'] as const;

export const DiskSchema = z.object({
  use: z.enum(DISK_USES),
  /** The directory that the replica uses on this disk. */
  path: z.string().max(4_096),
  totalBytes: z.number().nonnegative(),
  freeBytes: z.number().nonnegative(),
  /** The number of free inodes, or null if the file system does not count them. */
  freeFiles: z.number().nonnegative().nullable(),
  isReadOnly: z.boolean(),
  /** Present while a write to the disk has waited for ten seconds or more. */
  isHung: z.boolean().optional(),
  /** The time until the disk is full at the current growth rate, or null if it is unknown or usage is not growing. */
  fullInMs: z.number().nonnegative().nullable(),
});
export type Disk = z.output<typeof DiskSchema>;

/** etcd allocates 64 MiB at once for its next WAL file, and up to 16 MiB to grow its database. */
const CRITICAL_BYTES = 128 * MIB;
const WARN_BYTES = 256 * MIB;
/** Large disks warn at this fraction of free space, so that an operator has time to react. */
const WARN_FREE_RATIO = 0.05;
const WARN_BYTES_MAX = 5_120 * MIB;
const CRITICAL_FILES = 100;
const WARN_FILES = 2_000;
const WARN_FULL_MS = 3 * 86_400_000;
/** The forecast is ignored until this fraction of the disk is used, because it is unreliable before that. */
const FORECAST_MIN_USED_RATIO = 0.5;

export type DiskVerdict = 'fine' | 'nearly-full' | 'full' | 'read-only';

/** Returns the amount of free space below which a disk of this size is nearly full. */
export const getLowSpaceThreshold = (totalBytes: number): number =>
  Math.max(WARN_BYTES, Math.min(WARN_FREE_RATIO * totalBytes, WARN_BYTES_MAX));

/**
 * Classifies a disk by its free space, free inodes and growth forecast. `full` means that etcd or the next backup may
 * fail at any moment.
 */
export const evaluateDisk = ({ totalBytes, freeBytes, freeFiles, isReadOnly, fullInMs }: Disk): DiskVerdict => {
  if (isReadOnly) return 'read-only';
  if (freeBytes < CRITICAL_BYTES || (freeFiles !== null && freeFiles < CRITICAL_FILES)) return 'full';
  const willBeFullSoon =
    fullInMs !== null && fullInMs <= WARN_FULL_MS && freeBytes < (1 - FORECAST_MIN_USED_RATIO) * totalBytes;
  const isLow = freeBytes < getLowSpaceThreshold(totalBytes) || (freeFiles !== null && freeFiles < WARN_FILES);
  return isLow || willBeFullSoon ? 'nearly-full' : 'fine';
};
