/** Streams the files of a backup from restic into disks, without a temporary copy. */
import type { BackupFile, backupCalls } from '@quorate/core/compute/backup-calls';
import type { PoolLocation } from '@quorate/core/compute/vm';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import type { z } from 'zod';
import type { CallContext } from '../context';
import type { BackupContext } from './deps';

type Input = z.output<typeof backupCalls.restore.input>;
/** `target` is an empty disk of the file's size in `pool`. */
type FileRequest = Omit<Input, 'files'> & {
  readonly file: BackupFile;
  readonly target: DiskLocation;
  readonly pool: PoolLocation;
  /** Called before each write, and throws to end the restore. */
  readonly charge?: (bytes: number) => void;
};

/** The size of a qcow2 cluster. A block of zeros stays a hole. */
const BLOCK_BYTES = 64 * 1_024;
const ZERO_BLOCK = Buffer.alloc(BLOCK_BYTES);
/** The amount of data is not known in advance, so the free space is checked for this many bytes at a time. */
const SPACE_CHECK_BYTES = 64 * 2 ** 20;

/** Implements `backupCalls.restore`. */
export const restoreBackup = async (context: BackupContext, { files, ...snapshot }: Input, call: CallContext) => {
  for (const { volume, ...file } of files) {
    const fill = (target: DiskLocation) => restoreFile(context, { ...snapshot, file, target, pool: volume.pool }, call);
    await context.pools.getDriver(volume.pool).createDisk({ ...volume, sizeBytes: file.sizeBytes, fill }, call.signal);
  }
};

/**
 * Writes one file of a backup to an empty disk, and flushes the disk.
 *
 * @throws AppError `POOL_FULL` before the pool's reserve is used, `REPOSITORY_CORRUPT`, or another error of the dump.
 */
export const restoreFile = (
  context: BackupContext,
  { repository, snapshotId, treeId, file: { name, sizeBytes }, target, pool, charge }: FileRequest,
  { signal, progress }: CallContext,
): Promise<void> =>
  withDiskServer({ ...context, signal }, { ...target, isWritable: true }, async (disk) => {
    const chunks = context.repositories.dump(repository, { snapshotId, treeId, name, sizeBytes }, signal);
    let allowedBytes = 0;
    for await (const { offset, data, percent } of chunks) {
      if (allowedBytes < data.length) {
        allowedBytes = Math.min(SPACE_CHECK_BYTES, sizeBytes - offset);
        await context.pools.getDriver(pool).requireSpace(allowedBytes);
      }
      allowedBytes -= data.length;
      for (const { start, end } of findData(data)) {
        charge?.(end - start);
        await disk.write(data.subarray(start, end), offset + start);
      }
      progress({ percent, message: `restoring ${name}` });
    }
  });

/** Returns the runs of blocks that are not entirely zero. */
const findData = (chunk: Buffer) => {
  const runs: { start: number; end: number }[] = [];
  for (let start = 0; start < chunk.length; start += BLOCK_BYTES) {
    const block = chunk.subarray(start, start + BLOCK_BYTES);
    if (block.equals(ZERO_BLOCK.subarray(0, block.length))) continue;
    const last = runs.at(-1);
    if (last?.end === start) last.end += block.length;
    else runs.push({ start, end: start + block.length });
  }
  return runs;
};
