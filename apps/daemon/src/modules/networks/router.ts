// The tRPC and REST routes for networks.

import { NetworkCreationPlanSchema, NetworkTopologySchema, networkKind } from '@quorate/core/api/networks';
import { t } from '../../platform/rpc/init';
import { adminProcedure, viewerProcedure } from '../../platform/rpc/procedures';
import { BY_NETWORK, CLUSTER_ROLE_BY_NAME, NEW_NETWORK } from '../resources/admission/route-rules';
import {
  BY_VISIBLE_NETWORK,
  prepareRedactNetwork,
  readVisibleVms,
  redactNetwork,
} from '../resources/admission/shared-resources';
import { createDeleteCheckRoute, createResourceRoutes } from '../resources/api/routes';
import type { ResourceService } from '../resources/api/service';
import type { NetworksService } from './service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly networks: ResourceService<typeof networkKind> &
      Pick<NetworksService, 'checkDelete' | 'planCreate' | 'topology'>;
  }
}

export const networksRouter = t.router({
  ...createResourceRoutes(networkKind, {
    tag: 'networks',
    role: 'admin',
    updateMethod: 'PATCH',
    rules: {
      get: BY_VISIBLE_NETWORK,
      create: NEW_NETWORK,
      update: CLUSTER_ROLE_BY_NAME,
      setMetadata: BY_NETWORK,
      delete: BY_NETWORK,
    },
    prepareRedact: prepareRedactNetwork,
  }),

  planCreate: adminProcedure
    .meta({
      project: NEW_NETWORK,
      rest: {
        method: 'POST',
        path: '/v1/network-plans',
        tag: 'networks',
        summary: 'Preview the creation of a network',
      },
    })
    .input(networkKind.createSchema)
    .output(NetworkCreationPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.networks.planCreate(input, signal ?? ctx.closing)),

  checkDelete: createDeleteCheckRoute(
    networkKind,
    { tag: 'networks', project: BY_NETWORK },
    ({ networks }) => networks,
  ),

  topology: viewerProcedure
    .meta({
      project: BY_VISIBLE_NETWORK,
      rest: {
        method: 'GET',
        path: '/v1/networks/{name}/topology',
        tag: 'networks',
        summary: 'Get a network with its VMs, nodes and load balancers',
      },
    })
    .input(networkKind.namedSchema)
    .output(NetworkTopologySchema)
    .query(async ({ ctx, input, signal }) => {
      const topology = await ctx.services.networks.topology(input.name, signal ?? ctx.closing);
      if (!ctx.projects.isRestricted) return topology;
      const network = redactNetwork(topology.network, await readVisibleVms(ctx, signal ?? ctx.closing));
      // The problems of a node can name the networks and VMs of any project.
      const nodes = topology.nodes
        .filter(({ name }) => network.spec.type === 'overlay' || network.status.vms.some(({ node }) => node === name))
        .map((node) => ({ ...node, endpoint: null, missing: [], problems: [], probes: [] }));
      return { ...topology, network, nodes };
    }),
});
