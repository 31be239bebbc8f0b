/** The dependencies that the files of host replacement share. */
import type { ServiceContext } from '../../../platform/context';
import type { ClusterModule } from '../../cluster/module';
import type { WithClusterStores } from '../../cluster/stores';
import type { ComputeModule } from '../../compute/module';
import type { JobsModule } from '../../jobs/module';
import type { ListClusterHosts } from '../definitions/cluster-hosts';
import type { ReplacementsStore } from './store';

export type ReplacementContext = WithClusterStores &
  Pick<
    ServiceContext,
    'clock' | 'etcd' | 'events' | 'failpoint' | 'gate' | 'logger' | 'observer' | 'signal' | 'untilServing'
  >;

export type ReplacementServices = {
  readonly cluster: Pick<ClusterModule, 'join' | 'membership'>;
  readonly compute: ComputeModule;
  readonly listHosts: ListClusterHosts;
  readonly queue: Pick<JobsModule['queue'], 'jobFactory' | 'jobs'>;
};

export type ReplacementDeps = ReplacementContext & ReplacementServices & { readonly store: ReplacementsStore };
