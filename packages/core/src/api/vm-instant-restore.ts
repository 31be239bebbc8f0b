/** API schemas for an instant restore, in which a VM can run while its disks are copied from a backup. */
import * as z from 'zod';
import { FullNameSchema, RestoreReportSchema } from '../vms/vm';

export const CopyFirstSchema = z
  .boolean()
  .optional()
  .describe(
    'Copy all data before the VM can start. By default, the VM can start immediately, and its disks are copied in the background.',
  );

export const VmRestoreStatusSchema = RestoreReportSchema.omit({ id: true }).extend({
  backup: z.string().describe('The ID of the VM backup.'),
  canUndo: z.boolean().describe('True if the disks from before an in-place restore are still kept.'),
});
export type VmRestoreStatus = z.infer<typeof VmRestoreStatusSchema>;

export const UndoRestoreInputSchema = z.object({
  name: FullNameSchema,
  confirm: z.string().max(64).optional().describe('The name of the VM, as confirmation.'),
});
export type UndoRestoreInput = z.output<typeof UndoRestoreInputSchema>;
