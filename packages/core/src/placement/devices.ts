/**
 * Declares each type of device that a VM's spec can configure: what the device means for placement, restarts and
 * migration. The part that runs on a node is in `apps/agent/src/vms/devices`. See "Add a device" in CHECKLISTS.md.
 */

import { getPoolCapabilities } from '../storage/pool-types';
import { FIRMWARE_VARS_SLOT, FIRMWARE_VOLUME_SUFFIXES } from '../vms/firmware';
import { findBackendMismatch, type NetworkBackend } from '../vms/network-backend';
import { nameDevices } from '../vms/passthrough';
import { getSlot, type NetworkConfig, type PoolLocation, type VmDisk, type VmSpec, type Volume } from '../vms/vm';
import { getDiskLayout, getInsertedIsos } from '../vms/vm-disks';
import { type GuestArchitecture, getVmSettings, type SomeVmSettings, type VmSettings } from '../vms/vm-settings';

export type DeviceType = 'disk' | 'uefi' | 'tpm' | 'seed' | 'cdrom' | 'nic' | 'passthrough';
/** The capabilities that a node needs only for some devices. */
export type DeviceCapability = `uefi-${GuestArchitecture}` | 'secure-boot' | 'tpm';

/**
 * Returns the volume that takes the place of `from` after a migration, which may be the same one. `disk` is the slot
 * through which QEMU mirrors the volume, or null if QEMU does not write to it. `label` is part of a copy's name.
 */
export type PlanVolume = (from: Volume, disk: number | null, label: string) => Volume;

type MemoryMigration = {
  readonly spec: VmSpec;
  /** The backend of the source's process, if that process has a NIC in an overlay network. */
  readonly networkBackend: NetworkBackend | undefined;
  readonly target: { readonly networkBackend: NetworkBackend };
};

/** Each member covers all of a VM's devices of one type, and must also accept a VM that has none. */
type DeviceRules = {
  readonly getRequiredCapabilities?: (settings: VmSettings) => DeviceCapability[];
  /** Returns the volumes that a QEMU process may open. */
  readonly listOpenedVolumes?: (spec: VmSpec) => Volume[];
  /**
   * Returns a JSON value that must be equal for a process and its VM, or else the VM needs a restart. A device that is
   * one of `VM_SETTINGS` declares `needsRestart` there instead.
   */
  readonly describeConfig?: (spec: VmSpec) => unknown;
  /** Returns the fields of the spec that name volumes, as they are after a migration. */
  readonly planMigration?: (spec: VmSpec, planVolume: PlanVolume) => Partial<VmSpec>;
  /** Returns why a process on the target cannot load the VM's memory, or null. */
  readonly findMigrationBlocker?: (migration: MemoryMigration) => string | null;
  /** Returns why the VM can neither migrate nor fail over, as a clause that follows "because", or null. */
  readonly findPinReason?: (spec: VmSpec, registered: { readonly networks: readonly NetworkConfig[] }) => string | null;
};

const DISK: DeviceRules = {
  listOpenedVolumes: ({ disks }) => disks.map(({ volume }) => volume),
  describeConfig: getDiskLayout,
  planMigration: ({ disks, unusedDisks }, planVolume) => {
    const planDisk = <D extends VmDisk>(disk: D, slot: number, isAttached: boolean): D => {
      const volume = planVolume(disk.volume, isAttached ? slot : null, `disk${slot}`);
      // QEMU cannot tell the data of a native clone from that of its parent, so the copy is a standalone disk.
      const becomesStandalone = volume !== disk.volume && getPoolCapabilities(disk.volume.pool).hasNativeClones;
      return { ...disk, volume, image: becomesStandalone ? null : disk.image };
    };
    return {
      disks: disks.map((disk, index) => planDisk(disk, getSlot(disk, index), true)),
      ...(unusedDisks && { unusedDisks: unusedDisks.map((disk) => planDisk(disk, disk.slot, false)) }),
    };
  },
};

const UEFI: DeviceRules = {
  getRequiredCapabilities: ({ arch, firmware, secureBoot }) => [
    ...(firmware === 'uefi' ? [`uefi-${arch}` as const] : []),
    ...(secureBoot ? ['secure-boot' as const] : []),
  ],
  listOpenedVolumes: ({ firmwareVars }) => (firmwareVars ? [firmwareVars] : []),
  planMigration: (spec, planVolume) => {
    if (spec.firmwareVars === undefined) return {};
    // QEMU mirrors the variable store like a disk while it has the store open.
    const slot = getVmSettings(spec).firmware === 'uefi' ? FIRMWARE_VARS_SLOT : null;
    return { firmwareVars: planVolume(spec.firmwareVars, slot, FIRMWARE_VOLUME_SUFFIXES.firmwareVars) };
  },
};

