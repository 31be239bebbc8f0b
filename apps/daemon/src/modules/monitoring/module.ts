/** The entry point of the monitoring module, which has the health checks and the metrics of VMs, nodes and pools. */
import type { ContextOf } from '../../platform/context';
import type { ClusterModule } from '../cluster/module';
import type { NodesModule } from '../nodes/module';
import type { StorageModule } from '../storage/module';
import { startReadinessChecks } from './health/readiness';
import { startComputeHealth } from './health/service';
import { startComputeHistory } from './history/service';

type MonitoringDeps = { readonly cluster: ClusterModule; readonly nodes: NodesModule; readonly storage: StorageModule };

/** Starts before the modules that it observes, because they publish their problems through it. */
export const startMonitoringModule = (
  context: ContextOf<typeof startComputeHealth | typeof startComputeHistory | typeof startReadinessChecks>,
  { cluster, nodes, storage: { pools } }: MonitoringDeps,
) => {
  const { links } = nodes;
  const health = startComputeHealth(context, {
    links,
    listNodes: nodes.lastOrAll,
    listPools: pools.known,
    findUnavailableImages: pools.findUnavailableImages,
  });
  startReadinessChecks(context, { links, nodes: nodes.lastOrNone });
  const history = startComputeHistory(context, {
    history: cluster.history,
    links,
    listNodes: nodes.all,
    listCachedNodes: nodes.lastOrNone,
    listPools: pools.known,
    listPoolUsage: health.listPoolUsage,
  });
  return {
    publishProblems: health.publish,
    metricsText: async () => (await history.metricsText()) + (await health.metricsText()),
    services: { history: history.api },
  };
};
