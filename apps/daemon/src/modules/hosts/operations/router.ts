// The routes for the maintenance, the reboot, the update and the upgrade of hosts.

import {
  CheckHostUpdatesInputSchema,
  CheckHostUpdatesOutputSchema,
  HostOperationOutputSchema,
  HostOperationPlanSchema,
  NamedHostOperationSchema,
  PlanHostOperationInputSchema,
  ResumeHostOperationInputSchema,
  StartHostOperationInputSchema,
} from '@quorate/core/api/host-operations';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostOperations } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostOperations: HostOperations;
  }
}

const get = { method: 'GET', status: 200, tag: 'hosts' } as const;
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

  get: adminProcedure
    .meta({
      rest: { ...get, path: '/v1/host-operation', summary: 'Get the latest maintenance, reboot, update or upgrade' },
    })
    .output(HostOperationOutputSchema)
    .query(({ ctx, signal }) => ctx.services.hostOperations.get(signal ?? ctx.closing)),

  start: adminProcedure
    .meta({
      rest: {
        ...post,
        path: '/v1/host-operation',
        summary: 'Start the maintenance, reboot, update or upgrade of hosts',
      },
    })
    .input(StartHostOperationInputSchema.strict())
    .output(HostOperationOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostOperations.start(input, toMutationContext(ctx, signal))),

  end: adminProcedure
    .meta({
      rest: { ...post, path: '/v1/host-operation/{id}/end', summary: "End a host's maintenance, and return its VMs" },
    })
    .input(NamedHostOperationSchema)
    .output(HostOperationOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostOperations.end(input, toMutationContext(ctx, signal))),

  resume: adminProcedure
    .meta({ rest: { ...post, path: '/v1/host-operation/{id}/resume', summary: 'Resume a failed host operation' } })
    .input(ResumeHostOperationInputSchema.strict())
    .output(HostOperationOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostOperations.resume(input, toMutationContext(ctx, signal))),

  cancel: adminProcedure
    .meta({ rest: { ...post, path: '/v1/host-operation/{id}/cancel', summary: 'Cancel a host operation' } })
    .input(NamedHostOperationSchema)
    .output(HostOperationOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostOperations.cancel(input, toMutationContext(ctx, signal))),

  checkUpdates: adminProcedure
    .meta({ rest: { ...post, path: '/v1/host-update-checks', summary: 'Refresh the package lists of hosts' } })
    .input(CheckHostUpdatesInputSchema.strict())
    .output(CheckHostUpdatesOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.hostOperations.checkUpdates(input, toMutationContext(ctx, signal)),
    ),
});
