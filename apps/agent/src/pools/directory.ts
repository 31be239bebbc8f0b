/**
 * Implements a storage pool as a directory.
 *
 * A marker file identifies the directory as the pool. An unmounted file system appears as an empty directory without
 * the marker, and the driver never writes there. A volume has a temporary name that starts with a dot until it is
 * complete.
 */

import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { RETIRED_FILES } from '@quorate/core/old-data/migrations';
import type { FoundVolume } from '@quorate/core/storage/pool-calls';
import { formatBytes } from '@quorate/core/text/format';
import { readQcow2Header } from '@quorate/core/vms/image-header';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';
import {
  link,
  lstat,
  mkdir,
  nullUnlessHung,
  open,
  readdir,
  realpath,
  rename,
  rm,
  stat,
  statfs,
  unlink,
  writeFile,
} from '@quorate/kit/isolated-fs';
import { keepDirectoryPrivate, readMount, restoreDirectoryMode } from '@quorate/qemu/disk-access';
import { isBackupFile, requireNoBackupFile, requireOutsideBackups } from './backup-guard';
import { identifyDirectory, isolatePool, pingDirectory } from './directory-isolation';
import { createFileOperations } from './directory-operations';
import type { DriverContext, PoolDriver, Workspace } from './driver';
import { getSystemReserveBytes, limitWritesForEtcd, readSharedEtcdSpace } from './etcd-space';
import { withExportHint } from './guest-test';
import { measureSnapshotBytes } from './snapshot-space';

const MARKER_FILE = '.quorate-pool';
const INCOMPLETE_PREFIX = '.quorate-part-';
/**
 * An incomplete volume counts as abandoned after this long without a write. The time is long because another host may
 * be writing the volume, and its clock may differ.
 */
const ABANDONED_MS = 6 * 3_600_000;
/** Writing a file does not update the time of its directory, so a workspace is kept for longer than an import can take. */
const ABANDONED_WORKSPACE_MS = 25 * 3_600_000;
const WORKSPACE_PREFIX = '.quorate-import-';
/** Space reserved for running VMs. No new volume is created when less is free. */
const RESERVE_BYTES = 16 * 2 ** 20;
/** The share of a file system that an import leaves free in every pool, and the upper limit of that amount. */
const IMPORT_RESERVE = { fraction: 0.05, maxBytes: 2 * 2 ** 30 };
/** The number of volume headers that are read concurrently. */
const DESCRIBE_CONCURRENCY = 16;
const HEADER_BYTES = 1_024;
/** The time for measuring snapshots in one listing, for which a replica waits 5 seconds. */
const SNAPSHOT_BUDGET_MS = 2_000;

