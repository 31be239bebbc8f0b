/**
 * The host service's operations on disks, mirrors and NFS mounts. See packages/host/src/service/disks/DESIGN.md for the
 * rules that protect data.
 */
import * as z from 'zod';
import { ComputeNameSchema } from '../vms/vm';
import { HostTextSchema, hostCall } from './call';
import { RESERVED_FIELD } from './devices';

/** The units of the daemon and the agent can write below /mnt. */
const MOUNT_ROOT = '/mnt/quorate';
export const MIN_DISK_BYTES = 2 ** 30;
export const MAX_DISKS = 256;
export const MAX_HOST_POOLS = 64;
export const MAX_ARRAYS = 128;

/** Returns the directory at which hosts mount the file system of a storage pool. */
export const getMountPoint = (pool: string): string => `${MOUNT_ROOT}/${pool}`;

/** A disk's serial number. It is the WWN if the serial number is missing or shared, and otherwise the kernel's name. */
const DiskIdSchema = z.string().min(1).max(256);

/** Names a disk that may be erased, together with the content that the user has seen. */
export const DiskSelectionSchema = z.strictObject({
  id: DiskIdSchema.describe('The ID of the disk, which is usually its serial number.'),
  fingerprint: z
    .string()
    .regex(/^[0-9a-f]{32}$/)
    .describe('The fingerprint from the list of disks. If the disk has changed since then, it is not erased.'),
});
export type DiskSelection = z.infer<typeof DiskSelectionSchema>;

export const DiskSelectionsSchema = z
  .array(DiskSelectionSchema)
  .min(1)
  .max(2)
  .refine(([first, second]) => first?.id !== second?.id, 'a mirror requires two different disks');

const OLD_STORAGE_NAMES = {
  ceph: 'a Ceph OSD',
  luks: 'an encrypted volume',
  lvm: 'an LVM volume group',
  raid: 'a RAID array',
  zfs: 'a ZFS pool',
} as const;
const OldStorageKindSchema = z.enum(['ceph', 'luks', 'lvm', 'raid', 'zfs']);
export type OldStorageKind = z.infer<typeof OldStorageKindSchema>;

/** Names kinds of storage for people, such as "an LVM volume group and a RAID array". */
export const describeOldStorage = (kinds: readonly OldStorageKind[]): string =>
  kinds.map((kind) => OLD_STORAGE_NAMES[kind]).join(' and ');

/** Returns the kinds of old storage on these disks, sorted and without duplicates. */
export const collectOldStorage = (disks: readonly Disk[]): OldStorageKind[] =>
  [...new Set(disks.flatMap(({ oldStorage }) => oldStorage?.kinds ?? []))].sort();

export const WipeRequestSchema = z.strictObject({
  disks: z
    .array(DiskSelectionSchema)
    .min(1)
    .max(MAX_DISKS)
    .refine((disks) => new Set(disks.map(({ id }) => id)).size === disks.length, 'must list each disk only once')
    .describe('The disks to wipe. They must include all connected disks of each volume group, array and ZFS pool.'),
  destroy: z
    .array(OldStorageKindSchema)
    .max(OldStorageKindSchema.options.length)
    .describe('Confirms the loss of these kinds of storage. It must include the `oldStorage.kinds` of each disk.'),
});

export const ReplaceRequestSchema = z.strictObject({
  pool: ComputeNameSchema.nullable().describe('The name of the storage pool, or null for the system mirror.'),
  disk: DiskSelectionSchema.describe('The new disk, or one that has dropped out. All data on it is erased.'),
  old: DiskIdSchema.optional().describe('The disk to replace. Required if both disks still work.'),
  discardChanges: z
    .boolean()
    .optional()
    .describe('Confirms the loss of the newer data on a system disk whose `systemCopy` is `diverged`.'),
});

/** The pattern also keeps the value from changing the meaning of a unit file or a command line. */
export const NfsSourceSchema = z
  .string()
  .max(256)
  .regex(
    /^([A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9A-Fa-f:]+\]):\/[\w./+@=-]*$/,
    'must be SERVER:/PATH, such as nas:/srv/vms, and the path may contain only letters, digits and . _ / + @ = -',
  );

const SmartSchema = z.object({
  /** `warning` means that the disk has not failed its own assessment, but has errors or is nearly worn out. */
  status: z.enum(['passed', 'warning', 'failing', 'unknown']),
  /** The reasons for the status `warning` or `failing`. */
  reasons: z.array(HostTextSchema).max(16),
  reallocatedSectors: z.number().nullable(),
  /** The used share of an SSD's rated endurance. It can exceed 100, and is null if it is unknown. */
  wearPercent: z.number().nullable(),
  temperatureCelsius: z.number().nullable(),
  powerOnHours: z.number().nullable(),
});
export type Smart = z.infer<typeof SmartSchema>;

