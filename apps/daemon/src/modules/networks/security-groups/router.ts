// The tRPC and REST routes for security groups and for explaining connections.

import { isIP } from 'node:net';
import { securityGroupKind } from '@quorate/core/api/security-groups';
import {
  ConnectionExplanationSchema,
  ExplainConnectionInputSchema,
  PROXY_SOURCE,
} from '@quorate/core/networks/connection-explanation';
import { t } from '../../../platform/rpc/init';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import { createResourceRoutes } from '../../resources/api/routes';
import type { SecurityGroupsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly securityGroups: SecurityGroupsService;
  }
}

export const securityGroupsRouter = t.router({
  ...createResourceRoutes(securityGroupKind, { tag: 'networks' }),

  explain: viewerProcedure
    .meta({
      project: { names: ['from', 'to'], isShared: (name) => name === PROXY_SOURCE || isIP(name) !== 0 },
      rest: {
        method: 'GET',
        tag: 'networks',
        path: '/v1/network-explain',
        summary: 'Explain whether a connection is allowed',
      },
    })
    .input(ExplainConnectionInputSchema.strict())
    .output(ConnectionExplanationSchema)
    .query(({ ctx, input, signal }) => ctx.services.securityGroups.explain(input, signal ?? ctx.closing, ctx.projects)),
});
