/** The spec of a security group, and the one-line syntax in which the CLI and the dashboard show its rules. */
import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { LabelSelectorSchema } from '../resources/label-selector';
import { inAnyCase } from '../text/any-case';
import { isNetworkCidr, toHostCidr } from '../text/ip-ranges';
import { FullNameSchema } from '../vms/vm';

const MAX_RULES = 64;
const MAX_PORT_RANGES = 16;
export const DIRECTIONS = ['inbound', 'outbound'] as const;
export type Direction = (typeof DIRECTIONS)[number];

/** Converts `80` or `8000-8099` to a range that includes both ends. */
export const toPortRange = (text: string): { first: number; last: number } => {
  const [first = 0, last = first] = text.split('-').map(Number);
  return { first, last };
};

const PORT_MESSAGE = 'a port must be a number from 1 to 65535, or a range such as 8000-8099';
/** YAML and JSON write a single port as a number, which is stored as text like a range. */
const PortRangeSchema = z
  .union([z.string(), z.number()], PORT_MESSAGE)
  .transform(String)
  .pipe(
    z.string().refine((text) => {
      const { first, last } = toPortRange(text);
      return /^[1-9]\d{0,4}(-[1-9]\d{0,4})?$/.test(text) && first <= last && last <= 65_535;
    }, PORT_MESSAGE),
  );

const CIDR_MESSAGE = 'a CIDR block must be a network address with a prefix length, such as 10.0.0.0/24 or fd00::/64';
const PeerSchema = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('any') }),
  z.strictObject({ type: z.literal('network') }).describe("The VM's own network."),
  z.strictObject({ type: z.literal('proxy') }).describe('Load balancers, port forwards and tunnels. Inbound only.'),
  z.strictObject({ type: z.literal('load-balancer'), name: FullNameSchema }).describe('Outbound only.'),
  z.strictObject({
    type: z.literal('cidr'),
    cidr: z.union([z.cidrv4(), z.cidrv6()], { error: CIDR_MESSAGE }).refine(isNetworkCidr, CIDR_MESSAGE),
  }),
  z
    .strictObject({ type: z.literal('selector'), selector: LabelSelectorSchema.regex(/\S/, 'must not be empty') })
    .describe('The VMs in the same network whose labels match.'),
]);
export type RulePeer = z.infer<typeof PeerSchema>;

const RuleSchema = z
  .strictObject({
    protocol: inAnyCase(
      z.enum(['tcp', 'udp', 'icmp', 'vrrp', 'any'], {
        error: 'the protocol must be tcp, udp, icmp, vrrp or any',
      }),
    ),
    ports: z
      .array(PortRangeSchema)
      .max(MAX_PORT_RANGES)
      .prefault([])
      .describe('Destination ports, such as 443 or "8000-8099". Default: all ports.'),
    peer: PeerSchema.describe('The source of inbound traffic, or the destination of outbound traffic.'),
    description: z.string().max(256).optional(),
  })
  .refine(({ protocol, ports }) => ports.length === 0 || protocol === 'tcp' || protocol === 'udp', {
    path: ['ports'],
    message: 'only TCP and UDP rules can have ports',
  });
export type SecurityRule = z.infer<typeof RuleSchema>;

const RULE_SCHEMAS = {
  inbound: RuleSchema.refine(({ peer }) => peer.type !== 'load-balancer', {
    path: ['peer'],
    message: 'an inbound rule cannot name a load balancer, because all load balancers connect from "proxy"',
  }),
  outbound: RuleSchema.refine(({ peer }) => peer.type !== 'proxy', {
    path: ['peer'],
    message: '"proxy" is valid only in inbound rules',
  }),
};

export const SecurityGroupSpecSchema = z.strictObject({
  selector: LabelSelectorSchema.describe('The VMs that the group applies to. An empty selector matches all VMs.'),
  inbound: z
    .array(RULE_SCHEMAS.inbound)
    .max(MAX_RULES)
    .nullable()
    .prefault([])
    .describe('Allowed inbound traffic, or null if the group does not restrict it. Default: nothing is allowed.'),
  outbound: z
    .array(RULE_SCHEMAS.outbound)
    .max(MAX_RULES)
    .nullable()
    .prefault(null)
    .describe('Allowed outbound traffic, or null if the group does not restrict it. Default: null.'),
});
export type SecurityGroupSpec = z.infer<typeof SecurityGroupSpecSchema>;

const PREPOSITIONS = { inbound: 'from', outbound: 'to' } as const;

const formatPeer = (peer: RulePeer): string => {
  if (peer.type === 'cidr') return peer.cidr;
  if (peer.type === 'load-balancer') return `lb:${peer.name}`;
  if (peer.type === 'selector') return peer.selector.includes('=') ? peer.selector : `label:${peer.selector}`;
  return peer.type;
};

/** Formats a rule, for example as `tcp:80,443 from app=web`. `parseSecurityRule` accepts the result. */
export const formatSecurityRule = ({ protocol, ports, peer }: SecurityRule, direction: Direction): string =>
  `${protocol}${ports.length === 0 ? '' : `:${ports.join(',')}`} ${PREPOSITIONS[direction]} ${formatPeer(peer)}`;

/** A selector without "=" needs a prefix. Otherwise, a mistyped keyword or address would be a valid selector. */
const toPeer = (text: string): RulePeer | null => {
  if (text === 'any' || text === 'network' || text === 'proxy') return { type: text };
  if (text.startsWith('lb:')) return { type: 'load-balancer', name: text.slice('lb:'.length) };
  if (/^label:|=/.test(text)) return { type: 'selector', selector: text.replace(/^label:/, '') };
  if (/^\d|:/.test(text)) return { type: 'cidr', cidr: text.includes('/') ? text : toHostCidr(text) };
  return null;
};

/**
 * Parses `PROTOCOL[:PORTS] from PEER` for an inbound rule, or `PROTOCOL[:PORTS] to PEER` for an outbound rule.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const parseSecurityRule = (text: string, direction: Direction): SecurityRule => {
  const expected = PREPOSITIONS[direction];
  const reject = (reason: string): never => {
    throw new AppError('INVALID_INPUT', {
      message: `invalid ${direction} rule "${text}": ${reason}`,
      hint: `Write a rule such as "tcp:80,443 ${expected} any". The peer can be any, network, ${direction === 'inbound' ? 'proxy' : 'lb:NAME'}, a CIDR block, or a label selector such as app=web or label:canary.`,
    });
  };
  const [, protocol, ports, preposition, peerText = ''] = /^(\w+)(?::(\S*))?\s+(\w+)\s+(.+)$/.exec(text.trim()) ?? [];
  if (preposition !== expected) reject(`the format is "PROTOCOL[:PORTS] ${expected} PEER"`);
  const peer = toPeer(peerText) ?? reject(`"${peerText}" is not a valid peer`);
  const result = RULE_SCHEMAS[direction].safeParse({
    protocol,
    ports: ports?.split(','),
    peer,
  });
  return result.success ? result.data : reject(result.error.issues[0]?.message ?? '');
};
