// The tRPC and REST routes for load balancers. They require the same role as port forwards.

import { BackendsPlanSchema, loadBalancerKind, PlanBackendsInputSchema } from '@quorate/core/api/load-balancers';
import { t } from '../../../platform/rpc/init';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import { createResourceRoutes } from '../../resources/api/routes';
import type { startLoadBalancersService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly loadBalancers: ReturnType<typeof startLoadBalancersService>['api'];
  }
}

export const loadBalancersRouter = t.router({
  ...createResourceRoutes(loadBalancerKind, { tag: 'networks' }),

  planBackends: viewerProcedure
    .meta({
      project: { names: ['network'] },
      rest: {
        method: 'GET',
        path: '/v1/load-balancer-backends',
        tag: 'networks',
        summary: 'Preview which VMs would be the backends of a load balancer',
      },
    })
    .input(PlanBackendsInputSchema)
    .output(BackendsPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.loadBalancers.planBackends(input, signal ?? ctx.closing)),
});
