import { HostJoinInputSchema, HostJoinOutputSchema, HostJoinStateSchema } from '@quorate/core/api/push-join';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { HostJoin } from './host-join';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    /** This replica as a host that another cluster asks to join it. */
    readonly host: HostJoin;
  }
}

/** What became of the last join that was asked of this host over the API. */
const hostJoinState = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/host/join',
      status: 200,
      summary: "Get the status of this host's latest join request",
      tag: 'cluster',
    },
  })
  .output(HostJoinStateSchema)
  .query(({ ctx }) => ctx.services.host.state());

/** Asks this very host to join another cluster; it restarts into the join once the answer is on its way. */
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

// The procedures of this very host, as one that another cluster may pull in.

export const hostRouter = t.router({ join: joinHost, joinState: hostJoinState });
