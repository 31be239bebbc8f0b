/**
 * The API procedures for listing and revoking sessions. The service enforces that users see only their own sessions and
 * that administrators see all sessions.
 */
import {
  ListSessionsInputSchema,
  ListSessionsOutputSchema,
  RevokedSessionsSchema,
  RevokeSessionInputSchema,
} from '@quorate/core/api/access';
import { t } from '../../../platform/rpc/init';
import { selfProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { AccessService } from '../access';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly sessions: AccessService['sessions'];
  }
}

const list = selfProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/sessions',
      summary: 'List your sessions (administrators can list the sessions of all users)',
      tag: 'access',
    },
  })
  .input(ListSessionsInputSchema.strict())
  .output(ListSessionsOutputSchema)
  .query(({ ctx, input }) => ctx.services.sessions.list(input, ctx.actor));

const revoke = selfProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/sessions/{id}',
      summary: "Revoke one of your sessions (administrators can revoke any user's session)",
      tag: 'access',
    },
  })
  .input(RevokeSessionInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.sessions.revoke(input.id, toMutationContext(ctx, signal)));

export const sessionsRouter = t.router({ list, revoke });
