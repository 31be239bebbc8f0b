// Tracks the connections of an HTTP server, to limit them per client address and to shut down gracefully.

import type http from 'node:http';
import https from 'node:https';
import { BlockList, isIPv6, type Socket } from 'node:net';
import { toClientNetworkKey } from '@quorate/kit/client-network';

/** Controls the open connections of a server. */
export type Connections = {
  /**
   * Closes idle connections now, and the others after their response. This includes connections that never sent a
   * request, which browsers open in advance and which Node.js's `server.close` would wait for.
   */
  readonly drain: () => void;
  /** Destroys all connections, including those with an unfinished TLS handshake. */
  readonly destroy: () => void;
  /** Marks a connection as authenticated, which exempts it from the limit per address. */
  readonly markAuthenticated: (socket: Socket) => void;
  /** Treats an upgraded connection as having a request in progress until it closes. */
  readonly markBusy: (socket: Socket) => void;
};

type Limits = {
  /** The maximum number of connections from all addresses together. */
  readonly max: number;
  /** The maximum number of unauthenticated connections from one address. */
  readonly maxPerAddress: number;
  /** Identifies trusted proxies. They forward many clients, so the limit per address does not apply to them. */
  readonly isProxy?: (address: string) => boolean;
};

/**
 * Starts tracking a server's connections and enforces the limits.
 *
 * An address that exceeds `maxPerAddress` loses one connection. If the total exceeds `max`, the address with the most
 * connections loses one. The oldest idle connection is closed, preferably an unauthenticated one. Idle connections
 * therefore cannot lock out other clients, such as load balancers.
 */
export const trackConnections = (
  server: http.Server,
  { max, maxPerAddress, isProxy = () => false }: Limits,
): Connections => {
  /** All accepted sockets by connection ID. With TLS, these are the underlying TCP sockets. */
  const accepted = new Map<string, Socket>();
  /** The connection IDs of each client network, oldest first. */
  const bySource = new Map<string, Set<string>>();
  /** The sockets that can carry requests. With TLS, these have completed the handshake. */
  const ready = new Set<Socket>();
  /** The IDs of the connections with a request in progress. */
  const busy = new Set<string>();
  /** The IDs of the authenticated connections. */
  const authenticated = new Set<string>();
  let isDraining = false;
  const idBySocket = new WeakMap<Socket, string>();
  /** Returns the connection ID, which is the same for a TCP socket and the TLS socket on top of it. */
  const getConnectionId = (socket: Socket): string => {
    if (!idBySocket.has(socket)) idBySocket.set(socket, `${socket.remoteAddress} ${socket.remotePort}`);
    return idBySocket.get(socket) ?? '';
  };

  const dropOne = (sourceIds: ReadonlySet<string>): void => {
    const idle = [...sourceIds].filter((candidate) => !busy.has(candidate));
    const id = idle.find((candidate) => !authenticated.has(candidate)) ?? idle[0] ?? [...sourceIds].at(-1);
    if (id !== undefined) accepted.get(id)?.destroy();
  };
  const findBusiestSource = (): ReadonlySet<string> =>
    [...bySource.values()].reduce((largest, ids) => (ids.size > largest.size ? ids : largest), new Set<string>());
  const countUnauthenticated = (sourceIds: ReadonlySet<string>): number =>
    sourceIds.size <= maxPerAddress
      ? sourceIds.size
      : [...sourceIds].filter((candidate) => !authenticated.has(candidate)).length;
  server.on('connection', (socket: Socket) => {
    const id = getConnectionId(socket);
    const source = toClientNetworkKey(socket.remoteAddress ?? '');
    const sourceIds = bySource.get(source) ?? new Set();
    accepted.set(id, socket);
    bySource.set(source, sourceIds.add(id));
    socket.once('close', () => {
      accepted.delete(id);
      authenticated.delete(id);
      busy.delete(id);
      if (sourceIds.delete(id) && sourceIds.size === 0) bySource.delete(source);
    });
    if (countUnauthenticated(sourceIds) > maxPerAddress && !isProxy(socket.remoteAddress ?? '')) dropOne(sourceIds);
    else if (accepted.size > max) dropOne(findBusiestSource());
  });
  server.on(server instanceof https.Server ? 'secureConnection' : 'connection', (socket: Socket) => {
    ready.add(socket);
    socket.once('close', () => ready.delete(socket));
  });
  server.on('request', ({ socket }, response) => {
    const id = getConnectionId(socket);
    busy.add(id);
    response.on('close', () => {
      busy.delete(id);
      if (isDraining) socket.destroySoon();
    });
  });
  return Object.freeze({
    markAuthenticated: (socket: Socket) => {
      const id = getConnectionId(socket);
      if (accepted.has(id)) authenticated.add(id);
    },
    markBusy: (socket: Socket) => {
      const id = getConnectionId(socket);
      if (accepted.has(id)) busy.add(id);
    },
    drain: () => {
      isDraining = true;
      for (const socket of ready) if (!busy.has(getConnectionId(socket))) socket.destroy();
    },
    destroy: () => {
      for (const socket of [...ready, ...accepted.values()]) socket.destroy();
    },
  });
};

/** Loopback, private and link-local networks, which are trusted if no proxies are configured. */
const PRIVATE_NETWORKS = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '169.254.0.0/16',
  '::1',
  'fc00::/7',
  'fe80::/10',
];

/**
 * Returns a function that checks whether an address belongs to a trusted proxy.
 *
 * @param configured - IP addresses and CIDR ranges. If the list is empty, all private networks are trusted.
 */
export const createProxyMatcher = (configured: readonly string[]): ((address: string) => boolean) => {
  const proxies = new BlockList();
  for (const network of configured.length === 0 ? PRIVATE_NETWORKS : configured) {
    const [address = '', bits = isIPv6(address) ? 128 : 32] = network.split('/');
    proxies.addSubnet(address, Number(bits), getIpFamily(address));
  }
  return (address) => {
    const [withoutZone = ''] = address.split('%');
    return proxies.check(withoutZone, getIpFamily(withoutZone));
  };
};

const getIpFamily = (address: string): 'ipv4' | 'ipv6' => (isIPv6(address) ? 'ipv6' : 'ipv4');
