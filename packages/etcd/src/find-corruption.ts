/**
 * Checks a member's data directory for corruption when etcd fails to start. etcd's own output is not enough, because
 * each version exits with a different message and some versions hang instead.
 */
import { readdir } from 'node:fs/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import { readBuckets } from './database-file';
import { databaseFilePath } from './etcd-data';
import { readWal, skimWal, walDirPath } from './wal';

/** Describes the corruption in a stopped member's data. Returns null if none is found or there is no data yet. */
export const findCorruption = async (etcdDir: string): Promise<string | null> => {
  if ((await readdir(walDirPath(etcdDir)).catch(() => [])).length === 0) return null;
  try {
    return await findMissingWalEntries(etcdDir);
  } catch (error) {
    return isAppError(error, 'DATA_DIR_CORRUPT') ? error.message : null;
  }
};

/**
 * Checks whether the write-ahead log (WAL) lacks entries that the database has applied. In that case committed entries
 * were lost, and etcd 3.6 and later wait for them silently. The check also works on a running member, because etcd
 * writes the WAL first.
 * @returns A description of the problem, or null.
 * @throws AppError `DATA_DIR_CORRUPT` if the files cannot be parsed, which is not conclusive while etcd is writing.
 */
export const findMissingWalEntries = async (etcdDir: string): Promise<string | null> => {
  const applied = await readAppliedIndex(etcdDir);
  const { lastIndex } = await readWal(etcdDir);
  return applied > lastIndex
    ? `the write-ahead log ends at index ${lastIndex}, but the database has applied index ${applied}`
    : null;
};

/**
 * A fast approximation of `findMissingWalEntries`. Call this first, because the full check blocks the daemon for
 * seconds.
 */
export const mayLackWalEntries = async (etcdDir: string): Promise<boolean> =>
  (await readAppliedIndex(etcdDir)) > ((await skimWal(etcdDir))?.lastIndex ?? 0n);

const readAppliedIndex = async (etcdDir: string): Promise<bigint> => {
  const index = (await readBuckets(databaseFilePath(etcdDir), ['meta']).catch(ignoreMissingFile))
    ?.get('meta')
    ?.get('consistent_index');
  return index?.length === 8 ? index.readBigUInt64BE() : 0n;
};

/** Treats a missing file as no data, because a new member has not written a database yet. */
const ignoreMissingFile = (error: unknown): null => {
  if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null;
  throw error;
};