const TPM: DeviceRules = {
  getRequiredCapabilities: ({ tpm }) => (tpm ? ['tpm'] : []),
  // The state of a running TPM is also part of the memory, so the volume needs no mirror.
  planMigration: ({ tpmState }, planVolume) =>
    tpmState ? { tpmState: planVolume(tpmState, null, FIRMWARE_VOLUME_SUFFIXES.tpmState) } : {},
};

const SEED: DeviceRules = {
  listOpenedVolumes: ({ seed }) => (seed ? [seed] : []),
  describeConfig: ({ cloudInit }) => cloudInit?.changeId,
  planMigration: ({ seed }, planVolume) => ({ seed: seed && planVolume(seed, null, 'seed') }),
};

/** An ISO volume is a copy of an image, which the migration job provides on the target. */
const CDROM: DeviceRules = {
  listOpenedVolumes: (spec) => getInsertedIsos(spec).map(({ volume }) => volume),
  describeConfig: ({ iso, secondIso }) => [iso?.image, secondIso?.image],
};

/** Compares the fields of two networks that cannot be changed. */
export const isSameNetwork = (a: NetworkConfig, b: NetworkConfig): boolean =>
  (['name', 'type', 'bridge', 'cidr', 'vlan'] as const).every((field) => a[field] === b[field]);

const NIC: DeviceRules = {
  describeConfig: ({ nics }) => nics,
  findMigrationBlocker: ({ spec, networkBackend, target }) =>
    networkBackend === undefined ? null : findBackendMismatch(spec, networkBackend, target.networkBackend),
  findPinReason: ({ nics }, { networks }) => {
    const nic = nics.find(({ network }) => !networks.some((known) => isSameNetwork(known, network)));
    return nic === undefined ? null : `its network ${nic.network.name} is not registered in the cluster`;
  },
};

const PASSTHROUGH: DeviceRules = {
  describeConfig: ({ devices = [] }) => devices.map(({ id, address, serial, boot }) => [id, address, serial, boot]),
  findMigrationBlocker: ({ spec: { devices } }) =>
    devices?.length ? `the state of ${nameDevices(devices)} cannot be saved` : null,
  findPinReason: ({ devices }) => (devices?.length ? `it has ${nameDevices(devices)} of that host` : null),
};

/** The rules of all types, in the order in which a migration copies their volumes. */
export const DEVICE_RULES: readonly DeviceRules[] = Object.values({
  disk: DISK,
  uefi: UEFI,
  tpm: TPM,
  seed: SEED,
  cdrom: CDROM,
  nic: NIC,
  passthrough: PASSTHROUGH,
} satisfies Record<DeviceType, DeviceRules>);

/** Returns the first reason that `find` gives for a type of device, or null. */
export const findDeviceReason = (find: (rules: DeviceRules) => string | null | undefined): string | null =>
  DEVICE_RULES.map(find).find((reason) => typeof reason === 'string') ?? null;

/** Returns the capabilities that a node needs for a VM's devices, without those for its board and its CPU. */
export const getDeviceCapabilities = (vm: SomeVmSettings): DeviceCapability[] => {
  const settings = getVmSettings(vm);
  return DEVICE_RULES.flatMap((rules) => rules.getRequiredCapabilities?.(settings) ?? []);
};

/** Returns true if a process with the devices of one spec does not match the other spec. */
export const haveDevicesChanged = (a: VmSpec, b: VmSpec): boolean =>
  DEVICE_RULES.some(
    ({ describeConfig }) => JSON.stringify(describeConfig?.(a)) !== JSON.stringify(describeConfig?.(b)),
  );

/** Returns the volumes that a QEMU process with this spec may open. */
export const listOpenedVolumes = (spec: VmSpec): Volume[] =>
  DEVICE_RULES.flatMap((rules) => rules.listOpenedVolumes?.(spec) ?? []);

/** Returns true if a QEMU process with this spec must be recorded as a client of its storage before the guest runs. */
export const needsClientRecords = (spec: VmSpec): boolean =>
  listOpenedVolumes(spec).some(({ pool }) => getPoolCapabilities(pool).fencing === 'blocklist');

/**
 * Returns the pools that can be the arbiter of a VM, starting with that of its first disk. There is none unless all
 * storage that the guest writes to rejects an old process. A device would also keep working while QEMU is stopped.
 */
export const listArbiterPools = ({
  disks = [],
  firmwareVars,
  tpmState,
  devices = [],
}: Partial<VmSpec>): PoolLocation[] => {
  const pools = disks.map(({ volume }) => volume.pool);
  const written = [...pools, ...[firmwareVars, tpmState].flatMap((volume) => volume?.pool ?? [])];
  const isFenced = written.every((pool) => getPoolCapabilities(pool).fencing === 'blocklist');
  return isFenced && devices.length === 0 ? pools : [];
};
