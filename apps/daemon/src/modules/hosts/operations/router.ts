// The routes for the maintenance, the reboot, the update and the upgrade of hosts.

import {
  CheckHostUpdatesInputSchema,
  CheckHostUpdatesOutputSchema,
  HostOperationPlanSchema,
  PlanHostOperationInputSchema,
  StartHostOperationInputSchema,
} from '@quorate/core/api/host-operations';
import { TaskSchema } from '@quorate/core/api/tasks';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostOperations } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostOperations: HostOperations;
  }
}

const get = { method: 'GET', tag: 'hosts' } as const;
const post = { method: 'POST', status: 202, tag: 'hosts' } as const;

export const hostOperationsRouter = t.router({
  plan: adminProcedure
    .meta({
      rest: {
        ...get,
        path: '/v1/host-operation/plan',
        summary: 'Preview the maintenance, reboot, update or upgrade of hosts',
      },
    })
    .input(PlanHostOperationInputSchema)
    .output(HostOperationPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostOperations.plan(input, signal ?? ctx.closing)),

  start: adminProcedure
    .meta({
      rest: {
        ...post,
        path: '/v1/host-operation',
        summary: 'Start the maintenance, reboot, update or upgrade of hosts',
      },
    })
    .input(StartHostOperationInputSchema.strict())
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostOperations.start(input, toMutationContext(ctx, signal))),

  checkUpdates: adminProcedure
    .meta({ rest: { ...post, path: '/v1/host-update-checks', summary: 'Refresh the package lists of hosts' } })
    .input(CheckHostUpdatesInputSchema.strict())
    .output(CheckHostUpdatesOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.hostOperations.checkUpdates(input, toMutationContext(ctx, signal)),
    ),
});
