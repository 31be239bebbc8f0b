/**
 * API schemas for VM backups. A backup is a point-in-time copy of all of a VM's disks, and can be restored without the
 * original VM or its image.
 */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ComputeNameSchema } from '../compute/vm';
import { JobIdSchema } from './jobs';
import { NicRequestSchema } from './vms';

/**
 * The job kind that creates a VM backup. For regular backups, use a schedule of this kind with
 * `TakeVmBackupInputSchema` as its payload.
 */
export const VM_BACKUP_KIND = 'vm.backup';

/** The ID of a backup is the ID of the job that created it. */
export const VmBackupIdSchema = JobIdSchema;

/**
 * The result of a boot test. It does not show that the guest's applications work, but `consoleText` helps to assess
 * that.
 */
const VerificationSchema = z.object({
  at: z.string(),
  passed: z.boolean(),
  /** What the test observed, or why it failed. */
  message: z.string(),
  consoleText: z.string().describe('The last console output of the boot test. Empty for users with the viewer role.'),
});

export const VmBackupSchema = z.object({
  id: z.string(),
  /** The VM's name at the time of the backup. The VM may no longer exist. */
  vm: z.string(),
  takenAt: z.string(),
  takenBy: z.string(),
  /** True if the VM was running. The disks are then only crash-consistent, unless `wasFrozen` is true. */
  wasRunning: z.boolean(),
  /** True if the QEMU guest agent froze the guest's file systems for the backup. */
  wasFrozen: z.boolean().default(false),
  /** The backup's location: a storage pool on a node, or the object store for cluster backups. */
  place: z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('node'), node: z.string(), pool: z.string() }),
    z.object({ kind: z.literal('object-store'), isEncrypted: z.boolean() }),
  ]),
  /**
   * False if a scan found the backup and its manifest has no valid signature of this cluster, so that it could be
   * forged.
   */
  isAuthenticated: z.boolean().default(true),
  sizeBytes: z.number(),
  cpus: z.number().int(),
  memoryBytes: z.number(),
  disks: z.array(z.object({ sizeBytes: z.number(), virtualBytes: z.number(), sha256: z.string() })),
  /** The result of the boot test, or null if the backup was never tested. */
  verification: VerificationSchema.nullable(),
});
export type VmBackup = z.infer<typeof VmBackupSchema>;

export const ListVmBackupsInputSchema = z.object({ vm: ComputeNameSchema.optional().describe('Filter by VM name.') });
export type ListVmBackupsInput = z.output<typeof ListVmBackupsInputSchema>;
/** The VM backups, newest first. */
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
/** The 202 response: the job will carry out the request. */
export const VmBackupTaskSchema = z.object({ id: z.string(), jobId: JobIdSchema });
export type VmBackupTask = z.infer<typeof VmBackupTaskSchema>;

/** A request to restore a backup. The response is the same as for creating a VM. */
export const RestoreVmBackupInputSchema = OneVmBackupSchema.extend({
  as: ComputeNameSchema.describe(
    "Name of the restored VM. Under the name of a deleted original, the VM gets the original's ID, MAC and IP addresses, port forwarding rules, storage pool and HA setting.",
  ),
  newIdentity: z.boolean().optional().describe("Create an independent copy even under the original's name."),
  ha: z
    .boolean()
    .optional()
    .describe('Enable high availability (HA). Default: off, unless the VM replaces the original.'),
  node: MemberNameSchema.optional().describe(
    'Node for the new VM. Default: the node with the smallest share of its memory allocated.',
  ),
  pool: ComputeNameSchema.optional().describe(
    "Storage pool for the disks. Default: `local`, or the original's pool if the VM replaces the original.",
  ),
  nics: z
    .array(NicRequestSchema)
    .max(8)
    .optional()
    .describe(
      'NICs of the new VM. Default: the networks of the original VM, with new addresses and no port forwarding unless the VM replaces the original.',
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

/**
 * The 202 response to a scan request. The job's result reports how many backups were `found`, how many more are
 * `unauthenticated`, and how many are `gone`.
 */
export const ScanVmBackupsOutputSchema = z.object({ jobId: JobIdSchema });

/**
 * Returns the backups that become inaccessible without this node, because they are in one of its unshared pools.
 *
 * @param sharedPools - The names of the shared storage pools.
 */
export const findBackupsOnlyOnNode = (
  node: string,
  { backups, unauthenticated }: ListVmBackupsOutput,
  sharedPools: readonly string[],
): VmBackup[] =>
  [...backups, ...unauthenticated].filter(
    ({ place }) => place.kind === 'node' && place.node === node && !sharedPools.includes(place.pool),
  );
