/** Networks of machines as the API, the command line and the page see them. */
import { z } from 'zod';
import { NetworkRulesSchema, NO_RULES } from '../compute/network-rules';
import { ComputeNameSchema, ForwardSchema } from '../compute/vm';

const TypeSchema = z.enum(['nat', 'bridge']);
const RangeSchema = z.strictObject({ first: z.ipv4(), last: z.ipv4() });

export const NetworkSchema = z.object({
  name: z.string(),
  type: TypeSchema,
  /** Its name on each host; null: nat. */
  bridge: z.string().nullable(),
  /** Null: somebody else gives out the addresses. */
  cidr: z.string().nullable(),
  gateway: z.string().nullable(),
  dns: z.array(z.string()),
  /** What is given to machines; null: all of the block. */
  range: RangeSchema.nullable(),
  /** In addition to the protected endpoints, which are blocked by default. Always empty for a bridge network. */
  rules: NetworkRulesSchema.default(NO_RULES),
  /** It is always there, and cannot be deleted. */
  isBuiltIn: z.boolean(),
  /** Of a bridge: the nodes that answered, and whether they have it. Null: nat, which every node has. */
  nodes: z.array(z.object({ node: z.string(), hasBridge: z.boolean() })).nullable(),
  /** Who is on it: one entry for each network card. */
  machines: z.array(z.object({ name: z.string(), node: z.string(), mac: z.string(), address: z.string().nullable(), forwards: z.array(ForwardSchema) })),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Network = z.infer<typeof NetworkSchema>;

/** `default` first, the others by name. */
export const ListNetworksOutputSchema = z.object({ networks: z.array(NetworkSchema) });
export type ListNetworksOutput = z.infer<typeof ListNetworksOutputSchema>;

export const NamedNetworkSchema = z.object({ name: ComputeNameSchema });

export const SetNetworkRulesInputSchema = NamedNetworkSchema.extend(NetworkRulesSchema.shape);
export type SetNetworkRulesInput = z.output<typeof SetNetworkRulesInputSchema>;

export const CreateNetworkInputSchema = NamedNetworkSchema.extend({
  type: TypeSchema.default('nat').describe('nat: its machines go out through their node. bridge: they are on a bridge that the hosts have.'),
  bridge: z
    .string()
    .regex(/^[A-Za-z0-9][\w.-]{0,14}$/, 'the name of a bridge is 1 to 15 letters, digits, "_", "." or "-"')
    .optional()
    .describe('Of type bridge: its name on the hosts, as br0.'),
  cidr: z.cidrv4().optional().describe('Its addresses, as 10.93.0.0/24. Default: for nat a free block; on a bridge they come from its own DHCP server.'),
  gateway: z.ipv4().optional().describe('Of a bridge with a cidr.'),
  dns: z.array(z.ipv4()).max(3).default([]).describe('Of a bridge with a cidr: name servers.'),
  range: RangeSchema.optional().describe('The addresses that machines are given. A bridge with a cidr needs it: others live there too.'),
});
export type CreateNetworkInput = z.output<typeof CreateNetworkInputSchema>;
