/** The consoles of a machine: a call gives a ticket, and with that any replica opens a WebSocket that carries their bytes. */
import { z } from 'zod';
import { NamedVmSchema } from './vms';

export const VmConsoleInputSchema = NamedVmSchema.extend({
  kind: z
    .enum(['serial', 'vnc'])
    .default('serial')
    .describe('Console type: the serial console, or the VNC console (RFB protocol, RFC 6143).'),
});
export type VmConsoleInput = z.output<typeof VmConsoleInputSchema>;

export const VmConsoleSchema = z.object({
  /** Of the WebSocket, at any replica. */
  path: z.string(),
  /** What to offer as its subprotocols. The second one is the ticket: there no proxy writes it into a log. */
  protocols: z.array(z.string()),
  /** Until then it may be opened. It stays open for as long as the session or the token that asked is good. */
  expiresAt: z.string(),
});
export type VmConsole = z.infer<typeof VmConsoleSchema>;
