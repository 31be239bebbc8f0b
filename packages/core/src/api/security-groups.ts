/** API schemas for security groups and for `network explain`, shared by the daemon, the CLI and the dashboard. */
import { z } from 'zod';
import { SecurityGroupSpecSchema } from '../compute/security-rules';
import { FullNameSchema } from '../compute/vm';
import { defineKind, type ResourceOf } from './resources';

export const securityGroupKind = defineKind({
  kind: 'SecurityGroup',
  plural: 'security-groups',
  noun: 'security group',
  command: 'security-group',
  scope: 'project',
  restoreRejection: 'changes the firewall of running VMs; use "quorate security-group create" instead',
  example: {
    name: 'db',
    spec: { selector: 'app=db', inbound: [{ protocol: 'any', peer: { type: 'network' } }] },
  },
  spec: SecurityGroupSpecSchema,
  responseSpec: SecurityGroupSpecSchema,
  status: {
    /** The VMs that the selector matches. `warning` says why the rules do not cover all traffic of a VM. */
    vms: z.array(z.object({ name: z.string(), node: z.string(), warning: z.string().nullable() })),
  },
});
export type SecurityGroup = ResourceOf<typeof securityGroupKind>;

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
