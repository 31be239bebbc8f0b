/**
 * API schemas for a VM's serial and VNC consoles, and for TCP tunnels to a VM. An API call returns a ticket, with which
 * the client opens a WebSocket on any replica.
 */
import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { NamedVmSchema } from './vms';

export const VmConsoleInputSchema = NamedVmSchema.extend({
  kind: z
    .enum(['serial', 'vnc'])
    .default('serial')
    .describe('Console type: the serial console, or the VNC console (RFB protocol, RFC 6143).'),
});
export type VmConsoleInput = z.output<typeof VmConsoleInputSchema>;

export const VmTunnelInputSchema = NamedVmSchema.extend({
  port: z.number().int().min(1).max(65_535).describe('The TCP port in the guest.'),
});
export type VmTunnelInput = z.output<typeof VmTunnelInputSchema>;

/** A ticket for a console or a tunnel. */
export const VmConsoleSchema = z.object({
  /** The path of the WebSocket on any replica. */
  path: z.string(),
  /**
   * The WebSocket subprotocols that the client must offer. The second one is the ticket, which is passed this way so
   * that proxies do not log it.
   */
  protocols: z.array(z.string()),
  /** The deadline for opening the WebSocket. It then stays open as long as the requesting session or token is valid. */
  expiresAt: z.string(),
  /** The ID of the VM that has the name now. A client that reconnects can compare it with that of its first ticket. */
  vmId: z.string(),
});
export type VmConsole = z.infer<typeof VmConsoleSchema>;

/**
 * Returns a function that checks each ticket of a client that connects to a VM by name. The function throws `NOT_FOUND`
 * if another VM has taken the name.
 *
 * @param vmId - The ID of the intended VM. Defaults to that of the first ticket.
 */
export const createSameVmCheck = (name: string, vmId?: string) => {
  let expectedVmId = vmId;
  return <Ticket extends Pick<VmConsole, 'vmId'>>(ticket: Ticket): Ticket => {
    expectedVmId ??= ticket.vmId;
    if (ticket.vmId === expectedVmId) return ticket;
    throw new AppError('NOT_FOUND', {
      message: `VM ${name} was renamed, moved or deleted, and another VM has its name now`,
      hint: 'Connect again with the current name of the VM.',
    });
  };
};
