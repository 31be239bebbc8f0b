import { CONSOLE_PROTOCOL } from '@quorate/client/console-socket';
import { type VmConsoleInput, VmConsoleInputSchema, VmConsoleSchema } from '@quorate/core/api/vm-console';
import { operatorProcedure } from '../../../platform/rpc/procedures';
import type { Consoles } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly consoles: Consoles;
  }
}

export const CONSOLE_SOCKET_PATH = '/v1/vms/{name}/console/socket';

/** What a ticket is good for. */
export const consolePurpose = ({ name, kind }: VmConsoleInput): string => `console ${name} ${kind}`;

/** `vms.console`. For operators: a console is a keyboard. */
export const openConsole = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/vms/{name}/console',
      status: 200,
      tag: 'vms',
      summary: "Create a single-use ticket for a VM's serial or VNC console",
    },
    // Its answer holds a ticket.
    record: 'audit-only',
  })
  .input(VmConsoleInputSchema.strict())
  .output(VmConsoleSchema)
  .mutation(async ({ ctx: { services, actor, closing }, input, signal }) => {
    // A browser is not told why a WebSocket is refused: what can be known before is said here.
    await services.consoles.find(input.name, signal ?? closing);
    const { ticket, expiresAt } = services.authenticate.giveTicket(actor, consolePurpose(input));
    return {
      path: `${CONSOLE_SOCKET_PATH.replace('{name}', input.name)}?kind=${input.kind}`,
      protocols: [CONSOLE_PROTOCOL, ticket],
      expiresAt,
    };
  });
