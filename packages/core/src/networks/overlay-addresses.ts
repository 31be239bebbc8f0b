/**
 * The addresses from which nodes connect to guests, for load balancers, port forwards and tunnels. They are derived from
 * the VNI and the node index, and are outside the network's subnet, so nothing has to be allocated.
 *
 * Servers limit and penalize clients by their address. Tunnels, health checks and clients therefore have separate ones.
 */
import { numberToIpv4, parseCidr } from './network';

/** All proxy addresses. RFC 2544 reserves this block, so it is not routed on the internet. */
export const PROXY_CIDR = '198.18.0.0/15';
/** The number of blocks in `PROXY_CIDR`. VNIs that differ by a multiple of this number share a block. */
export const PROXY_BLOCK_COUNT = 16;
const BLOCK_SIZE = 8_192;
/**
 * A block is too small to give 1,022 nodes many addresses each, so it favors the low indexes, which most clusters use.
 * The number of client addresses is a prime, so that clients in different subnets do not collide systematically.
 */
const TIERS = [
  { firstIndex: 0, offset: 0, prefix: 24, clientCount: 251 },
  { firstIndex: 8, offset: 2_048, prefix: 26, clientCount: 59 },
  { firstIndex: 40, offset: 4_096, prefix: 30, clientCount: 1 },
] as const;

/** The addresses of one node in one network. `cidr` contains all of them, and `clients` has consecutive addresses. */
export type ProxyAddresses = {
  readonly cidr: string;
  readonly tunnels: string;
  readonly healthChecks: string;
  readonly clients: { readonly first: string; readonly last: string; readonly count: number };
};

const getBlockBase = (vni: number): number => parseCidr(PROXY_CIDR).base + (vni % PROXY_BLOCK_COUNT) * BLOCK_SIZE;

/** Returns a node's proxy addresses in a network. No node has the index 0, whose addresses every gateway uses. */
export const getProxyAddresses = (vni: number, nodeIndex: number): ProxyAddresses => {
  const { firstIndex, offset, prefix, clientCount } =
    TIERS.findLast((tier) => tier.firstIndex <= nodeIndex) ?? TIERS[0];
  const base = getBlockBase(vni) + offset + (nodeIndex - firstIndex) * 2 ** (32 - prefix);
  return {
    cidr: `${numberToIpv4(base)}/${prefix}`,
    tunnels: numberToIpv4(base + 1),
    healthChecks: numberToIpv4(base + 2),
    clients: { first: numberToIpv4(base + 3), last: numberToIpv4(base + 2 + clientCount), count: clientCount },
  };
};

/** Returns the address of a node's proxy namespace in a network, from which it opens tunnels. */
export const getProxyAddress = (vni: number, nodeIndex: number): string => getProxyAddresses(vni, nodeIndex).tunnels;

/** Returns the block of a network's proxy addresses. Separate blocks let a guest with two NICs reply on the right one. */
export const getProxyCidr = (vni: number): string => `${numberToIpv4(getBlockBase(vni))}/19`;

/** Returns the client addresses that a port forward never preserves, because the guest's replies would not reach them. */
export const listUnpreservableRanges = (networkCidr: string): string[] => [
  networkCidr,
  '127.0.0.0/8',
  '169.254.0.0/16',
  PROXY_CIDR,
];
