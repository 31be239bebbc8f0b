import type { HealthView } from '@quorate/core/health/health-view';
import type { ServiceContext } from '../../../platform/context';
import type { DutiesService } from '../../cluster/duties/service';
import type { UpgradeService } from '../../cluster/upgrade/service';
import type { createSnapshotBeforeUpgrade } from '../../cluster-backups/snapshots/safety-snapshots';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { NodesModule } from '../../nodes/module';
import type { PublishProblems } from '../../resources/definitions/problems';
import type { StorageModule } from '../../storage/module';
import type { StorageGuards } from '../../storage/replicated/guards';
import type { StorageReader } from '../../storage/replicated/store';
import type { VmsModule } from '../../vms/module';
import type { Inventory } from '../inventory/service';
import type { NodeOperations } from '../nodes/service';

export type OperationsContext = Pick<
  ServiceContext,
  | 'clock'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'operations'
  | 'resources'
  | 'self'
  | 'signal'
  | 'untilServing'
> & { readonly setUpgrade: (upgrade: HealthView['upgrade']) => void };

export type OperationsDeps = OperationsContext & {
  readonly calls: HostCalls;
  readonly ha: VmsModule['services']['ha'];
  readonly nodes: NodeOperations['api'];
  readonly publishProblems: PublishProblems;
  readonly findMigrationSource: VmsModule['drains']['findMigrationSource'];
  readonly isVmBusy: VmsModule['drains']['isBusy'];
  readonly startDrainJobs: VmsModule['drains']['drain'];
  readonly links: NodesModule['links'];
  readonly listNodes: NodesModule['all'];
  readonly listPools: StorageModule['pools']['known'];
  readonly vms: VmsModule['services']['vms'];
  readonly duties: Pick<DutiesService, 'beginMaintenance' | 'checkRestart' | 'endMaintenance'>;
  readonly inventory: Pick<Inventory, 'readRecords' | 'refresh'>;
  readonly listHosts: ListClusterHosts;
  readonly storage: StorageReader;
  readonly storageGuards: Pick<StorageGuards, 'findBlockers'>;
  readonly snapshots: ReturnType<typeof createSnapshotBeforeUpgrade>;
  readonly upgrades: Pick<UpgradeService, 'fetchPrograms' | 'restart'>;
};
