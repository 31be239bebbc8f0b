/**
 * Applies the disks, disk limits and CDs of a VM's spec to its running process, and records in the run's spec what the
 * process has. See "Disks and CDs" in DESIGN.md.
 */
import { isDeepStrictEqual } from 'node:util';
import { MAX_DISKS, type VmIso, type VmSpec, type Volume } from '@quorate/core/compute/vm';
import { getAllDisks, getAttachedDisks, getDiskBus, type SlottedDisk } from '@quorate/core/compute/vm-disks';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { isTimeout, withTimeout } from '@quorate/kit/abort';
import { diskNode } from '@quorate/qemu/arguments';
import type { LiveProcess } from '@quorate/qemu/block-drivers/block-driver';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { diskDeviceId } from '@quorate/qemu/hardware/devices';
import {
  closeNode,
  ejectCd,
  insertCd,
  plugDisk,
  queryNodesInUse,
  requestDiskRemoval,
  setDiskLimits,
} from '@quorate/qemu/live-storage';
import type { Qmp } from '@quorate/qemu/qmp';
import type { ActiveRun } from './active-run';
import type { ManagedVm } from './managed-vm';

/** How long a change waits for the guest to release a disk. Linux took 2 seconds under emulation. */
const RELEASE_WAIT_MS = 5_000;
const ALL_SLOTS = Array.from({ length: MAX_DISKS }, (_, slot) => slot);

type Target = LiveProcess & { readonly vm: ManagedVm; readonly activeRun: ActiveRun };

const canOpen = ({ activeRun }: Target, volume: Volume): boolean =>
  !getBlockDriver(volume).needsNetwork || activeRun.run.networkAccess === 'ip';

/** Returns the spec from which a run's command line is built. A run that boots once from an ISO has it in drive 0. */
export const withBootIso = (spec: VmSpec, bootIso: VmIso | undefined): VmSpec => {
  if (bootIso === undefined) return spec;
  // A boot ROM is part of the migrated state, so the NICs stay in the boot order.
  const others = getVmSettings(spec).bootOrder.filter((kind) => kind !== 'cdrom');
  return { ...spec, iso: bootIso, bootOrder: ['cdrom', ...others] };
};

/** Sets the disk limits of a process that has just started. */
export const applyInitialDiskLimits = async (qmp: Qmp, spec: VmSpec): Promise<void> => {
  for (const { slot, limits } of getAttachedDisks(spec))
    if (limits !== undefined) await setDiskLimits(qmp, slot, limits);
};

/**
 * Makes the running process match the disks and CDs of the VM's spec, as far as that is possible without a restart. The
 * caller holds the VM's lock. A disk that the guest does not release stays pending.
 *
 * @throws AppError `QEMU_FAILED`, `POOL_UNUSABLE` or `IMAGE_INVALID`.
 */
export const applyStorage = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  const { activeRun, dir, context } = vm;
  if (!activeRun?.qmp || vm.record.migration !== null) return;
  const target = { vm, activeRun, qmp: activeRun.qmp, dir, getPath: context.getPath, signal };
  try {
    await applyDisks(target);
    await applyCd(target, 0);
    await applyCd(target, 1);
  } catch (error) {
    // The next process starts with the spec.
    if (activeRun.exitHandled === null) throw error;
  }
};

/**
 * Completes the removal of a disk whenever the guest releases one. With `isReattached`, also completes the changes that
 * the previous agent may have left unfinished.
 */
export const watchStorage = (vm: ManagedVm, qmp: Qmp, { isReattached }: { readonly isReattached: boolean }): void => {
  const { logger, signal } = vm.context;
  const apply = (): void =>
    void vm
      .withLock(null, signal, (lockSignal) => applyStorage(vm, lockSignal))
      .catch((err: unknown) => logger.warn({ vm: vm.record.spec.name, err }, 'failed to update the disks of a VM'));
  qmp.listen((event, { device }) => {
    if (event === 'DEVICE_DELETED' && ALL_SLOTS.some((slot) => diskDeviceId(slot) === device)) apply();
  });
  if (isReattached) apply();
};

