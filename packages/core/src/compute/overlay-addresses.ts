/**
 * The addresses from which nodes connect to guests, for load balancers, port forwards and tunnels. They are derived from
 * the VNI and the node index, and are outside the network's subnet, so nothing has to be allocated.
 */
import { numberToIpv4, parseCidr } from './network';

/** All proxy addresses. RFC 2544 reserves this block, so it is not routed on the internet. */
export const PROXY_CIDR = '198.18.0.0/15';
/** The number of blocks in `PROXY_CIDR`. VNIs that differ by a multiple of this number share a block. */
export const PROXY_BLOCK_COUNT = 128;
const BLOCK_SIZE = 1_024;

/** Returns a node's proxy address in a network. */
export const getProxyAddress = (vni: number, nodeIndex: number): string =>
  numberToIpv4(parseCidr(PROXY_CIDR).base + (vni % PROXY_BLOCK_COUNT) * BLOCK_SIZE + nodeIndex);

/** Returns the block of a network's proxy addresses. Separate blocks let a guest with two NICs reply on the right one. */
export const getProxyCidr = (vni: number): string => `${getProxyAddress(vni, 0)}/22`;
