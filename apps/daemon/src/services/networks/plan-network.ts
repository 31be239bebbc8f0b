/** What a network that is asked for would be. */
import type { CreateNetworkInput } from '@quorate/core/api/networks';
import { addressOf, blockOf, isHostOf, type NetworkPlan, natAddressesOf, numberOf } from '@quorate/core/compute/network';
import { AppError } from '@quorate/core/errors/app-error';

/** Blocks that are nobody's on the internet. */
const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'];

/** Throws INVALID_INPUT, IN_USE. */
export const planNetwork = (input: CreateNetworkInput, others: readonly NetworkPlan[]): NetworkPlan => {
  const plan = input.type === 'nat' ? planNat(input, others) : planBridge(input);
  const { cidr, gateway, range } = plan;
  if (cidr === null) return plan;
  const { base, prefix } = blockOf(cidr);
  if (prefix < 16 || prefix > 29) throw invalid(`${cidr} must be between a /16 and a /29`);
  if (cidr !== `${addressOf(base)}/${prefix}`) throw invalid(`${cidr} is not where a block begins: ${addressOf(base)}/${prefix} is`);
  const outside = [gateway, range?.first, range?.last].find((address) => address && !isHostOf(cidr, address));
  if (outside) throw invalid(`${outside} is no address of a host in ${cidr}`);
  if (range !== null && numberOf(range.first) > numberOf(range.last)) throw invalid(`the range ends before it begins: ${range.first} to ${range.last}`);
  const other = others.find((network) => overlaps(network.cidr, cidr));
  if (other) throw new AppError('IN_USE', { message: `${cidr} overlaps ${other.cidr} of the network ${other.name}`, hint: 'Choose another block.' });
  return plan;
};

const planNat = ({ name, bridge, gateway, dns, range, ...input }: CreateNetworkInput, others: readonly NetworkPlan[]): NetworkPlan => {
  if (bridge !== undefined || gateway !== undefined || dns.length > 0)
    throw invalid('bridge, gateway and dns are of the type bridge: in nat the node is all that');
  const cidr = input.cidr ?? Array.from({ length: 256 }, (_, at) => `10.93.${at}.0/24`).find((free) => !others.some((other) => overlaps(other.cidr, free)));
  if (cidr === undefined) throw invalid('all of 10.93.0.0/16 is taken: name a cidr');
  if (!PRIVATE.some((block) => overlaps(block, cidr))) throw invalid(`${cidr} would hide hosts of the internet: take a part of ${PRIVATE.join(', ')}`);
  return { name, type: 'nat', bridge: null, cidr, gateway: natAddressesOf(cidr).gateway, range: range ?? null };
};

const planBridge = ({ name, bridge, cidr, gateway, dns, range }: CreateNetworkInput): NetworkPlan => {
  if (bridge === undefined) throw invalid('say which bridge of the hosts it is, as br0');
  if (cidr === undefined && (gateway !== undefined || range !== undefined || dns.length > 0)) throw invalid('gateway, dns and range need a cidr');
  if (cidr !== undefined && range === undefined) throw invalid(`say which range of ${cidr} machines may be given: others live on a bridge too`);
  return { name, type: 'bridge', bridge, cidr: cidr ?? null, gateway: gateway ?? null, dns, range: range ?? null };
};

const overlaps = (one: string | null, other: string): boolean =>
  one !== null && blockOf(one).base <= blockOf(other).top && blockOf(other).base <= blockOf(one).top;

const invalid = (message: string): AppError => new AppError('INVALID_INPUT', { message });
