/**
 * Decides whether a disk with LVM, RAID, ZFS, Ceph or LUKS is left over from an earlier use, and may be wiped. Debian
 * starts the volume groups and arrays that it finds, so such a disk can have holders: devices that are built on it.
 */
import { constants } from 'node:fs';
import { open, readdir, readFile, realpath } from 'node:fs/promises';
import { basename } from 'node:path';
import type { DiskUse, OldStorageKind } from '@quorate/core/hosts/disks';
import * as z from 'zod';
import {
  type BlockDisk,
  type Device,
  findListedUse,
  findMemberUse,
  flatten,
  getDevicePaths,
  listOldStorageKinds,
} from './block-devices';
import {
  findOtherUses,
  listConfiguredDevices,
  type OwnedStorage,
  readFingerprint,
  readSignatures,
  type Signature,
  toUnreadableUse,
} from './inspect';
import { hasProgram, run } from './programs';
import type { ReservedDisks } from './reserved-disks';

/** What the host knows about all of its disks. */
export type StorageFacts = {
  readonly disks: readonly BlockDisk[];
  readonly owned: OwnedStorage;
  readonly otherUses: ReadonlyMap<string, DiskUse>;
  /** The UUID of the volume group of each LVM physical volume, by device path. */
  readonly volumeGroups: ReadonlyMap<string, string>;
  /** The devices that each running logical volume or array is built on, by device path. */
  readonly holderMembers: ReadonlyMap<string, readonly string[]>;
  /** An entry of /etc/fstab or /etc/crypttab whose device does not exist. */
  readonly missingEntry: { readonly file: string; readonly source: string } | undefined;
  /** The content of zpool.cache, which lists the ZFS pools that the host imports. */
  readonly zfsCache: Buffer;
};

/** A disk that may be wiped, if the other disks of its storage are wiped too. */
export type WipeableDisk = {
  readonly disk: BlockDisk;
  readonly fingerprint: string;
  readonly kinds: OldStorageKind[];
  readonly otherDisks: string[];
  /** The signatures of the disk, its partitions and its holders. */
  readonly signatures: readonly Signature[];
};

export const ZFS_CACHE_FILE = '/etc/zfs/zpool.cache';
/** The types that `lsblk` gives to MD arrays, including those that are assembled but not running. */
const ARRAY_TYPE = /^(md|linear|raid\d+)$/;
const SAN_TRANSPORT = /^(iscsi|fc|fcoe)$/;
/** LVM adds a suffix to the UUID of an internal device, such as a thin pool. Its content is not a volume's. */
const INTERNAL_VOLUME = /^LVM-\w{64}-/;
const PhysicalVolumesSchema = z.object({
  report: z.array(z.object({ pv: z.array(z.object({ pv_name: z.string(), vg_uuid: z.string() })) })),
});

export const isArray = ({ type }: Device): boolean => ARRAY_TYPE.test(type);
const isStoppable = (device: Device): boolean => device.type === 'lvm' || isArray(device);

/** Reads the facts for `inspectOldStorage`. Throws `HOST_COMMAND_FAILED` if LVM's state cannot be read. */
export const readStorageFacts = async (
  disks: readonly BlockDisk[],
  owned: OwnedStorage,
  reserved: ReservedDisks,
): Promise<StorageFacts> => {
  const devices = disks.flatMap(flatten);
  const holderMembers = new Map<string, string[]>();
  for (const { kname } of devices.filter(isStoppable)) {
    const names = await readdir(`/sys/class/block/${basename(kname)}/slaves`).catch(() => []);
    holderMembers.set(
      kname,
      names.map((name) => `/dev/${name}`),
    );
  }
  return {
    disks,
    owned,
    otherUses: await findOtherUses(reserved),
    volumeGroups: devices.some(({ fstype }) => fstype === 'LVM2_member') ? await readVolumeGroups() : new Map(),
    holderMembers,
    missingEntry: (await listConfiguredDevices()).find(({ path }) => path === null),
    zfsCache: await readFile(ZFS_CACHE_FILE).catch(() => Buffer.alloc(0)),
  };
};

