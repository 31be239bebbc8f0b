/**
 * Pure functions about the disks and CD drives of a VM. A disk keeps its slot from its creation to its deletion, also
 * while it is detached, so the slot identifies the disk within its VM.
 */
import { getSlot, type VmDisk, type VmIso, type VmSnapshot, type VmSpec } from './vm';
import { getVmSettings, type SomeVmSettings } from './vm-settings';

/** A disk whose slot is explicit. */
export type SlottedDisk = VmDisk & { readonly slot: number };
type DiskBus = NonNullable<VmDisk['bus']>;
type Disks = Pick<VmSpec, 'disks' | 'unusedDisks'>;

/** The properties of each bus. `maxSerialLength` is the number of characters that the device can report. */
export const DISK_BUSES = {
  virtio: { label: 'VirtIO', canHotPlug: true, maxSerialLength: 20 },
  scsi: { label: 'SCSI', canHotPlug: true, maxSerialLength: 36 },
  sata: { label: 'SATA', canHotPlug: false, maxSerialLength: 20 },
} as const satisfies Record<DiskBus, unknown>;

/** The logical and the physical sector size of each format. QEMU has no SATA disk with the format `4kn`. */
export const SECTOR_FORMATS = {
  '512n': { label: '512-byte sectors', logicalBytes: 512, physicalBytes: 512 },
  '512e': { label: '512-byte sectors, 4096 physical', logicalBytes: 512, physicalBytes: 4_096 },
  '4kn': { label: '4096-byte sectors', logicalBytes: 4_096, physicalBytes: 4_096 },
} as const satisfies Record<NonNullable<VmDisk['sectorFormat']>, unknown>;

/** The disk in this slot holds the memory of snapshots, so it cannot be detached. */
export const FIRST_DISK_SLOT = 0;

/** Returns the attached disks. A disk without a slot is in the slot with its index. */
export const getAttachedDisks = ({ disks }: Pick<VmSpec, 'disks'>): SlottedDisk[] =>
  disks.map((disk, index) => ({ ...disk, slot: getSlot(disk, index) }));

/** Returns the attached and the unused disks, ordered by slot. */
export const getAllDisks = (spec: Disks): SlottedDisk[] =>
  [...getAttachedDisks(spec), ...(spec.unusedDisks ?? [])].sort((a, b) => a.slot - b.slot);

export const getAttachedSlots = (spec: Pick<VmSpec, 'disks'>): number[] =>
  getAttachedDisks(spec).map(({ slot }) => slot);

/** Returns the attached disks that a backup contains. */
export const getBackedUpDisks = (spec: Pick<VmSpec, 'disks'>): SlottedDisk[] =>
  getAttachedDisks(spec).filter(({ backup }) => backup !== false);

/** Returns the attached or unused disk in a slot, or undefined. */
export const findDisk = (spec: Disks, slot: number): SlottedDisk | undefined =>
  getAllDisks(spec).find((disk) => disk.slot === slot);

/** Returns a spec that has exactly `disks`. Those that are not in `attachedSlots` are unused. */
export const withDisks = (spec: VmSpec, disks: readonly SlottedDisk[], attachedSlots: readonly number[]): VmSpec => {
  const sorted = [...disks].sort((a, b) => a.slot - b.slot);
  const unusedDisks = sorted.filter(({ slot }) => !attachedSlots.includes(slot));
  return {
    ...spec,
    disks: sorted.filter(({ slot }) => attachedSlots.includes(slot)),
    unusedDisks: unusedDisks.length === 0 ? undefined : unusedDisks,
  };
};

/** Returns a spec that lacks the attached disks in these slots. */
export const withoutSlots = (spec: VmSpec, slots: readonly number[]): VmSpec => ({
  ...spec,
  disks: getAttachedDisks(spec).filter(({ slot }) => !slots.includes(slot)),
});

/** Returns a spec in which the attached or unused disk in `slot` has the given fields. */
export const withChangedDisk = (spec: VmSpec, slot: number, changes: Partial<Omit<VmDisk, 'slot'>>): VmSpec => ({
  ...spec,
  disks: spec.disks.map((disk, index) => (getSlot(disk, index) === slot ? { ...disk, ...changes } : disk)),
  ...(spec.unusedDisks && {
    unusedDisks: spec.unusedDisks.map((disk) => (disk.slot === slot ? { ...disk, ...changes } : disk)),
  }),
});

/** Returns the slots of the disks that a snapshot contains. */
export const getSnapshotSlots = ({ disks }: Pick<VmSnapshot, 'disks'>): number[] => disks.map(({ slot }) => slot);

/**
 * Returns the spec after a revert: the snapshot's disks are attached with the layout that they had (see
 * `getDiskLayout`), and all other disks are unused.
 */
export const withSnapshotDisks = (spec: VmSpec, snapshot: Pick<VmSnapshot, 'disks'>): VmSpec => {
  const disks = getAllDisks(spec).map((disk) => {
    const saved = snapshot.disks.find(({ slot }) => slot === disk.slot);
    if (saved === undefined) return disk;
    return {
      ...disk,
      ...(saved.bus !== getDiskBus(spec, disk) && { bus: saved.bus }),
      ...(saved.sectorFormat !== disk.sectorFormat && { sectorFormat: saved.sectorFormat }),
      ...(saved.wwn !== disk.wwn && { wwn: saved.wwn }),
      ...(saved.serial !== disk.serial && { serial: saved.serial }),
    };
  });
  return withDisks(spec, disks, getSnapshotSlots(snapshot));
};

/** Returns the slots of the disks that are attached in only one of two specs, or undefined if there are none. */
export const findDifferingSlots = (a: Pick<VmSpec, 'disks'>, b: Pick<VmSpec, 'disks'>): number[] | undefined => {
  const slotsOfA = getAttachedSlots(a);
  const slotsOfB = getAttachedSlots(b);
  const slots = [...slotsOfA, ...slotsOfB].filter((slot) => slotsOfA.includes(slot) !== slotsOfB.includes(slot));
  return slots.length === 0 ? undefined : slots;
};

/** Returns the ISO images that are in the VM's CD drives. */
export const getInsertedIsos = ({ iso, secondIso }: Pick<VmSpec, 'iso' | 'secondIso'>): VmIso[] =>
  [iso, secondIso].flatMap((entry) => entry ?? []);

/** Returns the bus of a disk, which defaults to that of the VM's profile. */
export const getDiskBus = (vm: SomeVmSettings, { bus }: Pick<VmDisk, 'bus'>): DiskBus =>
  bus ?? (getVmSettings(vm).profile === 'linux' ? 'virtio' : 'sata');

/** Returns the serial number that the guest sees. */
export const getDiskSerial = ({ serial, slot }: Pick<SlottedDisk, 'serial' | 'slot'>): string =>
  serial ?? `quorate-disk${slot}`;

/** Returns how the guest sees each attached disk. A running guest and its memory depend on these fields. */
export const getDiskLayout = (spec: VmSpec): VmSnapshot['disks'] =>
  getAttachedDisks(spec).map((disk) => ({
    slot: disk.slot,
    bus: getDiskBus(spec, disk),
    ...(disk.sectorFormat && disk.sectorFormat !== '512n' && { sectorFormat: disk.sectorFormat }),
    ...(disk.wwn !== undefined && { wwn: disk.wwn }),
    ...(disk.serial !== undefined && { serial: disk.serial }),
  }));

/** Returns a VM's allocated disk space: the size of its disks, including unused ones, without their snapshots. */
export const getAllocatedDiskBytes = (spec: VmSpec): number =>
  getAllDisks(spec).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
