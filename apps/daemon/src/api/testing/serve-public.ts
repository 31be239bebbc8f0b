import { silentLogger } from '@quorate/kit/logger';
import type { TcpServer } from '../http/tcp-server';
import { createPublicServer, type PublicServerDeps } from '../http-server';
import { ADMIN_TOKEN } from './fake-access';
import { type FakeServices, fakeServices } from './fake-services';

export type ServedPublic = {
  readonly url: string;
  readonly services: FakeServices;
  readonly close: () => Promise<void>;
  readonly routes: TcpServer['routes'];
};

/** Starts a real public listener with fake services on a free port. */
export const servePublic = async (
  options: Partial<PublicServerDeps> & { readonly fake?: FakeServices } = {},
): Promise<ServedPublic> => {
  const { fake = fakeServices(), ...deps } = options;
  const server = await createPublicServer({
    services: () => fake,
    logger: silentLogger,
    certificate: null,
    dashboardDir: null,
    behindProxy: false,
    ...deps,
  });
  const { url } = await server.listen({ host: '127.0.23.1', port: 0 });
  return { url, services: fake, close: () => server.close(), routes: server.routes };
};

/** Request headers that authenticate with an administrator's API token. */
export const asAdmin = { authorization: `Bearer ${ADMIN_TOKEN}` } as const;
