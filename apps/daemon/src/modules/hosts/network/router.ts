// The routes that change the networks of hosts.

import {
  ApplyHostNetworkInputSchema,
  ConnectLanInputSchema,
  HostTrialInputSchema,
  LanInputSchema,
  LanPlanSchema,
  PlanHostNetworkInputSchema,
} from '@quorate/core/api/host-networks';
import { TaskSchema } from '@quorate/core/api/tasks';
import { NetworkPlanSchema } from '@quorate/core/hosts/network/plan';
import { NetworkTrialSchema } from '@quorate/core/hosts/network/report';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostNetworksService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostNetworks: Omit<HostNetworksService, 'find'>;
  }
}

const rest = { method: 'POST', tag: 'hosts' } as const;
const PATH = '/v1/hosts/{name}/network';

export const hostNetworksRouter = t.router({
  plan: adminProcedure
    .meta({
      rest: { ...rest, path: `${PATH}/plan`, summary: 'Preview a change of the network of a host' },
      record: 'never',
      writes: () => 0,
    })
    .input(PlanHostNetworkInputSchema)
    .output(NetworkPlanSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostNetworks.plan(input, signal ?? ctx.closing)),

  change: adminProcedure
    .meta({
      rest: { ...rest, status: 202, path: PATH, summary: 'Change the network of a host, with automatic revert' },
    })
    .input(ApplyHostNetworkInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostNetworks.change(input, toMutationContext(ctx, signal))),

  confirm: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/confirm`, summary: 'Confirm a network change that no peer can verify' } })
    .input(HostTrialInputSchema)
    .output(NetworkTrialSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostNetworks.confirm(input, signal ?? ctx.closing)),

  revert: adminProcedure
    .meta({ rest: { ...rest, path: `${PATH}/revert`, summary: 'Revert a network change that is not yet committed' } })
    .input(HostTrialInputSchema)
    .output(NetworkTrialSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostNetworks.revert(input, signal ?? ctx.closing)),

  planLan: adminProcedure
    .meta({ rest: { ...rest, method: 'GET', path: '/v1/lan/plan', summary: 'Preview connecting VMs to the LAN' } })
    .input(LanInputSchema)
    .output(LanPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostNetworks.planLan(input, signal ?? ctx.closing)),

  connectLan: adminProcedure
    .meta({
      rest: {
        ...rest,
        status: 202,
        path: '/v1/lan',
        summary: 'Create a bridge to the LAN on every node, and its network',
      },
    })
    .input(ConnectLanInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostNetworks.connectLan(input, toMutationContext(ctx, signal))),
});
