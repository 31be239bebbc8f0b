/** The dependency types that the files of the VM backup service share. */

import type { NodeLinks } from '@quorate/agent/client/links';
import type { ServiceContext } from '../../platform/context';
import type { SnapshotContext } from '../cluster-backups/snapshots/context';
import type { SnapshotService } from '../cluster-backups/snapshots/service';
import type { JobQueue } from '../jobs/service';
import type { WithJobsStores } from '../jobs/stores';
import type { NodeCache, NodesService } from '../nodes/service';
import type { VmsStore } from '../resources/definitions/vm';
import type { RepositoriesStore, VmBackupsStore } from '../resources/definitions/vm-backup';
import type { VmBackupIndex } from '../resources/definitions/vm-backup-index';
import type { PoolsService } from '../storage/pools/service';
import type { NodeQueue } from './node-queue';

export type VmBackupsContext = Pick<
  ServiceContext,
  | 'ca'
  | 'clock'
  | 'failpoint'
  | 'clusterKey'
  | 'etcd'
  | 'resources'
  | 'events'
  | 'gate'
  | 'logger'
  | 'generation'
  | 'signal'
> &
  Pick<SnapshotContext, 'suspension'> &
  WithJobsStores;

export type VmBackupsServiceDeps = {
  readonly links: NodeLinks;
  readonly nodes: NodesService['all'];
  readonly nodeCache: NodeCache;
  readonly pools: Pick<PoolsService, 'getFreeBytes' | 'known'>;
  /** The retention rules and the object store of cluster backups, which also apply to VM backups. */
  readonly policy: SnapshotService['vmBackupSettings'];
  readonly queue: Pick<JobQueue, 'jobs' | 'jobFactory'>;
  /** Returns a connected node that has a VM without a record that is still being restored from this backup. */
  readonly findUnmanagedReader: (id: string) => string | undefined;
};

export type BackupsDeps = VmBackupsContext &
  VmBackupsServiceDeps & {
    readonly store: VmBackupsStore;
    readonly index: VmBackupIndex;
    readonly repositories: RepositoriesStore;
    readonly vms: VmsStore;
    readonly backupQueue: NodeQueue;
    readonly verificationQueue: NodeQueue;
  };
