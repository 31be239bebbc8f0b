/** Keeps the volumes of a directory pool away from backups, which a user could otherwise attach, change or delete. */
import { basename, dirname, join } from 'node:path';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { DELETED_DIR } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { pathExists } from '@quorate/kit/atomic-file';
import { realpath } from '@quorate/kit/isolated-fs';

/** Returns true for the name of a cluster backup or its metadata. A pool's directory can also be a backup directory. */
export const isBackupFile = (name: string): boolean =>
  parseSnapshotTime(name.replace(/(\.verification)?\.json$/, '')) !== null;

/** Returns the name. Throws `INVALID_INPUT` for the name of a cluster backup. */
export const requireNoBackupFile = (name: string): string => {
  if (!isBackupFile(name)) return name;
  throw new AppError('INVALID_INPUT', { message: `${name} is the name of a cluster backup, and cannot be a volume` });
};

/**
 * Throws `POOL_UNUSABLE` if a directory is inside another pool's VM backups, or among the deleted cluster backups.
 *
 * @param markerFile - The name of the file that marks the directory of a pool.
 */
export const requireOutsideBackups = async (root: string, markerFile: string): Promise<void> => {
  for (let dir = await realpath(root); dir !== dirname(dir); dir = dirname(dir)) {
    const holdsRepositories = basename(dir) === 'restic' && (await pathExists(join(dirname(dir), markerFile)));
    if (holdsRepositories || basename(dir) === DELETED_DIR)
      throw new AppError('POOL_UNUSABLE', {
        message: `${root} cannot be a storage pool, because ${dir} holds backups`,
        hint: 'Choose another directory.',
      });
  }
};
