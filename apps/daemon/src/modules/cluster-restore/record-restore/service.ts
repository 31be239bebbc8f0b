import type { ServiceContext } from '../../../platform/context';
import { createRecordRestoreService, type RecordRestoreDeps, type RecordRestoreService } from './record-restore';
import { createRecordRestoresStore } from './store';

/**
 * Creates the service that restores individual records from a backup, connected to this replica's etcd. `withSnapshot`
 * gives access to the backups that the browse service opens.
 */
export const createReplicaRecordRestoreService = (
  context: Pick<ServiceContext, 'clock' | 'etcd' | 'events' | 'failpoint'>,
  options: Pick<RecordRestoreDeps, 'limits' | 'withSnapshot'>,
): RecordRestoreService =>
  createRecordRestoreService({
    ...options,
    live: context.etcd,
    store: createRecordRestoresStore(context.etcd),
    clock: context.clock,
    recordEvent: context.events.record,
    failpoint: context.failpoint,
  });
