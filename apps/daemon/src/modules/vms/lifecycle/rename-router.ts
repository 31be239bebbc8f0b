// The tRPC and REST routes that rename a VM or move it to another project. They are part of the router for VMs.

import {
  MoveVmInputSchema,
  PlanVmMoveInputSchema,
  RenameVmInputSchema,
  VmMovePlanSchema,
} from '@quorate/core/api/vm-move';
import { VmChangeSchema } from '@quorate/core/api/vms';
import { adminProcedure, operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import { CLUSTER_ROLE_BY_NAME } from '../../resources/admission/route-rules';

const rest = { method: 'POST', tag: 'vms', status: 202 } as const;

export const renameProcedures = {
  rename: operatorProcedure
    .meta({
      project: { names: ['name', 'newName'] },
      rest: { ...rest, path: '/v1/vms/{name}/rename', summary: 'Rename a running or stopped VM' },
    })
    .input(RenameVmInputSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.rename(input, toMutationContext(ctx, signal))),
  planMove: adminProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: {
        ...rest,
        path: '/v1/vms/{name}/move/plan',
        status: 200,
        summary: 'Preview the move of a VM to another project',
      },
    })
    .input(PlanVmMoveInputSchema.strict())
    .output(VmMovePlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.planMove(input, signal ?? ctx.closing)),
  move: adminProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: { ...rest, path: '/v1/vms/{name}/move', summary: 'Move a stopped VM to another project' },
    })
    .input(MoveVmInputSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.move(input, toMutationContext(ctx, signal))),
};
