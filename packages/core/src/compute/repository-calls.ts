/**
 * The calls that a replica makes to a node's agent to manage the restic repositories that store VM backups. Their
 * inputs contain secrets, so they must never be logged or stored in a job.
 *
 * Every call can throw `REPOSITORY_UNUSABLE`, `REPOSITORY_FULL`, `POOL_UNUSABLE` and the object store's errors. Calls
 * with a password can also throw `REPOSITORY_MISSING`, `REPOSITORY_PASSWORD_INVALID`, `REPOSITORY_LOCKED` and
 * `REPOSITORY_CORRUPT`. Calls that run restic throw `RESTIC_MISSING` or `RESTIC_FAILED`.
 */

import { z } from 'zod';
import { ChannelIdSchema } from './channel-calls';
import { nodeCall, nodeStream } from './link';
import { PoolLocationSchema } from './vm';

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
  /** The upload limit of one call. 0 means no limit. */
  bytesPerSecond: z.number().nonnegative(),
});

/** Where a repository is stored, as seen from the node that receives the call. */
export const RepositoryDestinationSchema = z.discriminatedUnion('kind', [
  PoolDestinationSchema,
  /** Another node serves the repository through a channel. `location` describes the repository in messages. */
  z.object({ kind: z.literal('node'), channel: ChannelIdSchema, location: z.string().max(300) }),
  S3DestinationSchema,
]);
export type RepositoryDestination = z.infer<typeof RepositoryDestinationSchema>;

/** Everything that a node needs to use a repository. The password must be random, with 256 bits of entropy. */
export const RepositoryAccessSchema = z.object({
  destination: RepositoryDestinationSchema,
  password: z.string().regex(/^[!-~]{32,256}$/),
});
export type RepositoryAccess = z.infer<typeof RepositoryAccessSchema>;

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

export const repositoryStreams = {
  /**
   * One HTTP connection with restic's REST protocol. The client can read and lock the repository, and with `append`
   * also add snapshots. It cannot change or remove data, and has no access to side files.
   */
  rest: nodeStream(
    'repository.rest',
    z.object({ destination: PoolDestinationSchema, permission: z.enum(['read', 'append']) }),
  ),
};

export const repositoryCalls = {
  /**
   * Verifies that restic is installed, that the password is correct and that the destination is writable. No other
   * call creates a repository. Set `create` only for the first use of a destination, so that a deleted repository
   * causes `REPOSITORY_MISSING` later.
   */
  init: nodeCall(
    'repository.init',
    AccessInputSchema.extend({ create: z.boolean() }),
    z.object({ wasCreated: z.boolean() }),
  ),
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
  prune: nodeCall('repository.prune', AccessInputSchema, z.object({ freedBytes: z.number(), sizeBytes: z.number() })),
  /** Runs `restic check` with an exclusive lock. Corruption is not an error: the response has `isIntact: false`. */
  check: nodeCall(
    'repository.check',
    AccessInputSchema.extend({ readData: z.boolean() }),
    z.object({ isIntact: z.boolean(), output: z.string().max(4_000) }),
  ),
  /**
   * Removes missing and corrupt packs from the index, with an exclusive lock. `packIds` comes from the data of the
   * `REPOSITORY_CORRUPT` error of a backup or a copy. The node verifies each pack again.
   */
  dropCorruptPacks: nodeCall(
    'repository.dropCorruptPacks',
    AccessInputSchema.extend({ packIds: PackIdsSchema }),
    z.object({ droppedPacks: z.number() }),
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
