/**
 * Resizes a VM's disks, and creates, deletes and reverts the snapshots inside them. The caller must hold the VM's lock.
 */

import { isDeepStrictEqual } from 'node:util';
import { possibleMemorySizes } from '@quorate/core/compute/guest-memory';
import { findBackendMismatch, hasOverlayNic } from '@quorate/core/compute/network-backend';
import { isRbdVolume } from '@quorate/core/compute/rbd';
import { getNicAddresses, type VmDisk, type VmSnapshot, type VmSpec } from '@quorate/core/compute/vm';
import {
  findDisk,
  getAllDisks,
  getAttachedDisks,
  getAttachedSlots,
  getDiskLayout,
  type SlottedDisk,
  withChangedDisk,
  withSnapshotDisks,
} from '@quorate/core/compute/vm-disks';
import {
  decodeHardware,
  describeHardware,
  encodeHardware,
  getHardware,
  isSameHardware,
} from '@quorate/core/compute/vm-hardware';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { diskNode } from '@quorate/qemu/arguments';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { type Disks, findSnapshot, offlineDisks, onlineDisks } from '@quorate/qemu/disks';
import { resumeGuest } from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { toFirmwareVm } from './firmware-sync';
import { poolFullError, withPoolFullError } from './full-pool';
import type { ManagedVm } from './managed-vm';
import { acquireExclusiveUse, fencePreviousRuns, launch, requireQemu } from './power';
import { deleteSnapshotMemory, loadSnapshotWithMemory, saveSnapshotWithMemory } from './snapshot-memory';

/** Returns access to disks that no process has open. */
const openOffline = async ({ context, record }: ManagedVm, disks: readonly VmDisk[]): Promise<Disks> => {
  if (disks.some(({ volume }) => isRbdVolume(volume))) await context.fencing.connect(record.spec);
  // Validate the headers first, because qemu-img also opens the files that a header names.
  for (const disk of disks) await resolveBacking(disk, context.getPath);
  const files = disks.map(({ volume }) => ({ path: context.getPath(volume), format: volume.format }));
  return offlineDisks(requireQemu(context).img, files, context.signal);
};

/**
 * Returns access to the disks that a new snapshot would contain: those of the VM's process through QMP, or the attached
 * disks of a stopped VM through qemu-img.
 */
const openDisks = async (vm: ManagedVm): Promise<Disks> => {
  const { activeRun, record } = vm;
  if (activeRun === null) return openOffline(vm, record.spec.disks);
  if (vm.status().state === 'unresponsive')
    vm.throwInvalidState('the disks are not accessible because QEMU is not responding');
  return onlineDisks(
    vm.requireMonitor('the disks are not accessible because QEMU is not responding'),
    getAttachedSlots(activeRun.run.spec).map(diskNode),
  );
};

/** Returns the slots of the disks that `openDisks` covers, in the same order. */
const getOpenedSlots = ({ activeRun, record }: ManagedVm): number[] =>
  getAttachedSlots(activeRun?.run.spec ?? record.spec);

/** Returns access to any attached or unused disk, the disk's index in `disks`, and the disk's current image. */
const openDisk = async (vm: ManagedVm, disk: SlottedDisk) => {
  const position = getOpenedSlots(vm).indexOf(disk.slot);
  const isOnline = vm.activeRun !== null && position >= 0;
  const disks = await (isOnline ? openDisks(vm) : openOffline(vm, [disk]));
  const index = isOnline ? position : 0;
  return { disks, index, image: (await disks.query())[index] };
};

/** Returns the exact machine type that a QEMU process emulates, such as "pc-i440fx-7.2". */
export const queryMachineType = async (qmp: Qmp): Promise<string> =>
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
  if (size < sizeBytes) await withPoolFullError(vm, () => opened.disks.resize(opened.index, sizeBytes));
  await vm.trySave({ spec: withChangedDisk(spec, disk, { sizeBytes }) });
};

