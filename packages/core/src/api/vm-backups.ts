/** Backups of machines: all disks of one instant, which need neither the machine nor its image to come back. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ComputeNameSchema } from '../compute/vm';
import { JobIdSchema } from './jobs';
import { NicWishSchema } from './vms';

/** The kind of job that takes one. A schedule of this kind, with `TakeVmBackupInputSchema` as its payload, takes them regularly. */
export const VM_BACKUP_KIND = 'vm.backup';

/** The id of the job that took it. */
export const VmBackupIdSchema = JobIdSchema;

/** The result of a boot test. It does not show that the guest's applications work, but `consoleText` helps to assess that. */
const VerificationSchema = z.object({
  at: z.string(),
  passed: z.boolean(),
  /** What the test observed, or why it failed. */
  message: z.string(),
  consoleText: z.string().describe('The last console output of the boot test. Empty for users with the viewer role.'),
});

export const VmBackupSchema = z.object({
  id: z.string(),
  /** The name that the machine had; it may be gone. */
  vm: z.string(),
  takenAt: z.string(),
  takenBy: z.string(),
  /** Then its disks are as after a power cut. */
  wasRunning: z.boolean(),
  /** Where it lies: in a pool of a node, or in the object store of the snapshots. */
  place: z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('node'), node: z.string(), pool: z.string() }),
    z.object({ kind: z.literal('object-store'), isEncrypted: z.boolean() }),
  ]),
  /** False if a scan found the backup and its manifest has no valid signature of this cluster. It can then be forged. */
  isAuthenticated: z.boolean().default(true),
  sizeBytes: z.number(),
  cpus: z.number().int(),
  memoryBytes: z.number(),
  disks: z.array(z.object({ sizeBytes: z.number(), virtualBytes: z.number(), sha256: z.string() })),
  /** Null: it was never started. */
  verification: VerificationSchema.nullable(),
});
export type VmBackup = z.infer<typeof VmBackupSchema>;

export const ListVmBackupsInputSchema = z.object({ vm: ComputeNameSchema.optional().describe('Filter by VM name.') });
export type ListVmBackupsInput = z.output<typeof ListVmBackupsInputSchema>;
/** Newest first. */
export const ListVmBackupsOutputSchema = z.object({
  backups: z.array(VmBackupSchema),
  /** Backups whose `isAuthenticated` is false. Retention ignores them, and only an administrator can restore them. */
  unauthenticated: z.array(VmBackupSchema).default([]),
});
export type ListVmBackupsOutput = z.infer<typeof ListVmBackupsOutputSchema>;

export const TakeVmBackupInputSchema = z.object({
  vm: ComputeNameSchema,
  to: z
    .enum(['node', 'object-store'])
    .optional()
    .describe(
      'Backup destination. By default, the object store for cluster backups is used. If no object store is configured, or if you specify a node or pool, the backup is stored on a node.',
    ),
  node: MemberNameSchema.optional().describe(
    "Node that stores the backup. Default: the node with the most free space, other than the VM's own node.",
  ),
  pool: ComputeNameSchema.optional().describe('Storage pool on the destination node. Default: `local`.'),
  verify: z
    .boolean()
    .default(true)
    .describe('Verify the backup by booting it in a temporary VM without network access.'),
});
export type TakeVmBackupInput = z.output<typeof TakeVmBackupInputSchema>;

/** The payload of a `vm.backup` job. `prove` is the name that `verify` had in 0.3.2, and `verify` takes precedence. */
export const VmBackupPayloadSchema = TakeVmBackupInputSchema.extend({
  verify: z.boolean().optional(),
  prove: z.boolean().default(true),
});

export const OneVmBackupSchema = z.object({ id: VmBackupIdSchema });
/** 202: its job will run. */
export const VmBackupTaskSchema = z.object({ id: z.string(), jobId: JobIdSchema });
export type VmBackupTask = z.infer<typeof VmBackupTaskSchema>;

/** Answered as creating a machine is. */
export const RestoreVmBackupInputSchema = OneVmBackupSchema.extend({
  as: ComputeNameSchema.describe('Name of the new VM.'),
  node: MemberNameSchema.optional().describe(
    'Node for the new VM. Default: the node with the smallest share of its memory allocated.',
  ),
  pool: ComputeNameSchema.optional().describe('Storage pool for the disks. Default: `local`.'),
  nics: z
    .array(NicWishSchema)
    .max(8)
    .optional()
    .describe(
      'NICs of the new VM. Default: the networks of the original VM, with new addresses and no port forwarding.',
    ),
  start: z.boolean().default(false),
  allowUnauthenticated: z
    .boolean()
    .optional()
    .describe('Restore the backup even if its manifest has no valid signature. Requires the admin role.'),
});
export type RestoreVmBackupInput = z.output<typeof RestoreVmBackupInputSchema>;
/** The backup that a restore reads from. */
export type RestoreSource = Pick<RestoreVmBackupInput, 'allowUnauthenticated' | 'id'>;

export const DeleteVmBackupInputSchema = OneVmBackupSchema.extend({
  confirm: z.string().max(64).optional().describe('The name of the backed-up VM, as confirmation.'),
});
export type DeleteVmBackupInput = z.output<typeof DeleteVmBackupInputSchema>;

/** 202: its job will run, and says in its result how many were `found`, how many more are `unauthenticated`, and how many are `gone`. */
export const ScanVmBackupsOutputSchema = z.object({ jobId: JobIdSchema });

/** Those that nobody reaches without this node. `sharedPools`: names. */
export const backupsOnlyOn = (
  node: string,
  { backups, unauthenticated }: ListVmBackupsOutput,
  sharedPools: readonly string[],
): VmBackup[] =>
  [...backups, ...unauthenticated].filter(
    ({ place }) => place.kind === 'node' && place.node === node && !sharedPools.includes(place.pool),
  );
