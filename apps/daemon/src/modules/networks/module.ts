/** The entry point of the networks module, which manages VM networks, security groups and load balancers. */
import type { ContextOf } from '../../platform/context';
import type { ClusterModule } from '../cluster/module';
import type { SnapshotContext } from '../cluster-backups/snapshots/context';
import type { NodesModule } from '../nodes/module';
import type { PublishProblems } from '../resources/definitions/problems';
import { startLoadBalancersService } from './load-balancers/service';
import { createSecurityGroupsService } from './security-groups/service';
import { startNetworksService } from './service';

type NetworksContext = ContextOf<typeof startNetworksService | typeof startLoadBalancersService> &
  Pick<SnapshotContext, 'backupPolicy'>;
type NetworksDeps = {
  readonly cluster: ClusterModule;
  readonly nodes: NodesModule;
  readonly publishProblems: PublishProblems;
};

export const startNetworksModule = (context: NetworksContext, { cluster, nodes, publishProblems }: NetworksDeps) => {
  const { links } = nodes;
  const networks = startNetworksService(context, {
    publishProblems,
    links,
    nodes: nodes.lastOrAll,
    getLinkAddress: nodes.getLinkAddress,
    objectStore: (signal) => context.backupPolicy.waitUntilLoaded(signal).then(() => context.backupPolicy.now().s3),
  });
  const loadBalancers = startLoadBalancersService(context, {
    links,
    nodes: nodes.lastOrNone,
    listNetworks: networks.places,
    enforcement: networks.enforcement,
    publishProblems,
    preferVirtualIpHolders: cluster.active.preferHolders,
  });
  return {
    metricsText: async () => (await Promise.all([networks.metricsText(), loadBalancers.metricsText()])).join(''),
    services: {
      loadBalancers: loadBalancers.api,
      networks,
      securityGroups: createSecurityGroupsService(context, { ...networks, nodes: nodes.all }),
    },
  };
};
export type NetworksModule = ReturnType<typeof startNetworksModule>;
