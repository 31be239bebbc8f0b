/** What disks and CD drives share: the boot order, and the frame for a change of a running process. */
import { isDeepStrictEqual } from 'node:util';
import type { VmIso, VmSpec, Volume } from '@quorate/core/vms/vm';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import type { LiveProcess } from '@quorate/qemu/block-drivers/block-driver';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import type { ActiveRun } from '../active-run';
import type { DeviceVm } from './device';

export type Target = LiveProcess & { readonly vm: DeviceVm; readonly activeRun: ActiveRun };
type Change = (target: Target) => Promise<void>;

/** Returns false if the sandbox of the process keeps it from reaching the volume's storage. */
export const canOpen = ({ activeRun }: Target, volume: Volume): boolean =>
  !getBlockDriver(volume).needsNetwork || activeRun.run.networkAccess === 'ip';

/** Returns the spec from which a run's command line is built. A run that boots once from an ISO has it in drive 0. */
export const withBootIso = (spec: VmSpec, bootIso: VmIso | undefined): VmSpec => {
  if (bootIso === undefined) return spec;
  // A boot ROM is part of the migrated state, so the NICs stay in the boot order.
  const others = getVmSettings(spec).bootOrder.filter((kind) => kind !== 'cdrom');
  return { ...spec, iso: bootIso, bootOrder: ['cdrom', ...others] };
};

/**
 * Runs `change` if the VM has a process that is not migrating. The caller holds the VM's lock.
 *
 * @throws AppError `QEMU_FAILED`, `POOL_UNUSABLE` or `IMAGE_INVALID`.
 */
export const changeStorage = async (vm: DeviceVm, change: Change, signal: AbortSignal): Promise<void> => {
  const { activeRun, dir, context } = vm;
  if (!activeRun?.qmp || vm.record.migration !== null) return;
  try {
    await change({ vm, activeRun, qmp: activeRun.qmp, dir, getPath: context.getPath, signal });
  } catch (error) {
    // The next process starts with the spec.
    if (activeRun.exitHandled === null) throw error;
  }
};

/** Like `changeStorage`, but waits for the VM's lock, and only logs a failure. */
export const changeStorageInBackground = (vm: DeviceVm, change: Change): void => {
  const { logger, signal } = vm.context;
  void vm
    .withLock(null, signal, (lockSignal) => changeStorage(vm, change, lockSignal))
    .catch((err: unknown) => logger.warn({ vm: vm.record.spec.name, err }, 'failed to update the disks of a VM'));
};

/** Records what the process now has. Does nothing after the process has exited. */
export const updateRun = async ({ vm, activeRun }: Target, changes: Partial<ActiveRun['run']>): Promise<void> => {
  const run = { ...activeRun.run, ...changes };
  if (activeRun.exitHandled !== null || isDeepStrictEqual(run, activeRun.run)) return;
  // The record is written first, because a status that shows no pending change allows a live migration.
  await vm.save({ run });
  activeRun.run = run;
};

export const updateRunSpec = (target: Target, changes: Partial<VmSpec>): Promise<void> =>
  updateRun(target, { spec: { ...target.activeRun.run.spec, ...changes } });
