/** How much room there is on a disk that a replica needs, and whether that is a matter for somebody. Pure. */
import { z } from 'zod';

/** `data`: what etcd and quorated write · `backups`: the directory of snapshots, where that lies on a disk of its own. */
export const DISK_USES = ['data', 'backups'] as const;

export const DiskSchema = z.object({
  use: z.enum(DISK_USES),
  /** The directory that lies on it. */
  path: z.string().max(4_096),
  totalBytes: z.number().nonnegative(),
  freeBytes: z.number().nonnegative(),
  /** Files that it may still hold; null: it does not count them. */
  freeFiles: z.number().nonnegative().nullable(),
  isReadOnly: z.boolean(),
  /** Milliseconds until it is full if it goes on as it did; null: not known, or it does not fill up. */
  fullInMs: z.number().nonnegative().nullable(),
});
export type Disk = z.output<typeof DiskSchema>;

const MIB = 1_048_576;
/** etcd takes 64 MiB at once for the next file of its log, and up to 16 for its database. */
const CRITICAL_BYTES = 128 * MIB;
const WARN_BYTES = 256 * MIB;
/** Of a large disk a small part is left long before that: somebody has to have time to make room. */
const WARN_PART = 0.05;
const WARN_BYTES_MAX = 5_120 * MIB;
const CRITICAL_FILES = 100;
const WARN_FILES = 2_000;
const WARN_FULL_MS = 3 * 86_400_000;
/** Below this part a line through the last hours points anywhere. */
const FORECAST_PART = 0.5;

export type DiskVerdict = 'fine' | 'nearly-full' | 'full' | 'read-only';

/** With less than so much left a disk is nearly full. */
export const lowBytesOf = (totalBytes: number): number =>
  Math.max(WARN_BYTES, Math.min(WARN_PART * totalBytes, WARN_BYTES_MAX));

/** `full`: etcd, or the next backup, may stop at any moment. */
export const judgeDisk = ({ totalBytes, freeBytes, freeFiles, isReadOnly, fullInMs }: Disk): DiskVerdict => {
  if (isReadOnly) return 'read-only';
  if (freeBytes < CRITICAL_BYTES || (freeFiles !== null && freeFiles < CRITICAL_FILES)) return 'full';
  const isSoon = fullInMs !== null && fullInMs <= WARN_FULL_MS && freeBytes < (1 - FORECAST_PART) * totalBytes;
  const isLow = freeBytes < lowBytesOf(totalBytes) || (freeFiles !== null && freeFiles < WARN_FILES);
  return isLow || isSoon ? 'nearly-full' : 'fine';
};
