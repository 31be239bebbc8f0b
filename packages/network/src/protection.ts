/** Adds the published ports that have allowed sources to the endpoints that guests must not reach. */
import { isIPv4 } from 'node:net';
import type { Endpoints } from '@quorate/core/compute/network-rules';
import type { Peer, ResolvedBalancer } from '@quorate/core/compute/network-state';

/** NAT gives a guest's traffic the address of its node, which may be an allowed source of a port on any node. */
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
    ...endpoints.flatMap((entry) => (entry.service === 'cluster' ? entry.hosts : [])),
    ...peers.map(({ endpoint }) => endpoint.host).filter((host) => isIPv4(host)),
    ...restricted.flatMap(({ virtualIps = [] }) => virtualIps),
  ]);
  const ports = restricted.map(({ port }) => port).sort((a, b) => a - b);
  return [...endpoints, { service: 'cluster', hosts: [...hosts].sort(), ports }];
};
