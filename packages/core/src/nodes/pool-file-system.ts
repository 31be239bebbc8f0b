/**
 * Describes how a node has mounted a directory pool, and decides whether that mount is safe for VM disks and for high
 * availability. Nodes and replicas apply the same rules. See nfs(5) for the mount options.
 */
import * as z from 'zod';
import { AppError } from '../errors/app-error';

export const PoolFileSystemSchema = z.object({
  /** The kernel's name for the file system, such as `ext4` or `nfs4`. */
  type: z.string().max(64),
  /** The negotiated version, such as `3` or `4.2`. Null if the file system is not NFS. */
  nfsVersion: z.string().max(16).nullable(),
  /** The NFS mount options that can lose writes or hide file locks from other nodes, such as `soft`. */
  unsafeOptions: z.array(z.string().max(32)).max(8),
  /** True if the kernel parameter `nfs.recover_lost_locks` applies to this mount. */
  recoversLostLocks: z.boolean(),
});
export type PoolFileSystem = z.infer<typeof PoolFileSystemSchema>;

export const MAX_DISK_IO_FAILURE_LENGTH = 300;
/** Why a faster way to access disks is not used, as a clause that follows "because". Null if it is used. */
export const DiskIoFailureSchema = z.string().max(MAX_DISK_IO_FAILURE_LENGTH).nullable();

/** How a VM that starts now accesses its disks in a directory pool. */
export const PoolDiskIoSchema = z.object({
  mode: z
    .enum(['io_uring', 'direct', 'cached'])
    .describe("`io_uring` is direct I/O with io_uring. `cached` uses the host's page cache."),
  reason: DiskIoFailureSchema.describe('Why the mode is not `io_uring`.'),
});
export type PoolDiskIo = z.infer<typeof PoolDiskIoSchema>;

const DISK_IO_LABELS = {
  io_uring: 'direct I/O with io_uring',
  direct: 'direct I/O without io_uring',
  cached: "I/O through the host's page cache",
} satisfies Record<PoolDiskIo['mode'], string>;

/** Describes the mode and its reason, such as "direct I/O without io_uring, because ...". */
export const formatDiskIo = ({ mode, reason }: PoolDiskIo): string =>
  reason === null ? DISK_IO_LABELS[mode] : `${DISK_IO_LABELS[mode]}, because ${reason}`;

/** The options that the guide recommends and the NFS drill tests. */
export const NFS_MOUNT_OPTIONS = 'vers=4.2,hard';
/** No account has this ID. The default for squashed requests is `nobody`, which unrelated services also use. */
export const NFS_OWNER_ID = 2_000_000_000;
export const NFS_EXPORT_OPTIONS = `rw,sync,no_subtree_check,root_squash,anonuid=${NFS_OWNER_ID},anongid=${NFS_OWNER_ID}`;

/** With these versions, a write belongs to the client's lock, and fails after the server has revoked that lock. */
const FENCING_NFS_VERSIONS = ['4.1', '4.2'];

/** Returns a name for people, such as "ext4", "NFS 4.2" or "NFS 3, no high availability". */
export const formatFileSystem = (fileSystem: PoolFileSystem): string => {
  const name = fileSystem.nfsVersion === null ? fileSystem.type : `NFS ${fileSystem.nfsVersion}`;
  return findHaProblem(fileSystem) === null ? name : `${name}, no high availability`;
};

/** Returns why no VM should use this mount, as a clause for a message. Returns null if the mount is safe. */
export const findMountProblem = ({ unsafeOptions }: PoolFileSystem): string | null => {
  const [option] = unsafeOptions;
  if (option === undefined) return null;
  return option.startsWith('soft')
    ? `the NFS mount option "${option}" can corrupt disks when a request times out`
    : `the NFS mount option "${option}" hides the locks of disks from other hosts`;
};

/** Like `findMountProblem`, but also rejects NFS mounts on which a fenced node's queued writes can reach a disk. */
export const findHaProblem = (fileSystem: PoolFileSystem): string | null => {
  const { nfsVersion, recoversLostLocks } = fileSystem;
  if (nfsVersion === null) return null;
  if (!FENCING_NFS_VERSIONS.includes(nfsVersion))
    return `NFS ${nfsVersion} may accept a failed host's delayed writes after a failover`;
  if (recoversLostLocks) return 'the kernel parameter nfs.recover_lost_locks lets a failed host write after a failover';
  return findMountProblem(fileSystem);
};

/** Returns true if the storage is known to reject a node's writes after another node has taken over the disk. */
export const rejectsFencedWrites = (fileSystem: PoolFileSystem): boolean =>
  fileSystem.nfsVersion !== null && findHaProblem(fileSystem) === null;

/** Builds the `POOL_UNSAFE_FOR_HA` error for a result of `findHaProblem`. */
export const unsafeForHaError = (pool: string, problem: string): AppError =>
  new AppError('POOL_UNSAFE_FOR_HA', {
    message: `storage pool ${pool} does not support high availability: ${problem}`,
  });
