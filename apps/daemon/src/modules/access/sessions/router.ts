/** Sessions: the own ones for everybody, all of them for administrators; the service draws that line. */
import {
  ListSessionsInputSchema,
  ListSessionsOutputSchema,
  RevokedSessionsSchema,
  RevokeSessionInputSchema,
} from '@quorate/core/api/access';
import { t } from '../../../platform/rpc/init';
import { changeOf, selfProcedure } from '../../../platform/rpc/procedures';
import type { AccessRoom } from '../access';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly sessions: AccessRoom['sessions'];
  }
}

const list = selfProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/sessions',
      status: 200,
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
      status: 200,
      summary: "Revoke one of your sessions (administrators can revoke any user's session)",
      tag: 'access',
    },
  })
  .input(RevokeSessionInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.sessions.revoke(input.id, changeOf(ctx, signal)));

export const sessionsRouter = t.router({ list, revoke });
