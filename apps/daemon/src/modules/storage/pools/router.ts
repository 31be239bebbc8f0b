import { DeletePoolInputSchema, PoolTaskSchema, PoolVolumesSchema, poolKind } from '@quorate/core/api/pools';
import { DeletedResourceSchema } from '@quorate/core/api/resources';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import { FILTERED } from '../../resources/admission/route-rules';
import { prepareRedactPool } from '../../resources/admission/shared-resources';
import { createDeleteCheckRoute, createResourceRoutes } from '../../resources/api/routes';
import type { PoolsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly pools: PoolsService['pools'];
  }
}

const rest = { tag: 'storage pools', path: '/v1/pools/{name}' } as const;

/**
 * The tRPC and REST routes for storage pools. Only administrators may change pools, because a pool exposes a directory
 * of the hosts.
 */
export const poolsRouter = t.router({
  ...createResourceRoutes(poolKind, {
    tag: rest.tag,
    role: 'admin',
    updateMethod: 'PATCH',
    rules: { list: FILTERED },
    prepareRedact: prepareRedactPool,
  }),

  volumes: viewerProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/pools/{name}/volumes',
        summary: 'List the volumes and backup repositories of a storage pool, and what fills it',
      },
    })
    .input(poolKind.namedSchema)
    .output(PoolVolumesSchema)
    .query(({ ctx, input, signal }) => ctx.services.pools.volumes(input.name, signal ?? ctx.closing)),

  checkDelete: createDeleteCheckRoute(poolKind, { tag: rest.tag }, ({ pools }) => pools),

  delete: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, method: 'DELETE', summary: 'Delete an unused storage pool, keeping its data' },
    })
    .input(DeletePoolInputSchema)
    .output(DeletedResourceSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.delete(input, toMutationContext(ctx, signal))),

  scan: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/pools/{name}/scan',
        status: 202,
        summary: 'Start a job that scans a storage pool for new and missing volumes',
      },
    })
    .input(poolKind.namedSchema)
    .output(PoolTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.scan(input.name, toMutationContext(ctx, signal))),
});