const DiskUseSchema = z.object({
  kind: z.enum(['system', 'pool', 'mounted', 'swap', 'member', 'old', 'open', 'reserved', 'unusable']),
  /** A clause that follows the disk's name, such as "is mounted at /srv". */
  message: HostTextSchema,
});
export type DiskUse = z.infer<typeof DiskUseSchema>;

export const DiskSchema = z.object({
  id: DiskIdSchema,
  /** The device path, which can change at every boot. */
  path: HostTextSchema,
  model: HostTextSchema.nullable(),
  sizeBytes: z.number(),
  isRotational: z.boolean(),
  /** The partition table, file systems and other signatures, such as `gpt` or `ext4 "data"`. */
  contents: z.array(HostTextSchema).max(16),
  /** Why the disk cannot be used for a pool, or null if it is available. */
  use: DiskUseSchema.nullable(),
  /** Set if `use.kind` is `old`. `otherDisks` has the IDs of the disks that must be wiped together with this one. */
  oldStorage: z
    .object({ kinds: z.array(OldStorageKindSchema).max(8), otherDisks: z.array(DiskIdSchema).max(MAX_DISKS) })
    .optional(),
  /**
   * Set if the disk can rejoin the system mirror, from which it has dropped out. A `diverged` disk has run alone, so it
   * may have data that the mirror lacks.
   */
  systemCopy: z.enum(['outdated', 'diverged']).optional(),
  /** A digest of the disk's identity and content. Null unless the disk is available, has old storage or can rejoin. */
  fingerprint: z.string().max(32).nullable(),
  smart: SmartSchema,
});
export type Disk = z.infer<typeof DiskSchema>;

const MirrorSchema = z.object({
  /**
   * `syncing` is the first copy of a new mirror, a repair after a power failure, or the replacement of a working disk.
   * A `degraded` or `rebuilding` mirror lacks a complete copy. An `inactive` mirror is not running.
   */
  state: z.enum(['healthy', 'syncing', 'rebuilding', 'degraded', 'inactive']),
  /** A `stale` disk is connected, but is missing from some or all arrays of the system mirror. */
  members: z
    .array(z.object({ id: DiskIdSchema, state: z.enum(['active', 'rebuilding', 'failed', 'stale', 'spare']) }))
    .max(16),
  syncPercent: z.number().nullable(),
});
export type Mirror = z.infer<typeof MirrorSchema>;

/** The redundant md arrays that hold the root file system or share its disks, with the state of the worst one. */
const SystemMirrorSchema = MirrorSchema.extend({
  /** True if the mirror has the installer's layout, so that Quorate can replace its disks. */
  isReplaceable: z.boolean(),
});
export type SystemMirror = z.infer<typeof SystemMirrorSchema>;

/** An array that Quorate only monitors. Only an md array lists its members. */
const OtherArraySchema = MirrorSchema.pick({ members: true }).extend({
  name: HostTextSchema,
  /** The level of an md array, such as `raid5`, or `lvm`, `zfs` or `btrfs`. */
  kind: HostTextSchema,
  /** An `unprotected` array runs, but its level has no redundancy. */
  state: z.enum([...MirrorSchema.shape.state.options, 'unprotected', 'unknown']),
  /** False if nothing on the array is mounted, as on old disks. */
  isInUse: z.boolean(),
});
export type OtherArray = z.infer<typeof OtherArraySchema>;

/** A file system that the host service has created or mounted for a storage pool. */
export const HostMountSchema = z.object({
  pool: ComputeNameSchema,
  kind: z.enum(['disk', 'mirror', 'nfs']),
  /** `incomplete` means that the creation was interrupted. */
  state: z.enum(['mounted', 'unmounted', 'incomplete']),
  /** The UUID of the XFS file system, or the NFS export. */
  source: HostTextSchema,
  /** The IDs of the disks that are present. */
  disks: z.array(DiskIdSchema).max(16),
  mirror: MirrorSchema.nullable(),
});
export type HostMount = z.infer<typeof HostMountSchema>;

export const HostDisksSchema = z.object({
  disks: z.array(DiskSchema).max(MAX_DISKS),
  mounts: z.array(HostMountSchema).max(MAX_HOST_POOLS),
  /** Absent if the root file system is not on a redundant md array. */
  systemMirror: SystemMirrorSchema.optional(),
  /** The arrays that belong to neither the system mirror nor `mounts`. Absent if there are none. */
  otherArrays: z.array(OtherArraySchema).max(MAX_ARRAYS).optional(),
  /** The Debian packages that are missing for SMART, local pools, mirrors or NFS. */
  missingPackages: z.array(z.string().max(32)).max(8),
});
export type HostDisks = z.infer<typeof HostDisksSchema>;

