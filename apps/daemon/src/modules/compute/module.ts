/** The entry point of the compute module, which manages nodes, storage pools, images, networks, VMs and VM backups. */
import type { ContextOf } from '../../platform/context';
import type { Parsing } from '../../platform/parsing/service';
import type { SnapshotContext } from '../backup/snapshots/context';
import type { SnapshotService } from '../backup/snapshots/service';
import type { ClusterModule } from '../cluster/module';
import type { DataModule } from '../data/module';
import type { JobsModule } from '../jobs/module';
import { createPoolShareReader } from './admission/pool-shares';
import { getCachedProject } from './admission/record-budgets';
import { startVmBackupPoliciesService } from './backup-policies/service';
import { createVmBackupsService } from './backups/service';
import { createCatalogsService } from './catalogs/service';
import { createConsolesService } from './consoles/service';
import { startHaSuspensionService } from './ha-suspension/service';
import { startReadinessChecks } from './health/readiness';
import { startComputeHealth } from './health/service';
import { startComputeHistory } from './history/service';
import { withVmBindings } from './job-bindings';
import { startLoadBalancersService } from './load-balancers/service';
import { startNetworksService } from './networks/service';
import { createNodesApi, type NodesApi } from './node-operations/api';
import { watchDepartures } from './node-operations/departed-replicas';
import { createNodeReplacement } from './node-operations/replacement';
import { createNodeCache, type NodesService, startNodesService } from './nodes/service';
import { createPoolsService } from './pools/service';
import { startHistoryTrimming } from './projects/history';
import { renderProjectMetrics } from './projects/metrics';
import { createRequestBudgets } from './projects/request-budgets';
import { createProjectsService } from './projects/service';
import { createSafetyService } from './safety/service';
import { createSecurityGroupsService } from './security-groups/service';
import { startSiteService } from './site/service';
import { createSshKeysService } from './ssh-keys/service';
import { type StartRepositoryThread, withThisReplica } from './trusted-hosts/links';
import { startVmsService } from './vms/service';
import type { VmsServiceDeps } from './vms/state/deps';
import { startStoringPlacementKey } from './vms/state/placement-key';

type ComputeContext = ContextOf<
  | typeof startNodesService
  | typeof createPoolsService
  | typeof createCatalogsService
  | typeof startNetworksService
  | typeof createVmBackupsService
  | typeof startVmsService
  | typeof startLoadBalancersService
  | typeof startSiteService
  | typeof startVmBackupPoliciesService
  | typeof startComputeHealth
  | typeof startComputeHistory
  | typeof startHistoryTrimming
  | typeof withThisReplica
> &
  Pick<SnapshotContext, 'backupPolicy' | 'paths'>;

type ComputeDeps = {
  readonly jobs: JobsModule;
  readonly cluster: ClusterModule;
  readonly data: DataModule;
  readonly snapshots: SnapshotService;
  readonly parsing: Parsing;
  readonly startRepositoryThread: StartRepositoryThread;
  /** These come from the hosts module, which is a higher one. */
  readonly storageGuards: {
    readonly readPool: VmsServiceDeps['readReplicatedPool'];
    readonly requireNoStorage: (node: string, signal: AbortSignal, options: { isForced: boolean }) => Promise<void>;
  };
};

