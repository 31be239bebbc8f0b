import { expect, it } from 'vitest';
import { cidrContains } from '../text/ip-ranges';
import { ipv4ToNumber } from './network';
import { getProxyAddresses, getProxyCidr, PROXY_BLOCK_COUNT, PROXY_CIDR } from './overlay-addresses';

it.each([1, PROXY_BLOCK_COUNT - 1, PROXY_BLOCK_COUNT])('gives no proxy address of VNI %i two purposes', (vni) => {
  let previous = 0;
  for (let nodeIndex = 0; nodeIndex <= 1_022; nodeIndex += 1) {
    const { cidr, tunnels, healthChecks, clients } = getProxyAddresses(vni, nodeIndex);
    for (const address of new Set([tunnels, healthChecks, clients.first, clients.last])) {
      expect([cidr, getProxyCidr(vni), PROXY_CIDR].filter((block) => !cidrContains(block, address))).toEqual([]);
      expect(ipv4ToNumber(address)).toBeGreaterThan(previous);
      previous = ipv4ToNumber(address);
    }
    expect(ipv4ToNumber(clients.first)).toBeGreaterThan(ipv4ToNumber(healthChecks));
  }
});
