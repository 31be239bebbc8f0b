/**
 * An inter-process lock that ensures that only one process uses a data directory.
 *
 * The lock is a directory that contains one file, named after the holder. A process acquires the lock by renaming a
 * prepared directory to the lock's path. The kernel allows that only if the target is missing or empty, so exactly one
 * of any number of concurrent processes succeeds.
 *
 * A stale lock is emptied by unlinking the holder's file by name, so a slow process can never remove the lock of a
 * faster one. A single lock file would not be safe: another process could acquire it between the staleness check and
 * the removal.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, rmdir, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import * as z from 'zod';
import { ignoreMissing } from './atomic-file';
import { isProcessAlive, processStartTime } from './process-info';

// @stored data/lock-holder
export const HolderSchema = z.object({ pid: z.number().int().positive(), startTime: z.string().nullable() });
/**
 * The process that holds a lock. `startTime` distinguishes it from a later process with the same PID, and is null if
 * the system does not report start times.
 */
export type LockHolder = z.infer<typeof HolderSchema>;

export type FileLock = {
  /** Releases the lock. Further calls have no effect. */
  readonly release: () => Promise<void>;
};

const MAX_ATTEMPTS = 50;

/**
 * Acquires the lock at `path` for this process. The parent directory must exist. A lock whose holder has exited is
 * taken over.
 *
 * @param holder - Overrides the identity of this process. Only tests set it.
 * @throws AppError `DATA_DIR_LOCKED`, with `data.pid`, if a running process holds the lock.
 */
export const acquireLock = async (path: string, holder?: LockHolder): Promise<FileLock> => {
  const self = holder ?? { pid: process.pid, startTime: await processStartTime(process.pid) };
  const nonce = randomBytes(8).toString('hex');
  const holderFileName = `${self.pid}.${nonce}`;
  const preparedDir = `${path}.${holderFileName}`;
  await mkdir(preparedDir, { mode: 0o700 });
  try {
    await writeFile(join(preparedDir, holderFileName), JSON.stringify(self), { mode: 0o600, flag: 'wx' });
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      if (await tryRename(preparedDir, path)) return createHandle(path, holderFileName);
      const entry = await readHolderFile(path);
      if (entry === null) continue;
      if (entry.holder !== null && (await isProcessAlive(entry.holder.pid, entry.holder.startTime)))
        throw lockedError(path, entry.holder.pid);
      await unlink(join(path, entry.name)).catch(ignoreMissing);
    }
    throw new AppError('DATA_DIR_LOCKED', {
      message: `failed to acquire the lock ${path} because other processes keep acquiring it`,
      data: { path },
    });
  } catch (error) {
    await rm(preparedDir, { recursive: true, force: true });
    throw error;
  }
};

/** Returns the running process that holds the lock at `path`, or null if the lock is free or stale. */
export const readLockHolder = async (path: string): Promise<LockHolder | null> => {
  const entry = await readHolderFile(path);
  if (entry?.holder == null) return null;
  return (await isProcessAlive(entry.holder.pid, entry.holder.startTime)) ? entry.holder : null;
};

const createHandle = (path: string, holderFileName: string): FileLock => {
  const release = async (): Promise<void> => {
    await unlink(join(path, holderFileName)).catch(ignoreMissing);
    // This is only cleanup, because an empty directory is a free lock. It fails if another process already holds the
    // lock.
    await rmdir(path).catch(() => undefined);
  };
  return Object.freeze({ release });
};

const tryRename = async (from: string, to: string): Promise<boolean> => {
  try {
    await rename(from, to);
    return true;
  } catch (error) {
    if (hasCode(error, 'ENOTEMPTY', 'EEXIST')) return false;
    throw error;
  }
};

/** Reads the holder file, or returns null if there is none. An unparsable file has no holder and counts as stale. */
const readHolderFile = async (path: string): Promise<{ name: string; holder: LockHolder | null } | null> => {
  try {
    const name = (await readdir(path))[0];
    if (name === undefined) return null;
    const parsed = HolderSchema.safeParse(tryParseJson(await readFile(join(path, name), 'utf8')));
    return { name, holder: parsed.success ? parsed.data : null };
  } catch (error) {
    ignoreMissing(error);
    return null;
  }
};

const lockedError = (path: string, pid: number): AppError =>
  new AppError('DATA_DIR_LOCKED', { message: `process ${pid} holds the lock ${path}`, data: { path, pid } });

const hasCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof Error && 'code' in error && codes.includes(String(error.code));
