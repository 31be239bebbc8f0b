/**
 * The calls that a replica makes to a node's agent to create, restore and verify VM backups. A backup is one snapshot in
 * a restic repository. An input with a `repository` contains secrets, and its call can throw the errors that
 * `repository-calls.ts` lists.
 */

import * as z from 'zod';
import { nodeCall } from '../nodes/link';
import { GuestDiskSchema, MAX_DISKS, SlottedDiskSchema, VmIdSchema, VmSpecSchema, VolumeSchema } from '../vms/vm';
import { VM_SETTING_FIELDS } from '../vms/vm-settings';
import { BackupAccessSchema, PackIdsSchema, ResticIdSchema } from './repository-calls';

/** The maximum number of characters of console output that a boot test returns. */
export const MAX_BOOT_TEST_OUTPUT_CHARS = 1_000;

/** The names of the files in a backup, other than the disks. Each `.raw` file is the content of one volume. */
export const BACKUP_FILES = {
  manifest: 'vm.json',
  seed: 'seed.raw',
  firmwareVars: 'efivars.raw',
  tpmState: 'tpm.raw',
} as const;

/** Returns the name of the file in a backup that holds the disk in a slot. */
export const backupDiskFile = (slot: number): string => `disk${slot}.raw`;

const MAX_BACKUP_VOLUMES = MAX_DISKS + 3;
const ByteCountSchema = z.number().int().nonnegative();

/** A file in a backup that holds a volume. `sizeBytes` is the volume's virtual size. */
export const BackupFileSchema = z.object({
  name: z.string().regex(/^[a-z0-9]{1,16}\.raw$/),
  sizeBytes: z.number().int().positive(),
});
export type BackupFile = z.infer<typeof BackupFileSchema>;
const BackupFilesSchema = z.array(BackupFileSchema).max(MAX_BACKUP_VOLUMES);

/** `inconclusive` means that the data is intact, but that the boot test could not tell whether the guest boots. */
export const VerificationOutcomeSchema = z.enum(['passed', 'failed', 'inconclusive']);
export type VerificationOutcome = z.infer<typeof VerificationOutcomeSchema>;

const SnapshotInputSchema = z.object({
  repository: BackupAccessSchema,
  snapshotId: ResticIdSchema,
  /** The signed hash of the content. A snapshot with another hash counts as corrupt. */
  treeId: ResticIdSchema.optional(),
});
const TestVmSchema = VmSpecSchema.pick({ cpus: true, memoryBytes: true }).extend({
  settings: z.object(VM_SETTING_FIELDS).optional(),
});

const RestoreTargetSchema = z.object({ id: VmIdSchema, restoreId: z.string().max(256) });

