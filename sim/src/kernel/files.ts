/** Resolves paths and file descriptors for the current process. Permissions are stored, but not enforced. */
import { constants } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { getCurrentProcess } from './host';
import { findProcEntry } from './proc-files';
import { systemError } from './system-error';
import { Inode, type Volume } from './volume';

export type PathLike = string | Buffer | URL;

/** A resolved path. `inode` is undefined if the last component does not exist. */
export type Entry = {
  readonly path: string;
  readonly directory: Inode;
  readonly name: string;
  readonly inode: Inode | undefined;
};

export type OpenFile = Entry & { readonly inode: Inode; readonly flags: number; position: number };

const MAX_SYMBOLIC_LINKS = 40;
const UMASK = 0o022;
const openFiles = new Map<number, { readonly file: OpenFile; readonly close: () => void }>();
let nextDescriptor = 100;

/**
 * Resolves a path.
 *
 * @param followsLink - Whether a symbolic link in the last component is followed.
 * @throws `ENOENT`, `ENOTDIR` or `ELOOP` if the parent directory cannot be reached, or `ESRCH` in a killed process.
 */
export const findEntry = (path: PathLike, syscall: string, followsLink = true): Entry => {
  const { host, cwd, exit } = getCurrentProcess();
  const text = path instanceof URL ? fileURLToPath(path) : String(path);
  if (exit !== null) throw systemError('ESRCH', syscall, text);
  let rest = posix.resolve(cwd, text);
  for (let links = 0; links < MAX_SYMBOLIC_LINKS; links += 1) {
    const [, fd, below] = /^\/proc\/self\/fd\/(\d+)(.*)$/.exec(rest) ?? [];
    if (fd !== undefined) rest = `${getOpenFile(Number(fd), syscall).path}${below}`;
    const { root } = host.disk;
    if (/^\/proc(\/|$)/.test(rest))
      return { path: rest, directory: root, name: '', inode: findProcEntry(rest.slice(6)) };
    const result = walk(rest, followsLink);
    if (typeof result === 'object') return result;
    if (!result.startsWith('/')) throw systemError(result, syscall, text);
    rest = result;
  }
  throw systemError('ELOOP', syscall, text);
};

/** Returns the entry, an error code, or the absolute path that a symbolic link leads to. */
const walk = (absolute: string, followsLink: boolean): Entry | string => {
  const { mounts, disk } = getCurrentProcess().host;
  const names = absolute.split('/').filter(Boolean);
  let entry: Entry = { path: '/', directory: disk.root, name: '', inode: disk.root };
  for (const [index, name] of names.entries()) {
    const directory = entry.inode;
    if (directory?.kind !== 'directory') return directory === undefined ? 'ENOENT' : 'ENOTDIR';
    const path = `${index === 0 ? '' : entry.path}/${name}`;
    const inode = mounts.get(path)?.root ?? directory.entries.get(name);
    if (inode?.kind === 'symlink' && (followsLink || index < names.length - 1))
      return posix.resolve(entry.path, inode.target, ...names.slice(index + 1));
    entry = { path, directory, name, inode };
  }
  return entry;
};

/** Like `findEntry`, but throws `ENOENT` if the path does not exist. */
export const requireEntry = (
  path: PathLike,
  syscall: string,
  followsLink = true,
): Entry & { readonly inode: Inode } => {
  const entry = findEntry(path, syscall, followsLink);
  if (entry.inode === undefined) throw systemError('ENOENT', syscall, String(path));
  return { ...entry, inode: entry.inode };
};

/** Returns the volume that contains a path or an open file. The path does not need to exist. */
export const findVolume = (file: PathLike | number): Volume | undefined => {
  if (typeof file === 'number') return openFiles.get(file)?.file.inode.volume;
  const { host, cwd } = getCurrentProcess();
  let path = posix.resolve(cwd, String(file));
  while (!host.mounts.has(path)) path = posix.dirname(path);
  return host.mounts.get(path);
};

/** Creates an inode at an entry, and replaces what was there. */
export const createInode = ({ directory, name, path }: Entry, kind: Inode['kind'], mode: number): Inode => {
  if (name === '') throw systemError('ENOENT', 'create', path);
  const inode = new Inode(directory.volume, kind, mode & ~UMASK);
  directory.volume.setEntry(directory, name, inode);
  return inode;
};

/** Opens a file as open(2) does, and returns its descriptor. The file is closed when the process exits. */
export const openFile = (path: PathLike, flags: number, mode = 0o666): number => {
  const isExclusive = (flags & constants.O_EXCL) !== 0;
  const entry = findEntry(path, 'open', !isExclusive && (flags & constants.O_NOFOLLOW) === 0);
  const fail = (code: string) => systemError(code, 'open', String(path));
  if (entry.inode === undefined && (flags & constants.O_CREAT) === 0) throw fail('ENOENT');
  if (entry.inode !== undefined && isExclusive) throw fail('EEXIST');
  if (entry.inode?.kind === 'symlink') throw fail('ELOOP');
  if (entry.inode?.kind === 'directory' && (flags & (constants.O_WRONLY | constants.O_RDWR)) !== 0)
    throw fail('EISDIR');
  if (entry.inode?.kind === 'file' && (flags & constants.O_TRUNC) !== 0) entry.inode.truncate(0);
  const inode = entry.inode ?? createInode(entry, 'file', mode);
  const fd = nextDescriptor++;
  const { exitHandlers } = getCurrentProcess();
  const close = (): void => {
    openFiles.delete(fd);
    exitHandlers.delete(close);
  };
  exitHandlers.add(close);
  openFiles.set(fd, { file: { ...entry, inode, flags, position: 0 }, close });
  return fd;
};

export const getOpenFile = (fd: number, syscall: string): OpenFile => {
  const file = openFiles.get(fd)?.file;
  if (file === undefined) throw systemError('EBADF', syscall);
  return file;
};

export const closeFile = (fd: number): void => {
  getOpenFile(fd, 'close');
  openFiles.get(fd)?.close();
};

/** Writes at a position, or at the file's own position if that is null. */
export const writeToFile = (file: OpenFile, bytes: Uint8Array, position: number | null = null): void => {
  if (file.inode.kind === 'device') return;
  const start = (file.flags & constants.O_APPEND) !== 0 ? file.inode.size : (position ?? file.position);
  file.inode.write(bytes, start);
  if (position === null) file.position = start + bytes.length;
  for (const watcher of file.directory.watchers) watcher(file.name);
};
