/** The client for long-running Node.js programs. This is the only file of the package that a browser cannot load. */
import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { AnyRouter } from '@trpc/server';
import { WebSocket } from 'ws';
import type { ClientSocket } from './ports';
import { createQuorateClient, type QuorateClient, type QuorateClientOptions } from './quorate-client';

/** Creates a client whose calls and streams share one WebSocket to the current replica. */
export const createNodeClient = <Router extends AnyRouter>(options: QuorateClientOptions): QuorateClient<Router> =>
  createQuorateClient({ ...options, callsUseSocket: true, ports: { openSocket: openNodeSocket, ...options.ports } });

/**
 * Opens a WebSocket that does not keep the process alive. The timers of open calls and streams do that.
 *
 * @param agent - The default is the global agent, which uses the same CAs and forward proxy as `fetch`.
 */
export const openNodeSocket = (
  url: string,
  agent: http.Agent = (url.startsWith('wss:') ? https : http).globalAgent,
): ClientSocket => {
  const socket = new WebSocket(url, { agent, perMessageDeflate: false });
  let connection: Socket | undefined;
  socket.once('upgrade', (response) => {
    connection = response.socket.unref();
  });
  const uncork = (): void => connection?.uncork();
  return {
    // The messages of one tick share a write, because a system call costs more than a small call.
    send: (text) => {
      if (connection?.writableCorked === 0) {
        connection.cork();
        process.nextTick(uncork);
      }
      socket.send(text);
    },
    countBytes: () => connection?.bytesRead ?? 0,
    // A silent replica would never complete the closing handshake.
    close: () => socket.terminate(),
    addEventListener: (type: string, listener: (event: { readonly data: unknown }) => void) =>
      void socket.on(type, (data: unknown) => listener({ data })),
  };
};
