/** The entry point of the cluster restore module: restores, their review, quorum recovery and record restores. */
import { isRestoreInProgress } from '@quorate/core/cluster-restore/restore/operation';
import type { ContextOf } from '../../platform/context';
import type { ClusterContext } from '../cluster/module';
import type { RunLog } from '../cluster/supervisor/run-log';
import { getNotServingReason } from '../cluster/supervisor/supervisor-state';
import type { SnapshotContext } from '../cluster-backups/snapshots/context';
import { takeBeforeRestore } from '../cluster-backups/snapshots/safety-snapshots';
import type { JobsModule } from '../jobs/module';
import { SCHEDULES_MAX } from '../jobs/schedules/schedules';
import { createReplicaRecordRestoreService } from './record-restore/service';
import { startRecoveryService } from './recovery/service';
import { startRestoreService } from './restore/service';

type RestoreContext = ContextOf<
  | typeof startRestoreService
  | typeof startRecoveryService
  | typeof createReplicaRecordRestoreService
  | typeof takeBeforeRestore
> &
  Pick<SnapshotContext, 'backupPolicy'> &
  Pick<ClusterContext, 'corrupt' | 'supervisorState'>;

/** The parts of a restore or recovery that depend on this host's installation, which `main` knows. */
type OpenDeps = Pick<Parameters<typeof startRestoreService>[1], 'binary' | 'etcdVersion' | 'recovered'> & {
  readonly runLog: Pick<RunLog, 'stage'>;
  readonly recovery: Omit<Parameters<typeof startRecoveryService>[1], 'findBlocker'>;
};

/** Creates the cluster restore and the quorum recovery, which work without quorum. */
export const openRestoreModule = (context: RestoreContext, { recovery, runLog, ...host }: OpenDeps) => ({
  restore: startRestoreService(context, {
    ...host,
    snapshotDir: () => context.backupPolicy.now().dir,
    createSafetyBackup: (signal) => takeBeforeRestore(context, signal),
    getEtcdFailure: () => getNotServingReason(context.supervisorState()),
  }),
  recovery: startRecoveryService(context, { ...recovery, findBlocker: () => findRecoveryObstacle(context, runLog) }),
});
type RestoreModule = ReturnType<typeof openRestoreModule>;

type StartDeps = Pick<JobsModule, 'queue'> &
  Pick<Parameters<typeof createReplicaRecordRestoreService>[1], 'withSnapshot'>;

/** Starts the review that follows a restore, and returns the module's API services. */
export const startRestoreModule = (
  context: RestoreContext,
  { recovery, restore }: RestoreModule,
  { queue, withSnapshot }: StartDeps,
) => {
  restore.review.start(queue.jobs);
  const recordRestore = createReplicaRecordRestoreService(context, {
    withSnapshot,
    limits: { schedules: SCHEDULES_MAX },
  });
  return { services: { recordRestore, recovery, restore } };
};

/** Returns the reason why this replica cannot run a quorum recovery now, or null if it can. */
const findRecoveryObstacle = ({ corrupt, journal }: RestoreContext, runLog: Pick<RunLog, 'stage'>): string | null => {
  const restore = journal.current();
  if (restore !== null && isRestoreInProgress(restore))
    return `restore ${restore.operation.id} is in progress on this host`;
  if (corrupt.fence() !== null) return 'the data on this host is corrupt (it differs from the majority)';
  return runLog.stage() === 'joining' ? 'this host is still joining the cluster' : null;
};
