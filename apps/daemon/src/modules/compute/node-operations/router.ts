// The tRPC and REST routes for nodes.

import {
  DrainNodeOutputSchema,
  ListNodesInputSchema,
  ListNodesOutputSchema,
  NamedNodeSchema,
  NodeSchema,
  RemoveNodeInputSchema,
  RemoveNodeOutputSchema,
} from '@quorate/core/api/nodes';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import type { NodesApi } from './api';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly nodes: NodesApi;
  }
}

const rest = { status: 200, tag: 'nodes', path: '/v1/nodes/{name}' } as const;

export const nodesRouter = t.router({
  list: viewerProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, method: 'GET', path: '/v1/nodes', summary: 'List nodes (hosts that run VMs)' },
    })
    .input(ListNodesInputSchema.strict())
    .output(ListNodesOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.nodes.list(input, signal ?? ctx.closing)),

  get: viewerProcedure
    .meta({ project: 'cluster-only', rest: { ...rest, method: 'GET', summary: 'Get a node' } })
    .input(NamedNodeSchema.strict())
    .output(NodeSchema)
    .query(({ ctx, input, signal }) => ctx.services.nodes.get(input.name, signal ?? ctx.closing)),

  drain: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/nodes/{name}/drain',
        summary: 'Drain a node by marking it unschedulable and migrating or stopping its VMs',
      },
    })
    .input(NamedNodeSchema.strict())
    .output(DrainNodeOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.nodes.drain(input.name, toMutationContext(ctx, signal))),

  cordon: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/nodes/{name}/cordon',
        summary: 'Mark a node as unschedulable, without migrating its VMs',
      },
    })
    .input(NamedNodeSchema.strict())
    .output(NodeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.nodes.cordon(input.name, toMutationContext(ctx, signal))),

  uncordon: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/nodes/{name}/uncordon',
        summary: 'Mark a cordoned or drained node as schedulable',
      },
    })
    .input(NamedNodeSchema.strict())
    .output(NodeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.nodes.uncordon(input.name, toMutationContext(ctx, signal))),

  remove: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, method: 'DELETE', summary: 'Delete a node from the cluster and revoke its certificate' },
    })
    .input(RemoveNodeInputSchema.strict())
    .output(RemoveNodeOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.nodes.remove(input, toMutationContext(ctx, signal))),
});
