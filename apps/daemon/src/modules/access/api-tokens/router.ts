/**
 * The API procedures for API tokens. The service enforces that users manage only their own tokens, that administrators
 * manage all tokens, and that no token gets more permissions than its creator has.
 */
import { roleAllows } from '@quorate/core/access/role-allows';
import {
  CreateApiTokenInputSchema,
  CreateApiTokenOutputSchema,
  ListApiTokensOutputSchema,
  PageInputSchema,
  RevokeApiTokenInputSchema,
  RevokeApiTokenOutputSchema,
} from '@quorate/core/api/access';
import { t } from '../../../platform/rpc/init';
import { memberProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { AccessService } from '../access';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly apiTokens: AccessService['apiTokens'];
  }
}

const list = memberProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/api-tokens',
      summary: 'List API tokens, without their secrets',
      tag: 'access',
    },
  })
  .input(PageInputSchema.strict())
  .output(ListApiTokensOutputSchema)
  .query(({ ctx, input }) => ctx.services.apiTokens.list(input, ctx.actor));

const create = memberProcedure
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
    const mutation = toMutationContext(ctx, signal);
    // A token without an expiry outlives the session, so the user must reauthenticate to create one.
    if (input.ttl === null && ctx.actor.kind === 'session')
      await ctx.services.account.confirm({ password: input.password }, mutation);
    const created = await ctx.services.apiTokens.create(input, mutation);
    ctx.audit.change({ target: created.token.id, after: created.token });
    return created;
  });

const revoke = memberProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/api-tokens/{id}',
      summary: 'Revoke an API token and pause its schedules',
      tag: 'access',
    },
  })
  .input(RevokeApiTokenInputSchema.strict())
  .output(RevokeApiTokenOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { apiTokens, schedules } = ctx.services;
    const mutation = toMutationContext(ctx, signal);
    const token = await apiTokens.revoke(input.id, mutation);
    // If this step fails, the caller revokes the token again, which repeats it.
    const isSignOut = apiTokens.isSignOut(token.id, ctx.actor);
    const pausedSchedules = isSignOut ? [] : await schedules.pauseByToken(token, mutation.signal);
    const mayHaveSchedules = !isSignOut && roleAllows(token.role, 'operator');
    const unattributedSchedules = mayHaveSchedules ? await schedules.listUnattributed(ctx.actor, mutation.signal) : [];
    ctx.audit.change({ target: token.id, after: pausedSchedules.length === 0 ? token : { ...token, pausedSchedules } });
    return { token, pausedSchedules, unattributedSchedules };
  });

export const tokensRouter = t.router({ list, create, revoke });
