/** The table of device types on a node, and the steps that combine the results of all types. */
import { type DeviceType, listOpenedVolumes } from '@quorate/core/placement/devices';
import type { VmSpec } from '@quorate/core/vms/vm';
import { runLoop } from '@quorate/kit/loop';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { NETWORK_ACCESS_LEVELS, type NetworkAccess } from '@quorate/qemu/launcher';
import type { ActiveRun } from '../active-run';
import type { VmContext } from '../deps';
import { CDROM_DEVICE } from './cdrom';
import type { Device, DeviceSnapshots, DeviceVm, PreparedDevices, Start } from './device';
import { DISK_DEVICE } from './disk';
import { NIC_DEVICE } from './nic';
import { PASSTHROUGH_DEVICE } from './passthrough';
import { SEED_DEVICE } from './seed';
import { TPM_DEVICE } from './tpm';
import { UEFI_DEVICE } from './uefi';

const SYNC_EVERY_MS = 10_000;

/**
 * Every step runs in this order, except that `release` runs in reverse. The order also determines the command line,
 * which a released hardware version fixes, so add a new type at the end.
 */
export const DEVICES: readonly Device[] = Object.values({
  disk: DISK_DEVICE,
  cdrom: CDROM_DEVICE,
  seed: SEED_DEVICE,
  nic: NIC_DEVICE,
  uefi: UEFI_DEVICE,
  tpm: TPM_DEVICE,
  passthrough: PASSTHROUGH_DEVICE,
} satisfies Record<DeviceType, Device>);

export const DEVICE_SNAPSHOTS: readonly DeviceSnapshots[] = DEVICES.flatMap(({ snapshots }) => snapshots ?? []);

/** Returns the least access that serves all devices. With IP sockets, a compromised QEMU could bypass the firewall. */
export const getRequiredNetworkAccess = (context: VmContext, spec: VmSpec): NetworkAccess => {
  if (listOpenedVolumes(spec).some((volume) => getBlockDriver(volume).needsNetwork)) return 'ip';
  const required = DEVICES.map((device) => device.getNetworkAccess?.(context, spec));
  return NETWORK_ACCESS_LEVELS.findLast((level) => required.includes(level)) ?? 'none';
};

/** Prepares all devices for a new process. Call each `release` later, even if this throws. */
export const prepareDevices = async (start: Start): Promise<Required<PreparedDevices>> => {
  const prepared: PreparedDevices[] = [];
  for (const device of DEVICES) {
    start.signal.throwIfAborted();
    prepared.push(await device.prepare(start));
  }
  for (const device of DEVICES) await device.commit?.(start);
  return {
    args: prepared.flatMap(({ args = [] }) => args),
    trailingArgs: prepared.flatMap(({ trailingArgs = [] }) => trailingArgs),
    writableVolumes: prepared.flatMap(({ writableVolumes = [] }) => writableVolumes),
    readOnlyVolumes: prepared.flatMap(({ readOnlyVolumes = [] }) => readOnlyVolumes),
    hostDevices: prepared.flatMap(({ hostDevices = [] }) => hostDevices),
  };
};

/**
 * Keeps the state of the devices on disk, so that it survives a crash or a failover, until the process exits or the
 * agent stops. All types share one loop, so a change of the TPM is saved together with the UEFI variables.
 */
export const startDeviceSync = (vm: DeviceVm, activeRun: ActiveRun): void => {
  const { clock, logger } = vm.context;
  const wake = (): void => loop.wake();
  const syncs = DEVICES.flatMap((device) => device.createSync?.(vm, activeRun, wake) ?? []);
  if (syncs.length === 0) return;
  const run = async (): Promise<void> => {
    const { qmp } = activeRun;
    // During a migration, the volumes are being copied or belong to the other node.
    if (qmp === null || vm.record.migration !== null) return;
    for (const sync of syncs) await sync(qmp);
  };
  const name = `device state of VM ${activeRun.run.spec.name}`;
  const loop = runLoop({ name, everyMs: SYNC_EVERY_MS, clock, logger, signal: activeRun.tracking.signal, run });
};
