/** The disks of a VM and their limits. See "Disks and CDs" in ../DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { MAX_DISKS, type VmSpec } from '@quorate/core/vms/vm';
import { DISK_BUSES, getAllDisks, getAttachedDisks, getDiskBus, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import { isTimeout, withTimeout } from '@quorate/kit/abort';
import { diskNode } from '@quorate/qemu/arguments';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { buildDiskArguments, buildIoThreadArguments, diskDeviceId, scsiDiskId } from '@quorate/qemu/hardware/devices';
import { queryDeviceIds } from '@quorate/qemu/hot-plug';
import { closeNode, plugDisk, queryNodesInUse, requestDiskRemoval, setDiskLimits } from '@quorate/qemu/live-storage';
import type { Qmp } from '@quorate/qemu/qmp';
import type { VmContext } from '../deps';
import { dropCachedPages, findIncompleteDisks, listRestoreMaps } from '../restore-disks';
import type { Device, DeviceVm } from './device';
import {
  canOpen,
  changeStorage,
  changeStorageInBackground,
  type Target,
  updateRunSpec,
  withBootIso,
} from './live-storage';

/** How long a change waits for the guest to release a disk. Linux took 2 seconds under emulation. */
const RELEASE_WAIT_MS = 5_000;
const ALL_SLOTS = Array.from({ length: MAX_DISKS }, (_, slot) => slot);

export const DISK_DEVICE: Device = {
  requireSupport: (context, spec) => prepareDisks(context, spec),
  prepare: async ({ context, spec, bootIso, signal }) => {
    const { hasIoUring, hasIoThread } = await readDiskIo(context);
    const prepared = await prepareDisks(context, spec, hasIoUring);
    // A guest's reset moves its disks between threads, which would block QEMU while a copy waits for the backup.
    const disks = prepared.map((disk) => ({ ...disk, hasIoThread: hasIoThread && !disk.isIncomplete }));
    for (const { volume, isIncomplete, access } of disks)
      if (isIncomplete && !access.isDirect) await dropCachedPages(context, context.getPath(volume), signal);
    return {
      args: [
        ...(hasIoThread ? buildIoThreadArguments() : []),
        ...buildDiskArguments(withBootIso(spec, bootIso), disks, context.getPath),
      ],
      writableVolumes: [
        ...spec.disks.map(({ volume }) => volume),
        ...listRestoreMaps(disks.filter((disk) => disk.isIncomplete)),
      ],
    };
  },
  attach: async (vm, qmp, spec) => {
    for (const { slot, limits } of getAttachedDisks(spec))
      if (limits !== undefined) await setDiskLimits(qmp, slot, limits);
    watchRemovals(vm, qmp);
  },
  reattach: (vm, qmp) => {
    watchRemovals(vm, qmp);
    changeStorageInBackground(vm, applyDisks);
  },
  apply: (vm, { signal }) => changeStorage(vm, applyDisks, signal),
};

const readDiskIo = async (context: VmContext) => {
  const support = await context.readDiskIo?.();
  return { hasIoUring: support?.ioUringFailure === null, hasIoThread: support?.ioThreadFailure === null };
};

/** Validates the headers of all attached disks, and then prepares each disk for writing. */
const prepareDisks = async ({ getDriver, getPath }: VmContext, spec: VmSpec, hasIoUring = false) => {
  const incomplete = await findIncompleteDisks({ getDriver, getPath }, spec);
  const validated = await Promise.all(
    getAttachedDisks(spec).map(async (disk) => {
      const isIncomplete = incomplete.some(({ slot }) => slot === disk.slot);
      return { ...disk, isIncomplete, base: isIncomplete ? null : await resolveBacking(disk, getPath) };
    }),
  );
  const prepared = [];
  for (const disk of validated) {
    const options = { path: getPath(disk.volume), ha: spec.ha, hasIoUring };
    const access = await getBlockDriver(disk.volume).prepare(disk.volume, options);
    prepared.push({ ...disk, access });
  }
  return prepared;
};

/** Completes the removal of a disk whenever the guest releases one. */
const watchRemovals = (vm: DeviceVm, qmp: Qmp): void =>
  void qmp.listen((event, { device }) => {
    if (event === 'DEVICE_DELETED' && ALL_SLOTS.some((slot) => diskDeviceId(slot) === device))
      changeStorageInBackground(vm, applyDisks);
  });

