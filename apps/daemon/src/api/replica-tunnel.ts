/**
 * The routes of the replica listener that upgrade an HTTP connection to a raw stream: a standby's tunnel to this
 * replica's etcd, and a node's link, which another replica can relay.
 */
import { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { TUNNEL_PATH, TUNNEL_PROTOCOL } from '@quorate/core/join/wire';
import { NODE_LINK_PATH, NODE_LINK_PROTOCOL, RELAYED_LINK_PATH } from '@quorate/core/nodes/node-wire';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { requestSignal } from './http/request-signal';

/** The TCP keepalive delay, which releases the connection of a host that has disappeared. */
const KEEP_ALIVE_MS = 20_000;
/** How long a node's connection waits for a starting replica. The agent gives up after 10 seconds. */
const STARTUP_WAIT = { maxMs: 7_000, pollMs: 200 };

type UpgradeHandlers = {
  /** Authorizes a standby and opens a connection to the local etcd. */
  readonly tunnel: (request: FastifyRequest, signal: AbortSignal) => Promise<Duplex>;
  /** Authorizes a node and returns the function that takes over its socket. Throws if the node is rejected. */
  readonly link: (request: FastifyRequest) => (socket: Duplex) => void;
  /** Returns true if a node that connects too early may keep its connection until the replica has started. */
  readonly mayWait: (request: FastifyRequest) => boolean;
  /** Like `link`, for the node that a replica names. */
  readonly relayedLink: (request: FastifyRequest) => (socket: Duplex) => void;
};

/** Registers the tunnel and node link routes, and the server's handler for HTTP upgrades. */
export const addUpgradeRoutes = (fastify: FastifyInstance, handlers: UpgradeHandlers): void => {
  const upgradeRequests = new WeakSet<object>();
  // Node.js does not pass upgrade requests to Fastify. Route them manually, so that the usual hooks apply.
  fastify.server.on('upgrade', (request, socket) => {
    socket.on('error', () => undefined);
    if (![TUNNEL_PATH, NODE_LINK_PATH, RELAYED_LINK_PATH].includes(request.url ?? '')) return void socket.destroy();
    const response = new ServerResponse(request);
    try {
      response.assignSocket(socket as Socket);
    } catch {
      // The request was pipelined, and the previous response is still using the socket.
      return void socket.destroy();
    }
    response.once('finish', () => socket.end(() => socket.destroy()));
    upgradeRequests.add(request);
    fastify.routing(request, response);
  });
  const switchProtocol = (protocol: string, reply: FastifyReply): Socket => {
    const { socket } = reply.request.raw;
    if (!upgradeRequests.has(reply.request.raw) || socket.destroyed)
      throw new AppError('INVALID_INPUT', { message: `this endpoint requires the header "Upgrade: ${protocol}"` });
    reply.hijack();
    socket.setTimeout(0).setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${protocol}\r\n\r\n`);
    return socket;
  };
  fastify.get(TUNNEL_PATH, { config: { accessRule: 'standby' } }, async (request, reply) => {
    const etcd = await handlers.tunnel(request, requestSignal(reply));
    etcd.on('error', () => undefined);
    try {
      const socket = switchProtocol(TUNNEL_PROTOCOL, reply);
      etcd.once('close', () => socket.destroy());
      socket.once('close', () => etcd.destroy());
      socket.pipe(etcd).pipe(socket);
    } catch (error) {
      etcd.destroy();
      throw error;
    }
  });
  fastify.get(NODE_LINK_PATH, { config: { accessRule: 'node' } }, async (request, reply) => {
    // Rejected nodes would all repeat their TLS handshakes just when their HA leases must be renewed.
    for (const untilMs = performance.now() + STARTUP_WAIT.maxMs; ;) {
      try {
        const acceptLink = handlers.link(request);
        return acceptLink(switchProtocol(NODE_LINK_PROTOCOL, reply));
      } catch (error) {
        if (!isAppError(error, 'STARTING') || performance.now() > untilMs || !handlers.mayWait(request)) throw error;
      }
      await sleep(STARTUP_WAIT.pollMs);
    }
  });
  fastify.get(RELAYED_LINK_PATH, { config: { accessRule: 'member' } }, async (request, reply) => {
    const acceptLink = handlers.relayedLink(request);
    acceptLink(switchProtocol(NODE_LINK_PROTOCOL, reply));
  });
};
