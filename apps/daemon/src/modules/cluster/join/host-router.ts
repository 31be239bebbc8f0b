import { HostJoinInputSchema, HostJoinOutputSchema, HostJoinStateSchema } from '@quorate/core/api/adopt';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { PushedJoinHandler } from './pushed-join-handler';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    /** Handles requests for this host to join another cluster. */
    readonly host: PushedJoinHandler;
  }
}

/** Returns the status of the latest join that was requested through this host's API. */
const hostJoinState = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/host/join',
      summary: "Get the status of this host's latest join request",
      tag: 'cluster',
    },
  })
  .output(HostJoinStateSchema)
  .query(({ ctx }) => ctx.services.host.state());

/** Makes this host join another cluster. The replica restarts to perform the join after it has responded. */
const joinHost = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/host/join',
      status: 202,
      summary: 'Join this host to another cluster, moving its existing data to the set-aside directory',
      tag: 'cluster',
    },
    record: 'audit-only',
  })
  .input(HostJoinInputSchema.strict())
  .output(HostJoinOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.host.join(input, signal ?? ctx.closing));

// The API procedures that another cluster calls to adopt this host.

export const hostRouter = t.router({ join: joinHost, joinState: hostJoinState });
