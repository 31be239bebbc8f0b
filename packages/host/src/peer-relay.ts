/**
 * A loopback HTTP CONNECT proxy that lets etcd reach members whose IP addresses have changed.
 *
 * etcd reads its member list from its data and needs a quorum to change the list, but it cannot get a quorum until it
 * reaches the other members. etcd is therefore configured to use this proxy for the old addresses. The proxy only
 * forwards bytes, so the members still authenticate each other with their TLS certificates.
 */
import { createServer, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { type Endpoint, parseEndpointUrl } from './addresses';

export type PeerRelay = {
  /** The value for HTTPS_PROXY in the environment of etcd. */
  readonly url: string;
  readonly close: () => Promise<void>;
};

const CONNECT_TIMEOUT_MS = 5_000;

/** Returns the endpoint that a CONNECT request names, or null if the request is malformed. */
const parseConnectTarget = (request: IncomingMessage): Endpoint | null =>
  tryOrNull(() => parseEndpointUrl(`https://${request.url ?? ''}`));

/**
 * Starts the proxy on a free loopback port.
 *
 * @param route - Maps the endpoint that etcd requests to the member's current endpoint. Null rejects the connection.
 */
export const startPeerRelay = async (route: (requested: Endpoint) => Endpoint | null): Promise<PeerRelay> => {
  const sockets = new Set<Duplex>();
  const track = <S extends Duplex>(socket: S): S => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    return socket;
  };
  const server = createServer((_request, response) => response.writeHead(405).end());
  server.on('connect', (request: IncomingMessage, client: Duplex, head: Buffer) => {
    track(client);
    client.on('error', () => client.destroy());
    const requested = parseConnectTarget(request);
    const target = requested === null ? null : route(requested);
    if (target === null) return void client.end('HTTP/1.1 502 Bad Gateway\r\n\r\n');
    const upstream = track(connect({ ...target, noDelay: true }));
    upstream.setTimeout(CONNECT_TIMEOUT_MS, () => upstream.destroy());
    upstream.once('connect', () => {
      upstream.setTimeout(0);
      client.write('HTTP/1.1 200 Connection established\r\n\r\n');
      if (head.length > 0) upstream.write(head);
      client.pipe(upstream).pipe(client);
    });
    upstream.on('error', () => client.destroy());
    for (const [socket, counterpart] of [
      [client, upstream],
      [upstream, client],
    ] as const)
      socket.once('close', () => counterpart.destroy());
  });
  await new Promise<void>((resolve, reject) =>
    server.once('error', reject).listen({ host: '127.0.0.1', port: 0 }, resolve),
  );
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}`,
    close: () => {
      for (const socket of sockets) socket.destroy();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
};
