/**
 * Lowers the maximum segment size (MSS) in the first packets of TCP connections. A container in a guest, or a guest
 * that ignores the network's MTU, would otherwise depend on ICMP errors, which many servers and firewalls drop.
 */
import { DEVICES } from '../layout';
import { filterHook, type Table } from './syntax';

/** The kernel never raises the value. */
const SET_MSS = 'tcp flags & (syn | rst) == syn tcp option maxseg size set';
/** The size of the IP and TCP headers, by the frame's type. */
const HEADER_BYTES = { ip: 40, ip6: 60 };

/** Returns the table that fits the connections on a network's bridge to its MTU, whether they are bridged or routed. */
export const renderNetworkMssTable = (name: string, mtu: number): Table => {
  const rules = Object.entries(HEADER_BYTES).map(([type, bytes]) => `meta protocol ${type} ${SET_MSS} ${mtu - bytes}`);
  const chains = ['prerouting', 'postrouting'].map((hook) => ({
    name: `mss_${hook}`,
    hook: filterHook(hook, 100),
    rules,
  }));
  return { family: 'bridge', name, chains };
};

/** The host's rules that fit the guests' connections to a route with a smaller MTU, such as that of a VPN. */
export const HOST_MSS_RULES = ['iifname', 'oifname'].map((key) => `${key} "${DEVICES.host}" ${SET_MSS} rt mtu`);
