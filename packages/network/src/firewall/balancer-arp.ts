/** Prevents a former owner with an outdated state from claiming the address of a load balancer. */
import type { ResolvedBalancer } from '@quorate/core/networks/network-state';
import { getProxyMac } from '../layout';
import { type Chain, filterHook } from './syntax';

/** Returns a bridge chain that drops ARP packets from a load balancer's address, unless its owner sent them. */
export const renderBalancerArp = (balancers: readonly ResolvedBalancer[]): Chain => ({
  name: 'balancer_arp',
  hook: filterHook('prerouting', -310),
  rules: [
    'ether type != arp accept',
    ...balancers.map(({ address, ownerIndex }) =>
      ownerIndex === null
        ? `arp saddr ip ${address} drop`
        : `arp saddr ip ${address} ether saddr != ${getProxyMac(ownerIndex)} drop`,
    ),
  ],
});