export const backupCalls = {
  /**
   * Copies the attached disks and the firmware volumes of a VM that may be running, as of one instant, to new volumes
   * in the same pools. Does nothing if all of those volumes exist. Throws `CONFLICT` if the VM has other disks.
   */
  clone: nodeCall(
    'backup.clone',
    z.object({
      id: VmIdSchema,
      to: VmSpecSchema.pick({ disks: true, firmwareVars: true, tpmState: true }),
    }),
    /** `wasFrozen` is null if an earlier call has created the volumes. */
    z.object({ wasFrozen: z.boolean().nullable() }),
  ),
  /**
   * Stores the attached disks of a running or stopped VM as of one instant, together with its seed and firmware state.
   * The node reads only the changed blocks if it has tracked them since an earlier snapshot that is still in the
   * repository. Throws `CONFLICT` if `slots` is outdated, `POOL_FULL` or `QEMU_FAILED`.
   */
  create: nodeCall(
    'backup.create',
    z.object({
      id: VmIdSchema,
      repository: BackupAccessSchema,
      /** The slots of the attached disks that the manifest describes. */
      slots: z.array(SlottedDiskSchema.shape.slot).max(MAX_DISKS),
      /** Those of `slots` whose disks are neither read nor stored. */
      excludedSlots: z.array(SlottedDiskSchema.shape.slot).max(MAX_DISKS).optional(),
      /** The content of the file `vm.json`. The node does not interpret it. */
      manifest: z.string().max(256 * 1_024),
      /** The time and the tags of the restic snapshot. Its host name is the VM's name. */
      timeMs: z.number(),
      tags: z.array(z.string().max(256)).max(16),
      /** Reads all data, even if the changed blocks are known. */
      isFull: z.boolean().default(false),
      /** Verifies the content of every pack that the backup uses, and not only its size. */
      readData: z.boolean().optional(),
    }),
    z.object({
      snapshotId: ResticIdSchema,
      treeId: ResticIdSchema,
      files: BackupFilesSchema,
      wasRunning: z.boolean(),
      /** True if the guest agent froze the file systems. */
      wasFrozen: z.boolean(),
      /** True if only the changed blocks were read from every disk. */
      isIncremental: z.boolean(),
      readBytes: ByteCountSchema,
      /** The bytes that were added to the repository, after deduplication and compression. */
      storedBytes: ByteCountSchema,
    }),
  ),
  /**
   * Restores files of a backup to new standalone volumes. A volume appears only when it is complete, and an existing
   * volume is kept, so the call can be retried. After a failure, the caller removes the volumes. Throws `POOL_FULL`.
   */
  restore: nodeCall(
    'backup.restore',
    SnapshotInputSchema.extend({
      files: z.array(BackupFileSchema.extend({ volume: VolumeSchema })).max(MAX_BACKUP_VOLUMES),
    }),
    z.object({}),
  ),
  /** Like `restore`, but creates disks that have no data yet and the backup as their backing file. */
  prepareRestore: nodeCall(
    'backup.prepare-restore',
    SnapshotInputSchema.extend({ files: z.array(BackupFileSchema.extend({ volume: VolumeSchema })).max(MAX_DISKS) }),
    z.object({}),
  ),
  /**
   * Waits until the node has the VM with this instant restore, and no `copyRestore` call is running for it. `problem` is
   * the reason why the caller's last attempt failed, which the node shows in the VM's status.
   */
  awaitRestore: nodeCall(
    'backup.await-restore',
    RestoreTargetSchema.extend({ problem: z.string().nullable() }),
    z.object({ isComplete: z.boolean() }),
  ),
  /**
   * Serves the backup to the VM and copies its disks, until they are complete. Throws `VM_BUSY` if another call is
   * running, or the error of the repository. The guest's reads then wait for the next call.
   */
  copyRestore: nodeCall('backup.copy-restore', SnapshotInputSchema.extend(RestoreTargetSchema.shape), z.object({})),
  /**
   * Reads the data of a backup back, and boots a VM without a network from the repository. The guest's writes take
   * space in the pool `pool`, which is the node's local pool. A bad backup is not an error: the outcome is `failed`.
   * Throws `POOL_FULL`, or `NODE_UNSCHEDULABLE` if memory is short.
   */
  verify: nodeCall(
    'backup.verify',
    SnapshotInputSchema.extend(TestVmSchema.shape).extend({
      pool: VolumeSchema.shape.pool,
      /** A verified snapshot in the same repository. The data that both snapshots share is not read again. */
      verified: z.object({ snapshotId: ResticIdSchema, treeId: ResticIdSchema }).optional(),
      /** The disks that the backup excludes. The guest gets empty disks in their place, as after a restore. */
      emptyDisks: z
        .array(SlottedDiskSchema.omit({ volume: true, image: true, limits: true }))
        .max(MAX_DISKS)
        .optional(),
      /** The call throws `QUOTA_EXCEEDED` if the guest's writes take more space than this. */
      maxBytes: z.number().int().min(0).optional(),
      files: BackupFilesSchema,
      disks: z.array(GuestDiskSchema).max(MAX_DISKS),
    }),
    z.object({
      outcome: VerificationOutcomeSchema,
      message: z.string().max(1_000),
      /** True if the verification failed because the repository could not provide the data. */
      isRepositoryCorrupt: z.boolean().optional(),
      /** The packs that are missing or corrupt, if they are known. */
      packIds: PackIdsSchema.optional(),
      consoleText: z.string().max(MAX_BOOT_TEST_OUTPUT_CHARS),
    }),
  ),
  /** Runs the same boot test on the volumes of a VM that has no process, and does not change them. */
  bootTest: nodeCall(
    'backup.boot-test',
    z.object({ spec: VmSpecSchema, maxBytes: z.number().int().min(0).optional() }),
    z.object({
      outcome: VerificationOutcomeSchema,
      message: z.string().max(1_000),
      consoleText: z.string().max(MAX_BOOT_TEST_OUTPUT_CHARS),
    }),
  ),
};
