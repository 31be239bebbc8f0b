/** Lets Fastify routes accept WebSocket connections, so that the usual hooks and limits apply to their handshakes. */
import { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { ServerOptions, WebSocket } from 'ws';

export type Upgrades = {
  readonly isUpgrade: (request: FastifyRequest) => boolean;
  /** Completes the handshake of an upgrade request. `onOpen` is not called if the handshake is invalid. */
  readonly accept: (reply: FastifyReply, options: ServerOptions, onOpen: (socket: WebSocket) => void) => Promise<void>;
};

/** Routes the server's upgrade requests, which Node.js does not pass to Fastify. */
export const registerUpgrades = (fastify: FastifyInstance): Upgrades => {
  const heads = new WeakMap<object, Buffer>();
  fastify.server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => undefined);
    const response = new ServerResponse(request);
    try {
      response.assignSocket(socket as Socket);
    } catch {
      // The request was pipelined, and the previous response is still using the socket.
      return void socket.destroy();
    }
    response.shouldKeepAlive = false;
    response.once('finish', () => socket.end(() => socket.destroy()));
    // Node.js no longer manages this socket. Until the WebSocket takes over, close it on a timeout or disconnect.
    for (const event of ['timeout', 'end']) socket.once(event, () => heads.has(request) && socket.destroy());
    heads.set(request, head);
    fastify.routing(request, response);
  });
  return {
    isUpgrade: ({ raw }) => heads.has(raw),
    accept: async (reply, options, onOpen) => {
      const { WebSocketServer } = await import('ws');
      const { raw } = reply.request;
      const head = heads.get(raw) ?? Buffer.alloc(0);
      reply.hijack();
      heads.delete(raw);
      const server = new WebSocketServer({ noServer: true, clientTracking: false, autoPong: false, ...options });
      server.handleUpgrade(raw, raw.socket, head, (socket) => {
        // Pongs would be buffered without limit for a client that does not read.
        socket.on('ping', (bytes) => socket.bufferedAmount === 0 && socket.pong(bytes));
        onOpen(socket);
      });
    },
  };
};
