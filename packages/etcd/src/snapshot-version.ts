/**
 * Checks whether an etcd version can serve a snapshot. An older minor version cannot read a newer version's data, but
 * would report that only at startup.
 */
import { basename } from 'node:path';
import { toMinorVersion } from '@quorate/core/cluster/etcd-change';
import { AppError } from '@quorate/core/errors/app-error';
import { compareNatural } from '@quorate/core/text/natural-order';
import { readBuckets } from './database-file';
import { databaseFilePath } from './etcd-data';
import { readEtcdVersion } from './version';

/**
 * Returns the storage version of a plain snapshot, such as "3.7". Returns null for etcd 3.5, which records none, and
 * for compressed or encrypted files.
 */
export const readStorageVersion = async (file: string): Promise<string | null> => {
  const meta = (await readBuckets(file, ['meta']).catch(() => null))?.get('meta');
  const version = meta?.get('storageVersion')?.toString('utf8');
  return version === undefined ? null : toMinorVersion(version);
};

/** Returns true if the storage version is newer than the minor version of the etcd `version`. */
export const isStorageVersionTooNew = (storageVersion: string | null, version: string): boolean =>
  storageVersion !== null && compareNatural(storageVersion, toMinorVersion(version)) > 0;

type RestoreCheck = {
  readonly dataDir: string;
  readonly file: string;
  /** The etcd binary that will serve the data. */
  readonly binary: string;
};

/**
 * Calls `restore`, which creates `dataDir` from `file`, and then checks that the etcd binary can serve the result.
 * @throws AppError `ETCD_CHANGE_REFUSED` if the data is too new. Errors from `restore` are passed through.
 */
export const restoreAndCheckVersion = async (
  { dataDir, file, binary }: RestoreCheck,
  restore: () => Promise<void>,
): Promise<void> => {
  const version = readEtcdVersion(binary);
  // A failure is reported only after the restore, so that the restore is not still running when this function rejects.
  version.catch(() => undefined);
  await restore();
  const { text } = await version;
  const storageVersion = await readStorageVersion(databaseFilePath(dataDir));
  if (!isStorageVersionTooNew(storageVersion, text)) return;
  throw new AppError('ETCD_CHANGE_REFUSED', {
    message: `${basename(file)} was created by etcd ${storageVersion}, and etcd ${text} cannot read it`,
    hint: `Install etcd ${storageVersion} on every replica before you use this backup, or use a backup from before the upgrade to that version.`,
    data: { file, form: storageVersion, version: text, isFinal: true },
  });
};
