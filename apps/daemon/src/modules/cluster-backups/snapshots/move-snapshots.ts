/**
 * Moves this replica's snapshots when the backup directory changes. Each snapshot exists in at least one of the two
 * directories at all times, and a snapshot that cannot be moved stays in the old directory.
 */

import { join } from 'node:path';
import { isCreatedByCluster } from '@quorate/core/cluster-backups/snapshots/protected-snapshots';
import { manifestFileName, verificationFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { errorChain } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { readFileBlocks, rm, stat } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';
import type { DeletedFiles } from './deleted-files';
import {
  isFileExistsError,
  readSnapshot,
  readSnapshots,
  requireAvailableBytes,
  temporaryFileName,
} from './snapshot-dir';
import { commitSnapshotFile, writeSnapshotFile } from './write-snapshot';

type MoveOptions = {
  readonly from: string;
  readonly to: string;
  readonly clusterId: string;
  readonly replica: string;
  /** The new directory may be on volatile storage, so the old file stays recoverable. */
  readonly discard: DeletedFiles['discard'];
  readonly readGuestReserveBytes?: (dir: string) => Promise<number>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/**
 * Moves the snapshots that the cluster created, newest first. If it throws, the next call moves the remaining snapshots.
 * @throws AppError `DISK_FULL` or `BACKUP_DIR_UNUSABLE`, or the signal's reason.
 */
export const moveSnapshots = async (options: MoveOptions, signal: AbortSignal): Promise<void> => {
  const { from, to, replica, logger } = options;
  const names = (await readSnapshots(from, Number.MAX_SAFE_INTEGER))
    .filter(({ manifest }) => isCreatedByCluster(manifest, options))
    .map(({ name }) => name);
  for (const name of names.toReversed()) {
    signal.throwIfAborted();
    await requireAvailableBytes(to, (await stat(join(from, name))).size, await options.readGuestReserveBytes?.(to));
    try {
      if (await copySnapshot({ from, to, name, temporary: join(to, temporaryFileName(name, replica)) }))
        await options.discard(from, name, 'move');
    } catch (error) {
      logger.warn({ name, from, to, chain: errorChain(error) }, 'failed to move a backup to the new backup directory');
    }
  }
  if (names.length > 0) logger.info({ from, to, snapshots: names.length }, 'moved backups to the new backup directory');
};

type FileMove = { readonly from: string; readonly to: string; readonly name: string; readonly temporary: string };

/** Copies one snapshot with its metadata. Returns false if the target directory already has a file with that name. */
export const copySnapshot = async ({ from, to, name, temporary }: FileMove): Promise<boolean> => {
  const content = readFileBlocks(join(from, name));
  let ownsTemporary = true;
  try {
    await writeSnapshotFile(temporary, content, async () => undefined).catch((error: unknown) => {
      // An existing temporary file belongs to a concurrent upload or copy of the same snapshot.
      ownsTemporary = !isFileExistsError(error);
      throw error;
    });
    if ((await readSnapshot(to, name)) !== null) return false;
    // Copy the metadata first. Otherwise, the catalog sync would treat the snapshot as an imported file.
    for (const sidecar of [manifestFileName(name), verificationFileName(name)]) {
      const text = await readFileIfExists(join(from, sidecar));
      if (text !== null) await writeFileAtomic(join(to, sidecar), text);
    }
    return await commitSnapshotFile(temporary, { dir: to, name });
  } finally {
    if (ownsTemporary) await rm(temporary, { force: true });
  }
};
