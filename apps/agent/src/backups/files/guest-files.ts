/**
 * Reads a guest's files through guestfsd. Each operation is short and runs alone, so that downloads and listings take
 * turns. Only one file system is mounted, as the root, so a symbolic link never leads out of its file system.
 */
import { constants } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';
import type { GuestFileSystem } from '@quorate/core/vm-backups/guest-files';
import { createMutex } from '@quorate/kit/mutex';
import { type Decoder, type Guestfsd, GuestfsError } from '@quorate/qemu/guestfs/daemon-client';
import { isFileName, toPrintable } from './guest-names';
import { findFileSystems, MOUNT_OPTIONS, toReadError } from './probe';
import { type Extent, readSparseMap } from './sparse-map';

/** The name of a file system, followed by the names in it. All are byte strings. */
export type GuestPath = readonly string[];
export type GuestStat = {
  readonly type: 'file' | 'directory' | 'symlink' | 'special' | 'unreadable';
  /** The permission bits. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly sizeBytes: number;
  /** The space that the file takes. It is less than `sizeBytes` for a sparse file. */
  readonly allocatedBytes: number;
  readonly modifiedSeconds: number;
};
/** `name` and `linkTarget` are byte strings. */
export type GuestEntry = GuestStat & { readonly name: string; readonly linkTarget: string | null };
/** The names in a directory, each followed by a NUL character. One string needs far less memory than an array. */
export type Names = { readonly text: string; readonly count: number };
type Source = {
  readonly guestfsd: Guestfsd;
  readonly diskNames: readonly string[];
  /** Returns the latest error with which the repository failed to provide data. Each failure is a new object. */
  readonly getReadFailure: () => { readonly error: unknown } | null;
};

/** The limit on the names that one listing or one archive keeps in memory. It allows about a million names. */
export const MAX_NAMES_BYTES = 32 * 2 ** 20;
/** Sorting a larger directory would block the agent for too long. */
const MAX_SORTED_NAMES = 50_000;
const MAX_LINK_BYTES = 4_096;
const READ_BYTES = 2 ** 20;
const STAT_FIELD_COUNT = 22;
const STAT_BLOCK_BYTES = 512;
const TYPES: ReadonlyMap<number, GuestStat['type']> = new Map([
  [constants.S_IFREG, 'file'],
  [constants.S_IFDIR, 'directory'],
  [constants.S_IFLNK, 'symlink'],
]);

export const formatGuestPath = (path: GuestPath): string => `/${path.map(toPrintable).join('/')}`;

export const unreadableError = (path: GuestPath, reason: string): AppError =>
  new AppError('FILE_SYSTEM_UNREADABLE', { message: `cannot read ${formatGuestPath(path)}: ${reason}` });

/** Decodes `struct guestfs_statns`. guestfsd sets the inode number to -1 for an entry that it cannot read. */
const decodeStat = (reply: Decoder): GuestStat => {
  const fields = Array.from({ length: STAT_FIELD_COUNT }, reply.int64);
  const get = (index: number): number => Math.min(Math.max(0, fields[index] ?? 0), Number.MAX_SAFE_INTEGER);
  const type = fields[1] === -1 ? 'unreadable' : (TYPES.get(get(2) & constants.S_IFMT) ?? 'special');
  const sizeBytes = type === 'file' ? get(7) : 0;
  const allocatedBytes = get(9) * STAT_BLOCK_BYTES;
  return { type, mode: get(2) & 0o7777, uid: get(4), gid: get(5), sizeBytes, allocatedBytes, modifiedSeconds: get(12) };
};

const toNames = (text: string): Names => {
  let count = 0;
  for (let index = 0; index < text.length; index += 1) if (text.charCodeAt(index) === 0) count += 1;
  const complete = text.slice(0, text.lastIndexOf('\0') + 1);
  if (count === 0 || count > MAX_SORTED_NAMES) return { text: complete, count };
  return { text: `${complete.slice(0, -1).split('\0').sort().join('\0')}\0`, count };
};

/** Returns up to `limit` names from the position `offset`, and the position after them. */
export const takeNames = ({ text }: Names, offset: number, limit: number) => {
  const names: string[] = [];
  let end = offset;
  while (names.length < limit && end < text.length) {
    const separator = text.indexOf('\0', end);
    names.push(text.slice(end, separator));
    end = separator + 1;
  }
  return { names, end };
};

/** Linux skips some unreadable blocks without an error, so a result is valid only if no read has failed. */
const createReadCheck =
  ({ getReadFailure }: Source) =>
  async <T>(read: () => Promise<T>): Promise<T> => {
    const before = getReadFailure();
    const [outcome] = await Promise.allSettled([read()]);
    const failure = getReadFailure();
    if (failure !== null && failure !== before) throw failure.error;
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  };

