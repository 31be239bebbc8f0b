/** The database of the cluster: what fills it, and getting its space back. */
import { DatabaseUsageSchema, DefragmentStatusSchema, toDefragmentStatus } from '@quorate/core/api/database';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { MaintenanceRoom } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly database: Pick<MaintenanceRoom, 'reclaim' | 'reclaimState' | 'untilRoom' | 'usage'>;
  }
}

const usage = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/database',
      status: 200,
      summary: 'Get the size of the etcd database and its usage by record type',
      tag: 'cluster',
    },
  })
  .output(DatabaseUsageSchema)
  .query(({ ctx, signal }) => ctx.services.database.usage(signal ?? ctx.closing));

/** Nothing can be written while the database is full, the audit log included: the entry is written when it is over, by the replica that does it. */
const defragment = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/database/defragment',
      status: 202,
      summary: 'Compact and defragment the etcd database and clear the NOSPACE alarm, even while writes are blocked',
      tag: 'cluster',
    },
    record: 'never',
    writes: () => 0,
  })
  .output(DefragmentStatusSchema)
  .mutation(({ ctx }) =>
    toDefragmentStatus(ctx.services.database.reclaim({ actor: ctx.actor, from: ctx.from, requestId: ctx.requestId })),
  );

const defragmentStatus = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/database/defragment',
      status: 200,
      summary: 'Get the progress of the latest defragmentation',
      tag: 'cluster',
    },
  })
  .output(DefragmentStatusSchema)
  .query(({ ctx }) => toDefragmentStatus(ctx.services.database.reclaimState()));

export const databaseRouter = t.router({ usage, defragment, defragmentStatus });
