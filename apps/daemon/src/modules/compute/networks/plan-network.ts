/** What a network that is asked for would be. */
import type { CreateNetworkInput } from '@quorate/core/api/networks';
import {
  addressOf,
  blockOf,
  isHostOf,
  type NetworkPlan,
  natAddressesOf,
  numberOf,
} from '@quorate/core/compute/network';
import { AppError } from '@quorate/core/errors/app-error';

/** Blocks that are nobody's on the internet. */
const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'];

/** Throws INVALID_INPUT, IN_USE. */
export const planNetwork = (input: CreateNetworkInput, others: readonly NetworkPlan[]): NetworkPlan => {
  const plan = input.type === 'nat' ? planNat(input, others) : planBridge(input);
  const { cidr, gateway, range } = plan;
  if (cidr === null) return plan;
  const { base, prefix } = blockOf(cidr);
  if (prefix < 16 || prefix > 29) throw invalid(`the prefix length of ${cidr} must be between /16 and /29`);
  if (cidr !== `${addressOf(base)}/${prefix}`)
    throw invalid(`${cidr} is not a network address; use ${addressOf(base)}/${prefix}`);
  const outside = [gateway, range?.first, range?.last].find((address) => address && !isHostOf(cidr, address));
  if (outside) throw invalid(`${outside} is not a valid host address in ${cidr}`);
  if (range !== null && numberOf(range.first) > numberOf(range.last))
    throw invalid(`the first address of the range (${range.first}) is higher than the last address (${range.last})`);
  const other = others.find((network) => overlaps(network.cidr, cidr));
  if (other)
    throw new AppError('IN_USE', {
      message: `${cidr} overlaps with ${other.cidr} of network ${other.name}`,
      hint: 'Choose a different subnet.',
    });
  return plan;
};

const planNat = (
  { name, bridge, gateway, dns, range, ...input }: CreateNetworkInput,
  others: readonly NetworkPlan[],
): NetworkPlan => {
  if (bridge !== undefined || gateway !== undefined || dns.length > 0)
    throw invalid(
      'the bridge, gateway and dns options apply only to bridge networks; in a NAT network, the node provides the gateway and DNS',
    );
  const cidr =
    input.cidr ??
    Array.from({ length: 256 }, (_, at) => `10.93.${at}.0/24`).find(
      (free) => !others.some((other) => overlaps(other.cidr, free)),
    );
  if (cidr === undefined)
    throw invalid('no free subnet is left in 10.93.0.0/16; specify a subnet with the cidr option');
  if (!PRIVATE.some((block) => overlaps(block, cidr)))
    throw invalid(
      `${cidr} is a public address range and would make internet hosts unreachable; use a subnet of ${PRIVATE.join(', ')}`,
    );
  return { name, type: 'nat', bridge: null, cidr, gateway: natAddressesOf(cidr).gateway, range: range ?? null };
};

const planBridge = ({ name, bridge, cidr, gateway, dns, range }: CreateNetworkInput): NetworkPlan => {
  if (bridge === undefined)
    throw invalid('a bridge network requires the name of a bridge on the hosts, for example br0');
  if (cidr === undefined && (gateway !== undefined || range !== undefined || dns.length > 0))
    throw invalid('the gateway, dns and range options require the cidr option');
  if (cidr !== undefined && range === undefined)
    throw invalid(
      `specify the range of addresses in ${cidr} that can be assigned to VMs, because other devices may use the same subnet`,
    );
  return { name, type: 'bridge', bridge, cidr: cidr ?? null, gateway: gateway ?? null, dns, range: range ?? null };
};

const overlaps = (one: string | null, other: string): boolean =>
  one !== null && blockOf(one).base <= blockOf(other).top && blockOf(other).base <= blockOf(one).top;

const invalid = (message: string): AppError => new AppError('INVALID_INPUT', { message });
