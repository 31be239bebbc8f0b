/** Creates the disks of an instant restore, and gives their copy access to the backup. See DESIGN.md. */

import { isAppError } from '@quorate/core/errors/app-error';
import { backupCalls, backupDiskFile } from '@quorate/core/vm-backups/backup-calls';
import { RESTORE_BACKING } from '@quorate/qemu/disk-header';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import type * as z from 'zod';
import type { AgentContext } from '../context';
import type { BackupContext } from './deps';
import { serveBackup } from './serve';

/** QEMU's default, so that the complete disk is like any other standalone disk. */
const CLUSTER_BYTES = 64 * 1_024;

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
  { pools, repositories, searchPath }: BackupContext,
  { repository, snapshotId, treeId, files }: z.output<typeof backupCalls.prepareRestore.input>,
  signal: AbortSignal,
): Promise<void> => {
  const tool = createDiskTool(searchPath);
  const reader = await repositories.openSnapshot(repository, { snapshotId, treeId }, signal);
  const poolBytes = new Map<string, number>();
  try {
    for (const { volume, name, sizeBytes } of files) {
      const { extents } = await reader.openDisk({ name, sizeBytes });
      const needsBytes = extents.reduce((bytes, { length }) => bytes + length, poolBytes.get(volume.pool.name) ?? 0);
      poolBytes.set(volume.pool.name, needsBytes);
      const disk = { format: 'qcow2', sizeBytes, base: RESTORE_BACKING, clusterBytes: CLUSTER_BYTES } as const;
      const fill = (path: string) => tool.create({ ...disk, path }, signal);
      await pools.getDriver(volume.pool).create(volume.name, fill, needsBytes);
    }
  } finally {
    await reader.close();
  }
};
