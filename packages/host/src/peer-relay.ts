/**
 * Takes etcd to members that are no longer where its own member list says. etcd reads the list from its data, and cannot change it without a quorum, which it
 * cannot have before it reaches the others. So it is told of a proxy for the old addresses: this one, on loopback. It speaks HTTP CONNECT and carries
 * bytes; who is at the other end is proven between the two etcds by their certificates, as ever.
 */
import { createServer, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { type Endpoint, parseEndpointUrl } from './addresses';

export type PeerRelay = {
  /** For HTTPS_PROXY. */
  readonly url: string;
  readonly close: () => Promise<void>;
};

const DIAL_MS = 5_000;

/** `route` says where the member is that etcd looks for at an endpoint; null: nobody is known there, and the connection is refused. */
export const startPeerRelay = async (route: (wanted: Endpoint) => Endpoint | null): Promise<PeerRelay> => {
  const open = new Set<Duplex>();
  const track = <S extends Duplex>(socket: S): S => {
    open.add(socket);
    socket.once('close', () => open.delete(socket));
    return socket;
  };
  const server = createServer((_request, response) => response.writeHead(405).end());
  server.on('connect', (request: IncomingMessage, near: Duplex, head: Buffer) => {
    track(near);
    near.on('error', () => near.destroy());
    const target = route(parseEndpointUrl(`https://${request.url ?? ''}`));
    if (target === null) return void near.end('HTTP/1.1 502 Bad Gateway\r\n\r\n');
    const far = track(connect({ ...target, noDelay: true }));
    far.setTimeout(DIAL_MS, () => far.destroy());
    far.once('connect', () => {
      far.setTimeout(0);
      near.write('HTTP/1.1 200 Connection established\r\n\r\n');
      if (head.length > 0) far.write(head);
      near.pipe(far).pipe(near);
    });
    far.on('error', () => near.destroy());
    for (const [one, other] of [
      [near, far],
      [far, near],
    ] as const)
      one.once('close', () => other.destroy());
  });
  await new Promise<void>((resolve, reject) =>
    server.once('error', reject).listen({ host: '127.0.0.1', port: 0 }, resolve),
  );
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}`,
    close: () => {
      for (const socket of open) socket.destroy();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
};
