// The `access` API router, which combines the procedures for users, sessions and API tokens.

import { InitInputSchema, InitOutputSchema } from '@quorate/core/api/access';
import { t } from '../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../platform/rpc/procedures';
import { tokensRouter } from './api-tokens/router';
import { projectMembersRouter } from './project-members/router';
import { sessionsRouter } from './sessions/router';
import { usersRouter } from './users/router';

/**
 * Creates the first administrator through the admin socket, without the setup secret. For automation, the same request
 * can also create an API token.
 */
const initAccess = adminProcedure
  .meta({ localOnly: true })
  .input(InitInputSchema.strict())
  .output(InitOutputSchema)
  .mutation(async ({ ctx, input: { apiToken, ...userInput }, signal }) => {
    const mutation = toMutationContext(ctx, signal);
    const created = await ctx.services.users.init(userInput, mutation);
    ctx.audit.change({ target: created.user.userName, after: created.user });
    return {
      ...created,
      apiToken:
        apiToken === undefined ? null : await ctx.services.apiTokens.create({ ...apiToken, ttl: null }, mutation),
    };
  });

export const accessRouter = t.router({
  users: usersRouter,
  sessions: sessionsRouter,
  tokens: tokensRouter,
  projectMembers: projectMembersRouter,
  init: initAccess,
});
