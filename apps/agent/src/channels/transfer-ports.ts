/** Opens the TCP ports and connections that carry transfers between nodes. */
import { once } from 'node:events';
import { isIPv6, type Server, type Socket } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import type { TransferAddress } from '@quorate/core/nodes/channel-calls';
import { withTimeout } from '@quorate/kit/abort';

/** The time after which a transfer gives up on the direct connection. A firewall usually drops packets silently. */
export const CONNECT_TIMEOUT_MS = 5_000;
/** Limits the connections that unauthenticated clients can keep open on one port. */
const MAX_CONNECTIONS = 64;

/** Where this node listens. `ports` is the setting `node.transfer_ports`. */
export type TransferPorts = { readonly getHost: () => string | undefined; readonly ports: string };

const peerUnreachableError = (message: string): AppError => new AppError('NODE_PEER_UNREACHABLE', { message });

/**
 * Makes `server` listen on the first free transfer port. When `signal` aborts, the server and its connections close.
 *
 * @throws AppError `NODE_PEER_UNREACHABLE` if no port can be opened.
 */
export const listenOnTransferPort = async (
  server: Server,
  { getHost, ports }: TransferPorts,
  signal: AbortSignal,
): Promise<TransferAddress> => {
  const host = getHost();
  if (ports === '') throw peerUnreachableError('node.transfer_ports is empty');
  if (host === undefined) throw peerUnreachableError('the host does not know its address; set node.transfer_address');
  const sockets = new Set<Socket>();
  const close = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  server.maxConnections = MAX_CONNECTIONS;
  server.on('error', () => undefined);
  server.on('connection', (socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined).once('close', () => sockets.delete(socket));
  });
  const [first = 0, last = 0] = ports.split('-').map(Number);
  for (let port = first; port <= last; port += 1) {
    try {
      await once(server.listen({ host, port }), 'listening');
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EADDRINUSE') continue;
      throw peerUnreachableError(`failed to listen on ${formatAddress({ host, port })} (${code})`);
    }
    if (signal.aborted) close();
    signal.throwIfAborted();
    signal.addEventListener('abort', close, { once: true });
    return { host, port };
  }
  throw peerUnreachableError(`all ports in node.transfer_ports (${ports}) are in use`);
};

/**
 * Waits until a connecting socket emits `event`, and destroys the socket if it does not.
 *
 * @throws AppError `NODE_PEER_UNREACHABLE`.
 */
export const waitForPeer = async (
  socket: Socket,
  { address, event }: { readonly address: TransferAddress; readonly event: string },
  signal: AbortSignal,
): Promise<void> => {
  const timeout = withTimeout(signal, CONNECT_TIMEOUT_MS);
  const onEnd = (): void => void socket.destroy(new Error('the connection was rejected'));
  socket.on('error', () => undefined).once('end', onEnd);
  try {
    await once(socket, event, { signal: timeout });
  } catch (error) {
    socket.destroy();
    signal.throwIfAborted();
    const { code, message } = error as NodeJS.ErrnoException;
    const reason = timeout.aborted ? 'timed out' : (code ?? message);
    const isLoopback = address.host.startsWith('127.') || address.host === '::1';
    const remedy = isLoopback ? '; set node.transfer_address on the listening host' : '';
    throw peerUnreachableError(`failed to connect to ${formatAddress(address)} (${reason})${remedy}`);
  } finally {
    socket.off('end', onEnd);
  }
};

const formatAddress = ({ host, port }: TransferAddress): string => `${isIPv6(host) ? `[${host}]` : host}:${port}`;
