/** API schemas for plans, which say what an action would do to a VM, or why the action is not possible. */

import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { isErrorCode } from '../errors/codes';
import { JobErrorSchema } from '../jobs/job-error-schema';
import { stepsOf } from '../steps/advice';
import { ComputeNameSchema, FullNameSchema } from '../vms/vm';
import { VmBackupDestinationSchema } from './vm-backups';
import { VmDiskInputSchema } from './vm-disks';
import { VmRequestSpecSchema } from './vm-spec';
import { CloneVmInputSchema, CreateVmInputSchema, CreateVmSnapshotInputSchema, UpdateVmInputSchema } from './vms';

export const MAX_PLANNED_VMS = 100;

const VmActionSchema = z.discriminatedUnion('type', [
  z.strictObject({
    type: z
      .enum(['start', 'shutdown', 'stop', 'reboot', 'migrate', 'delete', 'enable-ha', 'undo-restore'])
      .describe('`shutdown` is graceful, whereas `stop` powers the VM off.'),
  }),
  z.strictObject({
    type: z.literal('snapshot'),
    ...CreateVmSnapshotInputSchema.pick({ snapshot: true, memory: true }).shape,
  }),
  z.strictObject({ type: z.literal('revert'), snapshot: ComputeNameSchema }),
  z.strictObject({ type: z.enum(['attach-disk', 'detach-disk', 'delete-disk']), disk: VmDiskInputSchema.shape.disk }),
  z.strictObject({ type: z.literal('set-devices'), devices: UpdateVmInputSchema.shape.spec.unwrap().shape.devices }),
  z.strictObject({ type: z.literal('backup'), ...VmBackupDestinationSchema.shape }),
  z.strictObject({
    type: z.literal('clone'),
    as: ComputeNameSchema.describe('Name of the new VM, in the project of the original.'),
    ...CloneVmInputSchema.pick({ isolated: true, start: true }).shape,
  }),
]);
export type VmAction = z.output<typeof VmActionSchema>;

export const PlanVmActionInputSchema = z.strictObject({
  names: z.array(FullNameSchema).min(1).max(MAX_PLANNED_VMS),
  action: VmActionSchema,
});
export type PlanVmActionInput = z.output<typeof PlanVmActionInputSchema>;

export const VmPlanSchema = z.object({
  name: z.string(),
  rejection: JobErrorSchema.omit({ causes: true, stack: true })
    .nullable()
    .describe('Why the action is not possible now, or null if it is possible.'),
  effects: z.array(z.string()).describe('Sentences that say what the action would do.'),
});
export type VmPlan = z.infer<typeof VmPlanSchema>;

export const toRejection = ({ code, message, hint, steps }: AppError): VmPlan['rejection'] => ({
  code,
  message,
  hint,
  ...stepsOf({ steps }),
});

/** Returns the error with which the request would fail. A code of a later version becomes `CONFLICT`. */
export const toRejectionError = ({ code, ...texts }: NonNullable<VmPlan['rejection']>): AppError =>
  new AppError(isErrorCode(code) ? code : 'CONFLICT', texts);

export const VmActionPlanSchema = z.object({
  vms: z.array(VmPlanSchema).describe('Each VM is planned as if the action were applied only to that VM.'),
});

/** The name only selects the project. Unlike a creation, the plan needs no disk sizes. */
export const PlanVmStorageInputSchema = z.strictObject({
  metadata: CreateVmInputSchema.shape.metadata,
  spec: VmRequestSpecSchema,
});

export const VmStoragePlanSchema = z.object({
  defaultPool: z.string().nullable().describe("The cluster's default pool if the VM can use it, and otherwise null."),
  ha: z.boolean().describe('Whether the VM would get high availability.'),
  haPool: z.string().nullable().describe('The pool that the VM would use with high availability.'),
  haRejection: VmPlanSchema.shape.rejection.describe('Why the VM cannot have high availability, or null if it can.'),
});
export type VmStoragePlan = z.infer<typeof VmStoragePlanSchema>;
