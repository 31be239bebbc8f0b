/**
 * The calls that a replica makes to a node's agent to manage the restic repositories that store VM backups. Their
 * inputs contain secrets, so they must never be logged or stored in a job.
 *
 * Every call can throw `REPOSITORY_UNUSABLE`, `REPOSITORY_FULL`, `POOL_UNUSABLE` and the object store's errors. Calls
 * with a password can also throw `REPOSITORY_MISSING`, `REPOSITORY_PASSWORD_INVALID`, `REPOSITORY_LOCKED` and
 * `REPOSITORY_CORRUPT`. Calls that run restic throw `RESTIC_MISSING` or `RESTIC_FAILED`.
 */

import * as z from 'zod';
import { LockSettingsSchema } from '../cluster-backups/snapshots/object-lock';
import { type AppError, isAppError } from '../errors/app-error';
import { ChannelIdSchema } from '../nodes/channel-calls';
import { nodeCall, nodeStream } from '../nodes/link';
import { PoolLocationSchema } from '../vms/vm';

/** The maximum number of snapshots or side files in one call or response. */
export const REPOSITORY_PAGE_SIZE = 1_000;

/** The ID of a repository, a snapshot or a tree. */
export const ResticIdSchema = z.string().regex(/^[0-9a-f]{64}$/);
const FileNameSchema = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$/);
export const SideFileSchema = z.object({ name: FileNameSchema, text: z.string().max(512 * 1_024) });
const EmptySchema = z.object({});

/** The repository is `POOL/restic/NAME`, in a directory pool of the node that receives the call. */
const PoolDestinationSchema = z.object({ kind: z.literal('pool'), pool: PoolLocationSchema, name: FileNameSchema });

export const S3DestinationSchema = z.object({
  kind: z.literal('s3'),
  endpoint: z.string(),
  bucket: z.string(),
  region: z.string(),
  /** The key prefix of the repository, without a slash at either end. */
  prefix: z.string().min(1),
  accessKeyId: z.string(),
  secretAccessKey: z.string(),
  pathStyle: z.boolean(),
  caPem: z.string().nullable(),
  /** Decides on the S3 Object Lock of new files. */
  lock: LockSettingsSchema.optional(),
  /** The upload limit of one call. 0 means no limit. */
  bytesPerSecond: z.number().nonnegative(),
});
export type S3Destination = z.infer<typeof S3DestinationSchema>;

/** Returns the encryption context of the password of a project's repository. */
export const repositoryPasswordContext = (project: string): string => `vm-backup-password/${project}`;

/** Returns the encryption context of the bucket settings that a repository's record retains for instant restores. */
export const retainedBucketContext = (repositoryId: string): string => `vm-backup-bucket/${repositoryId}`;

/** Another node serves the repository through a channel. `location` describes the repository in messages. */
const NodeDestinationSchema = z.object({
  kind: z.literal('node'),
  channel: ChannelIdSchema,
  location: z.string().max(300),
});

/** Where a repository is stored, as seen from the node that receives the call. */
export const RepositoryDestinationSchema = z.discriminatedUnion('kind', [
  PoolDestinationSchema,
  NodeDestinationSchema,
  S3DestinationSchema,
]);
export type RepositoryDestination = z.infer<typeof RepositoryDestinationSchema>;

/** A password must be random, with 256 bits of entropy. */
const PasswordSchema = z.string().regex(/^[!-~]{32,256}$/);

/** Everything that a node needs to use a repository. */
export const RepositoryAccessSchema = z.object({
  destination: RepositoryDestinationSchema,
  password: PasswordSchema,
});
export type RepositoryAccess = z.infer<typeof RepositoryAccessSchema>;

/**
 * What a node gets to write or read one backup. An untrusted node gets no password, but a channel for the stream
 * `repository.relay`.
 */
export const BackupAccessSchema = z.union([
  RepositoryAccessSchema,
  z.object({ destination: NodeDestinationSchema, password: z.null() }),
]);
export type BackupAccess = z.infer<typeof BackupAccessSchema>;

const SnapshotReferenceSchema = z.object({ snapshotId: ResticIdSchema, treeId: ResticIdSchema });

/** The only thing that an untrusted node can do with a repository. A replica decides it. */
const RelayTaskSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('read'),
    snapshot: SnapshotReferenceSchema,
    /** A verification skips the data that the snapshot shares with this one. */
    verified: SnapshotReferenceSchema.optional(),
  }),
  z.object({
    kind: z.literal('write'),
    /** The VM's own snapshots, from which the new snapshot may take unchanged data. */
    parentIds: z.array(ResticIdSchema).max(REPOSITORY_PAGE_SIZE),
    /** Limits the memory that the node can make the trusted host use for the chunk lists of a disk. */
    maxFileBytes: z.number(),
    metadata: z.object({ hostname: z.string(), tags: z.array(z.string()), timeMs: z.number(), readData: z.boolean() }),
  }),
]);
export type RelayTask = z.infer<typeof RelayTaskSchema>;

