/** Validates a request to create a network and fills in its defaults. */
import type { CreateNetworkInput } from '@quorate/core/api/networks';
import {
  getNatAddresses,
  ipv4ToNumber,
  isHostAddress,
  type NetworkPlan,
  numberToIpv4,
  parseCidr,
} from '@quorate/core/compute/network';
import { AppError } from '@quorate/core/errors/app-error';

type Subnet = Pick<NetworkPlan, 'name' | 'cidr'>;

/** The address ranges that are not routed on the internet (RFC 1918 and RFC 6598). */
const PRIVATE_BLOCKS = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'];
/** QEMU's user-mode network stack has a fixed MTU. */
const MAX_NAT_MTU = 1_500;

/**
 * Returns the network that the request describes. A NAT network without a subnet gets a free /24 in 10.93.0.0/16.
 *
 * @throws AppError `INVALID_INPUT`, or `IN_USE` if the subnet overlaps with one of `others`.
 */
export const planNetwork = (input: CreateNetworkInput, others: readonly Subnet[]): NetworkPlan => {
  const { mtu, searchDomains, vlan } = input;
  const plan = {
    ...(input.type === 'bridge' ? planBridge(input) : planNat(input, others)),
    ...(mtu && { mtu }),
    ...(searchDomains?.length && { searchDomains }),
    ...(vlan && { vlan }),
  };
  const { cidr, gateway, range } = plan;
  if (cidr === null) return plan;
  const { base, prefix } = parseCidr(cidr);
  if (prefix < 16 || prefix > 29) throw invalidInput(`the prefix length of ${cidr} must be between /16 and /29`);
  if (cidr !== `${numberToIpv4(base)}/${prefix}`)
    throw invalidInput(`${cidr} is not a network address; use ${numberToIpv4(base)}/${prefix}`);
  const outside = [gateway, range?.first, range?.last].find((address) => address && !isHostAddress(cidr, address));
  if (outside) throw invalidInput(`${outside} is not a valid host address in ${cidr}`);
  if (range !== null && ipv4ToNumber(range.first) > ipv4ToNumber(range.last))
    throw invalidInput(
      `the first address of the range (${range.first}) is higher than the last address (${range.last})`,
    );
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
  others: readonly Subnet[],
): NetworkPlan => {
  if (bridge !== undefined || gateway !== undefined || input.vlan !== undefined)
    throw invalidInput(
      'the bridge, gateway and vlan options apply only to bridge networks; in a NAT network, the node is the gateway',
    );
  if ((input.mtu ?? 0) > MAX_NAT_MTU) throw invalidInput(`the MTU of a NAT network can be at most ${MAX_NAT_MTU}`);
  const loopback = dns.find((address) => address.startsWith('127.'));
  if (loopback !== undefined)
    throw invalidInput(
      `guests cannot reach the DNS server ${loopback}; omit the dns option to use the node's resolver`,
    );
  const cidr =
    input.cidr ??
    Array.from({ length: 256 }, (_, index) => `10.93.${index}.0/24`).find(
      (free) => !others.some((other) => overlaps(other.cidr, free)),
    );
  if (cidr === undefined)
    throw invalidInput('no free subnet is left in 10.93.0.0/16; specify a subnet with the cidr option');
  if (!PRIVATE_BLOCKS.some((block) => overlaps(block, cidr)))
    throw invalidInput(
      `${cidr} is a public address range and would make internet hosts unreachable; use a subnet of ${PRIVATE_BLOCKS.join(', ')}`,
    );
  return {
    name,
    type: 'nat',
    bridge: null,
    cidr,
    gateway: getNatAddresses(cidr).gateway,
    range: range ?? null,
    ...(dns.length > 0 && { dns }),
  };
};

const planBridge = ({ name, bridge, cidr, gateway, dns, range }: CreateNetworkInput): NetworkPlan => {
  if (bridge === undefined)
    throw invalidInput('a bridge network requires the name of a bridge on the hosts, for example br0');
  if (cidr === undefined && (gateway !== undefined || range !== undefined || dns.length > 0))
    throw invalidInput('the gateway, dns and range options require the cidr option');
  if (cidr !== undefined && range === undefined)
    throw invalidInput(
      `specify the range of addresses in ${cidr} that can be assigned to VMs, because other devices may use the same subnet`,
    );
  return { name, type: 'bridge', bridge, cidr: cidr ?? null, gateway: gateway ?? null, dns, range: range ?? null };
};

const overlaps = (a: string | null, b: string): boolean =>
  a !== null && parseCidr(a).base <= parseCidr(b).top && parseCidr(b).base <= parseCidr(a).top;

const invalidInput = (message: string): AppError => new AppError('INVALID_INPUT', { message });
