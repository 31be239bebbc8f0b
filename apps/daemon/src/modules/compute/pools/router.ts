import {
  CreatePoolInputSchema,
  DeletePoolInputSchema,
  EditPoolInputSchema,
  GetPoolOutputSchema,
  ListPoolsOutputSchema,
  NamedPoolSchema,
  PoolSchema,
  PoolTaskSchema,
} from '@quorate/core/api/pools';
import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import { FILTERED } from '../admission/route-rules';
import { listVisiblePools } from '../admission/shared-resources';
import type { PoolsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly pools: PoolsService['pools'];
  }
}

const rest = { status: 200, tag: 'storage pools', path: '/v1/storage-pools/{name}' } as const;

/**
 * The tRPC and REST routes for storage pools. Only administrators may change pools, because a pool exposes a directory
 * of the hosts.
 */
export const poolsRouter = t.router({
  list: viewerProcedure
    .meta({
      project: FILTERED,
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/storage-pools',
        summary: 'List storage pools with their free space on each node',
      },
    })
    .input(SelectorInputSchema)
    .output(ListPoolsOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const pools = await listVisiblePools(ctx, signal ?? ctx.closing);
      return { pools: filterBySelector(pools, input?.selector) };
    }),

  get: viewerProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, method: 'GET', summary: 'Get a storage pool with its volumes and their owners' },
    })
    .input(NamedPoolSchema.strict())
    .output(GetPoolOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.pools.get(input.name, signal ?? ctx.closing)),

  create: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/storage-pools',
        status: 201,
        summary: 'Create a storage pool from a directory or a Ceph pool on one or more nodes',
      },
    })
    .input(CreatePoolInputSchema.strict())
    .output(PoolSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.create(input, toMutationContext(ctx, signal))),

  edit: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'PATCH',
        summary: 'Change the nodes or the Ceph settings of a storage pool and test it again',
      },
    })
    .input(EditPoolInputSchema.strict())
    .output(PoolSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.edit(input, toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...rest, method: 'DELETE', summary: 'Delete an unused storage pool, keeping its data' },
    })
    .input(DeletePoolInputSchema.strict())
    .output(NamedPoolSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.remove(input, toMutationContext(ctx, signal))),

  scan: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/storage-pools/{name}/scan',
        status: 202,
        summary: 'Start a job that scans a storage pool for new and missing volumes',
      },
    })
    .input(NamedPoolSchema.strict())
    .output(PoolTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.scan(input.name, toMutationContext(ctx, signal))),
});