/**
 * Creates a snapshot of all disks, which includes the memory if the VM has a process. A snapshot that already exists is
 * returned unchanged.
 *
 * @throws AppError `VM_STATE` if a disk is not qcow2 or the VM's state does not allow a snapshot, or `POOL_FULL`.
 */
export const createSnapshot = async (vm: ManagedVm, name: string, signal: AbortSignal): Promise<VmSnapshot> => {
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
  // A snapshot with this name that the spec does not list was left by an earlier attempt, and may be of any age.
  await deleteSnapshot(vm, name);
  // `fits` describes the hardware into which the memory can be loaded. The actual memory size is part of `hardware`,
  // which 0.3.2 forwards unchanged and checks before it reverts any disk.
  const memoryFields = activeRun?.qmp
    ? {
        fits: {
          hardware: encodeHardware(getHardware({ ...activeRun.run.spec, memoryBytes: vm.processMemoryBytes() })),
          board: await queryMachineType(activeRun.qmp),
        },
        nics: getNicAddresses(activeRun.run.spec.nics),
        networkBackend: activeRun.run.networkBackend,
        settings: getVmSettings(activeRun.run.spec),
      }
    : {};
  const captured = activeRun?.run.spec ?? record.spec;
  try {
    await withPoolFullError(vm, () =>
      activeRun === null ? disks.snapshot(name) : saveSnapshotWithMemory(vm, name, signal),
    );
    await withPoolFullError(vm, () => context.firmware.snapshot(toFirmwareVm(vm), name));
    signal.throwIfAborted();
  } catch (error) {
    await deleteSnapshot(vm, name).catch(() => undefined);
    throw error;
  }
  return {
    name,
    createdAt: new Date(context.clock.now()).toISOString(),
    hasMemory: activeRun !== null,
    ...(getVmSettings(captured).hardwareVersion > 1 && { disks: getDiskLayout(captured) }),
    ...memoryFields,
  };
};

/** Deletes a snapshot from every attached or unused disk that contains it. */
export const deleteSnapshot = async (vm: ManagedVm, name: string): Promise<void> => {
  const others = getAllDisks(vm.record.spec).filter(({ slot }) => !getOpenedSlots(vm).includes(slot));
  for (const disks of [await openDisks(vm), await openOffline(vm, others)])
    if ((await disks.query()).some((image) => findSnapshot(image, name) !== undefined))
      await withPoolFullError(vm, () => disks.deleteSnapshot(name));
  await deleteSnapshotMemory(vm, name);
  await withPoolFullError(vm, () => vm.context.firmware.deleteSnapshot(toFirmwareVm(vm), name));
};

/**
 * Returns the exact size of a snapshot's memory in bytes. Throws `VM_STATE` if the VM's hardware was edited since the
 * snapshot.
 */
const snapshotMemoryBytes = (
  spec: VmSpec,
  { name, hardware }: { readonly name: string; readonly hardware: string },
): number => {
  const saved = decodeHardware(hardware);
  const isLoadable =
    saved !== null &&
    isSameHardware(saved, getHardware(spec)) &&
    possibleMemorySizes(spec.memoryBytes).includes(saved.memoryBytes);
  if (isLoadable) return saved.memoryBytes;
  const configuredHardware = saved === null ? hardware : describeHardware(saved, getHardware(spec));
  throw new AppError('VM_STATE', {
    message: `snapshot ${name} includes memory, so VM ${spec.name} must have the same hardware as when the snapshot was created (${configuredHardware})`,
    hint: 'Set these values with "quorate vm set", then retry.',
  });
};

/**
 * Reverts the VM to a snapshot. The current process is always terminated, because it may have panicked or have
 * different hardware. With `hasMemory`, the VM then runs in a new process, and otherwise it stays stopped. The
 * snapshot's disks are attached, and all other disks become unused and keep their data.
 *
 * @throws AppError `NOT_FOUND` if a disk lacks the snapshot, or `VM_STATE` if the saved memory needs different
 *   hardware.
 */
