/** The entry point of the monitoring module, which has health checks, incidents, alerts, metrics and diagnostics. */
import type { ContextOf } from '../../platform/context';
import type { EtcdSupervisor } from '../cluster/supervisor/etcd-supervisor';
import type { NodesModule } from '../nodes/module';
import type { StorageModule } from '../storage/module';
import { createAlertsService } from './alerts/service';
import { startComputeHistory } from './compute-history/service';
import { createDiagnosticsService } from './diagnostics/service';
import { startReadinessChecks } from './health/readiness';
import { startComputeHealth } from './health/service';
import { startHistoryService } from './history/service';
import { createMetricsService } from './metrics/service';

type OpenContext = ContextOf<
  typeof createAlertsService | typeof createDiagnosticsService | typeof startHistoryService
> &
  Pick<Parameters<typeof createDiagnosticsService>[1], 'logTail'>;

type OpenDeps = {
  readonly supervisor: Pick<EtcdSupervisor, 'process'>;
  readonly loadHistoryProgram: Parameters<typeof startHistoryService>[1];
};

/** Creates the parts that work without quorum: alerts, diagnostics and the metrics history. */
export const openMonitoringModule = (context: OpenContext, { supervisor, loadHistoryProgram }: OpenDeps) => {
  const alerts = createAlertsService(context);
  const diagnostics = createDiagnosticsService(context, { logTail: context.logTail, etcdProcess: supervisor.process });
  const history = startHistoryService(context, loadHistoryProgram);
  const replicaApi = { history: history.handleRequest, log: diagnostics.localLog, vitals: diagnostics.localHostStats };
  return { alerts, diagnostics, history, replicaApi };
};
export type MonitoringModule = ReturnType<typeof openMonitoringModule>;
export type MonitoringReplicaApi = MonitoringModule['replicaApi'];

type StartDeps = {
  readonly nodes: NodesModule;
  readonly storage: StorageModule;
  /** Returns the Prometheus metrics of all modules. */
  readonly moduleMetrics: () => Promise<string>;
};

/** Starts before the modules that it observes, because they publish their problems through it. */
export const startMonitoringModule = (
  context: ContextOf<
    typeof startComputeHealth | typeof startComputeHistory | typeof startReadinessChecks | typeof createMetricsService
  >,
  { alerts, diagnostics, history }: MonitoringModule,
  { nodes, storage: { pools, readReplicatedPool }, moduleMetrics }: StartDeps,
) => {
  const { links } = nodes;
  const health = startComputeHealth(context, {
    links,
    listNodes: nodes.lastOrAll,
    listPools: pools.known,
    readReplicatedPool,
    findUnavailableImages: pools.findUnavailableImages,
  });
  startReadinessChecks(context, { links, nodes: nodes.lastOrNone });
  const computeHistory = startComputeHistory(context, {
    history,
    links,
    listNodes: nodes.all,
    listCachedNodes: nodes.lastOrNone,
    listPools: pools.known,
    listPoolUsage: health.listPoolUsage,
  });
  return {
    publishProblems: health.publish,
    metricsText: async () => (await computeHistory.metricsText()) + (await health.metricsText()),
    services: {
      alerts,
      diagnostics: { ...diagnostics, trends: history.trends },
      history: computeHistory.api,
      metrics: createMetricsService(context, moduleMetrics),
    },
  };
};
