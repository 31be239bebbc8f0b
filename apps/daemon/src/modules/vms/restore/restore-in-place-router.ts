// The tRPC and REST routes for in-place restores. They are part of the router for VM backups.

import { OneVmBackupSchema } from '@quorate/core/api/vm-backups';
import { RestoreInPlaceInputSchema, RestoreInPlacePlanSchema } from '@quorate/core/api/vm-restore-in-place';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_BACKUP_ID } from '../../resources/admission/route-rules';

const REST = { path: '/v1/vm-backups/{id}/restore-in-place', tag: 'vms' } as const;

export const restoreInPlaceRouter = t.router({
  planRestoreInPlace: viewerProcedure
    .meta({
      project: BY_BACKUP_ID,
      rest: { ...REST, method: 'GET', status: 200, summary: 'Preview an in-place restore of a VM backup' },
    })
    .input(OneVmBackupSchema.strict())
    .output(RestoreInPlacePlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.planRestoreInPlace(input.id, signal ?? ctx.closing)),
  restoreInPlace: operatorProcedure
    .meta({
      project: BY_BACKUP_ID,
      rest: { ...REST, method: 'POST', status: 202, summary: 'Replace the disks of a stopped VM with a backup' },
    })
    .input(RestoreInPlaceInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.restoreInPlace(input, toMutationContext(ctx, signal))),
});
