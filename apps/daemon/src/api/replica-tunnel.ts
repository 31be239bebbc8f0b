/** The route of the replica listener that becomes a connection to its etcd, for a standby. */
import { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { TUNNEL_PATH, TUNNEL_PROTOCOL } from '@quorate/core/join/wire';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { requestSignal } from './http/request-signal';

/** A standby whose host has gone holds nothing for long. */
const KEEP_ALIVE_MS = 20_000;

export const addTunnelRoute = (fastify: FastifyInstance, open: (request: FastifyRequest, signal: AbortSignal) => Promise<Duplex>): void => {
  const handedOver = new WeakSet<object>();
  // Node keeps these requests from Fastify. They pass its hooks like any other.
  fastify.server.on('upgrade', (request, socket) => {
    socket.on('error', () => undefined);
    if (request.url !== TUNNEL_PATH) return void socket.destroy();
    const response = new ServerResponse(request);
    response.assignSocket(socket as Socket);
    response.once('finish', () => socket.end(() => socket.destroy()));
    handedOver.add(request);
    fastify.routing(request, response);
  });
  fastify.get(TUNNEL_PATH, { config: { asks: 'standby' } }, async (request, reply) => {
    const etcd = await open(request, requestSignal(reply));
    const { socket } = request.raw;
    etcd.on('error', () => undefined);
    if (!handedOver.has(request.raw) || socket.destroyed) {
      etcd.destroy();
      throw new AppError('INVALID_INPUT', { message: `this takes the header "Upgrade: ${TUNNEL_PROTOCOL}"` });
    }
    reply.hijack();
    etcd.once('close', () => socket.destroy());
    socket.once('close', () => etcd.destroy());
    socket.setTimeout(0).setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${TUNNEL_PROTOCOL}\r\n\r\n`);
    socket.pipe(etcd).pipe(socket);
  });
};
