// Wraps an `App` as a TCP listener. The public listener and the replica listener both use it.

import { AppError } from '@quorate/core/errors/app-error';
import { formatAddress } from '@quorate/core/text/address';
import { bindableHost } from '@quorate/host/bindable';
import type { FastifyInstance } from 'fastify';
import type { ReplicaRule } from '../replica-access';
import type { App } from './app';

export type Listening = {
  readonly host: string;
  readonly port: number;
  /** The listener's URL, with the address and port that were actually bound. */
  readonly url: string;
};

/** An HTTP or HTTPS listener on a TCP port. */
export type TcpServer = {
  /**
   * Starts listening. Port 0 selects a free port.
   *
   * @throws AppError `LISTEN_FAILED` if the address cannot be bound.
   */
  readonly listen: (address: { readonly host: string; readonly port: number }) => Promise<Listening>;
  /** Loads the current certificate for all new connections. */
  readonly reloadTls: () => void;
  /**
   * Ends event streams, waits for running requests, and then destroys the remaining connections. This function is
   * idempotent.
   */
  readonly close: (options?: { readonly graceMs?: number }) => Promise<void>;
  /** All registered routes, with paths in Fastify's syntax. */
  readonly routes: readonly Route[];
};
export type Route = {
  readonly method: string;
  readonly url: string;
  /** The route's access rule. Only routes of the replica listener have one. */
  readonly accessRule?: ReplicaRule;
};

/** Waits until the app's routes and plugins are loaded, and returns a server that is ready to listen. */
export const createTcpServer = async (
  app: App,
  options: { readonly isTls: boolean; readonly routes: readonly Route[] },
): Promise<TcpServer> => {
  await app.fastify.ready();
  return Object.freeze({
    listen: (address: { readonly host: string; readonly port: number }) =>
      listenTcp(app.fastify, address, options.isTls),
    reloadTls: app.reloadTls,
    close: app.close,
    routes: options.routes,
  });
};

/** Returns an array that collects every route that is registered from now on. */
export const collectRoutes = (fastify: FastifyInstance): readonly Route[] => {
  const routes: Route[] = [];
  fastify.addHook('onRoute', ({ method, url, config }) => {
    for (const routeMethod of [method].flat())
      routes.push({
        method: routeMethod,
        url: config?.declaredAs ?? url,
        ...(config?.accessRule === undefined ? {} : { accessRule: config.accessRule }),
      });
  });
  return routes;
};

/** Binds the address, or throws `LISTEN_FAILED` with a hint on how to fix the problem. */
const listenTcp = async (
  fastify: FastifyInstance,
  address: { readonly host: string; readonly port: number },
  isTls: boolean,
): Promise<Listening> => {
  const host = await bindableHost(address.host);
  try {
    await fastify.listen({ host, port: address.port });
  } catch (error) {
    throw new AppError('LISTEN_FAILED', {
      message: `cannot listen on ${formatAddress({ host, port: address.port })}`,
      cause: error,
      hint: getListenHint(error),
      data: { host, port: address.port },
    });
  }
  const bound = fastify.server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : address.port;
  return { host, port, url: `${isTls ? 'https' : 'http'}://${formatAddress({ host, port })}` };
};

const getListenHint = (error: unknown): string => {
  const code = error instanceof Error && 'code' in error ? error.code : '';
  if (code === 'EADDRINUSE')
    return 'Another process is using this address. Stop that process, or configure a different address.';
  if (code === 'EADDRNOTAVAIL')
    return 'This IP address is not assigned to this host. Run "ip addr" to list the available addresses.';
  if (code === 'EACCES')
    return 'Ports below 1024 require root or CAP_NET_BIND_SERVICE. Use a higher port, or grant the capability.';
  return 'Make sure that the address is available, or configure a different address.';
};

declare module 'fastify' {
  interface FastifyContextConfig {
    /** For a route that ends with "*", the same path with a named parameter in place of the wildcard. */
    declaredAs?: string;
  }
}
