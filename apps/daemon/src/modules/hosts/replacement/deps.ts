/** The dependencies that the files of host replacement share. */
import type { ServiceContext } from '../../../platform/context';
import type { ClusterModule } from '../../cluster/module';
import type { WithClusterStores } from '../../cluster/stores';
import type { JobsModule } from '../../jobs/module';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { PublishProblems } from '../../resources/definitions/problems';
import type { StorageModule } from '../../storage/module';
import type { StorageGuards } from '../../storage/replicated/guards';
import type { VmsModule } from '../../vms/module';
import type { Inventory } from '../inventory/service';
import type { HostNetworksService } from '../network/service';
import type { NodeOperations } from '../nodes/service';
import type { ReplacementsStore } from './store';

export type ReplacementContext = WithClusterStores &
  Pick<
    ServiceContext,
    'clock' | 'etcd' | 'events' | 'failpoint' | 'gate' | 'logger' | 'observer' | 'signal' | 'untilServing'
  >;

export type ReplacementServices = {
  readonly calls: HostCalls;
  readonly cluster: Pick<ClusterModule, 'join' | 'membership'>;
  readonly ha: VmsModule['services']['ha'];
  readonly nodes: NodeOperations['api'];
  readonly publishProblems: PublishProblems;
  readonly nodeReplacement: NodeOperations['replacement'];
  readonly pools: StorageModule['services']['pools'];
  readonly inventory: Inventory;
  readonly listHosts: ListClusterHosts;
  readonly networks: HostNetworksService['api'];
  readonly queue: Pick<JobsModule['queue'], 'jobFactory' | 'jobs'>;
  readonly storageGuards: Pick<StorageGuards, 'listReplacementWarnings'>;
};

export type ReplacementDeps = ReplacementContext & ReplacementServices & { readonly store: ReplacementsStore };
