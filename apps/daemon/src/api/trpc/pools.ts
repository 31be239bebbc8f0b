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
import { t } from './init';
import { adminProcedure, changeOf, operatorProcedure, viewerProcedure } from './procedures';

const rest = { status: 200, tag: 'storage pools', path: '/v1/storage-pools/{name}' } as const;

/** A pool names a directory of hosts: so only admins make one. */
export const poolsRouter = t.router({
  list: viewerProcedure
    .meta({ rest: { ...rest, method: 'GET', path: '/v1/storage-pools', summary: 'List storage pools, with the room that their nodes see in them' } })
    .output(ListPoolsOutputSchema)
    .query(({ ctx, signal }) => ctx.services.pools.list(signal ?? ctx.closing)),

  get: viewerProcedure
    .meta({ rest: { ...rest, method: 'GET', summary: 'Show a pool, with its volumes and whose they are' } })
    .input(NamedPoolSchema.strict())
    .output(GetPoolOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.pools.get(input.name, signal ?? ctx.closing)),

  create: adminProcedure
    .meta({ rest: { ...rest, method: 'POST', path: '/v1/storage-pools', status: 201, summary: 'Make a directory of nodes a pool, after a trial' } })
    .input(CreatePoolInputSchema.strict())
    .output(PoolSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.create(input, changeOf(ctx, signal))),

  edit: adminProcedure
    .meta({ rest: { ...rest, method: 'PATCH', summary: 'Say which nodes have a pool, and try it again' } })
    .input(EditPoolInputSchema.strict())
    .output(PoolSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.edit(input, changeOf(ctx, signal))),

  delete: adminProcedure
    .meta({ rest: { ...rest, method: 'DELETE', summary: 'Forget a pool that no machine uses; its directory stays' } })
    .input(DeletePoolInputSchema.strict())
    .output(NamedPoolSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.remove(input, changeOf(ctx, signal))),

  scan: operatorProcedure
    .meta({
      rest: { ...rest, method: 'POST', path: '/v1/storage-pools/{name}/scan', status: 202, summary: 'Have a job find what appeared and what is missing' },
    })
    .input(NamedPoolSchema.strict())
    .output(PoolTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.pools.scan(input.name, changeOf(ctx, signal))),
});
