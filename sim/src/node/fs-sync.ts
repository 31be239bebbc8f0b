/** The synchronous functions of `node:fs` on the simulated file systems. `fs.ts` derives the other forms from them. */
import { constants } from 'node:fs';
import {
  closeFile,
  createInode,
  findEntry,
  getOpenFile,
  openFile,
  type PathLike,
  requireEntry,
  writeToFile,
} from '../kernel/files';
import { systemError } from '../kernel/system-error';
import type { Inode } from '../kernel/volume';

type Options = {
  readonly encoding?: BufferEncoding | null;
  readonly flag?: string | number;
  readonly mode?: number;
  readonly flush?: boolean;
  readonly recursive?: boolean;
  readonly force?: boolean;
  readonly withFileTypes?: boolean;
  readonly bigint?: boolean;
  readonly throwIfNoEntry?: boolean;
};
type OptionsOrEncoding = Options | BufferEncoding | null;
type Range = [offset?: number | null, length?: number | null, position?: number | bigint | null];
type Data = string | Uint8Array;

const { O_APPEND, O_CREAT, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY } = constants;
const BLOCK_BYTES = 4_096;
const TYPE_BITS = { file: 0o100000, directory: 0o040000, symlink: 0o120000, socket: 0o140000, device: 0o020000 };
/** The magic numbers of statfs(2). */
const VOLUME_TYPES: Readonly<Record<string, number>> = { ext4: 0xef53, tmpfs: 0x01021994, nfs4: 0x6969 };

const toOptions = (options?: OptionsOrEncoding): Options =>
  typeof options === 'string' ? { encoding: options } : (options ?? {});

const toFlags = (flag: string | number): number => {
  if (typeof flag === 'number') return flag;
  const create = flag.includes('r') ? 0 : O_CREAT | O_WRONLY | (flag.includes('a') ? O_APPEND : O_TRUNC);
  return (flag.includes('+') ? (create & ~O_WRONLY) | O_RDWR : create) | (flag.includes('x') ? O_EXCL : 0);
};

const describeKind = ({ kind }: Inode) => ({
  isFile: () => kind === 'file',
  isDirectory: () => kind === 'directory',
  isSymbolicLink: () => kind === 'symlink',
  isSocket: () => kind === 'socket',
  isCharacterDevice: () => kind === 'device',
  isBlockDevice: () => false,
  isFIFO: () => false,
});

const toStats = (inode: Inode, { bigint = false }: Options = {}) => {
  const { uid, gid, size, source, content } = inode;
  const mtimeMs = source?.mtimeMs() ?? inode.mtimeMs;
  const blocks = Math.ceil((source === null ? content.data.length : size) / BLOCK_BYTES) * 8;
  // The product must not take shared storage for the file system of etcd.
  const dev = ['fuse', 'nfs4'].includes(inode.volume.type) ? 2 : 1;
  const identity = { dev, ino: inode.number, mode: TYPE_BITS[inode.kind] | inode.mode, nlink: inode.linkCount };
  const times = { mtimeMs, ctimeMs: mtimeMs, atimeMs: mtimeMs, birthtimeMs: mtimeMs };
  const numbers = { ...identity, ...times, uid, gid, size, blocks, blksize: BLOCK_BYTES };
  const withNanoseconds = { ...numbers, mtimeNs: mtimeMs * 1e6, ctimeNs: mtimeMs * 1e6 };
  const toBigints = () =>
    Object.fromEntries(Object.entries(withNanoseconds).map(([key, value]) => [key, BigInt(value)]));
  return { ...(bigint ? toBigints() : numbers), mtime: new Date(mtimeMs), ...describeKind(inode) };
};

const tryFind = (path: PathLike, followsLink = true): Inode | undefined => {
  try {
    return findEntry(path, 'stat', followsLink).inode;
  } catch {
    return undefined;
  }
};

const createStat = (followsLink: boolean) => (path: PathLike, options?: Options) =>
  options?.throwIfNoEntry === false && tryFind(path, followsLink) === undefined
    ? undefined
    : toStats(requireEntry(path, 'stat', followsLink).inode, options);

const withFile = <T>(file: PathLike | number, { flag = 'r', mode }: Options, use: (fd: number) => T): T => {
  if (typeof file === 'number') return use(file);
  const fd = openFile(file, toFlags(flag), mode);
  try {
    return use(fd);
  } finally {
    closeFile(fd);
  }
};

const toPosition = (position: Range[2]): number | null => (position == null || position < 0 ? null : Number(position));

const readBytes = (fd: number, length: number, position: number | null): Buffer => {
  const file = getOpenFile(fd, 'read');
  if (file.inode.kind === 'directory') throw systemError('EISDIR', 'read');
  const bytes = file.inode.read(position ?? file.position, length);
  if (position === null) file.position += bytes.length;
  return bytes;
};

