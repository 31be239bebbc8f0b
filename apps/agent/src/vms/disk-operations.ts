import { AppError } from '@quorate/core/errors/app-error';
import { getGuestNics } from '@quorate/core/networks/overlay';
import { formatBytes } from '@quorate/core/text/format';
import type { SnapshotMemory, VmDisk, VmSnapshot } from '@quorate/core/vms/vm';
import {
  findDisk,
  getAllDisks,
  getAttachedSlots,
  getDiskLayout,
  type SlottedDisk,
  withChangedDisk,
} from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { diskNode } from '@quorate/qemu/arguments';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { type Disks, findSnapshot, type OfflineDisks, offlineDisks, onlineDisks } from '@quorate/qemu/disks';
import type { Qmp } from '@quorate/qemu/qmp';
import type { CallContext } from '../context';
import type { ActiveRun } from './active-run';
import { DEVICE_SNAPSHOTS } from './devices/table';
import { poolFullError, withPoolFullError } from './full-pool';
import type { ManagedVm } from './managed-vm';
import { requireQemu } from './power';
import { isWaitingForBackup } from './restore-state';
import { deleteSnapshotMemory, saveSnapshotMemory } from './snapshot-memory';
import { discardStoredBitmaps } from './stored-bitmaps';

/** Returns access to disks that no process has open. */
export const openOffline = async ({ context, record }: ManagedVm, disks: readonly VmDisk[]): Promise<OfflineDisks> => {
  const volumes = disks.map(({ volume }) => volume);
  await context.activation.activate(record.spec, volumes);
  // Validate the headers first, because qemu-img also opens the files that a header names.
  for (const disk of disks) await resolveBacking(disk, context.getPath);
  const tools = { img: requireQemu(context).img, signal: context.signal };
  return offlineDisks(volumes.map((volume) => context.getDriver(volume.pool).openOffline(volume, tools)));
};

/**
 * Returns access to the disks that a new snapshot would contain: those of the VM's process through QMP, or the attached
 * disks of a stopped VM through qemu-img.
 */
const openDisks = async (vm: ManagedVm): Promise<Disks> => {
  const { activeRun, record } = vm;
  if (activeRun === null) return openOffline(vm, record.spec.disks);
  if (vm.status().state === 'unresponsive' || isWaitingForBackup(vm))
    vm.throwInvalidState('the disks are not accessible because QEMU is not responding');
  // QEMU would stop responding while it waits for a Ceph pool that is full or unreachable.
  await vm.context.activation.activate(record.spec);
  return onlineDisks(
    vm.requireMonitor('the disks are not accessible because QEMU is not responding'),
    getAttachedSlots(activeRun.run.spec).map(diskNode),
  );
};

/** Returns the slots of the disks that `openDisks` covers, in the same order. */
const getOpenedSlots = ({ activeRun, record }: ManagedVm): number[] =>
  getAttachedSlots(activeRun?.run.spec ?? record.spec);

/** Returns access to any attached or unused disk, the disk's index in `disks`, and the disk's current image. */
export const openDisk = async (vm: ManagedVm, disk: SlottedDisk) => {
  const position = getOpenedSlots(vm).indexOf(disk.slot);
  const isOnline = vm.activeRun !== null && position >= 0;
  const disks = await (isOnline ? openDisks(vm) : openOffline(vm, [disk]));
  const index = isOnline ? position : 0;
  return { disks, index, image: (await disks.query())[index] };
};

/** Returns the exact machine type that a QEMU process emulates, such as "pc-q35-7.2". */
export const queryMachineType = async (qmp: Qmp): Promise<string> =>
  // terminology-ignore: this is a path in QEMU's object model.
  String(await qmp.run('qom-get', { path: '/machine', property: 'type' })).replace(/-machine$/, '');

/**
 * Enlarges the disk in the slot `disk`. Does not change a disk that already has this size.
 *
 * @throws AppError `NOT_FOUND` if the disk does not exist, `VM_STATE` if it is already larger, or `POOL_FULL`.
 */
export const resizeDisk = async (
  vm: ManagedVm,
  { disk, sizeBytes }: { readonly disk: number; readonly sizeBytes: number },
): Promise<void> => {
  const { spec } = vm.record;
  const found = findDisk(spec, disk);
  const opened = found && (await openDisk(vm, found));
  const size = opened?.image?.['virtual-size'];
  if (opened === undefined || size === undefined)
    throw new AppError('NOT_FOUND', { message: `VM ${spec.name} has no disk ${disk}` });
  if (size > sizeBytes)
    throw new AppError('VM_STATE', {
      message: `disk ${disk} of VM ${spec.name} is already ${formatBytes(size)}, and disks cannot be shrunk`,
    });
  if (size < sizeBytes) {
    await discardStoredBitmaps(vm.dir, [disk]);
    await withPoolFullError(vm, () => opened.disks.resize(opened.index, sizeBytes));
  }
  await vm.trySave({ spec: withChangedDisk(spec, disk, { sizeBytes }) });
};

