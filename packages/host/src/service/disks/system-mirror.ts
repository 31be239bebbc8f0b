/** Summarizes the redundant arrays of the operating system as one mirror of whole disks. Reads no device. */
import type { Mirror, SystemMirror } from '@quorate/core/hosts/disks';
import { type BlockDisk, type Device, flatten } from './block-devices';
import { type MdArray, REDUNDANT_LEVEL } from './mirrors';

/** The disks and arrays of a host. `hasBootloaderProgram` is true on a host that the installer has set up. */
export type HostStorage = {
  readonly disks: readonly BlockDisk[];
  readonly arrays: readonly MdArray[];
  readonly hasBootloaderProgram: boolean;
};
/** An array of the installer's layout, with the GPT name of its partition on each disk. */
export type SystemArray = MdArray & { readonly partitionName: string };

export const EFI_PARTITION = 'quorate-efi';
/** The partitions that the installer mirrors, in the order of the partition table. */
export const MIRRORED_PARTITIONS = [EFI_PARTITION, 'quorate-root', 'quorate-state', 'quorate-vms'];
const WORST_STATE_FIRST = ['inactive', 'degraded', 'rebuilding', 'syncing', 'healthy'] as const;

/** Returns the member of an array that is stored on a disk. */
export const findMember = (array: MdArray, disk: Device) =>
  array.members.find(({ path }) => flatten(disk).some(({ kname }) => kname === path));

/** Returns true if a disk is in an array, or has been in it and still has its superblock. */
export const belongsTo = (array: MdArray, disk: Device): boolean =>
  findMember(array, disk) !== undefined ||
  flatten(disk).some(({ fstype, uuid }) => fstype === 'linux_raid_member' && uuid === array.uuid);

/** Lists the redundant arrays that hold the root file system, also below LVM or LUKS, or that share its disks. */
export const listSystemArrays = ({ disks, arrays }: HostStorage): MdArray[] => {
  const holdsRoot = (device: Device) => flatten(device).some(({ mountpoints }) => mountpoints.includes('/'));
  const rootDisks = disks.filter((disk) =>
    flatten(disk).some((part) => REDUNDANT_LEVEL.test(part.type) && holdsRoot(part)),
  );
  return arrays.filter((array) => array.isRedundant && rootDisks.some((disk) => belongsTo(array, disk)));
};

/** Returns the system's arrays in the order of their partitions, or null unless they have the installer's layout. */
export const findInstallerArrays = (storage: HostStorage): SystemArray[] | null => {
  const arrays = listSystemArrays(storage);
  const devices = storage.disks.flatMap(flatten);
  const named = MIRRORED_PARTITIONS.flatMap((partitionName) => {
    const paths = devices.flatMap(({ kname, partlabel }) => (partlabel === partitionName ? [kname] : []));
    const array = arrays.find(({ members }) => members.some(({ path }) => paths.includes(path)));
    return array === undefined ? [] : [{ ...array, partitionName }];
  });
  const isComplete = named.length === MIRRORED_PARTITIONS.length && arrays.length === named.length;
  const isRaid1 = arrays.every(({ level }) => level === 'raid1' || level === '');
  return isComplete && isRaid1 && storage.hasBootloaderProgram ? named : null;
};

/** Returns undefined if the root file system is not on a redundant md array. */
export const describeSystemMirror = (storage: HostStorage): SystemMirror | undefined => {
  const arrays = listSystemArrays(storage);
  const worst = WORST_STATE_FIRST.find((state) => arrays.some((array) => array.state === state));
  if (worst === undefined) return undefined;
  const isReplaceable = findInstallerArrays(storage) !== null;
  const members = storage.disks.flatMap((disk) => {
    const isListed = arrays.some(
      (array) => findMember(array, disk) !== undefined || (array.state === 'degraded' && belongsTo(array, disk)),
    );
    // In other layouts, a disk does not have to be in every array.
    const expected = isReplaceable ? arrays : arrays.filter((array) => belongsTo(array, disk));
    return isListed ? [{ id: disk.id, state: toMemberState(disk, expected) }] : [];
  });
  // After an interrupted replacement, each array can have two copies although only one disk has all arrays.
  const isScattered = isReplaceable && members.filter(({ state }) => state === 'active').length < 2;
  const state = worst === 'healthy' && isScattered ? 'degraded' : worst;
  return {
    state,
    members: members.slice(0, 16),
    syncPercent: isCopying(state) ? getSyncPercent(arrays) : null,
    isReplaceable,
  };
};

const isCopying = (state: Mirror['state']): boolean => state === 'rebuilding' || state === 'syncing';

const toMemberState = (disk: BlockDisk, arrays: readonly MdArray[]): Mirror['members'][number]['state'] => {
  const states = arrays.map((array) => findMember(array, disk)?.state ?? 'stale');
  return (['failed', 'stale', 'rebuilding', 'spare'] as const).find((state) => states.includes(state)) ?? 'active';
};

/** The kernel copies the arrays of a disk one after the other. An array that is waiting reports no progress. */
const getSyncPercent = (arrays: readonly MdArray[]): number => {
  const sum = (getPercent: (array: MdArray) => number) =>
    arrays.reduce((total, array) => total + array.memberBytes * getPercent(array), 0);
  return Math.floor(sum(({ state, syncPercent }) => (isCopying(state) ? (syncPercent ?? 0) : 100)) / sum(() => 1));
};
