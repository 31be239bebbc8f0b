// The API routes that issue tickets for VM consoles and TCP tunnels. A client presents the ticket when it opens the
// WebSocket.

import { CONSOLE_PROTOCOL } from '@quorate/client/console-socket';
import {
  type VmConsoleInput,
  VmConsoleInputSchema,
  VmConsoleSchema,
  type VmTunnelInput,
  VmTunnelInputSchema,
} from '@quorate/core/api/vm-console';
import type { Actor } from '../../../platform/rpc/actor';
import { operatorProcedure } from '../../../platform/rpc/procedures';
import type { ProjectScope } from '../../../platform/rpc/project-scope';
import type { ApiServices } from '../../../platform/rpc/services';
import { BY_NAME } from '../../resources/admission/route-rules';
import type { Consoles } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly consoles: Consoles;
  }
}

/** The VM's ID precedes the ticket, so that a replica can verify the ticket's purpose without reading from etcd. */
const toProtocols = (vmId: string, ticket: string): string[] => [CONSOLE_PROTOCOL, `${vmId}~${ticket}`];

type Requester = { readonly services: ApiServices; readonly actor: Actor; readonly projects: ProjectScope };

/** Throws `RATE_LIMITED` if the budgets would reject the WebSocket now. */
const requireFreeSlot = ({ services, actor, projects }: Requester, slot: 'consoles' | 'tunnels'): void => {
  const admission = services.budgets.enter(actor, slot);
  try {
    admission?.enterProject(projects.current);
  } finally {
    admission?.leave();
  }
};

/** The path template of the console WebSocket. */
export const CONSOLE_SOCKET_PATH = '/v1/vms/{name}/console/socket';

/** Returns the purpose string that limits a ticket to one console of one VM. */
export const consolePurpose = ({ name, kind }: VmConsoleInput, vmId: string): string =>
  `console ${name} ${kind} ${vmId}`;

/** The route `vms.console`. It requires the operator role, because a console gives keyboard access to the guest. */
export const openConsole = operatorProcedure
  .meta({
    project: BY_NAME,
    rest: {
      method: 'POST',
      path: '/v1/vms/{name}/console',
      tag: 'vms',
      summary: "Create a single-use ticket for a VM's serial or VNC console",
    },
    // The response contains a ticket, so it must not be stored.
    record: 'audit-only',
    countsAs: 'connection',
  })
  .input(VmConsoleInputSchema.strict())
  .output(VmConsoleSchema)
  .mutation(async ({ ctx: { services, actor, projects, closing }, input, signal }) => {
    // Browsers do not expose why a WebSocket was rejected, so predictable errors are reported here.
    requireFreeSlot({ services, actor, projects }, 'consoles');
    const vm = await services.consoles.find(input.name, 'console', signal ?? closing);
    const { ticket, expiresAt } = services.authenticate.issueTicket(actor, consolePurpose(input, vm.id));
    return {
      path: `${CONSOLE_SOCKET_PATH.replace('{name}', input.name)}?kind=${input.kind}`,
      protocols: toProtocols(vm.id, ticket),
      expiresAt,
      vmId: vm.id,
    };
  });

/** The path template of the tunnel WebSocket. */
export const TUNNEL_SOCKET_PATH = '/v1/vms/{name}/tunnel/socket';

/** Returns the purpose string that limits a ticket to one port of one VM. */
export const tunnelPurpose = ({ name, port }: VmTunnelInput, vmId: string): string => `tunnel ${name} ${port} ${vmId}`;

/** The route `vms.tunnel`. It requires the same permission as the console. */
export const openTunnel = operatorProcedure
  .meta({
    project: BY_NAME,
    rest: {
      method: 'POST',
      path: '/v1/vms/{name}/tunnel',
      tag: 'vms',
      summary: 'Create a single-use ticket for a TCP connection to a VM',
    },
    record: 'audit-only',
    countsAs: 'connection',
  })
  .input(VmTunnelInputSchema.strict())
  .output(VmConsoleSchema)
  .mutation(async ({ ctx: { services, actor, projects, closing }, input, signal }) => {
    requireFreeSlot({ services, actor, projects }, 'tunnels');
    const vm = await services.consoles.find(input.name, 'tunnel', signal ?? closing);
    const { ticket, expiresAt } = services.authenticate.issueTicket(actor, tunnelPurpose(input, vm.id));
    return {
      path: `${TUNNEL_SOCKET_PATH.replace('{name}', input.name)}?port=${input.port}`,
      protocols: toProtocols(vm.id, ticket),
      expiresAt,
      vmId: vm.id,
    };
  });