/** Starts the VM service and the services that it depends on. */
const startVmServices = (
  context: ComputeContext,
  { jobs: { fencing, queue }, cluster, data, snapshots, parsing, startRepositoryThread, storageGuards }: ComputeDeps,
) => {
  const nodes = startNodesService(context, {
    verifyToken: cluster.join.verifyNodeToken,
    trusted: cluster.certs.ca.trusted,
  });
  const { links } = nodes;
  const pools = createPoolsService(context, {
    links,
    nodes: nodes.all,
    files: data.files.internalApi,
    queue,
    readReplicatedPool: storageGuards.readPool,
  });
  const catalogs = createCatalogsService(context, { parsing, nodes: nodes.all, pools, queue });
  const listNodes = async (signal: AbortSignal) => nodes.last() ?? nodes.all(signal);
  const health = startComputeHealth(context, {
    links,
    listNodes,
    listPools: pools.known,
    findUnavailableImages: pools.findUnavailableImages,
  });
  const networks = startNetworksService(context, {
    publishProblems: health.publish,
    links,
    nodes: listNodes,
    getLinkAddress: nodes.getLinkAddress,
    objectStore: (signal) => context.backupPolicy.waitUntilLoaded(signal).then(() => context.backupPolicy.now().s3),
  });
  const trustedLinks = withThisReplica(context, { links, startThread: startRepositoryThread });
  const backups = createVmBackupsService(context, {
    links: trustedLinks,
    nodes: nodes.all,
    nodeCache: createNodeCache(nodes.store, context.generation),
    pools,
    policy: snapshots.vmBackupSettings,
    queue,
    findUnmanagedReader: (id: string): string | undefined => vms.findUnmanagedReader(id),
  });
  const sshKeys = createSshKeysService(context);
  startStoringPlacementKey(context);
  const vms = startVmsService(context, {
    parsing,
    sshKeys,
    links,
    nodes: nodes.all,
    fencing,
    pools,
    catalogs,
    networks,
    backups: backups.forVms,
    readReplicatedPool: storageGuards.readPool,
    reportUnmanaged: (facts) => health.publish({ VM_UNMANAGED: facts }),
    queue,
  });
  const ha = startHaSuspensionService(context, {
    links,
    nodes: nodes.all,
    nodeStore: nodes.store,
    listCachedNodes: listNodes,
    publishProblems: health.publish,
  });
  return { nodes, pools, catalogs, health, networks, backups, sshKeys, vms, trustedLinks, ha };
};

/** Creates and connects the compute services, and starts their background loops. */
export const startComputeModule = (context: ComputeContext, deps: ComputeDeps) => {
  const { cluster, data, snapshots } = deps;
  const { queue } = deps.jobs;
  const { nodes, pools, catalogs, health, networks, backups, sshKeys, vms, trustedLinks, ha } = startVmServices(
    context,
    deps,
  );
  const { links } = nodes;
  const { budgets, projects } = startProjects(context, queue, links);
  const { checkDestination } = backups;
  const policies = startVmBackupPoliciesService(context, { queue, checkDestination, budgets });

  const nodesApi = startNodeOperations(context, { nodes, pools, networks, backups, vms, ...deps.storageGuards });
  startReadinessChecks(context, { links, nodes: () => nodes.last() ?? [] });
  const loadBalancers = startLoadBalancersService(context, {
    links,
    nodes: () => nodes.last() ?? [],
    listNetworks: networks.places,
    enforcement: networks.enforcement,
    publishProblems: health.publish,
    preferVirtualIpHolders: cluster.active.preferHolders,
  });
  const site = startSiteService(context, {
    links: trustedLinks,
    nodes: nodes.all,
    removeNode: nodesApi.delete,
    confirmSiteOff: ha.operations.confirmSiteOff,
    files: data.files.internalApi,
    pools,
    vms: { ...vms.lostVms, restore: vms.vms.restore },
    policy: snapshots.vmBackupSettings,
    queue,
    reportMissing: (missing) => health.publish({ SITE_BACKUP_INCOMPLETE: missing }),
  });

  const history = startComputeHistory(context, {
    history: cluster.history,
    links,
    listNodes: nodes.all,
    listCachedNodes: () => nodes.last() ?? [],
    listPools: pools.known,
    listPoolUsage: health.listPoolUsage,
  });

  const projectMetrics = { metricsText: () => renderProjectMetrics(projects) };
  const kinds = [pools, catalogs, backups, vms, site].flatMap((service) => service.kinds);
  return {
    nodeApi: nodes.endpoints,
    nodeReplacement: createNodeReplacement({ ...context, ...nodes, pools, lostVms: vms.lostVms, queue }),
    haSuspension: ha.operations,
    forHosts: {
      links,
      pools,
      listNodes: nodes.all,
      publishProblems: health.publish,
      listPools: pools.known,
      isVmBusy: vms.drains.isBusy,
      findMigrationSource: vms.drains.findMigrationSource,
    },
    guestShutdown: vms.guestShutdown,
    listHostedVms: (host: string, signal: AbortSignal) =>
      nodes.last()?.length === 0 ? Promise.resolve([]) : vms.drains.listHostedVms(host, signal),
    metricsText: async () =>
      (await renderMetrics(nodes, [vms, backups, networks, loadBalancers, projectMetrics, ha])) +
      (await history.metricsText()),
    jobKinds: withVmBindings(context, backups, [policies.kind, ...kinds]),
    services: {
      budgets,
      consoles: createConsolesService(context, links),
      ha: ha.operations,
      history: history.api,
      imageCatalogs: catalogs.api,
      images: pools.images,
      loadBalancers: loadBalancers.api,
      networks,
      nodes: withStorageGuard(nodesApi, deps.storageGuards),
      pools: pools.pools,
      projects,
      safety: createSafetyService({ predictFailovers: vms.predictFailovers, readCoverage: policies.readCoverage }),
      securityGroups: createSecurityGroupsService(context, { ...networks, nodes: nodes.all }),
      site: site.api,
      vmBackupFiles: backups.filesApi,
      vmBackupPolicies: policies.api,
      sshKeys,
      vmBackupRepositories: backups.repositoriesApi,
      vmBackups: backups.api,
      vms: vms.vms,
    },
  };
};

