/**
 * Looks into the data of a member itself, where etcd does not say what is wrong with them: every version ends with other words, and some do not end at all.
 */
import { readdir } from 'node:fs/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import { readBuckets } from './database-file';
import { databaseFileOf } from './etcd-data';
import { readWal, skimWal, walDirOf } from './wal';

/** What is wrong with the data of a member that has ended; null: nothing that can be seen, or it has not written any yet. */
export const findDamage = async (etcdDir: string): Promise<string | null> => {
  if ((await readdir(walDirOf(etcdDir)).catch(() => [])).length === 0) return null;
  try {
    return await findLostLog(etcdDir);
  } catch (error) {
    return isAppError(error, 'DATA_DIR_CORRUPT') ? error.message : null;
  }
};

/**
 * Whether the log lacks entries that the database holds: confirmed ones were lost, and etcd 3.6 and newer wait for them without a word. Also of one that
 * runs, since the log always goes first. Throws DATA_DIR_CORRUPT for what cannot be read, which means nothing while etcd writes.
 */
export const findLostLog = async (etcdDir: string): Promise<string | null> => {
  const applied = await appliedIndex(etcdDir);
  const { lastIndex } = await readWal(etcdDir);
  return applied > lastIndex
    ? `the write-ahead log ends at index ${lastIndex}, but the database has applied index ${applied}`
    : null;
};

/** The same at a glance. That one takes seconds in which the daemon answers nobody: it is for where this has doubts. */
export const seemsLogLost = async (etcdDir: string): Promise<boolean> =>
  (await appliedIndex(etcdDir)) > ((await skimWal(etcdDir))?.lastIndex ?? 0n);

const appliedIndex = async (etcdDir: string): Promise<bigint> => {
  const index = (await readBuckets(databaseFileOf(etcdDir), ['meta']).catch(ifThere))
    ?.get('meta')
    ?.get('consistent_index');
  return index?.length === 8 ? index.readBigUInt64BE() : 0n;
};

/** A member that has not written a database yet is whole. */
const ifThere = (error: unknown): null => {
  if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null;
  throw error;
};
