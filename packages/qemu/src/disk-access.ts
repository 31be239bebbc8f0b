/**
 * Prepares the files of a directory pool for a QEMU process, which uses them as the VM's unprivileged user.
 *
 * Most file systems check permissions only when a file is opened. Linux's NFS 4.2 client sends `fallocate` as the
 * current user, and qcow2 calls `fallocate` for ordinary writes. `root_squash` rules out `chown`. On NFS 4.2, a disk is
 * therefore writable, but not readable, for other users, in a directory that only its owner can enter.
 */
import { constants } from 'node:fs';
import { dirname, join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import {
  findHaProblem,
  type PoolDiskIo,
  type PoolFileSystem,
  unsafeForHaError,
} from '@quorate/core/nodes/pool-file-system';
import type { Volume } from '@quorate/core/vms/vm';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { chmod, lstat, nullUnlessHung, open, readdir, readFile, stat } from '@quorate/kit/isolated-fs';
import { readKernelFile } from '@quorate/kit/kernel-file';

/** `source` is what was mounted, such as "nas:/srv/vms". */
export type Mount = { readonly source: string; readonly mountPoint: string; readonly fileSystem: PoolFileSystem };
/** `device` is the directory's device number, as in "0:52". */
type MountQuery = { readonly dir: string; readonly device: string; readonly recoversLostLocks: boolean };

/** How QEMU must access a file that it writes. */
export type FileAccess = {
  /**
   * True if QEMU must bypass the host's page cache, from which the kernel would still send writes after QEMU was
   * killed. The cache would also hold a second copy of what the guest caches.
   */
  readonly isDirect: boolean;
  /**
   * QEMU's `aio` option. HA VMs on NFS require `native`. Linux discards a queued NFS write after a failover only if the
   * file still has the lock that the server has revoked. A native AIO request keeps the file open and locked until the
   * request finishes. With the default thread pool, a killed QEMU drops its locks, and the write succeeds later.
   */
  readonly aio?: 'native' | 'io_uring' | undefined;
};

export type PrepareOptions = {
  readonly path: string;
  readonly ha: boolean;
  /** True if the node's QEMU has passed the test of io_uring. */
  readonly hasIoUring?: boolean;
  /** True if QEMU makes many tiny synchronous writes. The pool `local` then uses the page cache. */
  readonly prefersCache?: boolean;
};

/** The file systems that accept `O_DIRECT` although it does not suit them, with the reason. None can be shared. */
const CACHED_FILE_SYSTEMS: Readonly<Record<string, string>> = {
  btrfs: 'Btrfs stores a wrong checksum if a guest changes a buffer during a direct write',
  zfs: 'ZFS ignores direct I/O, or fails a direct write if a guest changes its buffer',
  tmpfs: 'tmpfs stores its files in that cache',
};
/** A request can outlive a killed process with io_uring, so it is not used on storage that another host could take over. */
const IO_URING_FILE_SYSTEMS = ['ext4', 'xfs'];

/** The share of `fs.aio-max-nr` that one QEMU process reserves. */
const AIO_EVENTS_PER_VM = 1_024;
const UNSAFE_NFS_OPTIONS = ['soft', 'softerr', 'nolock', 'local_lock=all', 'local_lock=posix'];
const GUEST_WRITABLE_MODE = 0o602;
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/** Finds a directory's mount in the text of /proc/self/mountinfo. See proc_pid_mountinfo(5). */
export const findMount = (mountInfo: string, { dir, device, recoversLostLocks }: MountQuery): Mount => {
  const mounts = mountInfo.trim().split('\n').map(parseMountLine);
  const parents = mounts
    .filter(({ mountPoint }) => join(dir, '/').startsWith(join(mountPoint, '/')))
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length);
  // The device also identifies a mount behind a symbolic link. Btrfs subvolumes have devices that are not listed.
  const found = [...mounts, ...parents].findLast((mount) => mount.device === device) ?? parents.at(-1);
  const { source = '', mountPoint = dir, type = 'unknown', options = [] } = found ?? {};
  const isNfs = type === 'nfs' || type === 'nfs4';
  const version = options.find((option) => option.startsWith('vers='))?.slice('vers='.length) ?? 'unknown';
  const fileSystem = {
    type,
    nfsVersion: isNfs ? version : null,
    unsafeOptions: isNfs ? UNSAFE_NFS_OPTIONS.filter((option) => options.includes(option)) : [],
    recoversLostLocks: isNfs && recoversLostLocks,
  };
  return { source, mountPoint, fileSystem };
};