const updateRun = async ({ vm, activeRun }: Target, changes: Partial<ActiveRun['run']>): Promise<void> => {
  const run = { ...activeRun.run, ...changes };
  if (activeRun.exitHandled !== null || isDeepStrictEqual(run, activeRun.run)) return;
  // The record is written first, because a status that shows no pending change allows a live migration.
  await vm.save({ run });
  activeRun.run = run;
};

const updateRunSpec = (target: Target, changes: Partial<VmSpec>): Promise<void> =>
  updateRun(target, { spec: { ...target.activeRun.run.spec, ...changes } });

const applyDisks = async (target: Target): Promise<void> => {
  const { vm, activeRun, qmp, signal } = target;
  const { spec } = vm.record;
  const desired = getAttachedDisks(spec);
  let present = await recordPresentDisks(target);

  const requested: string[] = [];
  for (const disk of present) {
    const isUnwanted = !desired.some(({ slot }) => slot === disk.slot);
    if (isUnwanted && getDiskBus(activeRun.run.spec, disk) === 'virtio' && (await requestDiskRemoval(qmp, disk.slot)))
      requested.push(diskNode(disk.slot));
  }
  if (requested.length > 0) {
    await waitForRelease(target, requested);
    present = await recordPresentDisks(target);
  }

  for (const disk of desired) {
    const current = present.find(({ slot }) => slot === disk.slot);
    if (current === undefined && (getDiskBus(spec, disk) === 'sata' || !canOpen(target, disk.volume))) continue;
    signal.throwIfAborted();
    if (current === undefined) {
      await vm.context.activation.requireNotFull(vm.record.spec);
      const plugged = { ...disk, bus: 'virtio' } as const;
      const base = await resolveBacking(disk, target.getPath);
      const aroundOpen = async (open: () => Promise<void>): Promise<void> => {
        const { run, process } = activeRun;
        await vm.context.fencing.record(run, [disk.volume], open);
        // If the claim has expired, another node may have fenced this process before the new client was recorded.
        if (run.spec.ha) await vm.context.claims?.hold(run.spec, { ...process, name: run.name, dir: vm.dir }, signal);
      };
      await plugDisk(target, activeRun.run.spec, { disk: plugged, base, aroundOpen });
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
  // A disk that the run does not list was hot-plugged, which is possible only with virtio.
  const plugged = getAllDisks(vm.record.spec)
    .filter(({ slot }) => !recorded.some((disk) => disk.slot === slot))
    .map((disk): SlottedDisk => ({ ...disk, bus: 'virtio' }));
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

/** A run that has booted once from an ISO keeps that ISO in drive 0 until the spec's image for that drive changes. */
const applyCd = async (target: Target, drive: 0 | 1): Promise<void> => {
  const { vm, activeRun, qmp } = target;
  const getIso = (spec: VmSpec) => (drive === 0 ? spec.iso : spec.secondIso) ?? null;
  const record = (iso: VmIso | null) => updateRunSpec(target, drive === 0 ? { iso } : { secondIso: iso ?? undefined });
  const desired = getIso(vm.record.spec);
  if (desired?.image === getIso(activeRun.run.spec)?.image) {
    const hasBootIso = drive === 0 && activeRun.run.bootIso !== undefined;
    if (desired === null && !hasBootIso) await ejectCd(qmp, drive);
    return;
  }
  // The drive is recorded as empty first, so that an interrupted change is repeated whichever image is wanted next.
  if (drive === 0) await updateRun(target, { bootIso: undefined });
  await record(null);
  await ejectCd(qmp, drive);
  if (desired === null || !canOpen(target, desired.volume)) return;
  await vm.context.activation.requireNotFull(vm.record.spec);
  await resolveBacking({ volume: desired.volume, image: null }, target.getPath);
  await insertCd(target, drive, desired.volume);
  await record(desired);
};
