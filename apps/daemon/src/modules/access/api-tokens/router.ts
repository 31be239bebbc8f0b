/** API tokens: the own ones for everybody, all of them for administrators; nobody hands out more than they hold. The service draws these lines. */
import {
  CreateApiTokenInputSchema,
  CreateApiTokenOutputSchema,
  ListApiTokensOutputSchema,
  PageInputSchema,
  RevokeApiTokenInputSchema,
  RevokeApiTokenOutputSchema,
} from '@quorate/core/api/access';
import { t } from '../../../platform/rpc/init';
import { changeOf, viewerProcedure } from '../../../platform/rpc/procedures';
import type { AccessRoom } from '../access';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly apiTokens: AccessRoom['apiTokens'];
  }
}

const list = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/api-tokens',
      status: 200,
      summary: 'List API tokens, without their secrets',
      tag: 'access',
    },
  })
  .input(PageInputSchema.strict())
  .output(ListApiTokensOutputSchema)
  .query(({ ctx, input }) => ctx.services.apiTokens.list(input, ctx.actor));

const create = viewerProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/api-tokens',
      status: 201,
      summary: 'Create an API token and return its secret, which cannot be retrieved again',
      tag: 'access',
    },
  })
  .input(CreateApiTokenInputSchema.strict())
  .output(CreateApiTokenOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const change = changeOf(ctx, signal);
    // A session ends; what it leaves behind for ever is the wish of the very person.
    if (input.ttl === null && ctx.actor.kind === 'session')
      await ctx.services.account.confirm({ password: input.password }, change);
    const made = await ctx.services.apiTokens.create(input, change);
    ctx.audit.change({ target: made.token.id, after: made.token });
    return made;
  });

const revoke = viewerProcedure
  .meta({
    rest: { method: 'DELETE', path: '/v1/api-tokens/{id}', status: 200, summary: 'Revoke an API token', tag: 'access' },
  })
  .input(RevokeApiTokenInputSchema.strict())
  .output(RevokeApiTokenOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const token = await ctx.services.apiTokens.revoke(input.id, changeOf(ctx, signal));
    ctx.audit.change({ target: token.id, after: token });
    return { token };
  });

export const tokensRouter = t.router({ list, create, revoke });