const ResticSnapshotSchema = z.object({
  id: ResticIdSchema,
  /** The hash of the root directory, which covers the names and content of all files. A copy keeps this ID. */
  treeId: ResticIdSchema,
  timeMs: z.number(),
  hostname: z.string(),
  tags: z.array(z.string()),
});
export type ResticSnapshot = z.infer<typeof ResticSnapshotSchema>;

const AccessInputSchema = z.object({ repository: RepositoryAccessSchema });
const DestinationInputSchema = z.object({ destination: RepositoryDestinationSchema });
export const PackIdsSchema = z.array(ResticIdSchema).max(REPOSITORY_PAGE_SIZE);
const SnapshotIdsSchema = z.array(ResticIdSchema).max(REPOSITORY_PAGE_SIZE);

/** The packs of a repository are read in groups. The group of a pack is the first byte of its ID. */
export const PACK_GROUP_COUNT = 256;
const GroupCountSchema = z.number().int().min(1).max(PACK_GROUP_COUNT);

const SurveyedSnapshotSchema = z.object({
  snapshotId: ResticIdSchema,
  treeId: ResticIdSchema,
  /** The files to read completely. For all other files, the node verifies only that their data exists. */
  readFiles: z.array(z.object({ name: z.string(), sizeBytes: z.number() })),
});
export type SurveyedSnapshot = z.infer<typeof SurveyedSnapshotSchema>;
const SnapshotLossSchema = z.object({
  snapshotId: ResticIdSchema,
  reason: z.enum(['missing-data', 'missing-snapshot', 'unreadable-data']),
});
export type SnapshotLoss = z.infer<typeof SnapshotLossSchema>;

const GrantIdSchema = z.object({ id: z.string().regex(/^[0-9a-f]{32}$/) });

/** Returns true if a reader's error shows that the backup's data or its snapshot is lost, and not an outage. */
export const isDataLoss = (error: unknown): error is AppError =>
  isAppError(error) &&
  (error.code === 'REPOSITORY_CORRUPT' || (error.code === 'NOT_FOUND' && 'snapshotId' in error.data));

export const repositoryStreams = {
  /**
   * Permits connections to a repository for as long as this stream is open. The client can read and lock the
   * repository, and with `append` also add snapshots. It cannot change or remove anything but its own locks, and has no
   * access to side files. `admin` allows everything. Only trusted hosts get a grant.
   */
  grant: nodeStream(
    'repository.grant',
    GrantIdSchema.extend({
      destination: z.discriminatedUnion('kind', [PoolDestinationSchema, S3DestinationSchema]),
      permission: z.enum(['read', 'append', 'admin']),
    }),
  ),
  /** One HTTP connection with restic's REST protocol, under an open grant. */
  rest: nodeStream('repository.rest', GrantIdSchema),
  /**
   * One connection of an untrusted node, for which this host reads or writes one snapshot. Only the content of that
   * snapshot's files passes through the stream. All connections of a task have the same `id`.
   */
  relay: nodeStream(
    'repository.relay',
    GrantIdSchema.extend({ repository: RepositoryAccessSchema, task: RelayTaskSchema }),
  ),
};