export const revertToSnapshot = async (
  vm: ManagedVm,
  { name, hasMemory }: { readonly name: string; readonly hasMemory: boolean },
  signal: AbortSignal,
) => {
  const saved = vm.record.spec.snapshots.find((entry) => entry.name === name);
  const spec = saved === undefined ? vm.record.spec : withSnapshotDisks(vm.record.spec, saved);
  const images = [];
  for (const disk of getAttachedDisks(spec)) images.push((await openDisk(vm, disk)).image);
  if (images.length === 0 || images.some((image) => image === undefined || findSnapshot(image, name) === undefined))
    throw new AppError('NOT_FOUND', { message: `the disks of VM ${spec.name} do not contain snapshot ${name}` });
  // Memory that was saved with other NICs is discarded. The guest in it is configured for the old network, and QEMU
  // cannot load the state of a NIC into a NIC with another backend.
  const hasOtherNics = saved?.nics !== undefined && !isDeepStrictEqual(saved.nics, getNicAddresses(spec.nics));
  const { networks } = vm.context;
  const hasOtherBackend = findBackendMismatch(spec, saved?.networkBackend, networks.backend) !== null;
  const loadsMemory = hasMemory && !hasOtherNics && !hasOtherBackend;
  if (hasMemory && hasOverlayNic(spec)) await networks.requireOverlays(signal);
  const memory = loadsMemory ? saved?.fits : undefined;
  // The memory needs the hardware version and the settings that it was saved with. The VM then shows a pending change.
  const savedSpec = { ...spec, ...getVmSettings(saved?.settings ?? {}), startOrder: spec.startOrder };
  // Check the hardware now, because QEMU detects a mismatch only after it has reverted the disks.
  const memoryBytes =
    memory === undefined ? spec.memoryBytes : snapshotMemoryBytes(savedSpec, { name, hardware: memory.hardware });
  signal.throwIfAborted();
  await vm.terminate({ state: 'stopped' });
  await vm.trySave({ spec });
  await fencePreviousRuns(vm, spec, signal);
  await withPoolFullError(vm, () => vm.context.firmware.revert(toFirmwareVm(vm), name));
  const revertDisks = async (disks: Disks, specs = spec.disks): Promise<void> => {
    await withPoolFullError(vm, () => disks.revert(name));
    // A snapshot also restores the disk size, but disks must never shrink.
    for (const [index, image] of (await disks.query()).entries()) {
      const sizeBytes = specs[index]?.sizeBytes ?? 0;
      if (image['virtual-size'] < sizeBytes) await disks.resize(index, sizeBytes);
    }
  };
  if (!loadsMemory) {
    await revertDisks(await openDisks(vm));
    vm.setTransientState(null);
    await vm.setState({ state: 'stopped' }, { run: null });
    if (!hasMemory) return;
    await launch(vm, spec, { signal });
    return vm.trySave({
      detail: `The VM booted from the disks of snapshot ${name} without the saved memory, because its network configuration has changed.`,
    });
  }
  // A running QEMU would not notice that the rollback of an RBD image has changed the image's size.
  const rbdDisks = spec.disks.filter(({ volume }) => isRbdVolume(volume));
  await revertDisks(await openOffline(vm, rbdDisks), rbdDisks);
  const onStarted = async (qmp: Qmp): Promise<void> => {
    // Reverting writes to the disks, so an HA VM needs its claim first.
    await acquireExclusiveUse(vm, signal);
    const disks = onlineDisks(qmp, getAttachedSlots(spec).map(diskNode));
    await revertDisks({ ...disks, revert: () => loadSnapshotWithMemory(vm, name) });
    await resumeGuest(qmp, signal);
  };
  try {
    await launch(vm, savedSpec, { signal, board: memory?.board ?? null, memoryBytes, onStarted });
  } finally {
    await vm.trySave({ spec });
  }
};
