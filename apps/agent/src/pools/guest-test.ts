/** Tests whether VMs can use a directory pool safely, and explains how to correct an NFS export or mount. */
import { randomUUID } from 'node:crypto';
import { basename, dirname, join, relative } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import {
  findMountProblem,
  NFS_EXPORT_OPTIONS,
  NFS_MOUNT_OPTIONS,
  NFS_OWNER_ID,
} from '@quorate/core/nodes/pool-file-system';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { mkdir } from '@quorate/kit/isolated-fs';
import { BOOT_TEST_DIR } from '@quorate/qemu/boot-test';
import { type Mount, prepareWritableFile, readMount } from '@quorate/qemu/disk-access';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import { findGuestAccessProblem } from '@quorate/qemu/guest-access-test';
import type { Launcher } from '@quorate/qemu/launcher';
import type { Qemu } from '@quorate/qemu/probe';
import { removeRunDirectory } from '@quorate/qemu/remove-run-directory';
import type { AgentContext } from '../context';
import type { PoolDriver } from './driver';

type GuestTestDeps = {
  readonly qemu: Pick<Qemu, 'system'> | null;
  readonly launcher: Launcher;
  readonly pools: { readonly getDriver: (pool: PoolLocation) => PoolDriver; readonly tool: DiskTool };
};

/** Registers `poolCalls.testGuestAccess`. A node without QEMU runs no VMs, so it checks only the mount options. */
export const registerGuestTest = (
  context: Pick<AgentContext, 'dir' | 'handle'>,
  { qemu, launcher, pools }: GuestTestDeps,
): void => {
  const testFile = async (pool: PoolLocation, path: string, signal: AbortSignal): Promise<void> => {
    const root = dirname(path);
    const unusableError = (problem: string, hint: string) =>
      new AppError('POOL_UNUSABLE', { message: `${root} cannot store VM disks: ${problem}`, hint });
    const mount = await readMount(root);
    const mountProblem = findMountProblem(mount.fileSystem);
    if (mountProblem !== null)
      throw unusableError(mountProblem, `Unmount the export, and run "${formatMountCommand(mount)}".`);
    if (qemu === null) return;
    await pools.tool.create({ path, format: 'qcow2', sizeBytes: 2 ** 20, base: null }, signal);
    const volume = { pool, name: basename(path), format: 'qcow2' } as const;
    const { isDirect } = await prepareWritableFile(volume, { path, ha: false });
    const id = randomUUID();
    const dir = join(context.dir, BOOT_TEST_DIR, id);
    await mkdir(dir, { recursive: true, mode: 0o700 });
    const test = { system: qemu.system, launcher, id, dir, path, isDirect };
    try {
      const problem = await findGuestAccessProblem(test, signal);
      if (problem === null) return;
      const otherHint =
        'Use a file system and mount options that keep and enforce the owner and the mode of each file.';
      throw unusableError(problem, mount.fileSystem.nfsVersion === null ? otherHint : formatExportHint(root, mount));
    } finally {
      await removeRunDirectory(dir);
    }
  };
  context.handle(poolCalls.testGuestAccess, async ({ pool }, { signal }) => {
    // The test's small file may use the pool's reserve, so that the nodes of a nearly full pool can be changed.
    await withExportHint(pool, () => pools.getDriver(pool).scratch((path) => testFile(pool, path, signal), null));
    return {};
  });
};

/** Runs `work`. If an NFS server denies access to a directory pool, the error's hint shows an export that works. */
export const withExportHint = async <T>({ path }: PoolLocation, work: () => Promise<T>): Promise<T> => {
  try {
    return await work();
  } catch (error) {
    if (path === null || !isAppError(error, 'POOL_UNUSABLE')) throw error;
    const code = error.data['systemError'];
    const mount = code === 'EACCES' || code === 'EPERM' ? await readMount(path).catch(() => null) : null;
    if (mount === null || mount.fileSystem.nfsVersion === null) throw error;
    throw new AppError('POOL_UNUSABLE', {
      message: `${error.message}. With root_squash, the directory must belong to the export's anonymous user`,
      hint: formatExportHint(path, mount),
      cause: error,
    });
  }
};

const formatMountCommand = ({ source, mountPoint }: Mount): string =>
  `mount -t nfs -o ${NFS_MOUNT_OPTIONS} ${source} ${mountPoint}`;

const formatExportHint = (dir: string, mount: Mount): string => {
  const exported = mount.source.slice(mount.source.indexOf(':/') + 1);
  const subdirectory = relative(mount.mountPoint, dir);
  const serverDir = subdirectory.startsWith('..') ? exported : join(exported, subdirectory);
  return [
    `On the NFS server, put "${exported} NODES(${NFS_EXPORT_OPTIONS})" in /etc/exports, with the hosts' subnet as NODES.`,
    `Then run "chown ${NFS_OWNER_ID}:${NFS_OWNER_ID} ${serverDir} && exportfs -ra" there.`,
    `On each host, unmount the export and run "${formatMountCommand(mount)}".`,
  ].join(' ');
};