/** Returns no groups on a host without LVM, which cannot start any either. */
const readVolumeGroups = async (): Promise<Map<string, string>> => {
  const groups = new Map<string, string>();
  if (!(await hasProgram('pvs'))) return groups;
  const args = ['--readonly', '--reportformat', 'json', '--options', 'pv_name,vg_uuid'];
  const { report } = PhysicalVolumesSchema.parse(JSON.parse(await run('pvs', args, { timeoutMs: 20_000 })));
  // LVM lists a missing physical volume as "[unknown]".
  for (const { pv_name: name, vg_uuid: uuid } of report.flatMap(({ pv }) => pv))
    if (name.startsWith('/') && uuid !== '') groups.set(await realpath(name), uuid);
  return groups;
};

/** Returns the disk, and all disks that share a volume group, an array or a ZFS pool with it, also indirectly. */
export const findRelatedDisks = (disk: BlockDisk, { disks, volumeGroups }: StorageFacts): BlockDisk[] => {
  const listKeys = (candidate: BlockDisk) =>
    flatten(candidate).flatMap(({ kname, fstype, uuid }) => [
      kname,
      volumeGroups.get(kname) ?? kname,
      uuid !== null && /^zfs_member$|_raid_member$/.test(fstype ?? '') ? uuid : kname,
    ]);
  const related = new Set([disk]);
  // The loop also visits the disks that it adds.
  for (const member of related) {
    const keys = new Set(listKeys(member));
    for (const other of disks) if (listKeys(other).some((key) => keys.has(key))) related.add(other);
  }
  return [...related];
};

/**
 * Returns why the host may still need a disk or the storage that it belongs to, or null. Reads no device.
 *
 * @param findUse - The check for each disk of that storage. The default is the check for a wipe.
 */
export const findStorageUse = (disk: BlockDisk, facts: StorageFacts, findUse = findPossibleUse): DiskUse | null => {
  const related = findRelatedDisks(disk, facts);
  for (const member of related) {
    const use = findUse(member, facts);
    if (use === null) continue;
    if (member === disk) return use;
    return { kind: 'member', message: `shares its storage with disk ${member.id}, which ${use.message}`.slice(0, 256) };
  }
  const paths = related.flatMap(flatten).map(({ kname }) => kname);
  const groups = paths.flatMap((path) => facts.volumeGroups.get(path) ?? []);
  const outsider = [
    ...paths.flatMap((path) => facts.holderMembers.get(path) ?? []),
    ...[...facts.volumeGroups].flatMap(([path, group]) => (groups.includes(group) ? [path] : [])),
  ].find((path) => !paths.includes(path));
  if (outsider === undefined) return null;
  return { kind: 'member', message: `shares its storage with ${outsider}, which is not a physical disk` };
};

/** Returns the host's use of one disk, or null. An idle logical volume or array is not a use. */
export const findActualUse = (disk: BlockDisk, facts: StorageFacts): DiskUse | null => {
  const devices = flatten(disk);
  const owner = facts.owned.find(({ uuid }) => devices.some((device) => device.uuid === uuid));
  if (owner !== undefined) return { kind: 'pool', message: `belongs to storage pool ${owner.pool}` };
  const uses = [findListedUse(disk, isStoppable), ...devices.map(({ kname }) => facts.otherUses.get(kname))];
  const use = uses.find((candidate) => candidate && candidate.kind !== 'unusable');
  if (use) return use;
  if (devices.some((device) => isInZfsCache(device, facts.zfsCache)))
    return { kind: 'member', message: 'belongs to a ZFS pool that this host imports' };
  const hasVolumes = (device: Device) => device.children?.some(({ type }) => type === 'lvm');
  if (
    devices.some(
      (device) => device.fstype === 'LVM2_member' && hasVolumes(device) && !facts.volumeGroups.has(device.kname),
    )
  )
    return { kind: 'member', message: 'has active logical volumes that LVM does not list' };
  return null;
};

