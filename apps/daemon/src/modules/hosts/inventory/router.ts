// The routes that list hosts and their pending updates.

import {
  HostSchema,
  ListHostsOutputSchema,
  ListHostUpdatesOutputSchema,
  NamedHostSchema,
} from '@quorate/core/api/hosts';
import { t } from '../../../platform/rpc/init';
import { adminProcedure } from '../../../platform/rpc/procedures';
import type { Inventory } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hosts: Inventory['api'];
  }
}

const rest = { method: 'GET', status: 200, tag: 'hosts' } as const;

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
});
