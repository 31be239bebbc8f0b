import { formatAddress } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import { bindableHost } from '@quorate/host/bindable';
import type { FastifyInstance } from 'fastify';
import type { ReplicaRule } from '../replica-access';
import type { App } from './app';

export type Listening = {
  readonly host: string;
  readonly port: number /** With the address that was really taken. */;
  readonly url: string;
};

/** What a listener over TCP can do, once built. */
export type TcpServer = {
  /** `port` 0 takes a free one. Throws LISTEN_FAILED. */
  readonly listen: (address: { readonly host: string; readonly port: number }) => Promise<Listening>;
  /** New connections get the present certificate. */
  readonly reloadTls: () => void;
  /** Ends event streams, lets running requests end, then cuts what is left. Idempotent. */
  readonly close: (options?: { readonly graceMs?: number }) => Promise<void>;
  /** Every route, as Fastify names it. */
  readonly routes: readonly Route[];
};
export type Route = {
  readonly method: string;
  readonly url: string /** On the replica listener: who may ask. */;
  readonly asks?: ReplicaRule;
};

/** An app with all its routes, ready to listen. */
export const tcpServer = async (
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

/** Remembers every route as it is added; call before adding any. */
export const collectRoutes = (fastify: FastifyInstance): readonly Route[] => {
  const routes: Route[] = [];
  fastify.addHook('onRoute', ({ method, url, config }) => {
    for (const one of [method].flat())
      routes.push({
        method: one,
        url: config?.declaredAs ?? url,
        ...(config?.asks === undefined ? {} : { asks: config.asks }),
      });
  });
  return routes;
};

/** Starts to accept. Throws LISTEN_FAILED with the address and what to do. */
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
      hint: hintFor(error),
      data: { host, port: address.port },
    });
  }
  const bound = fastify.server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : address.port;
  return { host, port, url: `${isTls ? 'https' : 'http'}://${formatAddress({ host, port })}` };
};

const hintFor = (error: unknown): string => {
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
    /** Of a route that ends with "*": the same with the name of what stands there. */
    declaredAs?: string;
  }
}
