/**
 * Compares the entries of a directory scan with the inventory of the previous scan, and writes the new inventory. Both
 * are in the same order, so they are merged in one pass.
 */

import { createHash } from 'node:crypto';
import { type BigIntStats, constants } from 'node:fs';
import { join } from 'node:path';
import { open } from '@quorate/kit/isolated-fs';
import type { InventoryLine, InventoryReader, InventoryWriter } from './storage-pool-scan-inventory';
import { getErrorCode, toErrorEntry, toSortKey, type WalkEntry } from './storage-pool-scan-walk';

/** The counters that a scan reports in its result. */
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
  /** Symbolic links, sockets and devices. */
  others: number;
};
/** Returns counters that are all 0. */
export const emptyTally = (): ScanTally => ({
  ...{ files: 0, bytes: 0, directories: 0, hashedFiles: 0, hashedBytes: 0, added: 0, changed: 0, removed: 0 },
  ...{ unreadable: 0, vanished: 0, others: 0 },
});

/** The kinds of paths that a scan lists in its result. */
export type ChangeKind = 'added' | 'changed' | 'removed' | 'unreadable';
/** The state of a comparison. `last` reads the previous inventory, and `next` writes the new one. */
export type CompareDeps = {
  readonly root: string;
  readonly last: Pick<InventoryReader, 'line' | 'next'>;
  readonly next: Pick<InventoryWriter, 'add'>;
  readonly tally: ScanTally;
  readonly report: (kind: ChangeKind, path: string, reason?: string) => void;
  readonly signal: AbortSignal;
};

/** Processes one entry of the directory walk. */
export const compareEntry = async (deps: CompareDeps, entry: WalkEntry): Promise<void> => {
  const { tally } = deps;
  await removeBefore(deps, toSortKey(entry.path));
  if (entry.kind === 'directory') tally.directories += 1;
  if (entry.kind === 'other') tally.others += 1;
  if (entry.kind === 'vanished') tally.vanished += 1;
  if (entry.kind === 'unreadable') await keepUnreadable(deps, entry);
  if (entry.kind === 'file') await compareFile(deps, entry.path, entry.stats);
};

/** Counts the remaining lines of the previous inventory as removed files. Call it after the walk. */
export const finishComparison = (deps: CompareDeps): Promise<void> => removeBefore(deps, null);

/**
 * Counts the lines of the previous inventory that sort before `order` as removed files. Null means all remaining lines.
 */
const removeBefore = async ({ last, tally, report }: CompareDeps, order: string | null): Promise<void> => {
  for (let line = last.line(); line !== null && (order === null || toSortKey(line.p) < order); line = last.line()) {
    tally.removed += 1;
    report('removed', line.p);
    await last.next();
  }
};

/** Keeps the previous lines of an unreadable file or tree, because those files are not known to be gone. */
const keepUnreadable = async (
  { last, next, tally, report }: CompareDeps,
  { path, isTree, reason }: Extract<WalkEntry, { kind: 'unreadable' }>,
): Promise<void> => {
  tally.unreadable += 1;
  report('unreadable', path, reason);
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
  const { last, tally, report } = deps;
  const found = last.line();
  const before = found?.p === path ? found : null;
  if (before !== null && before.s === Number(stats.size) && before.m === String(stats.mtimeNs)) {
    await keep(deps, before);
    return last.next();
  }
  const line = await hashFile(deps, path);
  // The file has vanished, changed its type or become unreadable. Its previous line is counted as removed or kept
  // later.
  if ('kind' in line) return compareEntry(deps, line);
  if (before !== null) await last.next();
  tally.hashedFiles += 1;
  tally.hashedBytes += line.s;
  const kind = before === null ? 'added' : before.h === line.h ? null : 'changed';
  if (kind !== null) {
    tally[kind] += 1;
    report(kind, path);
  }
  await keep(deps, line);
};

const BLOCK_BYTES = 256 * 1024;
/**
 * One read buffer per scan, because a scan reads its files sequentially. Scans do not share a buffer, because an
 * abandoned scan may still be reading.
 */
const buffers = new WeakMap<AbortSignal, Buffer>();

const hashFile = async ({ root, signal }: CompareDeps, path: string): Promise<InventoryLine | WalkEntry> => {
  const buffer = buffers.get(signal) ?? Buffer.allocUnsafe(BLOCK_BYTES);
  buffers.set(signal, buffer);
  try {
    // The file may have been replaced since the walk, so do not follow a symbolic link or block on a pipe.
    const file = await open(join(root, path), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      // Take the metadata before reading. If the file is written in the meantime, its modification time changes and the
      // next scan hashes it again.
      const stats = await file.stat({ bigint: true });
      if (!stats.isFile()) return { kind: 'other', path };
      const hash = createHash('sha256');
      for (let read = await file.read(buffer); read.bytesRead > 0; read = await file.read(buffer)) {
        signal.throwIfAborted();
        hash.update(buffer.subarray(0, read.bytesRead));
      }
      return { p: path, s: Number(stats.size), m: String(stats.mtimeNs), h: hash.digest('hex') };
    } finally {
      await file.close();
    }
  } catch (error) {
    signal.throwIfAborted();
    return getErrorCode(error) === 'ELOOP' ? { kind: 'other', path } : toErrorEntry(path, getErrorCode(error), false);
  }
};
