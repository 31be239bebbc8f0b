/** Goes through a directory tree in a fixed order, one directory in memory at a time (and those above it). Follows no symbolic link. */
import type { BigIntStats } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';

/** `path` is relative to the pool, with "/" between names. */
export type Seen =
  | { readonly kind: 'file'; readonly path: string; readonly stats: BigIntStats }
  | { readonly kind: 'directory'; readonly path: string }
  /** `isTree`: what lies below it is not known either. */
  | { readonly kind: 'unreadable'; readonly path: string; readonly isTree: boolean; readonly reason: string }
  /** It was there a moment ago. */
  | { readonly kind: 'vanished'; readonly path: string }
  /** A symbolic link, a socket, a device. */
  | { readonly kind: 'other'; readonly path: string };

/** Sorts paths as they are walked: what lies in a directory stands right behind it, before names that go on with other characters. */
export const orderOf = (path: string): string => path.replaceAll('/', '\0');

/** What a file system said: ENOENT, EACCES … */
export const reasonOf = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : 'unknown';

/** Everything below `root`, in the order of `orderOf`. Throws when the root itself cannot be read. */
export async function* walkTree(root: string, signal: AbortSignal): AsyncGenerator<Seen> {
  yield* walkNames(root, '', { names: await namesIn(root), signal });
}

type Names = { readonly names: readonly Name[]; readonly signal: AbortSignal };
/** A name that is no UTF-8 cannot be told in JSON: `isText` is false, `text` shows it. */
type Name = { readonly text: string; readonly isText: boolean };

async function* walkNames(root: string, directory: string, { names, signal }: Names): AsyncGenerator<Seen> {
  for (const { text, isText } of names) {
    signal.throwIfAborted();
    const path = directory === '' ? text : `${directory}/${text}`;
    if (!isText) {
      yield { kind: 'unreadable', path, isTree: true, reason: 'the file name is not valid UTF-8' };
      continue;
    }
    const seen = await look(root, path);
    yield seen;
    if (seen.kind !== 'directory') continue;
    const below = await namesIn(join(root, path)).catch((error: unknown): Seen => lostOf(path, reasonOf(error), true));
    if ('kind' in below) yield below;
    else yield* walkNames(root, path, { names: below, signal });
  }
}

const look = async (root: string, path: string): Promise<Seen> => {
  try {
    const stats = await lstat(join(root, path), { bigint: true });
    if (stats.isFile()) return { kind: 'file', path, stats };
    return { kind: stats.isDirectory() ? 'directory' : 'other', path };
  } catch (error) {
    return lostOf(path, reasonOf(error), true);
  }
};

/** A directory that became something else in between is gone, too. */
export const lostOf = (path: string, reason: string, isTree: boolean): Seen =>
  reason === 'ENOENT' || reason === 'ENOTDIR'
    ? { kind: 'vanished', path }
    : { kind: 'unreadable', path, isTree, reason };

const namesIn = async (directory: string): Promise<readonly Name[]> => {
  const found = await readdir(directory, { encoding: 'buffer' });
  const names = found.map((bytes): Name => {
    const text = bytes.toString('utf8');
    return { text, isText: Buffer.from(text, 'utf8').equals(bytes) };
  });
  return names.sort((a, b) => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0));
};