/** Returns the IPv4 servers of the NFS mounts in the text of /proc/self/mountinfo, as sorted ADDRESS:PORT strings. */
export const findNfsServers = (mountInfo: string): string[] => {
  const nfsMounts = mountInfo
    .split('\n')
    .map(parseMountLine)
    .filter(({ type }) => type === 'nfs' || type === 'nfs4');
  const servers = nfsMounts.flatMap(({ options }) => {
    const address = /,addr=([\d.]+),/.exec(`,${options.join()},`)?.[1];
    const port = /,port=([1-9]\d*),/.exec(`,${options.join()},`)?.[1] ?? '2049';
    return address === undefined ? [] : [`${address}:${port}`];
  });
  return [...new Set(servers)].sort();
};

/** Returns the mount that contains a directory. Throws the system error of `stat`. */
export const readMount = async (dir: string): Promise<Mount> => {
  const { dev } = await stat(dir);
  // This is the encoding of makedev(3).
  const device = `${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}`;
  const recoversLostLocks = readKernelFile('/sys/module/nfs/parameters/recover_lost_locks').trim() === 'Y';
  return findMount(await readFile('/proc/self/mountinfo', 'utf8'), { dir, device, recoversLostLocks });
};

/**
 * On NFS 4.2, gives mode 0700 to the directory of `ownFile`, which is any file that the agent has created.
 *
 * @throws AppError `POOL_UNUSABLE` if that would lock other users out of their own files, or a system error.
 */
export const keepDirectoryPrivate = async (ownFile: string, fileSystem: PoolFileSystem): Promise<void> => {
  const dir = dirname(ownFile);
  const isPrivate = async (): Promise<boolean> => ((await stat(dir)).mode & 0o077) === 0;
  if (!checksCurrentUser(fileSystem) || (await isPrivate())) return;
  const { uid: ownUid } = await lstat(ownFile);
  const notPrivateError = (reason: string) =>
    new AppError('POOL_UNUSABLE', {
      message: `${dir} must have mode 0700 on NFS 4.2, but ${reason}`,
      hint: `Give the pool a directory of its own, or run "chmod 700 ${dir}".`,
    });
  for (const name of await readdir(dir)) {
    const uid = (await lstat(join(dir, name)).catch(nullUnlessHung))?.uid ?? ownUid;
    if (uid !== ownUid && uid !== 0) throw notPrivateError(`it contains ${name}, which belongs to user ${uid}`);
  }
  await chmod(dir, 0o700);
  if (!(await isPrivate())) throw notPrivateError('the server ignores changes of the mode');
};

/** Undoes `keepDirectoryPrivate`, unless that would let other users write to a disk. Throws system errors. */
export const restoreDirectoryMode = async (dir: string, mode: number): Promise<void> => {
  if ((await stat(dir)).mode === mode || !checksCurrentUser((await readMount(dir)).fileSystem)) return;
  for (const name of await readdir(dir)) {
    const stats = await lstat(join(dir, name)).catch(nullUnlessHung);
    if (stats !== null && (stats.mode & 0o777) === GUEST_WRITABLE_MODE) return;
  }
  await chmod(dir, mode & 0o7777);
};

/**
 * Lets a VM's user make every kind of write to a file that QEMU already has open.
 *
 * @throws The errors of `keepDirectoryPrivate`.
 */
export const allowGuestWrites = async (path: string, fileSystem: PoolFileSystem): Promise<void> => {
  if (!checksCurrentUser(fileSystem)) return;
  const file = await open(path, OPEN_FLAGS);
  try {
    const { mode } = await file.stat();
    await keepDirectoryPrivate(path, fileSystem);
    if ((mode & 0o777) !== GUEST_WRITABLE_MODE) await file.chmod(GUEST_WRITABLE_MODE);
  } finally {
    await file.close();
  }
};

