/**
 * Responds to HTTP-01 challenges. A response is the token and the thumbprint of the account key (RFC 8555, 8.3), so
 * every replica can compute it without knowing about the order.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { formatAddress, parseAddress } from '@quorate/core/text/address';
import { bindableHost, canListen } from '@quorate/host/bindable';

const CHALLENGE_PATH = /^\/\.well-known\/acme-challenge\/([\w-]{16,256})$/;
const TIMEOUT_MS = 5_000;
const MAX_CONNECTIONS = 512;

/**
 * Creates the listener without opening its port. It uses the public listener's IP address, which includes the virtual
 * IP. `open` and `requireAvailable` throw AppError `ACME_PORT_UNAVAILABLE`.
 *
 * @param getThumbprint - Returns null while the cluster has no account.
 */
export const createChallengeListener = (
  listener: Pick<Config['listeners']['public'], 'address' | 'acme_port'>,
  getThumbprint: () => string | null,
) => {
  let server: Server | null = null;
  const resolveAddress = async () => ({
    host: await bindableHost(parseAddress(listener.address)?.host ?? '::'),
    port: listener.acme_port,
  });
  return {
    /** Checks that the port is open or could be opened. */
    requireAvailable: async (): Promise<void> => {
      const address = await resolveAddress();
      if (!(await canListen(address)) && server === null) throw unavailableError(address);
    },
    /** Opens the port unless it is open. Calls must not overlap. */
    open: async (): Promise<void> => {
      if (server !== null) return;
      const address = await resolveAddress();
      server = createChallengeServer(getThumbprint);
      await once(server.listen(address), 'listening').catch((cause: unknown) => {
        server = null;
        throw unavailableError(address, cause);
      });
    },
    close: (): void => {
      server?.close().closeAllConnections();
      server = null;
    },
  };
};

const createChallengeServer = (getThumbprint: () => string | null): Server => {
  const limits = { headersTimeout: TIMEOUT_MS, requestTimeout: TIMEOUT_MS, connectionsCheckingInterval: TIMEOUT_MS };
  const server = createServer(limits, ({ method, url = '' }, response) => {
    const token = method === 'GET' ? CHALLENGE_PATH.exec(url)?.[1] : undefined;
    const thumbprint = getThumbprint();
    const isFound = token !== undefined && thumbprint !== null;
    const headers = { 'content-type': 'text/plain', 'x-content-type-options': 'nosniff', connection: 'close' };
    response.writeHead(isFound ? 200 : 404, headers).end(isFound ? `${token}.${thumbprint}` : 'Not found\n');
  });
  server.maxConnections = MAX_CONNECTIONS;
  // A failure to accept one connection must not stop the replica.
  return server.setTimeout(TIMEOUT_MS).on('error', () => undefined);
};

const unavailableError = (address: { readonly host: string; readonly port: number }, cause?: unknown): AppError =>
  new AppError('ACME_PORT_UNAVAILABLE', {
    message: `cannot listen on ${formatAddress(address)} for HTTP-01 challenges`,
    cause,
  });
