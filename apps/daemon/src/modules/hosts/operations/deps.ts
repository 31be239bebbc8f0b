/** What the host operations use from the replica and from lower modules. */
import { randomBytes } from 'node:crypto';
import type { HealthView } from '@quorate/core/health/health-view';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { DutiesService } from '../../cluster/duties/service';
import type { UpgradeService } from '../../cluster/upgrade/service';
import type { createSnapshotBeforeUpgrade } from '../../cluster-backups/snapshots/safety-snapshots';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostLockStore } from '../../nodes/host-service/lock';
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
  readonly links: NodesModule['links'];
  readonly listNodes: NodesModule['all'];
  readonly listPools: StorageModule['pools']['known'];
  readonly vms: VmsModule['services']['vms'];
  readonly duties: Pick<DutiesService, 'beginMaintenance' | 'checkRestart' | 'endMaintenance'>;
  readonly inventory: Pick<Inventory, 'readRecords' | 'refresh'>;
  readonly listHosts: ListClusterHosts;
  readonly lock: HostLockStore;
  readonly storage: StorageReader;
  readonly storageGuards: Pick<StorageGuards, 'findBlockers'>;
  readonly snapshots: ReturnType<typeof createSnapshotBeforeUpgrade>;
  readonly upgrades: Pick<UpgradeService, 'fetchPrograms' | 'restart'>;
};

/** Returns the context for a change that an operation makes on behalf of its user. The user's request was audited. */
export const actAs = (name: string, signal: AbortSignal): AuditedMutationContext => ({
  actor: { name },
  idempotency: { seed: () => randomBytes(32), isRetry: false },
  audit: { change: () => undefined },
  signal,
});
