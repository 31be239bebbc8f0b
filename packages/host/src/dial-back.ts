/**
 * The reachability check before a join. The joining host listens and replies to each connection with a nonce, and a
 * replica connects back and expects that nonce. Without the nonce, another server at the same address (because of NAT,
 * a typo or an old host) would pass the check.
 */

import { timingSafeEqual } from 'node:crypto';
import net from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { formatAddress } from '@quorate/core/text/address';
import type { SocketFailure } from '@quorate/kit/socket-failure';
import { bindableHost } from './bindable';
import { probeTcp } from './tcp';

/** The result of `dialBack`. `wrong-host` means that a server accepted the connection but did not send the nonce. */
export type DialBackResult =
  { readonly ok: true; readonly rttMs: number } | { readonly ok: false; readonly reason: SocketFailure | 'wrong-host' };

/**
 * Connects to a port and expects the nonce. If `nonce` is null, it is enough that the port accepts the connection.
 * `timeoutMs` defaults to 3,000. Rejects only with the abort reason of the signal.
 */
export const dialBack = async (target: {
  readonly host: string;
  readonly port: number;
  readonly nonce: string | null;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}): Promise<DialBackResult> => {
  const { nonce, timeoutMs = 3_000 } = target;
  const expected = nonce === null ? '' : `${nonce}\n`;
  const outcome = await probeTcp({ ...target, timeoutMs, readBytes: expected.length });
  if (!outcome.ok) return outcome;
  return constantTimeEquals(outcome.text, expected)
    ? { ok: true, rttMs: outcome.rttMs }
    : { ok: false, reason: 'wrong-host' };
};

export type NonceListener =
  | { readonly inUse: false; readonly port: number; readonly close: () => Promise<void> }
  /** Another socket is bound to the port, possibly the daemon on this host. */
  | { readonly inUse: true };

/**
 * Listens on a port and sends the nonce line on every connection, until the listener is closed. Port 0 selects a free
 * port.
 *
 * @throws AppError `LISTEN_FAILED` if the address does not belong to this host or cannot be bound.
 */
export const listenNonce = async (options: {
  readonly host: string;
  readonly port: number;
  readonly nonce: string;
}): Promise<NonceListener> => {
  const host = await bindableHost(options.host);
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    // Clients may disconnect at any time, which is not an error.
    socket.on('error', () => undefined);
    socket.resume();
    socket.end(`${options.nonce}\n`);
  });
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen({ host, port: options.port, exclusive: true }, resolve);
    });
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EADDRINUSE') return { inUse: true };
    throw new AppError('LISTEN_FAILED', {
      message: `cannot listen on ${formatAddress(options)}`,
      cause: error,
      data: { host: options.host, port: options.port },
    });
  }
  const address = server.address();
  return Object.freeze({
    inUse: false,
    port: typeof address === 'object' && address !== null ? address.port : options.port,
    close: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise<void>((resolve) => server.close(() => resolve()));
    },
  });
};

const constantTimeEquals = (a: string, b: string): boolean =>
  a.length === b.length && timingSafeEqual(Buffer.from(a, 'latin1'), Buffer.from(b, 'latin1'));
