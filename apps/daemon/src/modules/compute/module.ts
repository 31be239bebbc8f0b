/** The entry point of the compute module, which manages nodes, storage pools, images, networks, VMs and VM backups. */
import { splitList } from '@quorate/core/text/address';
import type { ContextOf } from '../../platform/context';
import type { SnapshotContext } from '../backup/snapshots/context';
import type { SnapshotService } from '../backup/snapshots/service';
import type { ClusterModule } from '../cluster/module';
import type { DataModule } from '../data/module';
import type { JobsModule } from '../jobs/module';
import { startVmBackupPoliciesService } from './backup-policies/service';
import { createVmBackupsService } from './backups/service';
import { createCatalogsService } from './catalogs/service';
import { createConsolesService } from './consoles/service';
import { startReadinessChecks } from './health/readiness';
import { startComputeHealth } from './health/service';
import { withVmBindings } from './job-bindings';
import { startLoadBalancersService } from './load-balancers/service';
import { startNetworksService } from './networks/service';
import { createNodesApi } from './node-operations/api';
import { watchDepartures } from './node-operations/departed-replicas';
import { type NodesService, startNodesService } from './nodes/service';
import { storagePoolScanKind, withDirectoryScans } from './pools/jobs/storage-pool-scan';
import { createPoolsService } from './pools/service';
import { renderProjectMetrics } from './projects/metrics';
import { createProjectsService } from './projects/service';
import { createSecurityGroupsService } from './security-groups/service';
import { startSiteService } from './site/service';
import { createSshKeysService } from './ssh-keys/service';
import { startVmsService } from './vms/service';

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
> &
  Pick<SnapshotContext, 'backupPolicy' | 'paths'>;

type ComputeDeps = {
  readonly jobs: JobsModule;
  readonly cluster: ClusterModule;
  readonly data: DataModule;
  readonly snapshots: SnapshotService;
};

/** Creates and connects the compute services, and starts their background loops. */
export const startComputeModule = (
  context: ComputeContext,
  { jobs: { fencing, queue }, cluster, data, snapshots }: ComputeDeps,
) => {
  const nodes = startNodesService(context, {
    verifyToken: cluster.join.verifyNodeToken,
    trusted: cluster.certs.ca.trusted,
  });
  const { links, store } = nodes;
  const pools = createPoolsService(context, { links, nodes: nodes.all, files: data.files.internalApi, queue });
  const catalogs = createCatalogsService(context, { nodes: nodes.all, pools, queue });
  const listNodes = async (signal: AbortSignal) => nodes.last() ?? nodes.all(signal);
  const health = startComputeHealth(context, { links, listNodes, listPools: pools.known });
  const networks = startNetworksService(context, {
    publishProblems: health.publish,
    links,
    nodes: listNodes,
    objectStore: (signal) => context.backupPolicy.waitUntilLoaded(signal).then(() => context.backupPolicy.now().s3),
  });
  const backups = createVmBackupsService(context, {
    links,
    nodes: nodes.all,
    pools,
    policy: snapshots.vmBackupSettings,
    queue,
  });
  const sshKeys = createSshKeysService(context);
  const vms = startVmsService(context, {
    sshKeys,
    links,
    nodes: nodes.all,
    fencing,
    pools,
    catalogs,
    networks,
    files: data.files.internalApi,
    backups: backups.forVms,
    queue,
  });

  const policies = startVmBackupPoliciesService(context, { queue, checkDestination: backups.checkDestination });

  // Listing, draining and deleting nodes depend on all the services above.
  const { backupsOn } = backups;
  const nodesApi = createNodesApi({
    ...context,
    store,
    links,
    backupsOn,
    drain: vms.drain,
    imagesOnlyOn: pools.imagesOnlyOn,
    getPoolsByNode: pools.getPoolsByNode,
    getNetworksByNode: networks.getNetworksByNode,
    describeNodeNetwork: networks.describeNodeNetwork,
  });
  watchDepartures(context, { store, backupsOn, imagesOnlyOn: pools.imagesOnlyOn });
  startReadinessChecks(context, { links, nodes: () => nodes.last() ?? [] });
  const loadBalancers = startLoadBalancersService(context, {
    links,
    nodes: () => nodes.last() ?? [],
    listNetworks: networks.places,
    publishProblems: health.publish,
    preferVirtualIpHolders: cluster.active.preferHolders,
  });
  const site = startSiteService(context, {
    links,
    nodes: nodes.all,
    removeNode: nodesApi.delete,
    files: data.files.internalApi,
    pools,
    vms: { ...vms.lostVms, restore: vms.vms.restore },
    policy: snapshots.vmBackupSettings,
    queue,
    reportMissing: (missing) => health.publish({ SITE_BACKUP_INCOMPLETE: missing }),
  });

  const projects = createProjectsService(context);
  const projectMetrics = { metricsText: () => renderProjectMetrics(projects) };
  const kinds = [pools, catalogs, backups, vms, site].flatMap((service) => service.kinds);
  return {
    nodeApi: nodes.endpoints,
    metricsText: () => renderMetrics(nodes, [vms, backups, networks, loadBalancers, projectMetrics]),
    jobKinds: withVmBindings(context, withDirectoryScans([createDirectoryScanKind(context), policies.kind, ...kinds])),
    services: {
      consoles: createConsolesService(context, links),
      imageCatalogs: catalogs.api,
      images: pools.images,
      loadBalancers: loadBalancers.api,
      networks,
      nodes: nodesApi,
      pools: pools.pools,
      projects,
      securityGroups: createSecurityGroupsService(context, { nodes: nodes.all, readFilter: networks.readFilter }),
      site: site.api,
      vmBackupPolicies: policies.api,
      sshKeys,
      vmBackupRepositories: backups.repositoriesApi,
      vmBackups: backups.api,
      vms: vms.vms,
    },
  };
};

/** A cluster that is known to have no nodes has no VMs, and does not need to load the VM cache. */
const renderMetrics = async (
  nodes: Pick<NodesService, 'last'>,
  services: readonly { readonly metricsText: () => Promise<string> | string }[],
): Promise<string> =>
  nodes.last()?.length === 0 ? '' : (await Promise.all(services.map((service) => service.metricsText()))).join('');

const createDirectoryScanKind = (context: ComputeContext) =>
  storagePoolScanKind({
    pools: splitList(context.config.workers.pools),
    directory: context.paths.scans,
    clock: context.clock,
  });
