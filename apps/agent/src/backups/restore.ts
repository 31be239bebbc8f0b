/** Copies the files of a backup into disks, without a temporary copy. */
import type { BackupFile, backupCalls } from '@quorate/core/vm-backups/backup-calls';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import type { SnapshotReader } from '@quorate/restic/snapshot-reader';
import type { Extent } from '@quorate/restic/snapshot-writer';
import type * as z from 'zod';
import type { CallContext } from '../context';
import type { BackupContext } from './deps';

type Input = z.output<typeof backupCalls.restore.input>;
/** `target` is an empty disk of the file's size in `pool`. */
type FileCopy = {
  readonly reader: SnapshotReader;
  readonly file: BackupFile;
  readonly target: DiskLocation;
  readonly pool: PoolLocation;
};

/** The size of a qcow2 cluster. A block of zeros stays a hole. */
const BLOCK_BYTES = 64 * 1_024;
const ZERO_BLOCK = Buffer.alloc(BLOCK_BYTES);
/** The size of one write. The reader fetches and verifies the following chunks in the meantime. */
const PIECE_BYTES = 2 ** 20;
/** Guests fill the same pool during a restore, so the free space is checked for this many bytes at a time. */
const SPACE_CHECK_BYTES = 64 * 2 ** 20;

/**
 * Implements `backupCalls.restore`.
 *
 * @throws AppError `POOL_FULL` before a pool's reserve is used, `REPOSITORY_CORRUPT`, or another error of the reader.
 */
export const restoreBackup = async (context: BackupContext, input: Input, call: CallContext): Promise<void> => {
  const { repository, snapshotId, treeId, files } = input;
  const reader = await context.repositories.openSnapshot(repository, { snapshotId, treeId }, call.signal);
  try {
    for (const { volume, ...file } of files) {
      const fill = (target: DiskLocation) => copyFile(context, { reader, file, target, pool: volume.pool }, call);
      const driver = context.pools.getDriver(volume.pool);
      await driver.createDisk({ ...volume, sizeBytes: file.sizeBytes, fill }, call.signal);
    }
  } finally {
    await reader.close();
  }
};

const copyFile = async (
  context: BackupContext,
  { reader, file, target, pool }: FileCopy,
  { signal, progress }: CallContext,
): Promise<void> => {
  const source = await reader.openDisk(file);
  const totalBytes = source.extents.reduce((sum, { length }) => sum + length, 0);
  await withDiskServer({ ...context, signal }, { ...target, isWritable: true }, async (disk) => {
    let allowedBytes = 0;
    let copiedBytes = 0;
    const write = async (data: Buffer, offset: number): Promise<void> => {
      if (allowedBytes < data.length) {
        allowedBytes = Math.min(SPACE_CHECK_BYTES, file.sizeBytes - offset);
        await context.pools.getDriver(pool).requireSpace(allowedBytes);
      }
      allowedBytes -= data.length;
      for (const { start, end } of findData(data)) await disk.write(data.subarray(start, end), offset + start);
      copiedBytes += data.length;
      progress({ percent: Math.floor((100 * copiedBytes) / totalBytes), message: `restoring ${file.name}` });
    };
    // One buffer is filled while the other is written.
    let readBuffer = Buffer.alloc(PIECE_BYTES);
    let writeBuffer = Buffer.alloc(PIECE_BYTES);
    let writing = Promise.resolve();
    for (const { offset, length } of splitExtents(source.extents)) {
      const data = readBuffer.subarray(0, length);
      await Promise.all([source.read(data, offset), writing]);
      writing = write(data, offset);
      const filledBuffer = readBuffer;
      readBuffer = writeBuffer;
      writeBuffer = filledBuffer;
    }
    await writing;
  });
};

function* splitExtents(extents: readonly Extent[]): Generator<Extent> {
  for (const { offset, length } of extents)
    for (let start = 0; start < length; start += PIECE_BYTES)
      yield { offset: offset + start, length: Math.min(PIECE_BYTES, length - start) };
}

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
