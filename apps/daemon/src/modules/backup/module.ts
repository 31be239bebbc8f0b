/** Creates and connects the features of the backup module. */
import { isUnderWay } from '@quorate/core/restore/operation';
import type { ContextOf } from '../../platform/context';
import type { ClusterContext, ClusterModule } from '../cluster/module';
import { whyNotServing } from '../cluster/supervisor/keeper-state';
import type { RunLog } from '../cluster/supervisor/run-log';
import type { JobsModule } from '../jobs/module';
import { SCHEDULES_MAX } from '../jobs/schedules/schedules';
import { openBrowseRoom } from './browse/service';
import { openRecordRestoreRoom } from './record-restore/service';
import { openRecoveryRoom } from './recovery/service';
import { openRestoreRoom } from './restore/service';
import type { BackupHere } from './snapshots/here';
import { openBackupRoom } from './snapshots/service';
import { createSnapshotBeforeUpgrade, takeBeforeRestore } from './snapshots/snapshot-before';
import { countedKinds } from './snapshots/snapshot-dir';
import { openForPeer } from './snapshots/transfers';

type BackupContext = Omit<BackupHere, 'formProblemOf' | 'isRestoring'> &
  ContextOf<
    typeof openRestoreRoom | typeof openRecoveryRoom | typeof openRecordRestoreRoom | typeof takeBeforeRestore
  > &
  Pick<ClusterContext, 'corrupt' | 'keeperState'>;

/** The parts of a restore or recovery that depend on this host's installation, which `main` knows. */
type BackupDeps = Pick<Parameters<typeof openRestoreRoom>[1], 'binary' | 'etcdVersion' | 'recovered'> & {
  readonly cluster: Pick<ClusterModule, 'upgrades'>;
  readonly runLog: Pick<RunLog, 'stage'>;
  readonly recovery: Omit<Parameters<typeof openRecoveryRoom>[1], 'obstacle'>;
};

export const openBackupModule = (context: BackupContext, { cluster, recovery, runLog, ...host }: BackupDeps) => {
  const snapshotDir = () => context.backupPolicy.now().dir;
  return {
    restore: openRestoreRoom(context, {
      ...host,
      snapshotDir,
      takeSafety: (at) => takeBeforeRestore(context, at),
      etcdTrouble: () => whyNotServing(context.keeperState()),
      isUpgrading: cluster.upgrades.isMoving,
    }),
    recovery: openRecoveryRoom(context, { ...recovery, obstacle: () => obstacleOf(context, runLog) }),
    replicaApi: {
      /** Opens a local snapshot for a replica that copies it. Throws NOT_FOUND. */
      snapshot: (name: string) => openForPeer(snapshotDir(), name),
    },
  };
};
export type BackupModule = ReturnType<typeof openBackupModule>;
export type BackupReplicaApi = BackupModule['replicaApi'];

/** `formProblemOf` includes the record kinds of higher modules, so `main` passes it in. */
type StartDeps = Pick<BackupHere, 'formProblemOf'> & Pick<JobsModule, 'queue'>;

export const startBackupModule = (
  context: BackupContext,
  { recovery, restore }: BackupModule,
  { formProblemOf, queue }: StartDeps,
) => {
  const snapshots = openBackupRoom({ ...context, formProblemOf, isRestoring: restore.isUnderWay }, queue);
  const { backups, backupPolicy } = snapshots;
  const { browse, withSnapshot } = openBrowseRoom({
    ...context,
    formProblemOf,
    counted: countedKinds,
    snapshotDir: () => context.backupPolicy.now().dir,
  });
  const recordRestore = openRecordRestoreRoom(context, { withSnapshot, limits: { schedules: SCHEDULES_MAX } });
  return {
    snapshots,
    upgradeSnapshots: createSnapshotBeforeUpgrade(context, {
      enqueue: queue.enqueueOwn,
      showJob: queue.jobs.show,
      showSnapshot: backups.show,
    }),
    jobKinds: snapshots.jobKinds,
    services: { backupPolicy, backups, browse, recordRestore, recovery, restore },
  };
};

/** What else is under way here that forbids going on alone; null: nothing. */
const obstacleOf = ({ corrupt, journal }: BackupContext, runLog: Pick<RunLog, 'stage'>): string | null => {
  const restore = journal.current();
  if (restore !== null && isUnderWay(restore)) return `restore ${restore.operation.id} is in progress on this replica`;
  if (corrupt.fence() !== null) return 'the data on this replica is corrupt (it differs from the majority)';
  return runLog.stage() === 'joining' ? 'this replica is still joining the cluster' : null;
};
