// The tRPC and REST routes of the action Protect.

import { TaskSchema } from '@quorate/core/api/tasks';
import { PlanProtectionInputSchema, ProtectInputSchema, ProtectionPlanSchema } from '@quorate/core/api/vm-protection';
import { AppError } from '@quorate/core/errors/app-error';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import { FILTERED } from '../../resources/admission/route-rules';
import type { ProtectionService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly vmProtection: ProtectionService;
  }
}

const PATH = '/v1/vm-protection';

const BY_NAMES = { ...FILTERED, nameList: 'names' };

export const protectionRouter = t.router({
  // A mutation, because the names may not fit into a URL.
  planProtection: operatorProcedure
    .meta({
      project: BY_NAMES,
      record: 'never',
      rest: {
        method: 'POST',
        path: `${PATH}/plan`,
        tag: 'vms',
        summary: 'Preview how VMs get shared storage, high availability and backups',
      },
    })
    .input(PlanProtectionInputSchema)
    .output(ProtectionPlanSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmProtection.plan({ ...input, projects: ctx.projects }, signal ?? ctx.closing),
    ),
  protect: operatorProcedure
    .meta({
      project: BY_NAMES,
      rest: {
        method: 'POST',
        path: PATH,
        status: 202,
        tag: 'vms',
        summary: 'Move VMs to a shared pool, and give them high availability and backups',
      },
    })
    .input(ProtectInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => {
      if (input.bytesPerSecond !== undefined && ctx.projects.isRestricted)
        throw new AppError('FORBIDDEN', {
          message: 'a bandwidth limit requires the operator role, because other projects wait for a slow migration',
          hint: 'Protect the VMs without a bandwidth limit.',
        });
      return ctx.services.vmProtection.start({ ...input, projects: ctx.projects }, toMutationContext(ctx, signal));
    }),
});
