/** Lists the host's disks with `lsblk`, and decides from that list whether a disk is in use. */
import {
  type DiskUse,
  describeOldStorage,
  MAX_DISKS,
  MIN_DISK_BYTES,
  type OldStorageKind,
} from '@quorate/core/hosts/disks';
import { formatBytes } from '@quorate/core/text/format';
import * as z from 'zod';
import { run } from './programs';

const OptionalText = z
  .string()
  .nullable()
  .transform((text) => text?.trim().slice(0, 100) || null);

const DeviceSchema = z.object({
  /** Differs from `kname` for a volume of the device mapper, such as /dev/mapper/vg-root. */
  name: z.string().optional(),
  /** The device path, such as /dev/sda. */
  kname: z.string(),
  type: z.string(),
  size: z.number().nullable(),
  ro: z.boolean(),
  rota: z.boolean(),
  /** The logical sector size in bytes. */
  'log-sec': z.number().nullable(),
  model: OptionalText,
  serial: OptionalText,
  wwn: OptionalText,
  /** The transport, such as `sata` or `iscsi`. */
  tran: OptionalText,
  pttype: OptionalText,
  /** The name of a GPT partition. */
  partlabel: OptionalText,
  fstype: OptionalText,
  label: OptionalText,
  uuid: OptionalText,
  mountpoints: z.array(z.string().nullable()),
  /** The partitions, and the devices that are built on this one. */
  get children() {
    return z.array(DeviceSchema).optional();
  },
});
export type Device = z.infer<typeof DeviceSchema>;
/** `isAmbiguous` means that another device has the same identity, as the paths to a multipath disk do. */
export type BlockDisk = Device & { readonly id: string; readonly isAmbiguous: boolean };

const COLUMNS =
  'NAME,KNAME,TYPE,SIZE,RO,ROTA,LOG-SEC,MODEL,SERIAL,WWN,TRAN,PTTYPE,PARTLABEL,FSTYPE,LABEL,UUID,MOUNTPOINTS';
/** `lsblk` gives the type `disk` to these devices, which are memory or belong to other storage. */
const VIRTUAL_DISK = /^\/dev\/(zram|ram|zd|rbd|nbd|drbd|fd|bcache|mmcblk\d+boot)\d/;
const SYSTEM_MOUNT = /^\/(boot(\/.*)?|efi|usr|var)?$/;
/** The signatures of storage whose data is spread over several disks or cannot be inspected, by `blkid`'s names. */
const MEMBER_SIGNATURES: readonly (readonly [RegExp, OldStorageKind])[] = [
  [/_raid_member$/, 'raid'],
  [/^LVM\d_member$/, 'lvm'],
  [/^zfs_member$/, 'zfs'],
  [/^ceph_bluestore$/, 'ceph'],
  [/^crypto_LUKS$/, 'luks'],
];
/** Such storage is never wiped, because Quorate cannot determine whether other disks or other hosts still need it. */
const OTHER_MEMBER_SIGNATURE = /^(bcache|bcachefs|drbd|mpath_member|stratis|VMFS_volume_member|gfs2|ocfs2)$/;

/** Lists the physical disks, or exactly the given devices. Throws the errors of `run`. */
export const listBlockDisks = async (paths: readonly string[] = []): Promise<BlockDisk[]> => {
  const output = await run('lsblk', ['--json', '--bytes', '--paths', '--output', COLUMNS, ...paths], {
    timeoutMs: 20_000,
  });
  const { blockdevices } = z.object({ blockdevices: z.array(DeviceSchema) }).parse(JSON.parse(output));
  const isPhysical = ({ type, kname, size }: Device) => type === 'disk' && !VIRTUAL_DISK.test(kname) && Boolean(size);
  return identifyDisks(paths.length > 0 ? blockdevices : blockdevices.filter(isPhysical)).slice(0, MAX_DISKS);
};

/** Gives each disk a unique ID. The namespaces of an NVMe drive share a serial number, but have different WWNs. */
export const identifyDisks = (devices: readonly Device[]): BlockDisk[] =>
  devices.map((device) => {
    const identities = (['serial', 'wwn'] as const).filter((field) => device[field] !== null);
    const unique = identities.find((field) => devices.filter((other) => other[field] === device[field]).length === 1);
    const id = (unique && device[unique]) ?? device.kname.replace('/dev/', '');
    return { ...device, id, isAmbiguous: identities.length > 0 && unique === undefined };
  });

/** Returns a device, its partitions, and everything that is built on them. */
export const flatten = (device: Device): Device[] => [device, ...(device.children ?? []).flatMap(flatten)];

/** Returns the paths of a disk and its partitions. */
export const getDevicePaths = (disk: Device): string[] => [
  disk.kname,
  ...(disk.children ?? []).flatMap(({ type, kname }) => (type === 'part' ? [kname] : [])),
];

export const describeContents = (disk: Device): string[] => {
  const signatures = flatten(disk).flatMap(({ fstype, label }) => {
    if (fstype === null) return [];
    return [label === null ? fstype : `${fstype} "${label}"`];
  });
  return [...(disk.pttype === null ? [] : [`${disk.pttype} partition table`]), ...signatures].slice(0, 16);
};

/** Returns the kinds of storage that these signature types show, sorted and without duplicates. */
export const listOldStorageKinds = (types: readonly string[]): OldStorageKind[] =>
  MEMBER_SIGNATURES.flatMap(([pattern, kind]) => (types.some((type) => pattern.test(type)) ? [kind] : [])).sort();

/**
 * Returns the use that one of these signature types shows, even if the array or the volume group is not running.
 * The kinds in `ignored` do not count.
 */
export const findMemberUse = (types: readonly string[], ignored: readonly OldStorageKind[] = []): DiskUse | null => {
  for (const type of types) {
    const kinds = listOldStorageKinds([type]).filter((kind) => !ignored.includes(kind));
    const owner = OTHER_MEMBER_SIGNATURE.test(type) ? 'other storage' : describeOldStorage(kinds);
    if (owner !== '') return { kind: 'member', message: `belongs to ${owner} (${type})` };
  }
  return null;
};

/** Returns the use of a disk that `lsblk` shows. `inspect.ts` finds the other uses. */
export const findListedUse = (disk: BlockDisk, isIgnoredHolder?: (holder: Device) => boolean): DiskUse | null => {
  const devices = flatten(disk);
  const mountPoints = devices.flatMap(({ mountpoints }) => mountpoints.filter((path) => path !== null));
  if (mountPoints.some((path) => SYSTEM_MOUNT.test(path)))
    return { kind: 'system', message: 'holds the operating system' };
  if (mountPoints.includes('[SWAP]')) return { kind: 'swap', message: 'is used as swap space' };
  if (mountPoints[0] !== undefined)
    return { kind: 'mounted', message: `is mounted at ${mountPoints[0].slice(0, 200)}` };
  const holder = devices.slice(1).find((device) => device.type !== 'part' && !isIgnoredHolder?.(device));
  if (holder !== undefined) return { kind: 'member', message: `is part of ${holder.kname} (${holder.type})` };
  if (disk.isAmbiguous) return { kind: 'unusable', message: 'has the same serial number as another disk' };
  if (disk.ro) return { kind: 'unusable', message: 'is read-only' };
  if ((disk.size ?? 0) < MIN_DISK_BYTES)
    return { kind: 'unusable', message: `is smaller than ${formatBytes(MIN_DISK_BYTES)}` };
  return null;
};
