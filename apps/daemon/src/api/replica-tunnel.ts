/** The routes of the replica listener that become something else: a connection to its etcd, for a standby, and the link of a node. */
import { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { NODE_LINK_PATH, NODE_LINK_PROTOCOL } from '@quorate/core/compute/node-wire';
import { AppError } from '@quorate/core/errors/app-error';
import { TUNNEL_PATH, TUNNEL_PROTOCOL } from '@quorate/core/join/wire';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { requestSignal } from './http/request-signal';

/** A host that has gone holds nothing for long. */
const KEEP_ALIVE_MS = 20_000;

type Opening = {
  readonly tunnel: (request: FastifyRequest, signal: AbortSignal) => Promise<Duplex>;
  /** Throws why not; else gives what takes the connection. */
  readonly link: (request: FastifyRequest) => (socket: Duplex) => void;
};

export const addUpgradeRoutes = (fastify: FastifyInstance, open: Opening): void => {
  const handedOver = new WeakSet<object>();
  // Node keeps these requests from Fastify. They pass its hooks like any other.
  fastify.server.on('upgrade', (request, socket) => {
    socket.on('error', () => undefined);
    if (request.url !== TUNNEL_PATH && request.url !== NODE_LINK_PATH) return void socket.destroy();
    const response = new ServerResponse(request);
    try {
      response.assignSocket(socket as Socket);
    } catch {
      // It came behind another request, whose answer still has the socket.
      return void socket.destroy();
    }
    response.once('finish', () => socket.end(() => socket.destroy()));
    handedOver.add(request);
    fastify.routing(request, response);
  });
  const switchTo = (protocol: string, reply: FastifyReply): Socket => {
    const { socket } = reply.request.raw;
    if (!handedOver.has(reply.request.raw) || socket.destroyed)
      throw new AppError('INVALID_INPUT', { message: `this endpoint requires the header "Upgrade: ${protocol}"` });
    reply.hijack();
    socket.setTimeout(0).setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${protocol}\r\n\r\n`);
    return socket;
  };
  fastify.get(TUNNEL_PATH, { config: { asks: 'standby' } }, async (request, reply) => {
    const etcd = await open.tunnel(request, requestSignal(reply));
    etcd.on('error', () => undefined);
    try {
      const socket = switchTo(TUNNEL_PROTOCOL, reply);
      etcd.once('close', () => socket.destroy());
      socket.once('close', () => etcd.destroy());
      socket.pipe(etcd).pipe(socket);
    } catch (error) {
      etcd.destroy();
      throw error;
    }
  });
  fastify.get(NODE_LINK_PATH, { config: { asks: 'node' } }, async (request, reply) => {
    const take = open.link(request);
    take(switchTo(NODE_LINK_PROTOCOL, reply));
  });
};
