/** Lays what is in a pool now beside the inventory of the last scan, both in the same order, and writes the next inventory. */
import { createHash } from 'node:crypto';
import { type BigIntStats, constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { InventoryLine, InventoryReader, InventoryWriter } from './storage-pool-scan-inventory';
import { lostOf, orderOf, reasonOf, type Seen } from './storage-pool-scan-walk';

/** What a scan tells of itself. `told`: paths as they are found. */
export type ScanTally = {
  files: number;
  bytes: number;
  directories: number;
  hashedFiles: number;
  hashedBytes: number;
  added: number;
  changed: number;
  removed: number;
  unreadable: number;
  vanished: number;
  /** Symbolic links, sockets, devices. */
  others: number;
};
export const emptyTally = (): ScanTally => ({
  ...{ files: 0, bytes: 0, directories: 0, hashedFiles: 0, hashedBytes: 0, added: 0, changed: 0, removed: 0 },
  ...{ unreadable: 0, vanished: 0, others: 0 },
});

export type Told = 'added' | 'changed' | 'removed' | 'unreadable';
export type CompareDeps = {
  readonly root: string;
  readonly last: Pick<InventoryReader, 'line' | 'next'>;
  readonly next: Pick<InventoryWriter, 'add'>;
  readonly tally: ScanTally;
  readonly tell: (what: Told, path: string, reason?: string) => void;
  readonly signal: AbortSignal;
};

/** One thing that the walk has seen. */
export const compareSeen = async (deps: CompareDeps, seen: Seen): Promise<void> => {
  const { tally } = deps;
  await removeBefore(deps, orderOf(seen.path));
  if (seen.kind === 'directory') tally.directories += 1;
  if (seen.kind === 'other') tally.others += 1;
  if (seen.kind === 'vanished') tally.vanished += 1;
  if (seen.kind === 'unreadable') await keepUnreadable(deps, seen);
  if (seen.kind === 'file') await compareFile(deps, seen.path, seen.stats);
};

/** What is left of the last inventory is gone. */
export const compareRest = (deps: CompareDeps): Promise<void> => removeBefore(deps, null);

/** Lines before this place, and those at it that nobody takes, were files then and are none now; null: all that are left. */
const removeBefore = async ({ last, tally, tell }: CompareDeps, order: string | null): Promise<void> => {
  for (let line = last.line(); line !== null && (order === null || orderOf(line.p) < order); line = last.line()) {
    tally.removed += 1;
    tell('removed', line.p);
    await last.next();
  }
};

/** What cannot be looked at stays in the inventory as it was: it is not known to be gone. */
const keepUnreadable = async (
  { last, next, tally, tell }: CompareDeps,
  { path, isTree, reason }: Extract<Seen, { kind: 'unreadable' }>,
): Promise<void> => {
  tally.unreadable += 1;
  tell('unreadable', path, reason);
  for (
    let line = last.line();
    line !== null && (line.p === path || (isTree && line.p.startsWith(`${path}/`)));
    line = last.line()
  ) {
    await keep({ next, tally }, line);
    await last.next();
  }
};

const keep = async ({ next, tally }: Pick<CompareDeps, 'next' | 'tally'>, line: InventoryLine): Promise<void> => {
  tally.files += 1;
  tally.bytes += line.s;
  await next.add(line);
};

const compareFile = async (deps: CompareDeps, path: string, stats: BigIntStats): Promise<void> => {
  const { last, tally, tell } = deps;
  const found = last.line();
  const before = found?.p === path ? found : null;
  if (before !== null && before.s === Number(stats.size) && before.m === String(stats.mtimeNs)) {
    await keep(deps, before);
    return last.next();
  }
  const line = await hashFile(deps, path);
  // Both leave the line of the last scan to whoever handles it: gone, or kept.
  if ('kind' in line) return compareSeen(deps, line);
  if (before !== null) await last.next();
  tally.hashedFiles += 1;
  tally.hashedBytes += line.s;
  const what = before === null ? 'added' : before.h === line.h ? null : 'changed';
  if (what !== null) {
    tally[what] += 1;
    tell(what, path);
  }
  await keep(deps, line);
};

const BLOCK_BYTES = 256 * 1024;
/** One is enough: files are read one after the other. Shared by none: a scan that was left behind may still read. */
const blocks = new WeakMap<AbortSignal, Buffer>();

const hashFile = async ({ root, signal }: CompareDeps, path: string): Promise<InventoryLine | Seen> => {
  const block = blocks.get(signal) ?? Buffer.allocUnsafe(BLOCK_BYTES);
  blocks.set(signal, block);
  try {
    // Whatever took its place meanwhile: no link is followed, no pipe is waited for.
    const file = await open(join(root, path), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      // As it was before it was read: if it is written meanwhile, its time has changed, and the next scan reads it again.
      const stats = await file.stat({ bigint: true });
      if (!stats.isFile()) return { kind: 'other', path };
      const hash = createHash('sha256');
      for (let read = await file.read(block); read.bytesRead > 0; read = await file.read(block)) {
        signal.throwIfAborted();
        hash.update(block.subarray(0, read.bytesRead));
      }
      return { p: path, s: Number(stats.size), m: String(stats.mtimeNs), h: hash.digest('hex') };
    } finally {
      await file.close();
    }
  } catch (error) {
    signal.throwIfAborted();
    return reasonOf(error) === 'ELOOP' ? { kind: 'other', path } : lostOf(path, reasonOf(error), false);
  }
};
