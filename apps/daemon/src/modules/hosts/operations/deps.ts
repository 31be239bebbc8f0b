/** What the host operations use from the replica and from lower modules. */
import { randomBytes } from 'node:crypto';
import type { HealthView } from '@quorate/core/health/health-view';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { createSnapshotBeforeUpgrade } from '../../backup/snapshots/safety-snapshots';
import type { DutiesService } from '../../cluster/duties/service';
import type { UpgradeService } from '../../cluster/upgrade/service';
import type { ComputeModule } from '../../compute/module';
import type { HostCalls } from '../definitions/calls';
import type { ListClusterHosts } from '../definitions/cluster-hosts';
import type { HostLockStore } from '../definitions/lock';
import type { StorageReader } from '../definitions/storage';
import type { StorageGuards } from '../definitions/storage-guards';
import type { Inventory } from '../inventory/service';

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
  readonly compute: ComputeModule;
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