/** A disk that the guest does not release stays pending. */
const applyDisks = async (target: Target): Promise<void> => {
  const { vm, activeRun, qmp, signal } = target;
  const { spec } = vm.record;
  await vm.context.claims?.adaptRule?.(spec, signal);
  const desired = getAttachedDisks(spec);
  let present = await recordPresentDisks(target);

  const requested: string[] = [];
  for (const disk of present) {
    const isUnwanted = !desired.some(({ slot }) => slot === disk.slot);
    const { canHotPlug } = DISK_BUSES[getDiskBus(activeRun.run.spec, disk)];
    if (isUnwanted && canHotPlug && (await requestDiskRemoval(qmp, disk.slot))) requested.push(diskNode(disk.slot));
  }
  if (requested.length > 0) {
    await waitForRelease(target, requested);
    present = await recordPresentDisks(target);
  }

  // An interrupted hot-plug can leave a SCSI controller without a disk, which a migration's target would not have.
  const deviceIds = await queryDeviceIds(qmp);
  const kept = [...present, ...desired.filter((disk) => getDiskBus(spec, disk) === 'scsi')].map(({ slot }) => slot);
  for (const slot of ALL_SLOTS)
    if (deviceIds.has(diskDeviceId(slot)) && !kept.includes(slot)) await requestDiskRemoval(qmp, slot);

  for (const disk of desired) {
    const bus = getDiskBus(spec, disk);
    const current = present.find(({ slot }) => slot === disk.slot);
    if (current === undefined && (!DISK_BUSES[bus].canHotPlug || !canOpen(target, disk.volume))) continue;
    signal.throwIfAborted();
    if (current === undefined) {
      await vm.context.activation.requireNotFull(vm.record.spec);
      const plugged = { ...disk, bus };
      const base = await resolveBacking(disk, target.getPath);
      const aroundOpen = async (open: () => Promise<void>): Promise<void> => {
        const { run, process } = activeRun;
        await vm.context.fencing.record(run, [disk.volume], open);
        // If the claim has expired, another node may have fenced this process before the new client was recorded.
        if (run.spec.ha) await vm.context.claims?.hold(run.spec, { ...process, name: run.name, dir: vm.dir }, signal);
      };
      const { hasIoUring } = await readDiskIo(vm.context);
      await plugDisk(target, activeRun.run.spec, { disk: plugged, base, hasIoUring, aroundOpen });
      await recordPresentDisks(target);
    }
    await setDiskLimits(qmp, disk.slot, disk.limits);
  }
};

/**
 * Asks QEMU which disks the guest has, closes the files of all other disks, and stores the result in the run's spec.
 * QEMU is the authority, because an agent can die between a QMP command and the next write of the record.
 */
const recordPresentDisks = async (target: Target): Promise<readonly SlottedDisk[]> => {
  const { vm, activeRun, qmp } = target;
  const inUse = await queryNodesInUse(qmp);
  const recorded = getAttachedDisks(activeRun.run.spec);
  const deviceIds = await queryDeviceIds(qmp);
  // A disk that the run does not list was hot-plugged. Its bus in the spec may have changed since then.
  const plugged = getAllDisks(vm.record.spec)
    .filter(({ slot }) => !recorded.some((disk) => disk.slot === slot))
    .map((disk): SlottedDisk => ({ ...disk, bus: deviceIds.has(scsiDiskId(disk.slot)) ? 'scsi' : 'virtio' }));
  const known = [...recorded, ...plugged].sort((a, b) => a.slot - b.slot);
  for (const { slot } of known) if (!inUse.has(diskNode(slot))) await closeReleasedNode(target, diskNode(slot));
  const disks = known.filter(({ slot }) => inUse.has(diskNode(slot)));
  if (!isDeepStrictEqual(disks, recorded)) await updateRunSpec(target, { disks });
  return disks;
};

/** QEMU frees a removed device in the background, and refuses to close the device's block node until then. */
const closeReleasedNode = async ({ qmp, signal }: Target, name: string): Promise<void> => {
  const tryClose = () =>
    closeNode(qmp, name).then(
      () => true,
      () => null,
    );
  await qmp
    .until(tryClose, { signal: withTimeout(signal, RELEASE_WAIT_MS), everyMs: 20 })
    .catch(() => closeNode(qmp, name));
};

const waitForRelease = async ({ qmp, signal }: Target, nodes: readonly string[]): Promise<void> => {
  const areReleased = async () => {
    const inUse = await queryNodesInUse(qmp);
    return nodes.every((node) => !inUse.has(node)) || null;
  };
  await qmp.until(areReleased, { signal: withTimeout(signal, RELEASE_WAIT_MS), everyMs: 250 }).catch((error) => {
    if (signal.aborted || !isTimeout(error)) throw error;
  });
};