/** The part of a host's report about disks. It omits values that change often, because each change is an etcd write. */
export const DisksReportSchema = z.object({
  /** Why the disks could not be read, in which case both lists are empty. */
  problem: HostTextSchema.nullable(),
  disks: z
    .array(
      DiskSchema.pick({ id: true, path: true, model: true }).extend({
        smart: SmartSchema.omit({ temperatureCelsius: true, powerOnHours: true }),
      }),
    )
    .max(MAX_DISKS),
  mounts: z
    .array(HostMountSchema.extend({ mirror: MirrorSchema.omit({ syncPercent: true }).nullable() }))
    .max(MAX_HOST_POOLS),
  systemMirror: SystemMirrorSchema.omit({ syncPercent: true }).optional(),
  otherArrays: HostDisksSchema.shape.otherArrays,
});
export type DisksReport = z.infer<typeof DisksReportSchema>;

/** Lists the mirrors in a host's report. `pool` is null for the system mirror. */
export const listMirrors = ({ systemMirror, mounts }: DisksReport) => [
  ...(systemMirror ? [{ ...systemMirror, pool: null }] : []),
  ...mounts.flatMap(({ pool, state, mirror }) =>
    mirror === null || state === 'incomplete' ? [] : [{ ...mirror, pool, isReplaceable: true }],
  ),
];

/** Lists the mirrors, and the other arrays in use, that have lost a disk. Only the latter have an `array`. */
export const listDegradedMirrors = (report: DisksReport) => {
  const others = (report.otherArrays ?? []).flatMap(({ name, state, isInUse }) =>
    isInUse ? [{ pool: null, array: name, state, isReplaceable: false }] : [],
  );
  const mirrors = listMirrors(report).map(({ members, ...mirror }) => ({ ...mirror, array: undefined }));
  return [...mirrors, ...others].filter(({ state }) => ['degraded', 'rebuilding', 'inactive'].includes(state));
};

/** Returns the state of a mirror for people, such as "rebuilding (40%)". */
export const describeMirror = ({ state, syncPercent }: Mirror): string =>
  syncPercent === null ? state : `${state} (${syncPercent}%)`;

/** Lists the disks of a mirror for people, such as "S1 (active), S2 (failed)". */
export const describeMembers = ({ members }: Pick<Mirror, 'members'>): string =>
  members.map(({ id, state }) => `${id} (${state})`).join(', ');

/** Returns the state of a mount for people, such as "mounted, mirror rebuilding (40%)". */
export const describeMount = ({ state, mirror }: HostMount): string => {
  const mountState = { mounted: 'mounted', unmounted: 'not mounted', incomplete: 'creation was interrupted' }[state];
  return mirror === null ? mountState : `${mountState}, mirror ${describeMirror(mirror)}`;
};

const PoolInputSchema = z.strictObject({ pool: ComputeNameSchema });
const DoneSchema = z.object({});
const PresenceSchema = z.object({ wasPresent: z.boolean() });
const TIMEOUT_MS = 180_000;

export const diskCalls = {
  listDisks: hostCall(z.strictObject(RESERVED_FIELD), HostDisksSchema, 60_000),
  /** Erases the disks, and mounts a new XFS file system. A repeated call only mounts it. */
  createDiskPool: hostCall(
    PoolInputSchema.extend({ disks: DiskSelectionsSchema, ...RESERVED_FIELD }),
    DoneSchema,
    TIMEOUT_MS,
  ),
  /** Erases a disk and adds it to a mirror. A system disk also gets a boot loader, which takes more time. */
  replaceMirrorDisk: hostCall(ReplaceRequestSchema.extend(RESERVED_FIELD), DoneSchema, 2 * TIMEOUT_MS),
  /** Stops the idle volume groups and arrays on the disks, and removes all signatures. Blank disks are skipped. */
  wipeDisks: hostCall(WipeRequestSchema.extend(RESERVED_FIELD), DoneSchema, TIMEOUT_MS),
  /** Unmounts the file system with this UUID, and erases its disks. With `dryRun`, only the checks run. */
  deleteDiskPool: hostCall(
    PoolInputSchema.extend({ uuid: z.uuid(), eraseFiles: z.boolean(), dryRun: z.boolean() }),
    PresenceSchema,
    TIMEOUT_MS,
  ),
  /** `isNew` is false if the host already had a mount unit for the export. */
  mountNfs: hostCall(PoolInputSchema.extend({ source: NfsSourceSchema }), z.object({ isNew: z.boolean() }), TIMEOUT_MS),
  unmountNfs: hostCall(PoolInputSchema, PresenceSchema, TIMEOUT_MS),
};
export type DiskCallInput<Name extends keyof typeof diskCalls> = z.output<(typeof diskCalls)[Name]['input']>;
