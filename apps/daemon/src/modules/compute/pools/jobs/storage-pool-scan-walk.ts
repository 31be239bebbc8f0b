/**
 * Walks a directory tree in a fixed order for the directory scan job, without following symbolic links. Only the
 * current directory and its ancestors are held in memory.
 */

import type { BigIntStats } from 'node:fs';
import { join } from 'node:path';
import { lstat, readdir } from '@quorate/kit/isolated-fs';

/** One entry of the walk. `path` is relative to the root, with "/" as the separator. */
export type WalkEntry =
  | { readonly kind: 'file'; readonly path: string; readonly stats: BigIntStats }
  | { readonly kind: 'directory'; readonly path: string }
  /** `isTree` means that everything below the path is also unknown. */
  | { readonly kind: 'unreadable'; readonly path: string; readonly isTree: boolean; readonly reason: string }
  /** The entry was deleted after its directory was listed. */
  | { readonly kind: 'vanished'; readonly path: string }
  /** A symbolic link, socket or device. */
  | { readonly kind: 'other'; readonly path: string };

/**
 * Returns a key that sorts paths in walk order: a directory's content comes directly after the directory, before longer
 * names with the same prefix.
 */
export const toSortKey = (path: string): string => path.replaceAll('/', '\0');

/** Returns the code of a file system error, such as ENOENT or EACCES. */
export const getErrorCode = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : 'unknown';

/** Yields all entries below `root`, in the order of `toSortKey`. Throws if the root itself cannot be read. */
export async function* walkTree(root: string, signal: AbortSignal): AsyncGenerator<WalkEntry> {
  yield* walkNames(root, '', { names: await listNames(root), signal });
}

type Names = { readonly names: readonly Name[]; readonly signal: AbortSignal };
/**
 * A file name. If it is not valid UTF-8, it cannot be stored in JSON: `isText` is then false, and `text` is only for
 * display.
 */
type Name = { readonly text: string; readonly isText: boolean };

async function* walkNames(root: string, directory: string, { names, signal }: Names): AsyncGenerator<WalkEntry> {
  for (const { text, isText } of names) {
    signal.throwIfAborted();
    const path = directory === '' ? text : `${directory}/${text}`;
    if (!isText) {
      yield { kind: 'unreadable', path, isTree: true, reason: 'the file name is not valid UTF-8' };
      continue;
    }
    const entry = await statEntry(root, path);
    yield entry;
    if (entry.kind !== 'directory') continue;
    const children = await listNames(join(root, path)).catch(
      (error: unknown): WalkEntry => toErrorEntry(path, getErrorCode(error), true),
    );
    if ('kind' in children) yield children;
    else yield* walkNames(root, path, { names: children, signal });
  }
}

const statEntry = async (root: string, path: string): Promise<WalkEntry> => {
  try {
    const stats = await lstat(join(root, path), { bigint: true });
    if (stats.isFile()) return { kind: 'file', path, stats };
    return { kind: stats.isDirectory() ? 'directory' : 'other', path };
  } catch (error) {
    return toErrorEntry(path, getErrorCode(error), true);
  }
};

/** Converts a file system error to an entry. A path whose parent is no longer a directory also counts as vanished. */
export const toErrorEntry = (path: string, reason: string, isTree: boolean): WalkEntry =>
  reason === 'ENOENT' || reason === 'ENOTDIR'
    ? { kind: 'vanished', path }
    : { kind: 'unreadable', path, isTree, reason };

const listNames = async (directory: string): Promise<readonly Name[]> => {
  const found = await readdir(directory, { encoding: 'buffer' });
  const names = found.map((bytes): Name => {
    const text = bytes.toString('utf8');
    return { text, isText: Buffer.from(text, 'utf8').equals(bytes) };
  });
  return names.sort((a, b) => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0));
};
