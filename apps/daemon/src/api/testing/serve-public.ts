import { silentLogger } from '@quorate/kit/logger';
import { createPublicServer, type PublicServerDeps } from '../http-server';

export type ServedPublic = Awaited<ReturnType<typeof servePublic>>;

/** Starts a public listener on a free port. By default it has no services, like a replica that is still starting. */
export const servePublic = async (deps: Partial<PublicServerDeps> = {}) => {
  const server = await createPublicServer({
    services: () => null,
    logger: silentLogger,
    certificate: null,
    dashboardDir: null,
    behindProxy: false,
    ...deps,
  });
  const { url } = await server.listen({ host: '127.0.23.1', port: 0 });
  return {
    url,
    close: () => server.close(),
    routes: server.routes,
  };
};

export const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
