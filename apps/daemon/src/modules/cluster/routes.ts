import { databaseRouter } from './database/router';
import { hostRouter } from './join/host-router';
import { joinTokensRouter } from './join/tokens-router';
import { clusterRouter } from './router';
import { setupRouter } from './setup/router';
import type { Readiness } from './status/readiness';
import type { VirtualIpService } from './virtual-ip/service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly active: Pick<VirtualIpService, 'fence' | 'trackConnection' | 'requireActive'>;
    readonly health: { readonly check: (signal: AbortSignal) => Promise<Readiness> };
  }
}

/** The tRPC routers of the cluster module, by the name under which the API serves them. */
export const clusterRoutes = {
  cluster: clusterRouter,
  host: hostRouter,
  setup: setupRouter,
  joinTokens: joinTokensRouter,
  database: databaseRouter,
};
