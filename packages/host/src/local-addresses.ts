/** Lists all IPv4 addresses at which this host accepts connections. */
import { networkInterfaces } from 'node:os';
import { isBroadBlock } from '@quorate/core/nodes/node-trust';
import { readKernelFile } from '@quorate/kit/kernel-file';

/**
 * Lists the host's IPv4 addresses, except loopback, sorted and each with a prefix length ("10.0.0.5/32").
 *
 * `os.networkInterfaces()` alone is not enough. It omits interfaces without a carrier, such as an unused Docker bridge,
 * and entire networks that are routed to the host. The kernel's routing table lists both.
 */
export const localIpv4Networks = (): string[] => {
  const routed = parseLocalRoutes(readKernelFile('/proc/net/fib_trie'));
  const assigned = Object.values(networkInterfaces()).flatMap((entries = []) =>
    entries.filter(({ family }) => family === 'IPv4'),
  );
  const all = new Set([...routed, ...assigned.map(({ address }) => `${address}/32`)]);
  return [...all].filter((network) => !network.startsWith('127.') && !isBroadBlock(network)).sort();
};

/**
 * Returns the local routes in the text of /proc/net/fib_trie. In that file, a line `|-- ADDRESS` is followed by one
 * line `/PREFIX SCOPE TYPE` for each route to that address.
 *
 * Custom tables (`Id 100:`) are skipped. They apply only to selected packets, such as those for a transparent proxy.
 */
export const parseLocalRoutes = (trie: string): string[] =>
  trie
    .split(/^(?=\S)/m)
    .filter((table) => !table.startsWith('Id '))
    .join('')
    .split('|-- ')
    .slice(1)
    .flatMap((leaf) =>
      [...leaf.matchAll(/\/(\d+) \w+ LOCAL/g)].map(([, prefix]) => `${leaf.slice(0, leaf.indexOf('\n'))}/${prefix}`),
    );