export const repositoryCalls = {
  /**
   * Verifies that the password is correct and that the destination is writable. No other call creates a repository.
   * Set `create` only for the first use of a destination, so that a deleted repository causes `REPOSITORY_MISSING`
   * later. A new master key is derived from the password and `keySalt`.
   */
  init: nodeCall(
    'repository.init',
    AccessInputSchema.extend({ create: z.boolean(), keySalt: z.string().max(64).optional() }),
    z.object({ wasCreated: z.boolean() }),
  ),
  /** Reports whether the password opens the repository, instead of throwing `REPOSITORY_PASSWORD_INVALID`. */
  testPassword: nodeCall('repository.testPassword', AccessInputSchema, z.object({ isValid: z.boolean() })),
  /** Makes a further password open the repository. */
  addPassword: nodeCall('repository.addPassword', AccessInputSchema.extend({ password: PasswordSchema }), EmptySchema),
  /** Removes all passwords but the given one, with an exclusive lock. */
  removeOtherPasswords: nodeCall('repository.removeOtherPasswords', AccessInputSchema, EmptySchema),
  /** Removes the stale locks that a node may not remove, and returns when no exclusive lock is left. */
  removeStaleLocks: nodeCall('repository.removeStaleLocks', AccessInputSchema, EmptySchema),
  /** Lists the names in the directory or folder that contains a repository. The repository does not have to exist. */
  listSiblings: nodeCall(
    'repository.listSiblings',
    z.object({ destination: z.discriminatedUnion('kind', [PoolDestinationSchema, S3DestinationSchema]) }),
    z.object({ names: z.array(z.string().max(1_024)).max(10_000) }),
  ),
  /** Lists snapshots in the order of their IDs. `next` is `after` for the next page, or null on the last page. */
  snapshots: nodeCall(
    'repository.snapshots',
    AccessInputSchema.extend({ after: ResticIdSchema.optional() }),
    z.object({ snapshots: z.array(ResticSnapshotSchema).max(REPOSITORY_PAGE_SIZE), next: ResticIdSchema.nullable() }),
  ),
  /** Removes snapshots, but not their data. Missing snapshots are ignored. Backups can run at the same time. */
  forget: nodeCall('repository.forget', AccessInputSchema.extend({ snapshotIds: SnapshotIdsSchema }), EmptySchema),
  /** Removes the data that no snapshot uses. Throws `REPOSITORY_LOCKED` while a backup or a restore is running. */
  prune: nodeCall(
    'repository.prune',
    AccessInputSchema.extend({
      /** restic refuses to prune next to corrupt snapshots. With any, only completely unused packs are removed. */
      corruptSnapshotIds: z.array(ResticIdSchema).optional(),
    }),
    z.object({ freedBytes: z.number(), sizeBytes: z.number() }),
  ),
  /** Runs `restic check` with an exclusive lock. Corruption is not an error: the response has `isIntact: false`. */
  check: nodeCall(
    'repository.check',
    AccessInputSchema.extend({ readData: z.boolean(), ignoredSnapshotIds: z.array(ResticIdSchema).optional() }),
    z.object({ isIntact: z.boolean(), output: z.string().max(4_000) }),
  ),
  /**
   * Removes missing and corrupt packs and index files from the index, and adds the intact packs that it lacks. Backups
   * can run at the same time. The node reads the packs in `packIds`, and keeps those that are intact.
   */
  repairIndex: nodeCall(
    'repository.repairIndex',
    AccessInputSchema.extend({ packIds: PackIdsSchema }),
    z.object({ droppedPacks: z.number(), corruptIndexFiles: z.number(), addedPacks: z.number() }),
  ),
  /**
   * Compares the packs of consecutive groups with their hashes, without a lock. The call ends early after the group in
   * which it reaches `maxBytes`, and responds with the number of groups that it has read.
   */
  readPacks: nodeCall(
    'repository.readPacks',
    AccessInputSchema.extend({ firstGroup: z.uint32(), groupCount: GroupCountSchema, maxBytes: z.number() }),
    z.object({ groupCount: GroupCountSchema, readBytes: z.number(), corruptPackIds: PackIdsSchema }),
  ),
  /**
   * Finds the snapshots that cannot be restored, and changes nothing. The packs in `corruptPackIds` count as lost.
   * `hasFaults` means that the index needs `repairIndex`, with `suspectPackIds`.
   */
  survey: nodeCall(
    'repository.survey',
    AccessInputSchema.extend({
      snapshots: z.array(SurveyedSnapshotSchema).max(REPOSITORY_PAGE_SIZE),
      corruptPackIds: PackIdsSchema,
    }),
    z.object({
      losses: z.array(SnapshotLossSchema).max(REPOSITORY_PAGE_SIZE),
      hasFaults: z.boolean(),
      suspectPackIds: PackIdsSchema,
    }),
  ),
  /**
   * Copies a snapshot to another existing repository, and returns the copy. Side files are not copied. With `readData`,
   * the target's packs are verified first.
   */
  copy: nodeCall(
    'repository.copy',
    z.object({
      from: RepositoryAccessSchema,
      to: RepositoryAccessSchema,
      snapshotId: ResticIdSchema,
      readData: z.boolean().optional(),
    }),
    ResticSnapshotSchema,
  ),
  /**
   * Creates or replaces a side file. Side files are stored unencrypted in the subdirectory `quorate` of an existing
   * repository, which restic ignores.
   */
  writeSideFile: nodeCall('repository.writeSideFile', DestinationInputSchema.extend(SideFileSchema.shape), EmptySchema),
  /** Reads one page of the side files whose names start with `prefix`. A missing repository has no side files. */
  readSideFiles: nodeCall(
    'repository.readSideFiles',
    DestinationInputSchema.extend({ prefix: z.string().max(200), after: FileNameSchema.optional() }),
    z.object({
      files: z.array(SideFileSchema).max(REPOSITORY_PAGE_SIZE),
      next: FileNameSchema.nullable(),
    }),
  ),
  /** Returns the size of all packs, which includes the data of interrupted backups. */
  measure: nodeCall('repository.measure', DestinationInputSchema, z.object({ sizeBytes: z.number().int().min(0) })),
  /** Removes side files. Missing files are ignored. */
  removeSideFiles: nodeCall(
    'repository.removeSideFiles',
    DestinationInputSchema.extend({ names: z.array(FileNameSchema).max(REPOSITORY_PAGE_SIZE) }),
    EmptySchema,
  ),
};
