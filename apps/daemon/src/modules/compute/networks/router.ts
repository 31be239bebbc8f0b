// The tRPC and REST routes for networks.

import {
  CreateNetworkInputSchema,
  ListNetworksOutputSchema,
  NamedNetworkSchema,
  NetworkSchema,
  NetworkTopologySchema,
  SetNetworkRulesInputSchema,
} from '@quorate/core/api/networks';
import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_NETWORK, CLUSTER_ROLE_BY_NAME, FILTERED, NEW_NETWORK } from '../admission/route-rules';
import { BY_VISIBLE_NETWORK, listVisibleNetworks, redactNetwork } from '../admission/shared-resources';
import type { NetworksService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly networks: Pick<NetworksService, 'create' | 'get' | 'list' | 'remove' | 'setRules' | 'topology'>;
  }
}

const collectionRest = { status: 200, tag: 'networks', path: '/v1/networks' } as const;
const itemRest = { ...collectionRest, path: '/v1/networks/{name}' } as const;

export const networksRouter = t.router({
  list: viewerProcedure
    .meta({
      project: FILTERED,
      rest: { ...collectionRest, method: 'GET', summary: 'List networks and their attached VMs' },
    })
    .input(SelectorInputSchema)
    .output(ListNetworksOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const networks = await listVisibleNetworks(ctx, signal ?? ctx.closing);
      return { networks: filterBySelector(networks, input?.selector) };
    }),

  get: viewerProcedure
    .meta({
      project: BY_VISIBLE_NETWORK,
      rest: { ...itemRest, method: 'GET', summary: 'Get a network and its attached VMs' },
    })
    .input(NamedNetworkSchema.strict())
    .output(NetworkSchema)
    .query(async ({ ctx, input, signal }) =>
      redactNetwork(await ctx.services.networks.get(input.name, signal ?? ctx.closing), ctx.projects),
    ),

  topology: viewerProcedure
    .meta({
      project: BY_VISIBLE_NETWORK,
      rest: {
        ...itemRest,
        method: 'GET',
        path: '/v1/networks/{name}/topology',
        summary: 'Get a network with its VMs, nodes and load balancers',
      },
    })
    .input(NamedNetworkSchema.strict())
    .output(NetworkTopologySchema)
    .query(async ({ ctx, input, signal }) => {
      const topology = await ctx.services.networks.topology(input.name, signal ?? ctx.closing);
      if (!ctx.projects.isRestricted) return topology;
      const network = redactNetwork(topology.network, ctx.projects);
      // The problems of a node can name the networks and VMs of any project.
      const nodes = topology.nodes
        .filter(({ name }) => network.type === 'overlay' || network.vms.some(({ node }) => node === name))
        .map((node) => ({ ...node, endpoint: null, missing: [], problems: [], probes: [] }));
      return { ...topology, network, nodes };
    }),

  create: adminProcedure
    .meta({
      project: NEW_NETWORK,
      rest: { ...collectionRest, method: 'POST', status: 201, summary: 'Create an overlay or bridge network' },
    })
    .input(CreateNetworkInputSchema.strict())
    .output(NetworkSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.networks.create(input, toMutationContext(ctx, signal))),

  setRules: adminProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: {
        ...itemRest,
        method: 'PUT',
        path: '/v1/networks/{name}/rules',
        summary: 'Replace the allow and deny rules of an overlay network',
      },
    })
    .input(SetNetworkRulesInputSchema.strict())
    .output(NetworkSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.networks.setRules(input, toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({
      project: BY_NETWORK,
      rest: { ...itemRest, method: 'DELETE', summary: 'Delete a network that has no attached VMs' },
    })
    .input(NamedNetworkSchema.strict())
    .output(NamedNetworkSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.networks.remove(input, toMutationContext(ctx, signal))),
});
