import type { IncomingMessage } from 'node:http';

/** For each server with running uploads: its original request timeout and the number of uploads. */
const suspendedTimeouts = new WeakMap<object, { readonly timeoutMs: number; count: number }>();

/**
 * Disables the server's request timeout for an upload, and returns a function that restores it. Node.js has only one
 * timeout for the whole server. Only clients that may upload can cause this, and inactive connections are still closed.
 */
export const suspendRequestTimeout = ({ socket }: IncomingMessage): (() => void) => {
  const server: unknown = 'server' in socket ? socket.server : null;
  if (
    typeof server !== 'object' ||
    server === null ||
    !('requestTimeout' in server) ||
    typeof server.requestTimeout !== 'number'
  )
    return () => undefined;
  const limited = server as { requestTimeout: number };
  const suspended = suspendedTimeouts.get(server) ?? { timeoutMs: limited.requestTimeout, count: 0 };
  suspendedTimeouts.set(server, suspended);
  suspended.count += 1;
  limited.requestTimeout = 0;
  return () => {
    suspended.count -= 1;
    if (suspended.count > 0) return;
    limited.requestTimeout = suspended.timeoutMs;
    suspendedTimeouts.delete(server);
  };
};
