/**
 * Lets HAProxy choose the source address of each connection, which it can otherwise do only as root. HAProxy connects
 * from an alias of the guest to the desired source address, and NAT swaps the two addresses. See DESIGN.md.
 */
import { ipv4ToNumber, numberToIpv4, parseCidr } from '@quorate/core/networks/network';
import type { ProxyAddresses } from '@quorate/core/networks/overlay-addresses';
import { filterHook, type Table } from '../firewall/syntax';
import { NAT_TABLE } from '../uplink';

/** These reserved addresses (RFC 1112, section 4) are local to a proxy namespace, and never leave it. */
export const ALIAS_CIDR = '240.0.0.0/5';

/** A network has at most this many addresses. */
const HOST_COUNT = 2 ** 16;
const TAG_COUNT = 2 ** 11;

/**
 * Returns the alias of a guest, which ends with the last two bytes of the guest's address. The bits before them come
 * from the address of the load balancer, so that its connections can be distinguished from others to the same guest.
 */
export const toAlias = (address: string, balancerAddress = '0.0.0.0'): string => {
  const tag = ipv4ToNumber(balancerAddress) % TAG_COUNT;
  return numberToIpv4(parseCidr(ALIAS_CIDR).base + tag * HOST_COUNT + (ipv4ToNumber(address) % HOST_COUNT));
};

/** Returns the NAT table of a proxy namespace. It does not depend on the backends, so it suits every HAProxy process. */
export const renderSourceNat = (networkCidr: string, { cidr, healthChecks }: ProxyAddresses): Table => {
  const guest = `ip saddr & 0.0.255.255 | ${networkCidr.split('.').slice(0, 2).join('.')}.0.0`;
  const fromAlias = `ip saddr ${ALIAS_CIDR}`;
  return {
    family: 'ip',
    name: NAT_TABLE,
    chains: [
      {
        // Deleting a tracked connection thereby closes it with its next packet, in whichever process it is.
        name: 'untracked',
        hook: filterHook('output', -150),
        rules: [`${fromAlias} tcp flags & syn == 0 ct state new reject with tcp reset`],
      },
      {
        name: 'output',
        hook: 'type nat hook output priority -100',
        rules: [`${fromAlias} ip daddr ${cidr} dnat to ${guest}`],
      },
      {
        name: 'postrouting',
        hook: 'type nat hook postrouting priority 100',
        // A health check is addressed to the guest directly.
        rules: [`${fromAlias} ct status dnat snat to ct original ip daddr`, `${fromAlias} snat to ${healthChecks}`],
      },
    ],
  };
};
