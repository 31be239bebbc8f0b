/** Switches HA on or off for a running process. See "Switching HA on and off" in the DESIGN.md of the daemon's `vms/ha`. */

import { dirname } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { VmSpec } from '@quorate/core/vms/vm';
import { readMount } from '@quorate/qemu/disk-access';
import type { ActiveRun } from './active-run';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import { acquireClaim } from './power';

/**
 * Gives the VM's process the setting `ha` of the VM's spec. The caller holds the VM's lock. It is safe to repeat, and
 * never stops the guest.
 *
 * @throws AppError `VM_STATE` if the process must be restarted for HA, or the errors of acquiring a claim.
 */
export const applyHaSetting = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  const { activeRun, context, record } = vm;
  if (activeRun === null || activeRun.exitHandled !== null) return;
  const { ha } = record.spec;
  const switchOff = (): Promise<void> => {
    context.claims?.dismiss?.(record.spec);
    return saveSetting(vm, activeRun, false);
  };
  if (!ha) return activeRun.run.spec.ha ? switchOff() : undefined;
  const isNew = !activeRun.run.spec.ha;
  const obstacle = isNew ? await findObstacle(context, activeRun.run.spec) : null;
  if (obstacle !== null)
    throw new AppError('VM_STATE', {
      message: `VM ${record.spec.name} must be stopped before you can enable high availability, because ${obstacle}`,
      hint: advice`Stop the VM with ${step('stop-vm', record.spec.name)}.`,
    });
  // The record is written first, so that the next agent resumes the claim.
  await saveSetting(vm, activeRun, true);
  await acquireClaim(vm, signal).catch(async (error: unknown) => {
    if (isNew) await switchOff();
    throw error;
  });
  context.onStatusChange();
};

const saveSetting = async (vm: ManagedVm, activeRun: ActiveRun, ha: boolean): Promise<void> => {
  if (activeRun.run.spec.ha === ha || activeRun.exitHandled !== null) return;
  const run = { ...activeRun.run, spec: { ...activeRun.run.spec, ha } };
  await vm.save({ run });
  activeRun.run = run;
};

/** The process can still have what was removed from the spec. `FileAccess` in `@quorate/qemu` explains the rule for NFS. */
const findObstacle = async ({ getPath }: VmContext, { devices = [], disks }: VmSpec): Promise<string | null> => {
  if (devices.length > 0) return 'it still has a passthrough device';
  for (const { volume } of disks) {
    if (volume.pool.path === null) return 'it still has a local disk';
    if (!getPoolCapabilities(volume.pool).storesFiles) continue;
    const { fileSystem } = await readMount(dirname(getPath(volume)));
    if (fileSystem.nfsVersion !== null) return 'an HA VM opens its disks on NFS in another way';
  }
  return null;
};
