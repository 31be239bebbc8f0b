/** The dependency types that the files of site recovery share. */
import type { NodeLinks } from '@quorate/agent/client/links';
import type { ServiceContext } from '../../platform/context';
import type { SnapshotService } from '../cluster-backups/snapshots/service';
import type { FilesService } from '../data/files/service';
import type { NodesApi } from '../hosts/nodes/api';
import type { JobQueue } from '../jobs/service';
import type { NodesService } from '../nodes/service';
import type { PoolsService } from '../storage/pools/service';
import type { HaSuspension } from '../vms/ha-suspension/operations';
import type { VmsService } from '../vms/service';

export type SiteContext = Pick<
  ServiceContext,
  | 'clock'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'gate'
  | 'generation'
  | 'generationSinceMs'
  | 'restoreHold'
  | 'logger'
  | 'observer'
  | 'resources'
  | 'signal'
  | 'untilServing'
>;

export type SiteServiceDeps = {
  readonly links: NodeLinks;
  readonly nodes: NodesService['all'];
  readonly removeNode: NodesApi['delete'];
  readonly confirmSiteOff: HaSuspension['confirmSiteOff'];
  readonly files: FilesService['internalApi'];
  readonly pools: Pick<PoolsService, 'known' | 'lookUpImageCopies' | 'reconnect' | 'usable'>;
  readonly vms: Pick<VmsService['vms'], 'restore'> & VmsService['lostVms'];
  readonly policy: SnapshotService['vmBackupSettings'];
  readonly queue: Pick<JobQueue, 'jobFactory' | 'jobs'>;
};

export type SiteDeps = SiteContext & SiteServiceDeps;
