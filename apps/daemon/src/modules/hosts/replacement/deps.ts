/** The dependencies that the files of host replacement share. */
import type { ServiceContext } from '../../../platform/context';
import type { ClusterModule } from '../../cluster/module';
import type { WithClusterStores } from '../../cluster/stores';
import type { ComputeModule } from '../../compute/module';
import type { JobsModule } from '../../jobs/module';
import type { HostCalls } from '../definitions/calls';
import type { ListClusterHosts } from '../definitions/cluster-hosts';
import type { StorageGuards } from '../definitions/storage-guards';
import type { Inventory } from '../inventory/service';
import type { HostNetworksService } from '../network/service';
import type { ReplacementsStore } from './store';

export type ReplacementContext = WithClusterStores &
  Pick<
    ServiceContext,
    'clock' | 'etcd' | 'events' | 'failpoint' | 'gate' | 'logger' | 'observer' | 'signal' | 'untilServing'
  >;

export type ReplacementServices = {
  readonly calls: HostCalls;
  readonly cluster: Pick<ClusterModule, 'join' | 'membership'>;
  readonly compute: ComputeModule;
  readonly inventory: Inventory;
  readonly listHosts: ListClusterHosts;
  readonly networks: HostNetworksService['api'];
  readonly queue: Pick<JobsModule['queue'], 'jobFactory' | 'jobs'>;
  readonly storageGuards: Pick<StorageGuards, 'listReplacementWarnings'>;
};

export type ReplacementDeps = ReplacementContext & ReplacementServices & { readonly store: ReplacementsStore };