/** A wipe cannot be undone, so it also respects the uses that cannot be ruled out. */
const findPossibleUse = (disk: BlockDisk, facts: StorageFacts): DiskUse | null => {
  const use = findActualUse(disk, facts) ?? findListedUse(disk, isStoppable);
  if (use !== null) return use;
  if (SAN_TRANSPORT.test(disk.tran ?? ''))
    return { kind: 'member', message: `is connected over ${disk.tran}, so other hosts may use its storage` };
  // The missing device may be inside a volume that is not running, for example after a failed boot.
  const { missingEntry } = facts;
  if (missingEntry === undefined) return null;
  const source = missingEntry.source.slice(0, 100);
  return { kind: 'system', message: `may contain ${source}, which is listed in ${missingEntry.file} but is missing` };
};

/**
 * Returns true if the device belongs to a ZFS pool in the content of zpool.cache. The cache stores the GUID of each pool
 * as a big-endian 64-bit number. `blkid` reports it in decimal.
 */
export const isInZfsCache = ({ fstype, uuid }: Device, cache: Buffer): boolean =>
  fstype === 'zfs_member' &&
  /^\d+$/.test(uuid ?? '') &&
  cache.includes(
    BigInt(uuid ?? 0)
      .toString(16)
      .padStart(16, '0'),
    0,
    'hex',
  );

/** Returns what a wipe of the disk would destroy, or why the disk cannot be wiped. Changes nothing. */
export const inspectOldStorage = async (disk: BlockDisk, facts: StorageFacts): Promise<WipeableDisk | DiskUse> => {
  const use = findStorageUse(disk, facts);
  if (use !== null) return use;
  try {
    const diskPaths = getDevicePaths(disk);
    const holderPaths = new Set<string>();
    for (const { kname, size, children = [] } of flatten(disk)) {
      // The holders claim the devices below them, so only the devices at the top show whether anything else does.
      if (children.length === 0) await (await open(kname, constants.O_RDONLY | constants.O_EXCL)).close();
      const uuid = await readFile(`/sys/class/block/${basename(kname)}/dm/uuid`, 'utf8').catch(() => '');
      if (size && !diskPaths.includes(kname) && !INTERNAL_VOLUME.test(uuid)) holderPaths.add(kname);
    }
    const signatures = await readSignatures([...diskPaths, ...holderPaths]);
    const types = signatures.map(({ type }) => type);
    const kinds = listOldStorageKinds(types);
    const diskSignatures = signatures.filter(({ device }) => diskPaths.includes(device));
    return (
      findMemberUse(types, kinds) ?? {
        disk,
        fingerprint: await readFingerprint(disk, diskSignatures),
        kinds,
        otherDisks: findRelatedDisks(disk, facts).flatMap(({ id }) => (id === disk.id ? [] : [id])),
        signatures,
      }
    );
  } catch (error) {
    return toUnreadableUse(error);
  }
};

/** Returns the commands that stop the holders of these disks, from the top down. Each fails if its device is open. */
export const planDeactivation = (disks: readonly BlockDisk[], { volumeGroups }: StorageFacts): string[][] => {
  const steps = new Map<string, { readonly command: string[]; readonly depth: number }>();
  const add = (command: string[], depth: number) => {
    const key = command.join(' ');
    if (depth > (steps.get(key)?.depth ?? -1)) steps.set(key, { command, depth });
  };
  const visit = (device: Device, depth: number): void => {
    const { kname, size, children = [] } = device;
    const group = volumeGroups.get(kname);
    // The UUID selects the group, because the disks of two Proxmox VE hosts have groups of the same name.
    if (group !== undefined && children.length > 0)
      add(['vgchange', '--activate', 'n', '--select', `vg_uuid=${group}`], depth + 1);
    // The container of a firmware RAID has no size, and can stop only after its arrays.
    if (isArray(device)) add(['mdadm', '--stop', kname], size ? depth : 0);
    for (const child of children) visit(child, depth + 1);
  };
  for (const disk of disks) visit(disk, 0);
  return [...steps.values()].sort((a, b) => b.depth - a.depth).map(({ command }) => command);
};
