/**
 * The messages with which a replica reads the files in a VM backup through a node. Except for `session`, they throw
 * `FILE_RESTORE_ENDED`, `NOT_FOUND`, `FILE_SYSTEM_UNREADABLE`, `VOLUME_ENCRYPTED` and the errors of the repository.
 */
import * as z from 'zod';
import { nodeCall, nodeStream } from '../nodes/link';
import { MAX_DISKS, SectorFormatSchema } from '../vms/vm';
import { BackupFileSchema } from './backup-calls';
import { GuestListingSchema, GuestPageSchema, GuestPathSchema } from './guest-files';
import { BackupAccessSchema, ResticIdSchema } from './repository-calls';

const session = z.uuid();

export const fileRestoreCalls = {
  /**
   * Starts a helper VM with the backup's disks. The stream opens when the VM is ready, carries no data, and lasts as
   * long as the session. Throws `QUOTA_EXCEEDED` at `maxProjectSessions`, `NODE_UNSCHEDULABLE` if the node has no
   * capacity, `POOL_FULL`, `LIBGUESTFS_MISSING` or `QEMU_FAILED`.
   */
  session: nodeStream(
    'backup.files.session',
    z.object({
      session,
      project: z.string().max(64),
      maxProjectSessions: z.number().int().min(0),
      repository: BackupAccessSchema,
      snapshotId: ResticIdSchema,
      treeId: ResticIdSchema.optional(),
      disks: z.array(BackupFileSchema.extend({ sectorFormat: SectorFormatSchema.optional() })).max(MAX_DISKS),
    }),
  ),
  list: nodeCall('backup.files.list', GuestPageSchema.extend({ session }), GuestListingSchema),
  /** Streams the content of a regular file, or a directory as a tar archive. */
  read: nodeStream('backup.files.read', z.object({ session, path: GuestPathSchema })),
};
