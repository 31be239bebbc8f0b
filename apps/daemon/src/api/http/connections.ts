import type http from 'node:http';
import https from 'node:https';
import { BlockList, isIPv6, type Socket } from 'node:net';
import { clientNetworkOf } from '@quorate/kit/client-network';

/** The open connections of a server: shared out fairly, and closed without cutting an answer or waiting for browsers that opened one in advance. */
export type Connections = {
  /** Closes all that carry no request, those that never did included (Node's own `close` waits for these), and each other one after its answer. */
  readonly drain: () => void;
  /** Cuts everything, half-made TLS connections included. */
  readonly destroy: () => void;
  /** Whoever speaks here has shown who it is: the connection counts no more towards the share of its address. */
  readonly signedIn: (socket: Socket) => void;
};

type Limits = {
  /** Of all addresses together. */
  readonly max: number;
  /** Of one address, besides those that are signed in. */
  readonly share: number;
  /** A proxy brings everybody's: it has no share. */
  readonly isProxy?: (address: string) => boolean;
};

/**
 * Follows the connections of a server from now on. An address that has more than its share, and whoever has the most when there are more than `max`, loses
 * one: the oldest that carries no request, strangers first. So idle connections keep nobody out, load balancers least of all.
 */
export const trackConnections = (server: http.Server, { max, share, isProxy = () => false }: Limits): Connections => {
  /** As accepted; of TLS the raw ones. */
  const accepted = new Map<string, Socket>();
  /** Their names by where they come from, the oldest first. */
  const bySource = new Map<string, Set<string>>();
  /** That may carry requests; of TLS the established ones. */
  const ready = new Set<Socket>();
  /** Names of those that carry a request. */
  const busy = new Set<string>();
  /** Names of those that are signed in. */
  const known = new Set<string>();
  let isDraining = false;
  const names = new WeakMap<Socket, string>();
  /** The same for a connection and for the TLS within it. */
  const nameOf = (socket: Socket): string => {
    if (!names.has(socket)) names.set(socket, `${socket.remoteAddress} ${socket.remotePort}`);
    return names.get(socket) ?? '';
  };

  const shed = (own: ReadonlySet<string>): void => {
    const idle = [...own].filter((one) => !busy.has(one));
    const name = idle.find((one) => !known.has(one)) ?? idle[0] ?? [...own].at(-1);
    if (name !== undefined) accepted.get(name)?.destroy();
  };
  const most = (): ReadonlySet<string> =>
    [...bySource.values()].reduce((one, other) => (other.size > one.size ? other : one), new Set<string>());
  const strangers = (own: ReadonlySet<string>): number =>
    own.size <= share ? own.size : [...own].filter((one) => !known.has(one)).length;
  server.on('connection', (socket: Socket) => {
    const name = nameOf(socket);
    const source = clientNetworkOf(socket.remoteAddress ?? '');
    const own = bySource.get(source) ?? new Set();
    accepted.set(name, socket);
    bySource.set(source, own.add(name));
    socket.once('close', () => {
      accepted.delete(name);
      known.delete(name);
      if (own.delete(name) && own.size === 0) bySource.delete(source);
    });
    if (strangers(own) > share && !isProxy(socket.remoteAddress ?? '')) shed(own);
    else if (accepted.size > max) shed(most());
  });
  server.on(server instanceof https.Server ? 'secureConnection' : 'connection', (socket: Socket) => {
    ready.add(socket);
    socket.once('close', () => ready.delete(socket));
  });
  server.on('request', ({ socket }, response) => {
    const name = nameOf(socket);
    busy.add(name);
    response.on('close', () => {
      busy.delete(name);
      if (isDraining) socket.destroySoon();
    });
  });
  return Object.freeze({
    signedIn: (socket: Socket) => {
      const name = nameOf(socket);
      if (accepted.has(name)) known.add(name);
    },
    drain: () => {
      isDraining = true;
      for (const socket of ready) if (!busy.has(nameOf(socket))) socket.destroy();
    },
    destroy: () => {
      for (const socket of [...ready, ...accepted.values()]) socket.destroy();
    },
  });
};

/** This host and private networks: where a proxy is that nobody has named. */
const NEARBY = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '169.254.0.0/16',
  '::1',
  'fc00::/7',
  'fe80::/10',
];

/** Whether an address is one of these, or in one of these networks; `named` empty: near by. */
export const amongProxies = (named: readonly string[]): ((address: string) => boolean) => {
  const proxies = new BlockList();
  for (const one of named.length === 0 ? NEARBY : named) {
    const [address = '', bits = isIPv6(address) ? 128 : 32] = one.split('/');
    proxies.addSubnet(address, Number(bits), familyOf(address));
  }
  return (address) => {
    const [plain = ''] = address.split('%');
    return proxies.check(plain, familyOf(plain));
  };
};

const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIPv6(address) ? 'ipv6' : 'ipv4');
