// The routes that list hosts and their pending updates, end a maintenance and remove a host.

import {
  EndHostMaintenanceOutputSchema,
  HostRemovalPlanSchema,
  HostSchema,
  ListHostsOutputSchema,
  ListHostUpdatesOutputSchema,
  NamedHostSchema,
  RemoveHostInputSchema,
  RemoveHostOutputSchema,
} from '@quorate/core/api/hosts';
import { HostNetworkReportSchema } from '@quorate/core/hosts/network/report';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostRemoval } from '../nodes/removal';
import type { Inventory } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hosts: Inventory['api'];
    readonly hostRemoval: HostRemoval;
  }
}

const rest = { method: 'GET', tag: 'hosts' } as const;

export const hostsRouter = t.router({
  list: adminProcedure
    .meta({ rest: { ...rest, path: '/v1/hosts', summary: 'List the hosts with their last reports' } })
    .output(ListHostsOutputSchema)
    .query(({ ctx, signal }) => ctx.services.hosts.list(signal ?? ctx.closing)),

  get: adminProcedure
    .meta({ rest: { ...rest, path: '/v1/hosts/{name}', summary: 'Get a host with its current report' } })
    .input(NamedHostSchema)
    .output(HostSchema)
    .query(({ ctx, input, signal }) => ctx.services.hosts.get(input.name, signal ?? ctx.closing)),

  listUpdates: adminProcedure
    .meta({ rest: { ...rest, path: '/v1/hosts/{name}/updates', summary: 'List the pending updates of a host' } })
    .input(NamedHostSchema)
    .output(ListHostUpdatesOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.hosts.listUpdates(input.name, signal ?? ctx.closing)),

  getNetwork: adminProcedure
    .meta({ rest: { ...rest, path: '/v1/hosts/{name}/network', summary: 'List the network interfaces of a host' } })
    .input(NamedHostSchema)
    .output(HostNetworkReportSchema)
    .query(({ ctx, input, signal }) => ctx.services.hosts.getNetwork(input.name, signal ?? ctx.closing)),

  endMaintenance: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'DELETE',
        path: '/v1/hosts/{name}/maintenance',
        summary: 'End the maintenance of a host, and return its VMs',
      },
    })
    .input(NamedHostSchema.strict())
    .output(EndHostMaintenanceOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.hostOperations.endMaintenance(input.name, toMutationContext(ctx, signal)),
    ),

  planRemoval: adminProcedure
    .meta({ rest: { ...rest, path: '/v1/hosts/{name}/removal', summary: 'Preview the removal of a host' } })
    .input(NamedHostSchema)
    .output(HostRemovalPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostRemoval.plan(input.name, signal ?? ctx.closing)),

  remove: adminProcedure
    .meta({
      rest: {
        ...rest,
        method: 'DELETE',
        path: '/v1/hosts/{name}',
        summary: 'Remove a host from the cluster, and revoke its certificates',
      },
    })
    .input(RemoveHostInputSchema.strict())
    .output(RemoveHostOutputSchema)
    .mutation(({ ctx, input, signal }) => {
      const { members } = ctx.services.cluster.members();
      // A replica that removes itself loses its etcd, so the other replicas must write the audit entry.
      if (members.some(({ isSelf, name }) => isSelf && name === input.name)) ctx.audit.removesSelf();
      return ctx.services.hostRemoval.remove(input, toMutationContext(ctx, signal));
    }),
});
