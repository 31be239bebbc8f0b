/** Keeps a guest, whose outbound traffic has the address of its node, from passing a rule that allows that address. */
import { isIPv4 } from 'node:net';
import type { Endpoints } from '@quorate/core/networks/network-rules';
import type { Peer, ResolvedBalancer } from '@quorate/core/networks/network-state';

/** Returns the IPv4 addresses and blocks of all nodes. */
export const listNodeAddresses = (endpoints: readonly Endpoints[], peers: readonly Peer[]): string[] =>
  [
    ...endpoints.flatMap((entry) => (entry.service === 'cluster' ? entry.hosts : [])),
    ...peers.map(({ endpoint }) => endpoint.host),
  ].filter((host) => isIPv4(host.replace(/\/\d+$/, '')));

/** Adds the published ports that have allowed sources to the endpoints that guests must not reach. */
export const withRestrictedPorts = (
  endpoints: readonly Endpoints[],
  balancers: readonly ResolvedBalancer[],
  peers: readonly Peer[],
): readonly Endpoints[] => {
  const restricted = balancers
    .flatMap(({ published }) => published ?? [])
    .filter(({ allowedSources }) => allowedSources.length > 0);
  if (restricted.length === 0) return endpoints;
  const hosts = new Set([
    ...listNodeAddresses(endpoints, peers),
    ...restricted.flatMap(({ virtualIps = [] }) => virtualIps),
  ]);
  const ports = restricted.map(({ port }) => port).sort((a, b) => a - b);
  return [...endpoints, { service: 'cluster', hosts: [...hosts].sort(), ports }];
};
