/**
 * Changes the disks and CDs of a running QEMU process with hardware version 2. Each function can be repeated after it
 * was interrupted at any point.
 */

import { chmod, copyFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isRbdVolume } from '@quorate/core/compute/rbd';
import type { DiskLimits, VmSpec, Volume } from '@quorate/core/compute/vm';
import type { SlottedDisk } from '@quorate/core/compute/vm-disks';
import type { SomeVmSettings } from '@quorate/core/compute/vm-settings';
import { z } from 'zod';
import { diskNode, FILES, withoutBackupPrefix } from './arguments';
import { type FileAccess, prepareWritableVolume } from './disk-access';
import { toUncachedOptions } from './disk-location';
import { buildDiskDevice, cdDeviceId, cdNode, diskDeviceId } from './hardware/devices';
import type { Properties } from './hardware/options';
import { withPassedFiles } from './pass-file';
import type { Qmp } from './qmp';

const BlocksSchema = z.array(
  z.object({ qdev: z.string().optional(), inserted: z.object({ 'node-name': z.string() }).optional() }),
);
const NodesSchema = z.array(z.object({ 'node-name': z.string() }));

/** A running QEMU process. `dir` is the VM's directory. */
export type LiveProcess = {
  readonly qmp: Qmp;
  readonly dir: string;
  readonly getPath: (volume: Volume) => string;
  readonly signal: AbortSignal;
};

/** Returns the names of the block nodes that a device of the guest uses. */
export const queryNodesInUse = async (qmp: Qmp): Promise<ReadonlySet<string>> =>
  new Set(
    BlocksSchema.parse(await qmp.run('query-block'))
      .flatMap(({ inserted }) => inserted?.['node-name'] ?? [])
      .map(withoutBackupPrefix),
  );

/** Closes a block node and its files, if the node exists. Throws `QEMU_FAILED` while a device still uses the node. */
export const closeNode = async (qmp: Qmp, name: string): Promise<void> => {
  const nodes = NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }));
  if (nodes.some((node) => node['node-name'] === name))
    await qmp.run('blockdev-del', { 'node-name': name }, { timeoutMs: null });
};

type PlugRequest = {
  readonly disk: SlottedDisk;
  readonly base: Volume | null;
  /** Must call `open`, which makes QEMU open the volume. The guest gets the disk only after this has resolved. */
  readonly aroundOpen: (open: () => Promise<void>) => Promise<void>;
};
type NodeRequest = Partial<FileAccess> & {
  readonly name: string;
  readonly volume: Volume;
  readonly base: Volume | null;
};

/**
 * Opens an RBD volume as a block node with the given properties. A confined QEMU cannot read the pool's configuration
 * file, so it gets a temporary copy in the VM's directory, which other users cannot reach.
 */
export const openRbdNode = async (
  { qmp, dir, getPath }: LiveProcess,
  volume: Volume,
  node: Properties,
): Promise<void> => {
  const options = toUncachedOptions(getPath(volume));
  const copy = join(dir, FILES.cephConfig);
  try {
    await copyFile(options.file.conf ?? '', copy);
    await chmod(copy, 0o644);
    const file = { ...options.file, conf: FILES.cephConfig };
    await qmp.run('blockdev-add', { ...options, file, ...node }, { timeoutMs: null });
  } finally {
    await rm(copy, { force: true });
  }
};

/** Opens a volume as a block node. As on the command line, QEMU is not allowed to follow the volume's header. */
const openNode = async (
  live: LiveProcess,
  { name, volume, base, isDirect = false, aio }: NodeRequest,
  isWritable: boolean,
): Promise<void> => {
  await closeNode(live.qmp, name);
  if (isRbdVolume(volume))
    return openRbdNode(live, volume, {
      'node-name': name,
      ...(isWritable ? { discard: 'unmap' } : { 'read-only': true }),
    });
  await withPassedFiles(live, async (pass) => {
    const describe = async (entry: Volume, backing: Properties | null, writes: boolean): Promise<Properties> => ({
      driver: entry.format,
      'read-only': !writes,
      // QEMU cannot reopen a passed file with other flags.
      'auto-read-only': false,
      cache: { direct: writes && isDirect },
      file: {
        driver: 'file',
        filename: await pass(live.getPath(entry), { isWritable: writes, isDirect: writes && isDirect }),
        aio: writes ? aio : undefined,
      },
      ...(entry.format === 'raw' ? {} : { backing }),
    });
    const options = await describe(volume, base && (await describe(base, null, false)), isWritable);
    const node = { 'node-name': name, ...options, ...(isWritable && { discard: 'unmap' }) };
    await live.qmp.run('blockdev-add', node, { timeoutMs: null });
  });
};

/**
 * Hot-plugs a virtio disk into its slot. `base` is the disk's validated backing volume.
 *
 * @throws AppError `QEMU_FAILED`, for example if another process has locked the volume, and the errors of
 *   `prepareWritableVolume`.
 */
export const plugDisk = async (
  live: LiveProcess,
  vm: SomeVmSettings & Pick<VmSpec, 'ha'>,
  { disk, base, aroundOpen }: PlugRequest,
): Promise<void> => {
  const name = diskNode(disk.slot);
  const access = await prepareWritableVolume(disk.volume, { path: live.getPath(disk.volume), ha: vm.ha });
  try {
    await aroundOpen(() => openNode(live, { name, volume: disk.volume, base, ...access }, true));
    await live.qmp.run('device_add', buildDiskDevice(vm, disk, disk.slot), { timeoutMs: null });
  } catch (error) {
    await closeNode(live.qmp, name).catch(() => undefined);
    throw error;
  }
};

/** Asks the guest to release a disk. Returns false if QEMU refuses, such as while an earlier request is open. */
export const requestDiskRemoval = (qmp: Qmp, slot: number): Promise<boolean> =>
  qmp.run('device_del', { id: diskDeviceId(slot) }).then(
    () => true,
    () => false,
  );

/** Sets the limits of the disk in a slot. QEMU does not migrate them, so every new process needs this call. */
export const setDiskLimits = async (qmp: Qmp, slot: number, { bytesPerSecond = 0, iops = 0 }: DiskLimits = {}) => {
  const separateLimits = { bps_rd: 0, bps_wr: 0, iops_rd: 0, iops_wr: 0 };
  // The path of a virtio disk leads to an inner device, so QEMU is asked for it.
  const blocks = BlocksSchema.parse(await qmp.run('query-block'));
  const id = blocks.find(({ inserted }) => inserted?.['node-name'] === diskNode(slot))?.qdev;
  await qmp.run('block_set_io_throttle', { id, bps: bytesPerSecond, iops, ...separateLimits });
};

/** Empties CD drive 0 or 1, even if the guest has locked its tray. */
export const ejectCd = async (qmp: Qmp, drive: number): Promise<void> => {
  if ((await queryNodesInUse(qmp)).has(cdNode(drive))) await qmp.run('eject', { id: cdDeviceId(drive), force: true });
  await closeNode(qmp, cdNode(drive));
};

/** Inserts an ISO volume into an empty CD drive, and closes the tray. Throws `QEMU_FAILED`. */
export const insertCd = async (live: LiveProcess, drive: number, volume: Volume): Promise<void> => {
  const id = cdDeviceId(drive);
  await openNode(live, { name: cdNode(drive), volume, base: null }, false);
  await live.qmp.run('blockdev-open-tray', { id, force: true });
  await live.qmp.run('blockdev-insert-medium', { id, 'node-name': cdNode(drive) });
  await live.qmp.run('blockdev-close-tray', { id });
};
