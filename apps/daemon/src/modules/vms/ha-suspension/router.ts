// The tRPC and REST routes that suspend and resume VM high availability.

import {
  ADMINISTRATOR_HOLDER,
  ConfirmNodeOffInputSchema,
  HaStatusSchema,
  ResumeHaInputSchema,
  SuspendHaInputSchema,
} from '@quorate/core/api/ha';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { HaSuspension } from './operations';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly ha: Omit<HaSuspension, 'confirmIfOff' | 'confirmSiteOff' | 'waitUntilActive'>;
  }
}

const rest = { tag: 'nodes', method: 'POST' } as const;

export const haRouter = t.router({
  status: viewerProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/ha',
        summary: 'Get whether HA is suspended, and which nodes are armed',
      },
    })
    .output(HaStatusSchema)
    .query(({ ctx, signal }) => ctx.services.ha.status(signal ?? ctx.closing)),

  suspend: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, path: '/v1/ha/suspend', summary: 'Stop failover, and start disarming the nodes' },
    })
    .input(SuspendHaInputSchema)
    .output(HaStatusSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.ha.suspend({ ...input, holder: ADMINISTRATOR_HOLDER }, toMutationContext(ctx, signal)),
    ),

  resume: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, path: '/v1/ha/resume', summary: 'Release a hold on the suspension of HA' },
    })
    .input(ResumeHaInputSchema)
    .output(HaStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.ha.resume(input, toMutationContext(ctx, signal))),

  confirmOff: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        path: '/v1/ha/nodes/{name}/confirm-off',
        summary: 'Confirm that a node is powered off, so that its HA VMs can fail over',
      },
    })
    .input(ConfirmNodeOffInputSchema)
    .output(HaStatusSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.ha.confirmOff(input, toMutationContext(ctx, signal))),
});
