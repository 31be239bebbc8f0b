// The tRPC and REST routes for load balancers. They require the same role as port forwards.

import {
  CreateLoadBalancerInputSchema,
  ListLoadBalancersOutputSchema,
  LoadBalancerSchema,
  NamedLoadBalancerSchema,
  UpdateLoadBalancerInputSchema,
} from '@quorate/core/api/load-balancers';
import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_NAME, FILTERED } from '../admission/route-rules';
import type { LoadBalancersApi } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly loadBalancers: LoadBalancersApi;
  }
}

const collectionRest = { status: 200, tag: 'networks', path: '/v1/load-balancers' } as const;
const itemRest = { ...collectionRest, path: '/v1/load-balancers/{name}' } as const;

export const loadBalancersRouter = t.router({
  list: viewerProcedure
    .meta({ project: FILTERED, rest: { ...collectionRest, method: 'GET', summary: 'List load balancers' } })
    .input(SelectorInputSchema)
    .output(ListLoadBalancersOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      loadBalancers: filterBySelector(
        await ctx.services.loadBalancers.list(signal ?? ctx.closing),
        input?.selector,
      ).filter(({ name }) => ctx.projects.includesName(name)),
    })),

  get: viewerProcedure
    .meta({
      project: BY_NAME,
      rest: { ...itemRest, method: 'GET', summary: 'Get a load balancer and the health of its backends' },
    })
    .input(NamedLoadBalancerSchema.strict())
    .output(LoadBalancerSchema)
    .query(({ ctx, input, signal }) => ctx.services.loadBalancers.get(input.name, signal ?? ctx.closing)),

  create: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: { ...collectionRest, method: 'POST', status: 201, summary: 'Create a load balancer' },
    })
    .input(CreateLoadBalancerInputSchema.strict())
    .output(LoadBalancerSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.loadBalancers.create(input, toMutationContext(ctx, signal))),

  update: operatorProcedure
    .meta({ project: BY_NAME, rest: { ...itemRest, method: 'PUT', summary: 'Replace the spec of a load balancer' } })
    .input(UpdateLoadBalancerInputSchema.strict())
    .output(LoadBalancerSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.loadBalancers.update(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({ project: BY_NAME, rest: { ...itemRest, method: 'DELETE', summary: 'Delete a load balancer' } })
    .input(NamedLoadBalancerSchema.strict())
    .output(NamedLoadBalancerSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.loadBalancers.remove(input, toMutationContext(ctx, signal))),
});
