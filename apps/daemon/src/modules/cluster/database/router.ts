/** The API procedures that show the usage of the etcd database and defragment it. */
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import { DefragmentStatusSchema } from '@quorate/core/cluster/defragmentation';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { MaintenanceService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly database: Pick<
      MaintenanceService,
      'startDefragmentation' | 'defragmentationState' | 'waitForSpace' | 'usage'
    >;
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

/**
 * A full database also rejects audit entries, so the replica that defragments writes the audit entry after it has
 * finished.
 */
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
    trustsCachedAccess: true,
    writes: () => 0,
  })
  .output(DefragmentStatusSchema)
  .mutation(({ ctx }) =>
    ctx.services.database.startDefragmentation({ actor: ctx.actor, from: ctx.from, requestId: ctx.requestId }),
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
  .query(({ ctx }) => ctx.services.database.defragmentationState());

export const databaseRouter = t.router({ usage, defragment, defragmentStatus });
