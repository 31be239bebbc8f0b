/** API schemas for an in-place restore, which replaces the disks of an existing VM with those of one of its backups. */
import * as z from 'zod';
import { OneVmBackupSchema } from './vm-backups';
import { CopyFirstSchema } from './vm-instant-restore';
import { WarningsSchema } from './warnings';

export const RestoreInPlaceInputSchema = OneVmBackupSchema.extend({
  confirm: z.string().max(64).optional().describe('The name of the VM, as confirmation.'),
  deleteSnapshots: z
    .boolean()
    .default(false)
    .describe("Delete the VM's snapshots, which are stored in the replaced disks. Required if the VM has snapshots."),
  start: z.boolean().default(false).describe('Start the VM after the restore.'),
  copyFirst: CopyFirstSchema,
});
export type RestoreInPlaceInput = z.output<typeof RestoreInPlaceInputSchema>;

const DiskChangeSchema = z.object({
  slot: z.number().int(),
  action: z
    .enum(['replace', 'create', 'detach', 'keep', 'create-empty'])
    .describe(
      '`create` is for a disk that only the backup has, and `detach` for a disk that only the VM has. A disk that the backup excludes has `keep`, or `create-empty` if the VM no longer has it.',
    ),
  pool: z.string(),
  sizeBytes: z.number().describe('The size after the restore.'),
  currentSizeBytes: z.number().nullable().describe('Null for a disk that is created.'),
});
export type DiskChange = z.infer<typeof DiskChangeSchema>;

/** What an in-place restore would change. */
export const RestoreInPlacePlanSchema = z.object({
  vm: z.string(),
  isStopped: z.boolean().describe('False if the VM must be stopped before the restore.'),
  disks: z.array(DiskChangeSchema),
  snapshots: z.array(z.string()).describe('The VM snapshots that the restore would delete.'),
  warnings: WarningsSchema,
});
export type RestoreInPlacePlan = z.infer<typeof RestoreInPlacePlanSchema>;