export type ComputeModule = ReturnType<typeof startComputeModule>;

type NodeOperationsDeps = {
  readonly nodes: NodesService;
  readonly pools: ReturnType<typeof createPoolsService>;
  readonly networks: ReturnType<typeof startNetworksService>;
  readonly backups: ReturnType<typeof createVmBackupsService>;
  readonly vms: ReturnType<typeof startVmsService>;
  readonly requireNoStorage: ComputeDeps['storageGuards']['requireNoStorage'];
};

/** Listing, draining and deleting nodes depend on most other compute services. */
const startNodeOperations = (context: ComputeContext, deps: NodeOperationsDeps) => {
  const { nodes, pools, networks, backups, vms, requireNoStorage } = deps;
  const { links, store } = nodes;
  const contents = { store, backupsOn: backups.backupsOn, imagesOnlyOn: pools.imagesOnlyOn };
  watchDepartures(context, { ...contents, requireNoStorage });
  return createNodesApi({
    ...context,
    ...contents,
    links,
    ...vms.drains,
    countUnmanagedVms: vms.countUnmanagedVms,
    getPoolsByNode: pools.getPoolsByNode,
    warnAboutExposedBackups: pools.warnAboutExposedBackups,
    getNetworksByNode: networks.getNetworksByNode,
    describeNodeNetwork: networks.describeNodeNetwork,
  });
};

/** A user cannot delete a node that replicated storage needs. */
const withStorageGuard = (nodes: NodesApi, { requireNoStorage }: ComputeDeps['storageGuards']): NodesApi => ({
  ...nodes,
  delete: async (input, mutation) => {
    await requireNoStorage(input.name, mutation.signal, { isForced: input.force === true });
    return nodes.delete(input, mutation);
  },
});

const startProjects = (context: ComputeContext, queue: JobsModule['queue'], links: NodesService['links']) => {
  const budgets = createRequestBudgets(context);
  startHistoryTrimming(context, queue.jobs);
  queue.setProjects((name) => getCachedProject(context.resources, name));
  const projects = createProjectsService(context, [
    (_, signal) => budgets.readUsage(signal),
    createPoolShareReader(links),
  ]);
  return { budgets, projects };
};

/** A cluster that is known to have no nodes has no VMs, and does not need to load the VM cache. */
const renderMetrics = async (
  nodes: Pick<NodesService, 'last'>,
  services: readonly { readonly metricsText: () => Promise<string> | string }[],
): Promise<string> =>
  nodes.last()?.length === 0 ? '' : (await Promise.all(services.map((service) => service.metricsText()))).join('');
