import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';

export type TcpProxy = {
  /** The proxy's https:// URL, to use instead of the member's URL. */
  readonly url: string;
  /** Closes all current connections. */
  readonly cut: () => void;
  /** Closes each of the next connections after the corresponding number of bytes from the server. */
  readonly dropConnectionsAfter: (bytes: readonly number[]) => void;
  /** While muted, the proxy discards data from the server but keeps connections open. */
  readonly mute: (on: boolean) => void;
  /** The number of connections accepted so far. */
  readonly connections: () => number;
  readonly close: () => Promise<void>;
};

/** Starts a TCP proxy that injects network faults between a client and a member. It does not terminate TLS. */
export const startTcpProxy = async (targetUrl: string, address: string): Promise<TcpProxy> => {
  const { hostname, port } = new URL(targetUrl);
  const sockets = new Set<Socket>();
  let limits: number[] = [];
  let muted = false;
  let connections = 0;

  const server = createServer((clientSocket) => {
    connections += 1;
    const serverSocket = connect(Number(port), hostname);
    let remainingBytes = limits.shift() ?? Number.POSITIVE_INFINITY;
    const closeBoth = () => {
      for (const socket of [clientSocket, serverSocket]) {
        socket.destroy();
        sockets.delete(socket);
      }
    };
    for (const socket of [clientSocket, serverSocket]) {
      sockets.add(socket);
      socket.on('error', closeBoth);
      socket.on('close', closeBoth);
    }
    clientSocket.on('data', (data) => serverSocket.write(data));
    serverSocket.on('data', (data) => {
      if (muted) return;
      remainingBytes -= data.length;
      clientSocket.write(data);
      if (remainingBytes <= 0) closeBoth();
    });
  });
  server.listen(0, address);
  await once(server, 'listening');
  const bound = server.address();
  if (bound === null || typeof bound === 'string') throw new Error('the server is not bound to a TCP port');
  const cut = () => {
    for (const socket of sockets) socket.destroy();
  };
  return {
    url: `https://${address}:${bound.port}`,
    cut,
    dropConnectionsAfter: (bytes) => {
      limits = [...bytes];
    },
    mute: (on) => {
      muted = on;
    },
    connections: () => connections,
    close: async () => {
      cut();
      server.close();
      await once(server, 'close');
    },
  };
};