/**
 * Chooses how VMs access the disks on a file system.
 *
 * @param path - A file on that file system, with which `O_DIRECT` is tested. Null skips the test.
 * @throws The system error of `open`.
 */
export const chooseDiskIo = async (
  { type }: PoolFileSystem,
  { path, ioUringFailure }: { readonly path: string | null; readonly ioUringFailure: string | null },
): Promise<PoolDiskIo> => {
  const cacheReason = CACHED_FILE_SYSTEMS[type];
  if (cacheReason !== undefined) return { mode: 'cached', reason: cacheReason };
  if (path !== null && !(await supportsDirectIo(path)))
    return { mode: 'cached', reason: `the file system (${type}) does not support direct I/O` };
  if (!IO_URING_FILE_SYSTEMS.includes(type))
    return { mode: 'direct', reason: 'Quorate uses io_uring only on ext4 and XFS' };
  return { mode: ioUringFailure === null ? 'io_uring' : 'direct', reason: ioUringFailure };
};

/**
 * Prepares a volume in a directory pool that a VM is about to open for writing.
 *
 * @throws AppError `POOL_UNUSABLE`, or `POOL_UNSAFE_FOR_HA` if `ha` is set and the mount is unsafe for a failover.
 */
export const prepareWritableFile = async (
  { pool, name }: Volume,
  { path, ha, hasIoUring = false, prefersCache = false }: PrepareOptions,
): Promise<FileAccess> => {
  try {
    const { fileSystem } = await readMount(dirname(path));
    const problem = ha ? findHaProblem(fileSystem) : null;
    if (problem !== null) throw unsafeForHaError(pool.name, problem);
    await allowGuestWrites(path, fileSystem);
    if (ha && fileSystem.nfsVersion !== null) {
      await requireNativeAio(pool.name);
      return { isDirect: true, aio: 'native' };
    }
    if (prefersCache && pool.path === null) return { isDirect: false };
    const { mode } = await chooseDiskIo(fileSystem, { path, ioUringFailure: null });
    return { isDirect: mode !== 'cached', ...(mode === 'io_uring' && hasIoUring && { aio: 'io_uring' }) };
  } catch (cause) {
    if (isAppError(cause)) throw cause;
    throw new AppError('POOL_UNUSABLE', {
      message: `cannot prepare volume ${name} in storage pool ${pool.name}: ${(cause as Error).message}`,
      data: { systemError: (cause as NodeJS.ErrnoException).code },
      cause,
    });
  }
};

/** Recent QEMU versions fall back to the thread pool if the kernel's limit for AIO requests is reached. */
const requireNativeAio = async (pool: string): Promise<void> => {
  const read = async (name: string) => Number(await readFileIfExists(`/proc/sys/fs/${name}`));
  // The margin covers VMs that start at the same time.
  if ((await read('aio-max-nr')) - (await read('aio-nr')) >= 16 * AIO_EVENTS_PER_VM) return;
  throw new AppError('POOL_UNSAFE_FOR_HA', {
    message: `HA VMs in storage pool ${pool} require Linux AIO, but this host is too close to its limit fs.aio-max-nr`,
    hint: 'Run "sysctl fs.aio-max-nr=1048576" on the host, and add that setting to /etc/sysctl.d.',
  });
};

const checksCurrentUser = ({ nfsVersion }: PoolFileSystem): boolean => nfsVersion === '4.2';

const parseMountLine = (line: string) => {
  const fields = line
    .split(' ')
    .map((field) => field.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8))));
  const [type, source, options = ''] = fields.slice(fields.indexOf('-') + 1);
  return { device: fields[2], mountPoint: fields[4] ?? '', type, source, options: options.split(',') };
};

const supportsDirectIo = (path: string): Promise<boolean> =>
  open(path, OPEN_FLAGS | constants.O_DIRECT).then(
    (file) => file.close().then(() => true),
    (error: NodeJS.ErrnoException) => (error.code === 'EINVAL' ? false : Promise.reject(error)),
  );
