// The tRPC and REST routes for load balancers. They require the same role as port forwards.

import { loadBalancerKind } from '@quorate/core/api/load-balancers';
import { t } from '../../../platform/rpc/init';
import { createResourceRoutes } from '../../resources/api/routes';
import type { ResourceService } from '../../resources/api/service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly loadBalancers: ResourceService<typeof loadBalancerKind>;
  }
}

export const loadBalancersRouter = t.router(createResourceRoutes(loadBalancerKind, { tag: 'networks' }));
