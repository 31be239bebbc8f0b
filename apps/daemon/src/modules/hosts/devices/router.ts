// The route for the PCI and USB hardware of hosts.

import { ListHostDevicesOutputSchema } from '@quorate/core/api/host-devices';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { t } from '../../../platform/rpc/init';
import { adminProcedure } from '../../../platform/rpc/procedures';
import type { DevicesServices } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostDevices: DevicesServices['hostDevices'];
  }
}

export const hostDevicesRouter = t.router({
  list: adminProcedure
    .meta({
      rest: {
        method: 'GET',
        path: '/v1/hosts/{name}/devices',
        tag: 'hosts',
        summary: 'List the PCI and USB devices of a host',
      },
    })
    .input(NamedHostSchema)
    .output(ListHostDevicesOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostDevices.list(input.name, signal ?? ctx.closing)),
});
