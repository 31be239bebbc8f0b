/** The schema of a port forward, and the text form that the CLI and the dashboard share. */
import * as z from 'zod';
import { inAnyCase } from '../text/any-case';

const PortSchema = z.number().int().min(1).max(65_535);
/** A port forward from a node to a guest in an overlay network. */
export const ForwardSchema = z
  .object({
    protocol: inAnyCase(z.enum(['tcp', 'udp'])).prefault('tcp'),
    hostPort: PortSchema,
    guestPort: PortSchema,
    clientAddress: z
      .enum(['preserve', 'proxy-protocol'])
      .optional()
      .describe(
        "How the guest learns the client's address: as the source of the packets, or from a PROXY protocol v2 header. By default, the guest sees a substitute address.",
      ),
  })
  .refine(({ protocol, clientAddress }) => protocol === 'tcp' || clientAddress !== 'proxy-protocol', {
    path: ['clientAddress'],
    message: 'the PROXY protocol requires TCP, so use "preserve" for UDP',
  });
export type Forward = z.infer<typeof ForwardSchema>;

const FORWARD = /^(?:(tcp|udp):)?(\d{1,5}):(\d{1,5})(?:\/(tcp|udp))?(?:\+([a-z-]+))?$/;

/**
 * Parses `NODE_PORT:GUEST_PORT`. The protocol can precede it as in `udp:53:53`, or follow it as in Docker's `53:53/udp`.
 * The value of `clientAddress` follows a plus sign.
 *
 * @returns The forward, or null if the text or the forward is invalid.
 */
export const parseForward = (text: string): Forward | null => {
  const [, before, host, guest, after, clientAddress] = FORWARD.exec(text.toLowerCase()) ?? [];
  if (before !== undefined && after !== undefined) return null;
  const ports = { hostPort: Number(host), guestPort: Number(guest) };
  return (
    ForwardSchema.safeParse({ protocol: before ?? after, ...ports, ...(clientAddress && { clientAddress }) }).data ??
    null
  );
};

/** Formats a forward for `parseForward`, such as `2222:22` or `53:53/udp+preserve`. `showsTcp` also writes `/tcp`. */
export const formatForward = (
  { protocol, hostPort, guestPort, clientAddress }: Forward,
  { showsTcp = false }: { readonly showsTcp?: boolean } = {},
): string =>
  `${hostPort}:${guestPort}${protocol === 'udp' || showsTcp ? `/${protocol}` : ''}${clientAddress ? `+${clientAddress}` : ''}`;
