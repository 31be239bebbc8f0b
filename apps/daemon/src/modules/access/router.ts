import { InitInputSchema, InitOutputSchema } from '@quorate/core/api/access';
import { t } from '../../platform/rpc/init';
import { adminProcedure, changeOf } from '../../platform/rpc/procedures';
import { tokensRouter } from './api-tokens/router';
import { sessionsRouter } from './sessions/router';
import { usersRouter } from './users/router';

/** The first administrator, for whoever is root on a replica: no set-up secret, and with an API token in the same step where automation wants one. */
const initAccess = adminProcedure
  .meta({ localOnly: true })
  .input(InitInputSchema.strict())
  .output(InitOutputSchema)
  .mutation(async ({ ctx, input: { apiToken, ...person }, signal }) => {
    const change = changeOf(ctx, signal);
    const made = await ctx.services.users.init(person, change);
    ctx.audit.change({ target: made.user.userName, after: made.user });
    return {
      ...made,
      apiToken: apiToken === undefined ? null : await ctx.services.apiTokens.create({ ...apiToken, ttl: null }, change),
    };
  });

/** Who may come in. */
export const accessRouter = t.router({
  users: usersRouter,
  sessions: sessionsRouter,
  tokens: tokensRouter,
  init: initAccess,
});