/**
 * Finds the file systems, and returns the operations on their files. These throw `NOT_FOUND`, `VOLUME_ENCRYPTED`,
 * `FILE_SYSTEM_UNREADABLE`, `QEMU_FAILED` and the errors of the repository.
 */
export const openGuestFiles = async (source: Source) => {
  const { guestfsd } = source;
  const requireIntactReads = createReadCheck(source);
  const fileSystems = await findFileSystems({ ...source, requireIntactReads });
  const withLock = createMutex();
  let mounted: string | null = null;
  const mount = async (name: string): Promise<void> => {
    if (mounted === name) return;
    const found = fileSystems.find((entry) => entry.name === name);
    if (found === undefined) throw new GuestfsError('ENOENT', '');
    if (found.error !== null) throw found.error;
    mounted = null;
    await guestfsd.call('umount_all');
    // The device is writable, so a read-only mount replays the journal.
    const options = ['ro', 'nodev', 'noexec', ...(MOUNT_OPTIONS.get(found.type) ?? [])].join();
    await requireIntactReads(() => guestfsd.call('mount_vfs', options, found.type, found.device, '/')).catch(
      (error) => {
        // A second attempt could succeed with a partly replayed journal.
        found.error = toReadError(error, name);
        throw found.error;
      },
    );
    mounted = name;
  };
  const run = <T>(path: GuestPath, signal: AbortSignal, use: (pathInFileSystem: string) => Promise<T>): Promise<T> =>
    withLock(async () => {
      try {
        await mount(toPrintable(path[0] ?? ''));
        return await requireIntactReads(() => use(`/${path.slice(1).join('/')}`));
      } catch (error) {
        throw toReadError(error, formatGuestPath(path));
      }
    }, signal);
  return {
    listFileSystems: (): GuestFileSystem[] =>
      fileSystems.map(({ name, type, label, sizeBytes, error }) => {
        return { name, type, label, sizeBytes, problem: error?.message.slice(0, 1_000) ?? null };
      }),
    /** Follows symbolic links. */
    stat: (path: GuestPath, signal: AbortSignal): Promise<GuestStat> =>
      run(path, signal, async (file) => decodeStat(await guestfsd.call('statns', file))),
    /** The names are sorted, unless there are very many. Their order is the same in every call. */
    listNames: (path: GuestPath, maxBytes: number, signal: AbortSignal): Promise<Names> =>
      run(path, signal, async (directory) => {
        const text = await guestfsd.listNames(directory, maxBytes);
        if (text === null) throw unreadableError(path, 'the directory has too many entries');
        return toNames(text);
      }),
    /** Describes entries of a directory, without following symbolic links. */
    describe: (path: GuestPath, names: readonly string[], signal: AbortSignal): Promise<GuestEntry[]> =>
      run(path, signal, async (directory) => {
        if (!names.every(isFileName)) throw unreadableError(path, 'the directory contains an invalid name');
        const reply = await guestfsd.call('internal_lstatnslist', directory, names);
        const stats = reply.list(names.length, () => decodeStat(reply));
        const entries: GuestEntry[] = [];
        for (const [index, name] of names.entries()) {
          const stat = stats[index];
          if (stat === undefined) throw unreadableError(path, 'the listing is incomplete');
          const link = stat.type === 'symlink' ? await guestfsd.call('readlink', `${directory}/${name}`) : null;
          entries.push({ ...stat, name, linkTarget: link?.bytes().toString('latin1', 0, MAX_LINK_BYTES) ?? null });
        }
        return entries;
      }),
    /** Returns the result of `readSparseMap`. */
    mapData: (path: GuestPath, sizeBytes: number, signal: AbortSignal): Promise<Extent[] | null> =>
      run(path, signal, (file) => readSparseMap(guestfsd, file, sizeBytes)),
    /** Yields exactly this extent of a regular file, or throws. */
    read: async function* (path: GuestPath, extent: Extent, signal: AbortSignal): AsyncGenerator<Buffer> {
      const end = extent.offset + extent.length;
      for (let { offset } = extent; offset < end;) {
        const count = Math.min(READ_BYTES, end - offset);
        const position = BigInt(offset);
        const bytes = await run(path, signal, async (file) =>
          (await guestfsd.call('pread', file, count, position)).bytes(),
        );
        if (bytes.length === 0 || bytes.length > count)
          throw unreadableError(path, 'its content differs from its size');
        offset += bytes.length;
        yield bytes;
      }
    },
  };
};
export type GuestFiles = Awaited<ReturnType<typeof openGuestFiles>>;
