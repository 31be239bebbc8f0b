/** The entry point of the cluster backups module, which creates, copies, verifies and browses snapshots of etcd. */
import type { DestinationTest } from '@quorate/core/cluster-backups/snapshots/destination-test';
import type { JobsModule } from '../jobs/module';
import { createBackupBrowser } from './browse/service';
import type { SnapshotContext } from './snapshots/context';
import { createSnapshotBeforeUpgrade } from './snapshots/safety-snapshots';
import { startSnapshotService } from './snapshots/service';
import { readVerifiedKindCounts } from './snapshots/snapshot-dir';
import { testDestination } from './snapshots/test-destination';
import { openForPeer } from './snapshots/transfers';

type BackupContext = Omit<SnapshotContext, 'validateRecord' | 'isRestoring'>;

/** Returns the handlers for the requests of other replicas. */
export const createBackupReplicaApi = (context: BackupContext) => ({
  /** Opens a local snapshot for a replica that copies it. Throws NOT_FOUND. */
  snapshot: (name: string) => openForPeer(context.backupPolicy.now().dir, name),
  testBackupDestination: (request: DestinationTest, signal: AbortSignal) => testDestination(context, request, signal),
});
export type BackupReplicaApi = ReturnType<typeof createBackupReplicaApi>;

/** `main` passes in what belongs to higher modules, such as the record kinds that `validateRecord` knows. */
type StartDeps = Pick<SnapshotContext, 'validateRecord' | 'isRestoring'> &
  Pick<JobsModule, 'queue'> &
  Parameters<typeof startSnapshotService>[2];

/** Starts the snapshot loops, and returns the module's job kinds and API services. */
export const startBackupModule = (
  context: BackupContext,
  { validateRecord, isRestoring, queue, ...snapshotDeps }: StartDeps,
) => {
  const snapshots = startSnapshotService({ ...context, validateRecord, isRestoring }, queue, snapshotDeps);
  const { backups, backupPolicy } = snapshots;
  const { browse, withSnapshot } = createBackupBrowser({
    ...context,
    validateRecord,
    readCachedCounts: readVerifiedKindCounts,
    snapshotDir: () => context.backupPolicy.now().dir,
  });
  return {
    snapshots,
    withSnapshot,
    upgradeSnapshots: createSnapshotBeforeUpgrade(context, {
      enqueue: queue.enqueueInternal,
      showJob: queue.jobs.show,
      showSnapshot: backups.show,
    }),
    jobKinds: snapshots.jobKinds,
    services: { backupPolicy, backups, browse },
  };
};
