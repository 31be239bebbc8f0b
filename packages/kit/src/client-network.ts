import { canonicalAddress, parseAddress } from '@quorate/core/text/address';

/**
 * Returns the key under which rate limits count a client. The key is the IPv4 address, or the /64 prefix of an IPv6
 * address, because one host can use every address of that network. All notations of an address give the same key.
 *
 * @param client - The peer address of a socket, or an entry of X-Forwarded-For, to which some proxies append a port.
 * @returns For example `192.0.2.7` or `2001:db8:0:1`. Text that is not an address is returned unchanged.
 */
export const toClientNetworkKey = (client: string): string => {
  const address = canonicalAddress(client) ?? canonicalAddress(parseAddress(client)?.host ?? '');
  if (address === null || !address.includes(':')) return address ?? client;
  const [head = [], tail = []] = address.split('::').map((part) => (part === '' ? [] : part.split(':')));
  const zeros = Array<string>(8 - head.length - tail.length).fill('0');
  return [...head, ...zeros, ...tail].slice(0, 4).join(':');
};