export const createDirectoryDriver = (
  pool: PoolLocation,
  { dir, dataDir, etcdDir, nowMs, agentStartMs, pendingBytes, tool }: DriverContext,
): PoolDriver => {
  const root = isolatePool(pool, dir);
  const getPath = (name: string): string => join(root, requireNoBackupFile(name));
  const readMarker = async (): Promise<string | null> => (await readFileIfExists(getPath(MARKER_FILE)))?.trim() ?? null;
  const withPoolErrors = <T>(work: () => Promise<T>): Promise<T> =>
    work().catch((error: unknown) => Promise.reject(toPoolError(error, pool.name)));
  const withPool = <T>(work: () => Promise<T>): Promise<T> =>
    withPoolErrors(async () => {
      if (pool.path === null) await mkdir(root, { recursive: true, mode: 0o700 });
      else if ((await readMarker()) !== pool.name)
        throw new AppError('POOL_UNUSABLE', {
          message: `${root} does not contain the marker file ${MARKER_FILE} of storage pool ${pool.name}; its file system may not be mounted`,
        });
      return work();
    });
  const directories = { root, dir, etcdDir };
  const limitWrites: NonNullable<PoolDriver['limitWrites']> = (signal, work) =>
    withPool(() => limitWritesForEtcd({ ...directories, pool: pool.name, signal }, work));
  const sweep = async (): Promise<void> => {
    await removeRetiredFiles(root);
    for (const name of (await readdir(root)).filter((entry) => /^\.quorate-(part|trial|import)-/.test(entry))) {
      const maxAgeMs = name.startsWith(WORKSPACE_PREFIX) ? ABANDONED_WORKSPACE_MS : ABANDONED_MS;
      // No other host writes to the agent's own directory, so every file from before this agent's start is abandoned.
      const beforeMs = pool.path === null ? agentStartMs : nowMs() - maxAgeMs;
      const stats = await unlessMissing(lstat(getPath(name)));
      if (stats !== null && stats.mtimeMs < beforeMs) await rm(getPath(name), { force: true, recursive: true });
    }
  };
  const { requireSpace, scratch, withWorkspace } = createTemporaryFiles({ ...directories, pool, pendingBytes, sweep });
  const create: PoolDriver['create'] = (name, fill, needsBytes) =>
    withPool(async () => {
      if ((await unlessMissing(lstat(getPath(name)))) !== null) return;
      await scratch((path) => fill(path).then(() => publishFile(path, getPath(name))), needsBytes);
      await syncDirectory(root);
    });
  const mark = () =>
    withPoolErrors(async () => {
      await requirePoolDirectory(root, dataDir);
      await requireOutsideBackups(root, MARKER_FILE);
      const owner = await readMarker();
      if (owner !== null && owner !== pool.name)
        throw new AppError('CONFLICT', {
          message: `${root} is already used by storage pool ${owner.slice(0, 40)}`,
          hint: `Choose another directory. If the pool that used this directory no longer exists, delete ${MARKER_FILE} from the directory.`,
        });
      // If the marker already exists, opening it verifies that the pool is writable.
      await (owner === null
        ? writeFileAtomic(getPath(MARKER_FILE), `${pool.name}\n`, { mode: 0o644 })
        : writeFile(getPath(MARKER_FILE), '', { flag: 'a' }));
      return owner !== null;
    });
  return {
    getPath,
    ...createFileOperations(getPath),
    ...createDiskAccess({ getPath, create }, tool),
    mark: () => withExportHint(pool, mark),
    unmark: () =>
      withPoolErrors(async () => ((await readMarker()) === pool.name ? removeFile(getPath(MARKER_FILE)) : undefined)),
    readMode: async () => (await stat(root).catch(nullUnlessHung))?.mode,
    restoreMode: (mode) => withPoolErrors(() => restoreDirectoryMode(root, mode)),
    space: () => withPool(() => readSpace(directories)),
    ...(etcdDir !== undefined && { limitWrites }),
    ping: () => pingDirectory(root, pool.name),
    requireSpace: (bytes) => withPool(() => requireSpace(bytes)),
    names: () => withPool(() => listFiles(root)),
    fileSize: (name) =>
      withPool(async () => {
        const stats = await unlessMissing(lstat(getPath(name)));
        if (stats === null || stats.isFile()) return stats?.size ?? null;
        throw new AppError('POOL_UNUSABLE', {
          message: `${getPath(name)} is not a regular file`,
          hint: 'Delete this path manually. Quorate does not follow symbolic links in a storage pool.',
        });
      }),
    describe: (name) => describeFile(getPath(name), name),
    create,
    replace: (name, fill) =>
      withPool(async () => {
        await requireSpace(0);
        await replaceFile(root, name, fill);
      }),
    scratch: (use, needsBytes) => withPool(() => scratch(use, needsBytes)),
    withWorkspace: (use) => withPool(() => withWorkspace(use)),
    // When a pool is rejected, its marker may be removed before its probe file, so probe files skip the marker check.
    remove: (name) => (name.startsWith('.quorate-trial-') ? withPoolErrors : withPool)(() => removeVolume(root, name)),
    sweep: () => withPool(sweep),
  };
};