/**
 * Creates a snapshot of all disks at one instant. Without `hasMemory`, the guest's file systems are frozen for that
 * instant if possible. A snapshot that already exists is returned unchanged.
 *
 * @throws AppError `VM_STATE` if a disk is not qcow2 or the VM's state does not allow a snapshot, or `POOL_FULL`.
 */
export const createSnapshot = async (
  vm: ManagedVm,
  { name, hasMemory = false }: { readonly name: string; readonly hasMemory?: boolean | undefined },
  call: CallContext,
): Promise<VmSnapshot> => {
  const { activeRun, record, context } = vm;
  const existing = record.spec.snapshots.find((entry) => entry.name === name);
  const disks = await openDisks(vm);
  if (existing !== undefined && (await disks.query()).every((image) => findSnapshot(image, name) !== undefined))
    return existing;
  if (record.spec.disks.length === 0 || record.spec.disks.some(({ volume }) => volume.format !== 'qcow2'))
    throw new AppError('VM_STATE', {
      message: `cannot create a snapshot of VM ${record.spec.name}: snapshots require all disks to be in qcow2 format`,
    });
  if (record.state === 'out-of-space')
    throw poolFullError(vm, `cannot create a snapshot of VM ${record.spec.name}: ${record.detail}`);
  if (activeRun !== null && record.state !== 'running' && record.state !== 'paused')
    vm.throwInvalidState('a snapshot requires a running, paused or stopped VM');
  if (activeRun === null && hasMemory) vm.throwInvalidState('a snapshot with memory requires a running or paused VM');
  // A snapshot with this name that the spec does not list was left by an earlier attempt, and may be of any age.
  await deleteSnapshot(vm, name);
  const snapshotDisks = () => withPoolFullError(vm, () => disks.snapshot(name), ['QEMU_FAILED', 'POOL_FULL']);
  const capture = async (): Promise<Pick<VmSnapshot, 'memory' | 'wasFrozen'>> => {
    if (activeRun === null) return snapshotDisks().then(() => ({}));
    if (hasMemory) {
      const process = await describeProcess(vm, activeRun.run);
      return { memory: { ...process, ...(await saveSnapshotMemory(vm, { name, snapshotDisks }, call)) } };
    }
    const freezing = activeRun.guestAgent?.whileFrozen(snapshotDisks, call.signal);
    return { wasFrozen: await (freezing ?? snapshotDisks().then(() => false)) };
  };
  const layout = getDiskLayout(activeRun?.run.spec ?? record.spec);
  try {
    const captured = await withPoolFullError(vm, capture);
    for (const device of DEVICE_SNAPSHOTS) await withPoolFullError(vm, () => device.create(vm, name));
    call.signal.throwIfAborted();
    return { name, createdAt: new Date(context.clock.now()).toISOString(), hasMemory, ...captured, disks: layout };
  } catch (error) {
    await deleteSnapshot(vm, name).catch(
      warnAndContinue(context.logger, 'failed to delete an incomplete VM snapshot', {
        vm: record.spec.name,
        snapshot: name,
      }),
    );
    throw error;
  }
};

const describeProcess = async (
  vm: ManagedVm,
  run: ActiveRun['run'],
): Promise<Omit<SnapshotMemory, 'storedBytes' | 'volumeName'>> => ({
  sizeBytes: vm.processMemoryBytes(),
  cpus: run.spec.cpus,
  machineType: await queryMachineType(vm.requireMonitor('the QEMU process has exited')),
  settings: getVmSettings(run.spec),
  accel: run.accel,
  nics: getGuestNics(run.spec.nics),
  defaultRouteMac: run.defaultRouteMac,
  networkBackend: run.networkBackend,
});

/** Deletes a snapshot from every attached or unused disk that contains it. */
export const deleteSnapshot = async (vm: ManagedVm, name: string): Promise<void> => {
  const others = getAllDisks(vm.record.spec).filter(({ slot }) => !getOpenedSlots(vm).includes(slot));
  const affected: Disks[] = [];
  for (const disks of [await openDisks(vm), await openOffline(vm, others)])
    if ((await disks.query()).some((image) => findSnapshot(image, name) !== undefined)) affected.push(disks);
  if (affected.length > 0) for (const device of DEVICE_SNAPSHOTS) await device.requireReadable(vm);
  for (const disks of affected) await withPoolFullError(vm, () => disks.deleteSnapshot(name));
  await deleteSnapshotMemory(vm, name);
  for (const device of DEVICE_SNAPSHOTS) await withPoolFullError(vm, () => device.delete(vm, name));
};
