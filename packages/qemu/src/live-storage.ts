/**
 * Changes the disks and CDs of a running QEMU process. Each function can be repeated after it
 * was interrupted at any point.
 */

import { succeeds } from '@quorate/core/errors/attempt';
import type { DiskLimits, VmSpec, Volume } from '@quorate/core/vms/vm';
import type { SlottedDisk } from '@quorate/core/vms/vm-disks';
import type { SomeVmSettings } from '@quorate/core/vms/vm-settings';
import * as z from 'zod';
import { diskNode, withoutBackupPrefix } from './arguments';
import type { LiveProcess, NodeRequest } from './block-drivers/block-driver';
import { getBlockDriver } from './block-drivers/volumes';
import { buildDiskDevices, cdDeviceId, cdNode, diskDeviceId, IO_THREAD_ID } from './hardware/devices';
import { queryDeviceIds } from './hot-plug';
import type { Qmp } from './qmp';

const BlocksSchema = z.array(
  z.object({ qdev: z.string().optional(), inserted: z.object({ 'node-name': z.string() }).optional() }),
);
const IoThreadsSchema = z.array(z.object({ id: z.string() }));
const NodesSchema = z.array(z.object({ 'node-name': z.string() }));
const FilesSchema = z.array(z.object({ drv: z.string(), file: z.string() }));
const RbdOptionsSchema = z.object({ user: z.string() });

/** Returns the Ceph user of each open RBD image. A process cannot change it while the image is open. */
export const queryCephUsers = async (qmp: Qmp): Promise<string[]> =>
  FilesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }))
    .filter(({ drv }) => drv === 'rbd')
    .map(({ file }) => RbdOptionsSchema.parse(JSON.parse(file.replace(/^json:/, ''))).user);

/** Returns the names of the block nodes that a device of the guest uses. */
export const queryNodesInUse = async (qmp: Qmp): Promise<ReadonlySet<string>> =>
  new Set(
    BlocksSchema.parse(await qmp.run('query-block'))
      .flatMap(({ inserted }) => inserted?.['node-name'] ?? [])
      .map(withoutBackupPrefix),
  );

export const hasNode = async (qmp: Qmp, name: string): Promise<boolean> =>
  NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true })).some(
    (node) => node['node-name'] === name,
  );

/** Closes a block node and its files, if the node exists. Throws `QEMU_FAILED` while a device still uses the node. */
export const closeNode = async (qmp: Qmp, name: string): Promise<void> => {
  if (await hasNode(qmp, name)) await qmp.run('blockdev-del', { 'node-name': name }, { timeoutMs: null });
};

type PlugRequest = {
  readonly disk: SlottedDisk;
  readonly base: Volume | null;
  readonly hasIoUring: boolean;
  /** Must call `open`, which makes QEMU open the volume. The guest gets the disk only after this has resolved. */
  readonly aroundOpen: (open: () => Promise<void>) => Promise<void>;
};

const openNode = async (live: LiveProcess, request: NodeRequest, isWritable: boolean): Promise<void> => {
  await closeNode(live.qmp, request.name);
  await getBlockDriver(request.volume).open(live, request, isWritable);
};

/**
 * Hot-plugs a virtio or SCSI disk into its slot. `base` is the disk's validated backing volume.
 *
 * @throws AppError `QEMU_FAILED`, for example if another process has locked the volume, and the errors of
 *   `BlockDriver.prepare`.
 */
export const plugDisk = async (
  live: LiveProcess,
  vm: SomeVmSettings & Pick<VmSpec, 'ha'>,
  { disk, base, hasIoUring, aroundOpen }: PlugRequest,
): Promise<void> => {
  const name = diskNode(disk.slot);
  const options = { path: live.getPath(disk.volume), ha: vm.ha, hasIoUring };
  const access = await getBlockDriver(disk.volume).prepare(disk.volume, options);
  const hasIoThread = IoThreadsSchema.parse(await live.qmp.run('query-iothreads')).some(
    ({ id }) => id === IO_THREAD_ID,
  );
  try {
    await aroundOpen(() => openNode(live, { name, volume: disk.volume, base, ...access }, true));
    const devices = buildDiskDevices(vm, { ...disk, hasIoThread });
    // An interrupted attempt can leave a SCSI controller without its disk.
    const hasController = devices.length > 1 && (await queryDeviceIds(live.qmp)).has(diskDeviceId(disk.slot));
    for (const device of devices.slice(hasController ? 1 : 0))
      await live.qmp.run('device_add', device, { timeoutMs: null });
  } catch (error) {
    await closeNode(live.qmp, name).catch(() => undefined);
    throw error;
  }
};

/** Asks the guest to release a disk. Returns false if QEMU refuses, such as while an earlier request is open. */
export const requestDiskRemoval = (qmp: Qmp, slot: number): Promise<boolean> =>
  succeeds(qmp.run('device_del', { id: diskDeviceId(slot) }));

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
