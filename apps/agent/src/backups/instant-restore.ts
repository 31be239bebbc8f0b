/** Creates the disks of an instant restore, and gives their copy access to the backup. See DESIGN.md. */

import { isAppError } from '@quorate/core/errors/app-error';
import { backupCalls, backupDiskFile } from '@quorate/core/vm-backups/backup-calls';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import { RESTORE_BACKING } from '@quorate/qemu/disk-header';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { buildRestoreMap, needsRestoreMap } from '@quorate/qemu/restore-map';
import type { StoredDisk } from '@quorate/restic/snapshot-reader';
import type * as z from 'zod';
import type { AgentContext } from '../context';
import { COPY_MARGIN_BYTES } from '../vms/restore-disks';
import type { BackupContext } from './deps';
import { serveBackup } from './serve';

/** QEMU's default, so that the complete disk is like any other standalone disk. */
const CLUSTER_BYTES = 64 * 1_024;
const WRITE_BYTES = 16 * 2 ** 20;

/** Registers the three calls of an instant restore. */
export const registerInstantRestoreCalls = (handle: AgentContext['handle'], context: BackupContext): void => {
  const { restores } = context.vms;
  handle(backupCalls.prepareRestore, async (input, { signal }) => {
    await createIncompleteDisks(context, input, signal);
    return {};
  });
  handle(backupCalls.awaitRestore, (input, { signal }) => restores.awaitTurn(input, signal));
  handle(backupCalls.copyRestore, async ({ id, restoreId, ...snapshot }, { signal }) => {
    await restores.copy(
      { id, restoreId },
      ({ disks, onReadError, ...source }, serveSignal) => {
        const files = disks.map(({ slot, sizeBytes }) => ({ name: backupDiskFile(slot), sizeBytes }));
        const handleError = async (error: unknown, readSignal: AbortSignal) =>
          onReadError(await findCause(context, { ...snapshot, error }, serveSignal), readSignal);
        return serveBackup(context, { ...snapshot, ...source, files, onReadError: handleError }, serveSignal);
      },
      signal,
    );
    return {};
  });
};

type FailedRead = Omit<z.output<typeof backupCalls.copyRestore.input>, 'id' | 'restoreId'> & {
  readonly error: unknown;
};

/** Data is also missing when the repository's file system is unmounted, which is an outage and not corruption. */
const findCause = async (
  { repositories }: BackupContext,
  { error, repository, ...snapshot }: FailedRead,
  signal: AbortSignal,
): Promise<unknown> => {
  if (!isAppError(error, 'REPOSITORY_CORRUPT')) return error;
  try {
    await (await repositories.openSnapshot(repository, snapshot, signal)).close();
    return error;
  } catch (cause) {
    return cause;
  }
};

/** The backup is opened first, so that a restore fails before its commit if the backup is unreadable or too large. */
const createIncompleteDisks = async (
  context: BackupContext,
  { repository, snapshotId, treeId, files }: z.output<typeof backupCalls.prepareRestore.input>,
  signal: AbortSignal,
): Promise<void> => {
  const { pools, repositories, searchPath } = context;
  const tool = createDiskTool(searchPath);
  const reader = await repositories.openSnapshot(repository, { snapshotId, treeId }, signal);
  const poolBytes = new Map<string, number>();
  try {
    for (const { volume, name, sizeBytes } of files) {
      const source = await reader.openDisk({ name, sizeBytes });
      const needsBytes = source.extents.reduce(
        (bytes, { length }) => bytes + length,
        poolBytes.get(volume.pool.name) ?? 0,
      );
      poolBytes.set(volume.pool.name, needsBytes);
      if (needsRestoreMap(volume)) {
        const mapped = { ...volume, ...(await planMappedDisk(context, source, signal)) };
        await pools
          .getDriver(volume.pool)
          .createDisk({ ...mapped, needsBytes: needsBytes + COPY_MARGIN_BYTES }, signal);
        continue;
      }
      const disk = { format: 'qcow2', sizeBytes, base: RESTORE_BACKING, clusterBytes: CLUSTER_BYTES } as const;
      const fill = (path: string) => tool.create({ ...disk, path }, signal);
      await pools.getDriver(volume.pool).create(volume.name, fill, needsBytes);
    }
  } finally {
    await reader.close();
  }
};

/** Returns the fields of `NewDisk` for a raw volume that gets its data through a restore map. */
const planMappedDisk = async (context: BackupContext, source: StoredDisk, signal: AbortSignal) => {
  const { sizeBytes, extents } = source;
  const { map, tailOffset } = buildRestoreMap(sizeBytes, extents);
  const tail = Buffer.alloc(sizeBytes - tailOffset);
  await source.read(tail, tailOffset);
  const fillWith = (data: Buffer, offset: number) => async (target: DiskLocation) => {
    if (data.length === 0) return;
    await withDiskServer({ ...context, signal }, { ...target, isWritable: true }, async (disk) => {
      for (let start = 0; start < data.length; start += WRITE_BYTES)
        await disk.write(data.subarray(start, start + WRITE_BYTES), offset + start);
    });
  };
  return { sizeBytes, fill: fillWith(tail, tailOffset), restoreMap: { sizeBytes: map.length, fill: fillWith(map, 0) } };
};