const fsync = (fd: number): void => {
  const { inode } = getOpenFile(fd, 'fsync');
  inode.volume.flush(inode);
};

const writeFile = (file: PathLike | number, data: Data, optionsOrEncoding?: OptionsOrEncoding): void => {
  const options = toOptions(optionsOrEncoding);
  withFile(file, { ...options, flag: options.flag ?? 'w' }, (fd) => {
    writeToFile(
      getOpenFile(fd, 'write'),
      typeof data === 'string' ? Buffer.from(data, options.encoding ?? 'utf8') : data,
    );
    if (options.flush) fsync(fd);
  });
};

const createNew = (path: PathLike, kind: Inode['kind'], mode: number): Inode => {
  const entry = findEntry(path, 'create', false);
  if (entry.inode !== undefined) throw systemError('EEXIST', 'create', String(path));
  return createInode(entry, kind, mode);
};

/** Returns the first directory that a recursive call has created. */
const mkdir = (path: PathLike, options?: Options | number): string | undefined => {
  const { recursive = false, mode = 0o777 } = typeof options === 'number' ? { mode: options } : (options ?? {});
  if (recursive && tryFind(path)?.kind === 'directory') return undefined;
  const parent = String(path).replace(/\/?[^/]+\/*$/, '');
  const first = recursive && parent !== '' && tryFind(parent) === undefined ? mkdir(parent, options) : undefined;
  createNew(path, 'directory', mode);
  return recursive ? (first ?? String(path)) : undefined;
};

const listDirectory = (path: string, isRecursive: boolean): { parentPath: string; name: string; inode: Inode }[] => {
  const directory = requireEntry(path, 'scandir').inode;
  if (directory.kind !== 'directory') throw systemError('ENOTDIR', 'scandir', path);
  return [...directory.entries]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, inode]) => [
      { parentPath: path, name, inode },
      ...(isRecursive && inode.kind === 'directory' ? listDirectory(`${path}/${name}`, true) : []),
    ]);
};

const removeEntry = (path: PathLike, syscall: string, findProblem: (inode: Inode) => string | false): void => {
  const { directory, name, inode } = requireEntry(path, syscall, false);
  const problem = findProblem(inode);
  if (problem !== false) throw systemError(problem, syscall, String(path));
  directory.volume.setEntry(directory, name, undefined);
};

const rename = (from: PathLike, to: PathLike): void => {
  // Linux resolves both parent directories before it looks for the source.
  findEntry(from, 'rename', false);
  const { directory, name, inode, path } = findEntry(to, 'rename', false);
  const source = requireEntry(from, 'rename', false);
  const fail = (code: string) => systemError(code, 'rename', String(from));
  if (inode === source.inode) return;
  if (path.startsWith(`${source.path}/`)) throw fail('EINVAL');
  if (directory.volume !== source.directory.volume) throw fail('EXDEV');
  if (inode !== undefined && (inode.kind === 'directory') !== (source.inode.kind === 'directory'))
    throw fail(inode.kind === 'directory' ? 'EISDIR' : 'ENOTDIR');
  if (inode !== undefined && inode.entries.size > 0) throw fail('ENOTEMPTY');
  directory.volume.setEntry(directory, name, source.inode);
  directory.volume.setEntry(source.directory, source.name, undefined);
};

const copyFile = (from: PathLike, to: PathLike, mode = 0): void => {
  const { inode } = requireEntry(from, 'copyfile');
  const data = inode.source?.read() ?? inode.content.data;
  const size = inode.size;
  withFile(to, { flag: mode & constants.COPYFILE_EXCL ? 'wx' : 'w', mode: inode.mode }, (fd) => {
    const file = getOpenFile(fd, 'copyfile');
    writeToFile(file, data);
    if (size > data.length && inode.source === null) file.inode.truncate(size);
  });
};

const cp = (from: string, to: string): void => {
  const { inode } = requireEntry(from, 'cp');
  mkdir(inode.kind === 'directory' ? to : to.replace(/\/[^/]*$/, '/'), { recursive: true, mode: inode.mode | 0o700 });
  if (inode.kind === 'file') copyFile(from, to);
  for (const name of inode.entries.keys()) cp(`${from}/${name}`, `${to}/${name}`);
};

const toMs = (time: number | Date): number => (typeof time === 'number' ? time * 1_000 : time.getTime());

/** The functions that change or flush a volume. Their first argument is a path or a descriptor on that volume. */
export const changingCalls = {
  appendFile: (file: PathLike | number, data: Data, options?: OptionsOrEncoding) =>
    writeFile(file, data, { flag: 'a', ...toOptions(options) }),
  chmod: (path: PathLike, mode: number) => void Object.assign(requireEntry(path, 'chmod').inode, { mode }),
  chown: (path: PathLike, uid: number, gid: number) =>
    void Object.assign(requireEntry(path, 'chown').inode, { uid, gid }),
  copyFile,
  cp,
  fchmod: (fd: number, mode: number) => void Object.assign(getOpenFile(fd, 'fchmod').inode, { mode }),
  fchown: (fd: number, uid: number, gid: number) => void Object.assign(getOpenFile(fd, 'fchown').inode, { uid, gid }),
  fdatasync: fsync,
  fsync,
  ftruncate: (fd: number, size = 0) => getOpenFile(fd, 'ftruncate').inode.truncate(size),
  link: (from: PathLike, to: PathLike) => {
    const { inode } = requireEntry(from, 'link', false);
    const target = findEntry(to, 'link', false);
    if (target.inode !== undefined) throw systemError('EEXIST', 'link', String(to));
    if (inode.kind === 'directory') throw systemError('EPERM', 'link', String(from));
    inode.volume.setEntry(target.directory, target.name, inode);
  },
  mkdir,
  mkdtemp: (prefix: string) => {
    const path = `${prefix}${Math.random().toString(36).slice(2, 8)}`;
    mkdir(path, 0o700);
    return path;
  },
  rename,
  rm: (path: PathLike, { force = false, recursive = false }: Options = {}) => {
    if (!force || tryFind(path, false) !== undefined)
      removeEntry(path, 'rm', ({ kind }) => kind === 'directory' && !recursive && 'ERR_FS_EISDIR');
  },
  rmdir: (path: PathLike) =>
    removeEntry(path, 'rmdir', ({ kind, entries }) =>
      kind === 'directory' ? entries.size > 0 && 'ENOTEMPTY' : 'ENOTDIR',
    ),
  symlink: (target: string, path: PathLike) => void Object.assign(createNew(path, 'symlink', 0o777), { target }),
  truncate: (path: PathLike, size = 0) =>
    withFile(path, { flag: 'r+' }, (fd) => getOpenFile(fd, 'open').inode.truncate(size)),
  unlink: (path: PathLike) => removeEntry(path, 'unlink', ({ kind }) => kind === 'directory' && 'EISDIR'),
  utimes: (path: PathLike, _accessed: number | Date, modified: number | Date) =>
    void Object.assign(requireEntry(path, 'utime').inode, { mtimeMs: Math.round(toMs(modified)) }),
  write: (fd: number, data: Data, ...[offset, length, position]: Range) => {
    const isText = typeof data === 'string';
    const bytes = isText ? Buffer.from(data) : data.subarray(offset ?? 0).subarray(0, length ?? undefined);
    writeToFile(getOpenFile(fd, 'write'), bytes, toPosition(isText ? offset : position));
    return bytes.length;
  },
  writeFile,
};

/** The functions that also work while a volume hangs. */
export const readingCalls = {
  access: (path: PathLike, mode = 0) => {
    const { inode } = requireEntry(path, 'access');
    if (mode & constants.X_OK && (inode.mode & 0o111) === 0) throw systemError('EACCES', 'access', String(path));
  },
  close: closeFile,
  exists: (path: PathLike) => tryFind(path) !== undefined,
  fstat: (fd: number, options?: Options) => toStats(getOpenFile(fd, 'fstat').inode, options),
  lstat: createStat(false),
  open: (path: PathLike, flag?: string | number, mode?: number) => openFile(path, toFlags(flag ?? 'r'), mode),
  read: (fd: number, buffer: Uint8Array, ...[offset, length, position]: Range) =>
    readBytes(fd, length ?? buffer.length - (offset ?? 0), toPosition(position)).copy(buffer, offset ?? 0),
  readdir: (path: string, { recursive = false, withFileTypes = false }: Options = {}) =>
    listDirectory(path, recursive).map(({ parentPath, name, inode }) =>
      withFileTypes ? { parentPath, name, ...describeKind(inode) } : `${parentPath}/${name}`.slice(path.length + 1),
    ),
  readFile: (file: PathLike | number, optionsOrEncoding?: OptionsOrEncoding) => {
    const options = toOptions(optionsOrEncoding);
    const bytes = withFile(file, options, (fd) => readBytes(fd, Number.POSITIVE_INFINITY, null));
    return options.encoding ? bytes.toString(options.encoding) : bytes;
  },
  readlink: (path: PathLike) => {
    const { inode } = requireEntry(path, 'readlink', false);
    if (inode.kind !== 'symlink') throw systemError('EINVAL', 'readlink', String(path));
    return inode.target;
  },
  realpath: (path: PathLike) => requireEntry(path, 'realpath').path,
  stat: createStat(true),
  statfs: (path: PathLike) => {
    const { type, sizeBytes, isFull } = requireEntry(path, 'statfs').inode.volume;
    const blocks = sizeBytes / BLOCK_BYTES;
    const free = isFull ? 0 : blocks / 2;
    return { type: VOLUME_TYPES[type], bsize: BLOCK_BYTES, blocks, bfree: free, bavail: free, files: 1e6, ffree: 1e6 };
  },
};
