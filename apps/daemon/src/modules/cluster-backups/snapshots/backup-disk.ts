/**
 * Detects that the backup disk is not mounted. Without this check, backups would be written to the disk below the mount
 * point, where they fill the system disk and are hidden by the next mount.
 */

import { join, sep } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { findMountPoint } from '@quorate/host/disk';
import { isolateDirectory } from '@quorate/kit/isolated-directories';
import { rm, stat } from '@quorate/kit/isolated-fs';

/** An administrator creates this file in the backup directory to confirm that the former disk will not return. */
const ACCEPT_FILE = '.accept-this-disk';

/** What the replica remembers about the disk of its backup directory. */
export type KnownDisk = {
  /** The mount point that must be present. Null: none has to be checked. Undefined: not determined yet. */
  readonly mountPoint?: string | null | undefined;
};

/** Keeps a hung backup disk from blocking the replica. File operations in `dir` then throw `BACKUP_DIR_UNUSABLE`. */
export const isolateBackupDir = (dir: string, dataDir: string): void =>
  isolateDirectory(dir, {
    dataDir,
    toError: (reason) =>
      new AppError('BACKUP_DIR_UNUSABLE', {
        message: `the file system of the backup directory ${dir} ${reason}`,
        hint: 'Check the disk or the file server. Backups resume automatically when the file system responds.',
        data: { dir },
      }),
  });

/**
 * Checks that the file system that held the backup directory is still mounted. Writes nothing below a missing mount.
 *
 * @param knownDisk - The result of the previous check, or null if the directory has not been used before.
 * @returns What to remember for the next check.
 * @throws AppError `BACKUP_DIR_UNUSABLE` if the disk is not mounted.
 */
export const checkBackupDisk = async (
  { dir, dataDir }: { readonly dir: string; readonly dataDir: string },
  knownDisk: KnownDisk | null,
): Promise<KnownDisk> => {
  const mountPoint = await findMountPoint(dir);
  const disk = knownDisk?.mountPoint ?? null;
  // When a disk is unmounted, its directory falls back to a file system that is mounted further up.
  if (disk !== null && isInside(disk, mountPoint) && !(await consumeAcceptFile(dir))) {
    throw new AppError('BACKUP_DIR_UNUSABLE', {
      message: `the backup disk for ${dir} is not mounted at ${disk}`,
      hint: advice`Mount the disk ("mount ${disk}"). Backups will then resume automatically. To use another directory, run ${step('edit-cluster-backup-policy', null, '--dir DIR')}. If you removed the disk permanently, run "mkdir -p ${dir} && touch ${join(dir, ACCEPT_FILE)}".`,
      data: { dir },
    });
  }
  // The mount point is recorded in the data directory, so the data disk is mounted whenever this check runs.
  const needsCheck = mountPoint !== sep && mountPoint !== (await findMountPoint(dataDir));
  return { mountPoint: needsCheck ? mountPoint : null };
};

/** Whether `dir` is the mount point of the known disk or is located below it. */
export const isBelowMountPoint = (dir: string, { mountPoint }: KnownDisk): boolean =>
  mountPoint != null && (dir === mountPoint || isInside(dir, mountPoint));

const isInside = (path: string, parent: string): boolean => path !== parent && path.startsWith(join(parent, sep));

const consumeAcceptFile = async (dir: string): Promise<boolean> => {
  const file = join(dir, ACCEPT_FILE);
  if ((await stat(file).catch(() => null)) === null) return false;
  await rm(file, { force: true });
  return true;
};
