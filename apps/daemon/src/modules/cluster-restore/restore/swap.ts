/**
 * Swaps the current etcd data with the restored data. All directories are inside etcd's data directory, so a swap needs
 * only renames, even if that directory is a separate mount. Every step can be repeated after a crash: each set of data
 * is in exactly one location, and the locations show how far the swap got.
 */
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { RestoreOperation } from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import { startCheckDirPath } from '@quorate/etcd/private-etcd';
import { tempPlainSnapshotPath } from '@quorate/etcd/stored-snapshot';
import { pathExists, syncDirectory } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';

type Operation = Pick<RestoreOperation, 'id' | 'kind' | 'undoes'>;

const SET_ASIDE_PREFIX = 'member.before-';
const STAGING_PREFIX = 'restored-';

/** Returns the directory that etcd runs on. */
const memberDirPath = (etcdDir: string): string => join(etcdDir, 'member');
/** Returns the directory in which an operation keeps the data that it replaced. */
export const setAsideDirPath = (etcdDir: string, id: string): string => join(etcdDir, `${SET_ASIDE_PREFIX}${id}`);
/** Returns etcd's database file in a member directory, such as the previous data that a restore keeps. */
export const memberDatabasePath = (memberDir: string): string => join(memberDir, 'snap', 'db');
/** Returns the directory in which the restored data is prepared. */
export const stagingDirPath = (etcdDir: string, id: string): string => join(etcdDir, `${STAGING_PREFIX}${id}`);
/** Returns the path of the downloaded snapshot during preparation. */
export const downloadPath = (etcdDir: string, id: string): string => join(etcdDir, `${STAGING_PREFIX}${id}.db`);
/**
 * Returns the directory that the operation switches to: the prepared data for a restore, or the set-aside data for an
 * undo.
 */
export const sourceDirPath = (etcdDir: string, { id, kind, undoes }: Operation): string =>
  kind === 'undo' && undoes !== null ? setAsideDirPath(etcdDir, undoes) : join(stagingDirPath(etcdDir, id), 'member');

/**
 * Sets the current data aside and moves the new data into its place.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if neither directory exists.
 */
export const swapForward = async (etcdDir: string, operation: Operation, failpoint: Failpoint): Promise<void> => {
  const member = memberDirPath(etcdDir);
  const source = sourceDirPath(etcdDir, operation);
  const aside = setAsideDirPath(etcdDir, operation.id);
  if (await pathExists(source)) {
    if (await pathExists(member)) await rename(member, aside);
    await syncDirectory(etcdDir);
    failpoint('restore:aside');
    await rename(source, member);
    await syncDirectory(etcdDir);
  }
  if (!(await pathExists(member))) throw missingDataError(etcdDir, operation.id);
  failpoint('restore:moved');
};

/**
 * Reverses `swapForward`, and moves the new data back to where it came from.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if neither directory exists.
 */
export const swapBack = async (etcdDir: string, operation: Operation): Promise<void> => {
  const member = memberDirPath(etcdDir);
  const source = sourceDirPath(etcdDir, operation);
  const aside = setAsideDirPath(etcdDir, operation.id);
  if (await pathExists(aside)) {
    if (await pathExists(member)) await rename(member, source);
    await rename(aside, member);
    await syncDirectory(etcdDir);
  }
  if (!(await pathExists(member))) throw missingDataError(etcdDir, operation.id);
};

/** Deletes the files that the preparation created. Set-aside data is not deleted. */
export const discardPrepared = async (etcdDir: string, id: string): Promise<void> => {
  await rm(downloadPath(etcdDir, id), { force: true });
  await rm(tempPlainSnapshotPath(stagingDirPath(etcdDir, id)), { force: true });
  for (const directory of [startCheckDirPath(stagingDirPath(etcdDir, id)), stagingDirPath(etcdDir, id)])
    await rm(directory, { recursive: true, force: true });
};

/**
 * Deletes all staging files, and the data that earlier operations set aside. The data that operation `id` set aside is
 * kept for an undo.
 */
export const discardEarlier = async (etcdDir: string, id: string): Promise<void> => {
  const names = await readdir(etcdDir);
  const obsolete = names.filter(
    (name) =>
      name.startsWith(STAGING_PREFIX) || (name.startsWith(SET_ASIDE_PREFIX) && name !== `${SET_ASIDE_PREFIX}${id}`),
  );
  for (const name of obsolete) await rm(join(etcdDir, name), { recursive: true, force: true });
};

/** Returns whether the data that the operation replaced still exists. */
export const hasPreviousData = (etcdDir: string, id: string): Promise<boolean> =>
  pathExists(setAsideDirPath(etcdDir, id));

const missingDataError = (etcdDir: string, id: string): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${etcdDir} contains neither the previous data nor the data of restore ${id}`,
    hint: `The directories "member", "${SET_ASIDE_PREFIX}${id}" and "${STAGING_PREFIX}${id}/member" were moved or deleted. Find one of them and move it back to the etcd data directory as "member".`,
    data: { etcdDir, id },
  });
