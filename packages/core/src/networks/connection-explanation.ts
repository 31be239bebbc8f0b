/** The input and the result of `quorate network explain`. */

import * as z from 'zod';
import { FullNameSchema } from '../vms/vm';

/** The `from` value for connections that a node opens for a load balancer, a port forward or a tunnel. */
export const PROXY_SOURCE = '@proxy';

export const ExplainConnectionInputSchema = z.object({
  from: z
    .union([FullNameSchema, z.ipv4(), z.ipv6(), z.literal(PROXY_SOURCE)], {
      error: `must be a VM name, an IP address or ${PROXY_SOURCE}`,
    })
    .describe('Source: a VM name, an IP address, or `@proxy` for load balancers, port forwards and tunnels.'),
  to: z
    .union([FullNameSchema, z.ipv4(), z.ipv6()], { error: 'must be a VM name, a load balancer or an IP address' })
    .describe('Destination: a VM name, a load balancer name or an IP address.'),
  protocol: z.enum(['tcp', 'udp', 'icmp']).default('tcp'),
  port: z.number().int().min(1).max(65_535).optional().describe('Destination port. Required for TCP and UDP.'),
  network: FullNameSchema.optional().describe('Network to use if a VM has several NICs.'),
});
export type ExplainConnectionInput = z.output<typeof ExplainConnectionInputSchema>;

const ExplainStepSchema = z.object({
  stage: z.enum(['route', 'outbound', 'network-rules', 'inbound']),
  isAllowed: z.boolean(),
  /** An explanation for people. Programs must not compare it. */
  message: z.string(),
  /** The security group that allows the connection, or all groups that were checked if none allows it. */
  groups: z.array(z.string()),
  /** The rule that decides, in the CLI's syntax, or null if a default decides. */
  rule: z.string().nullable(),
});
export type ExplainStep = z.infer<typeof ExplainStepSchema>;

export const ConnectionExplanationSchema = z.object({
  isAllowed: z.boolean(),
  /** The checks, in the order in which the connection meets them. */
  steps: z.array(ExplainStepSchema),
  /** Reasons why the actual behavior can differ, such as a node that does not enforce the rules. */
  warnings: z.array(z.string()),
});
export type ConnectionExplanation = z.infer<typeof ConnectionExplanationSchema>;