const listFiles = async (root: string): Promise<string[]> =>
  (await readdir(root, { withFileTypes: true }))
    .flatMap((entry) => (entry.isDirectory() || isBackupFile(entry.name) ? [] : [entry.name]))
    .sort();

const removeRetiredFiles = async (root: string): Promise<void> => {
  for (const name of await readdir(root))
    if (name.startsWith(RETIRED_FILES.poolPrefix)) await rm(join(root, name), { force: true });
};

const removeVolume = async (root: string, name: string): Promise<void> => {
  await removeFile(join(root, requireNoBackupFile(name)));
};

/** The free space excludes what etcd needs, so that placement and health checks see the space that guests can use. */
const readSpace = async (directories: Pick<SpaceContext, 'dir' | 'etcdDir' | 'root'>) => {
  const { root } = directories;
  const { bavail, blocks, bsize } = await statfs(root);
  const { fileSystem } = await readMount(root);
  await keepDirectoryPrivate(join(root, MARKER_FILE), fileSystem);
  const etcd = await readSharedEtcdSpace(directories);
  const etcdBytes = etcd === null ? 0 : Math.ceil(etcd.pauseBytes - etcd.fileBytes);
  return {
    freeBytes: Math.max(0, bavail * bsize - etcdBytes),
    totalBytes: blocks * bsize,
    fileSystem,
    directoryId: await identifyDirectory(root),
  };
};

/** Throws `POOL_UNUSABLE` unless `root` is a directory outside the data directory, whose content Quorate replaces. */
const requirePoolDirectory = async (root: string, dataDir: string | undefined): Promise<void> => {
  const stats = await unlessMissing(stat(root));
  if (stats === null) throw new AppError('POOL_UNUSABLE', { message: `directory ${root} does not exist` });
  if (!stats.isDirectory()) throw new AppError('POOL_UNUSABLE', { message: `${root} is not a directory` });
  if (dataDir !== undefined && join(await realpath(root), '/').startsWith(join(await realpath(dataDir), '/')))
    throw new AppError('POOL_UNUSABLE', {
      message: `${root} is in the data directory ${dataDir}, where a join or a restore moves and deletes files`,
      hint: 'Choose a directory outside the data directory, such as one below /srv or /mnt.',
    });
};

const createDiskAccess = (
  { getPath, create }: Pick<PoolDriver, 'getPath' | 'create'>,
  tool: DriverContext['tool'],
): Pick<PoolDriver, 'locate' | 'createDisk' | 'withFile' | 'describeAll' | 'isInUse' | 'isOpen'> => ({
  locate: ({ name, format }) => ({ path: getPath(name), format }),
  createDisk: ({ name, format, sizeBytes, base = null, needsBytes, fill }, signal) => {
    const write = async (path: string): Promise<void> => {
      await tool.create({ path, format, sizeBytes, base }, signal);
      await fill?.({ path, format });
    };
    return create(name, write, needsBytes);
  },
  withFile: ({ name }, use) => use(getPath(name)),
  describeAll: async (names, signal, { withSnapshots = false } = {}) => {
    const found: FoundVolume[] = [];
    const budget = withSnapshots ? AbortSignal.timeout(SNAPSHOT_BUDGET_MS) : undefined;
    for (let start = 0; start < names.length; start += DESCRIBE_CONCURRENCY) {
      signal.throwIfAborted();
      const batch = names
        .slice(start, start + DESCRIBE_CONCURRENCY)
        .map((name) => describeFile(getPath(name), name, budget));
      found.push(...(await Promise.all(batch)).filter((entry) => entry !== null));
    }
    return found;
  },
  isOpen: (name, signal) => tool.isOpen(getPath(name), signal),
  // If QEMU is not installed, no VM can be running here.
  isInUse: ({ name, format }, signal) =>
    tool
      .isLocked({ path: getPath(name), format }, signal)
      .catch((error: unknown) => (isAppError(error, 'QEMU_MISSING') ? false : Promise.reject(error))),
});

