/**
 * Moves a replica's old data to `<data dir>/set-aside/<folder>`, for example before a rejoin, and restores it if the
 * operation fails.
 *
 * Every step is a rename, so a crash leaves each item in exactly one place, and repeating the call finishes the work.
 * The only exception is a regular file on another file system, which is copied and then deleted.
 */
import { mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ignoreMissing, pathExists, syncDirectory, writeFileAtomic } from './atomic-file';

/** The number of set-aside folders to keep. */
const MAX_FOLDERS = 3;
/** The names that Quorate gives to folders. A folder that an operator has added or renamed is never deleted. */
const FOLDER_NAME = /^\d{8}T\d{6}Z(-g\d+)?$/;

const setAsideRoot = (dataDir: string): string => join(dataDir, 'set-aside');

/** The data of the replica's old identity. `items` are absolute paths of files or directories. */
export type OldData = { readonly dataDir: string; readonly items: readonly string[] };

/** Returns a folder name that sorts by time, such as `20260103T000000Z`. */
export const setAsideFolderName = (nowMs: number): string =>
  new Date(nowMs).toISOString().replaceAll(/[-:]|\.\d+/g, '');

/** Returns the name for `nowMs`, or for the next second that has no folder, so that older data is never overwritten. */
export const chooseSetAsideFolder = async (dataDir: string, nowMs: number): Promise<string> => {
  const folder = setAsideFolderName(nowMs);
  return (await hasSetAsideData(dataDir, folder)) ? chooseSetAsideFolder(dataDir, nowMs + 1_000) : folder;
};

/**
 * Moves the items that still exist to `set-aside/<folder>` and deletes the oldest folders. Safe to repeat.
 *
 * @returns The paths that this call moved.
 */
export const setAside = async (oldData: OldData, folder: string): Promise<readonly string[]> => {
  const target = join(setAsideRoot(oldData.dataDir), folder);
  const present: string[] = [];
  for (const item of oldData.items) if (await pathExists(item)) present.push(item);
  if (present.length === 0) return [];
  await mkdir(target, { recursive: true, mode: 0o700 });
  for (const item of present) {
    await move(item, join(target, basename(item)));
    await syncDirectory(dirname(item));
  }
  await syncDirectory(target);
  await pruneSetAside(oldData.dataDir, folder);
  return present;
};

/**
 * Restores the items from `set-aside/<folder>`, replacing anything at their original paths. Safe to repeat.
 *
 * @returns The paths that this call restored.
 */
export const restoreSetAside = async (oldData: OldData, folder: string): Promise<readonly string[]> => {
  const source = join(setAsideRoot(oldData.dataDir), folder);
  const moved: string[] = [];
  for (const item of oldData.items) {
    if (!(await pathExists(join(source, basename(item))))) continue;
    await rm(item, { recursive: true, force: true });
    await mkdir(dirname(item), { recursive: true, mode: 0o700 });
    await move(join(source, basename(item)), item);
    await syncDirectory(dirname(item));
    moved.push(item);
  }
  await rm(source, { recursive: true, force: true });
  return moved;
};

/** Returns true if `set-aside/<folder>` exists and is not empty. */
export const hasSetAsideData = async (dataDir: string, folder: string): Promise<boolean> =>
  ((await readdir(join(setAsideRoot(dataDir), folder)).catch(ignoreMissing)) ?? []).length > 0;

/**
 * Renames a file or directory. A file on another file system is copied instead, and deleted when the copy is complete.
 * A directory must be on the same file system.
 */
const move = async (from: string, to: string): Promise<void> => {
  try {
    await rename(from, to);
  } catch (error) {
    const stats = await stat(from);
    if (!isOtherFileSystem(error) || !stats.isFile()) throw error;
    await writeFileAtomic(to, await readFile(from), { mode: stats.mode & 0o777 });
    await rm(from);
  }
};

const isOtherFileSystem = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && error.code === 'EXDEV';

/**
 * Deletes all but the newest folders. A folder with a later timestamp than `latest` was named by a wrong clock. It is
 * kept and does not count toward the limit.
 */
const pruneSetAside = async (dataDir: string, latest: string): Promise<void> => {
  const folders = (await readdir(setAsideRoot(dataDir)))
    .filter((folder) => FOLDER_NAME.test(folder) && folder <= latest)
    .sort();
  for (const folder of folders.slice(0, Math.max(0, folders.length - MAX_FOLDERS)))
    await rm(join(setAsideRoot(dataDir), folder), { recursive: true, force: true });
};
