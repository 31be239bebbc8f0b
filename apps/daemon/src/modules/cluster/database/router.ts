/** The API procedures that show the usage of the etcd database and defragment it. */
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import { TaskSchema } from '@quorate/core/api/tasks';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { MaintenanceService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly database: Pick<MaintenanceService, 'startDefragmentation' | 'describeReclaim' | 'waitForSpace' | 'usage'>;
  }
}

const usage = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/database',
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
  .output(TaskSchema)
  .mutation(({ ctx: { actor, from, requestId, services, closing }, signal }) =>
    services.database.startDefragmentation({ actor, from, requestId }, signal ?? closing),
  );

export const databaseRouter = t.router({ usage, defragment });