type SpaceContext = Pick<DriverContext, 'dir' | 'etcdDir' | 'pendingBytes'> & {
  readonly pool: PoolLocation;
  readonly root: string;
};

/**
 * Creates a reservation of space for one writer. `claim` replaces the reserved amount, and throws `POOL_FULL` if the
 * amount does not fit next to the other reservations and the reserve.
 */
const createReservation = async (context: SpaceContext, { isImport }: { readonly isImport: boolean }) => {
  const { pool, root, pendingBytes } = context;
  const { dev } = await stat(root);
  let reservedBytes = 0;
  const reserve = (bytes: number): void => {
    pendingBytes.set(dev, (pendingBytes.get(dev) ?? 0) + bytes - reservedBytes);
    reservedBytes = bytes;
  };
  const claim = async (bytes: number): Promise<void> => {
    const systemBytes = await getSystemReserveBytes(context, { isImport });
    const { bavail, blocks, bsize } = await statfs(root);
    const keptBytes = Math.max(
      RESERVE_BYTES,
      isImport ? Math.min(IMPORT_RESERVE.maxBytes, blocks * bsize * IMPORT_RESERVE.fraction) : 0,
      systemBytes,
    );
    const othersBytes = (pendingBytes.get(dev) ?? 0) - reservedBytes;
    const requiredBytes = bytes === 0 ? RESERVE_BYTES : Math.ceil(bytes + keptBytes + othersBytes);
    if (bavail * bsize >= requiredBytes) return reserve(bytes);
    const reserveNote = bytes === 0 ? '' : `, including a reserve of ${formatBytes(Math.ceil(keptBytes))}`;
    throw new AppError('POOL_FULL', {
      message: `storage pool ${pool.name} has ${formatBytes(bavail * bsize)} free, but this operation requires ${formatBytes(requiredBytes)}${reserveNote}`,
    });
  };
  return { claim, release: () => reserve(0) };
};

const createTemporaryFiles = (context: SpaceContext & Pick<PoolDriver, 'sweep'>) => {
  const { root, sweep } = context;
  return {
    requireSpace: async (bytes: number): Promise<void> => {
      const { claim, release } = await createReservation(context, { isImport: false });
      await claim(bytes).finally(release);
    },
    scratch: async <T>(use: (path: string) => Promise<T>, needsBytes: number | null = 0): Promise<T> => {
      if (needsBytes !== null && needsBytes > 0) await sweep();
      const { claim, release } = await createReservation(context, { isImport: false });
      if (needsBytes !== null) await claim(needsBytes);
      const path = join(root, INCOMPLETE_PREFIX + randomHex(8));
      try {
        await writeFile(path, '', { flag: 'wx', mode: 0o600 });
        return await use(path);
      } finally {
        release();
        await unlessMissing(unlink(path));
      }
    },
    withWorkspace: async <T>(use: (workspace: Workspace) => Promise<T>): Promise<T> => {
      await sweep();
      const { claim, release } = await createReservation(context, { isImport: true });
      const dir = join(root, WORKSPACE_PREFIX + randomHex(8));
      const publish = (path: string, name: string) =>
        publishFile(path, join(root, name)).then(() => syncDirectory(root));
      try {
        await mkdir(dir, { mode: 0o700 });
        return await use({ dir, claim, publish });
      } finally {
        release();
        await rm(dir, { force: true, recursive: true });
      }
    },
  };
};

const getErrorCode = (error: unknown): unknown => (error instanceof Error && 'code' in error ? error.code : null);

const unlessMissing = <T>(operation: Promise<T>): Promise<T | null> =>
  operation.catch((error: unknown) => (getErrorCode(error) === 'ENOENT' ? null : Promise.reject(error)));

/**
 * Gives a file its final name without overwriting an existing file. A hard link does that atomically. On a file system
 * without hard links, the fallback is a check followed by a rename.
 */
