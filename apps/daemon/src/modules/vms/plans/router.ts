// The tRPC and REST routes that plan an action on VMs, the storage of a new VM, and the restore of a backup as a new VM.

import { RestoreVmBackupInputSchema } from '@quorate/core/api/vm-backups';
import {
  PlanVmActionInputSchema,
  PlanVmStorageInputSchema,
  VmActionPlanSchema,
  VmPlanSchema,
  VmStoragePlanSchema,
} from '@quorate/core/api/vm-plans';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure } from '../../../platform/rpc/procedures';
import { NEW_NAME } from '../../../platform/rpc/project-access';
import { withAntiSpoofing } from '../../resources/admission/nic-rules';
import { FILTERED } from '../../resources/admission/route-rules';
import { RESTORE_RULE } from '../../vm-backups/router';
import { dryRun, toPlan } from './dry-run';
import { planAction } from './plan-action';

const REST = { method: 'POST', tag: 'vms' } as const;

export const actionPlanRouter = t.router({
  planAction: operatorProcedure
    .meta({
      project: { ...FILTERED, nameList: 'names' },
      rest: { ...REST, path: '/v1/vm-action-plan', summary: 'Preview what an action would do to each of several VMs' },
    })
    .input(PlanVmActionInputSchema)
    .output(VmActionPlanSchema)
    .query(({ ctx, input, signal = ctx.closing }) => planAction(ctx.services, input, { actor: ctx.actor, signal })),
  planStorage: operatorProcedure
    .meta({
      project: { names: [NEW_NAME] },
      rest: { ...REST, path: '/v1/vm-storage-plan', summary: 'Preview the pool and the high availability of a new VM' },
    })
    .input(PlanVmStorageInputSchema)
    .output(VmStoragePlanSchema)
    .query(({ ctx, input, signal = ctx.closing }) => ctx.services.vms.planStorage(input, signal)),
});

export const restorePlanRouter = t.router({
  planRestore: operatorProcedure
    .meta({
      project: RESTORE_RULE,
      rest: { ...REST, path: '/v1/vm-backups/{id}/restore/plan', summary: 'Preview the restore of a VM backup' },
    })
    .input(RestoreVmBackupInputSchema.strict())
    .output(VmPlanSchema)
    .query(async ({ ctx, input, signal = ctx.closing }) => {
      const request = { ...(await withAntiSpoofing(input, ctx)), project: ctx.projects.current };
      const effects = dryRun({ actor: ctx.actor, signal }, (context) => ctx.services.vms.restore(request, context));
      return toPlan(input.as, effects, signal);
    }),
});