const publishFile = async (from: string, to: string): Promise<void> => {
  try {
    await link(from, to);
  } catch (error) {
    if (getErrorCode(error) === 'EEXIST') return;
    if (!['EPERM', 'ENOTSUP', 'ENOSYS'].includes(String(getErrorCode(error)))) throw error;
    if ((await unlessMissing(lstat(to))) === null) await rename(from, to);
  }
};

/**
 * Replaces a file, and first cancels its unfinished replacements on all nodes by deleting their directories. No lock
 * covers a rename, so a failed node's delayed rename would otherwise overwrite newer content. Each replacement has a
 * directory because `fill` could create a deleted file again.
 */
const replaceFile = async (root: string, name: string, fill: (path: string) => Promise<void>): Promise<void> => {
  const prefix = `${INCOMPLETE_PREFIX}${createHash('sha256').update(name).digest('hex').slice(0, 32)}-`;
  const ownDir = prefix + randomHex(8);
  const path = join(root, ownDir, name);
  const removeDir = (entry: string) => rm(join(root, entry), { force: true, recursive: true });
  await mkdir(join(root, ownDir), { mode: 0o700 });
  try {
    for (const entry of await readdir(root)) if (entry.startsWith(prefix) && entry !== ownDir) await removeDir(entry);
    await writeFile(path, '', { flag: 'wx', mode: 0o600 });
    await fill(path);
    await rename(path, join(root, name));
    await syncDirectory(root);
  } finally {
    await removeDir(ownDir);
  }
};

/** With a `budget`, also measures the snapshots until that signal aborts. */
const describeFile = async (path: string, name: string, budget?: AbortSignal): Promise<FoundVolume | null> => {
  const stats = await lstat(path).catch(nullUnlessHung);
  if (stats?.isFile() !== true) return null;
  const sizeBytes = stats.blocks * 512;
  // O_NONBLOCK is needed because the file may have been replaced with a FIFO since the check.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW).catch(nullUnlessHung);
  const unreadable = { name, format: null, sizeBytes, virtualBytes: null, base: null };
  if (file === null) return unreadable;
  const read = async (offset: number, bytes: number): Promise<Buffer> => {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(bytes), 0, bytes, Math.min(offset, stats.size));
    return buffer.subarray(0, bytesRead);
  };
  try {
    const head = await read(0, HEADER_BYTES);
    const header = readQcow2Header(head);
    if (header === null) return { name, format: 'raw', sizeBytes, virtualBytes: stats.size, base: null };
    const base = header.backing === null ? null : (await read(header.backing.offset, header.backing.bytes)).toString();
    const snapshotBytes = budget && (await measureSnapshotBytes({ head, sizeBytes, read }, () => !budget.aborted));
    const volume = { name, format: 'qcow2', sizeBytes, virtualBytes: header.virtualBytes, base } as const;
    return snapshotBytes === undefined ? volume : { ...volume, snapshotBytes };
  } catch (error) {
    return nullUnlessHung(error) ?? unreadable;
  } finally {
    await file.close();
  }
};

/** Converts a system call error to `POOL_FULL` or `POOL_UNUSABLE`. Other errors are returned unchanged. */
const toPoolError = (error: unknown, pool: string): unknown => {
  if (isAppError(error) || !(error instanceof Error) || !('syscall' in error)) return error;
  if (getErrorCode(error) === 'ENOSPC' || getErrorCode(error) === 'EDQUOT')
    return new AppError('POOL_FULL', { message: `storage pool ${pool} is full`, cause: error });
  const hint =
    'The systemd unit restricts where Quorate can write. Use "systemctl edit quorate-agent" to add this directory to ReadWritePaths=, then restart the service.';
  return new AppError('POOL_UNUSABLE', {
    message: `cannot use storage pool ${pool}: ${error.message}`,
    data: { systemError: getErrorCode(error) },
    ...(getErrorCode(error) === 'EROFS' ? { hint } : {}),
  });
};
