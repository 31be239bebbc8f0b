/**
 * Connects the modules of a replica, in two phases. `openModules` creates what must work while etcd has no quorum.
 * `startModules` creates the rest, once the replica can authenticate callers. Shutdown steps run in reverse order.
 */
import type { EtcdStopReason } from '@quorate/core/exit-reasons/exit-reasons';
import { inspectWal } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { canServePackage } from '../api/install-routes';
import type { ReplicaPort } from '../api/ports';
import { secretFieldsByProcedure } from '../api/secret-fields';
import { openCertificatesModule, startCertificatesModule } from '../modules/certificates/module';
import type { AddressesService } from '../modules/cluster/addresses/service';
import { createClusterReplicaApi, openClusterModule, startClusterModule } from '../modules/cluster/module';
import type { EtcdSupervisor } from '../modules/cluster/supervisor/etcd-supervisor';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { createBackupReplicaApi, startBackupModule } from '../modules/cluster-backups/module';
import { openRestoreModule, startRestoreModule } from '../modules/cluster-restore/module';
import { startCredentialUploads } from '../modules/cluster-restore/review/off-site-credentials';
import { openDataModule, startDataModule } from '../modules/data/module';
import { createHostsReplicaApi, startHostsModule } from '../modules/hosts/module';
import { type JobsModule, startJobsModule } from '../modules/jobs/module';
import { startManifestsModule } from '../modules/manifests/module';
import { openMonitoringModule, startMonitoringModule } from '../modules/monitoring/module';
import { startNetworksModule } from '../modules/networks/module';
import { startNodesModule } from '../modules/nodes/module';
import { startProjectsModule } from '../modules/projects/module';
import { createProjectFinder } from '../modules/projects/request-budgets';
import { imagesUsingFile } from '../modules/resources/definitions/pool';
import { startSettingsModule } from '../modules/settings/module';
import { startSiteRecoveryModule } from '../modules/site-recovery/module';
import { type StoragePort, startStorageModule } from '../modules/storage/module';
import { createKitStorageReader } from '../modules/storage/replicated/recovery-kit';
import { listVmsRestoringFrom } from '../modules/vm-backups/backup-users';
import { withVmBindings } from '../modules/vm-backups/job-bindings';
import { startVmBackupsModule } from '../modules/vm-backups/module';
import { createProtectionReader } from '../modules/vm-backups/protection-reader';
import { hasSharedRepository } from '../modules/vm-backups/shared-repositories';
import { startVmsModule } from '../modules/vms/module';
import { createCpuLimiter } from '../platform/budgets/cpu-limiter';
import { startPlatform } from '../platform/module';
import { createParsing, type Parsing } from '../platform/parsing/service';
import type { ApiServices } from '../platform/rpc/services';
import { type Host, toJoinHost } from './host';
import { requireCompatibleEtcd } from './installed-etcd';
import type { ListenerHandlers } from './listeners';
import { requireReplaceableData } from './protect-local-data';
import { validateRecord } from './records';
import { createHostReport, createRecoverDeps, probeMember, readLastRecovery } from './recover-host';
import type { ReplicaContext } from './replica-context';
import { requireRestartable } from './restart-check';
import type { RunOptions } from './run-options';
import { startSetup } from './setup';

type OpenDeps = {
  readonly host: Host;
  readonly supervisor: Pick<EtcdSupervisor, 'process' | 'stop'>;
  readonly restartLocalEtcd: (reason: EtcdStopReason) => void;
  readonly runLog: RunLog;
  readonly isStopping: () => boolean;
  /** Refreshes the cluster status after a membership change. */
  readonly wakeObserver: () => void;
  readonly wakeMembership: () => void;
};

/** Creates the parts of the modules that must work without quorum. */
export const openModules = (context: ReplicaContext, deps: OpenDeps) => {
  const { config, paths, signal } = context;
  const { host, supervisor, runLog } = deps;
  const certificates = openCertificatesModule(context, { kitStorage: createKitStorageReader(context) });
  const cluster = openClusterModule(context, {
    ...deps,
    requireCompatibleEtcd: () => requireCompatibleEtcd({ ...context, readVersion: host.readVersion }),
    joiningHost: {
      describeHost: ({ name, clusterToken }) => {
        const etcd = { ...config.etcd, name, cluster_token: clusterToken ?? config.etcd.cluster_token };
        return toJoinHost({ ...config, etcd }, paths, host);
      },
      lines: runLog.lines,
      requireReplaceableData: (options) => requireReplaceableData(paths, options),
    },
    canServeInstaller: () => canServePackage(context.programDir),
    mayRestart: () => requireRestartable(paths, systemClock.now()),
    certificates,
  });
  const loadHistoryProgram = () => context.readProgram('history');
  const monitoring = openMonitoringModule(context, { supervisor, loadHistoryProgram });
  const clusterRestore = openRestoreModule(context, {
    runLog,
    binary: host.binary,
    etcdVersion: host.etcdVersion,
    recovered: () => readLastRecovery(paths.dataDir),
    recovery: {
      peerUrl: host.urls.peer,
      neededMs: context.quorumLostMs,
      stopEtcd: () => supervisor.stop('recovery-in-progress'),
      getLocalReport: () => createHostReport(context, inspectWal),
      probeMember,
      createRecoverDeps: (report) => createRecoverDeps(context, { failpoint: context.failpoint, report, signal }),
    },
  });
  const data = openDataModule(context, {
    isRestoring: clusterRestore.restore.isInProgress,
    findImagesUsing: (file, callSignal) => imagesUsingFile(context.resources, file, callSignal),
  });
  return { certificates, cluster, monitoring, clusterRestore, data };
};
/** The modules that `openModules` creates. */
export type Modules = ReturnType<typeof openModules>;

/** Returns the handlers that the replica listener serves. */
export const createReplicaApi = (
  context: ReplicaContext,
  { certificates, cluster, data, monitoring }: Modules,
  { handleAnnouncement }: Pick<AddressesService, 'handleAnnouncement'>,
): ReplicaPort => ({
  ...certificates.replicaApi,
  ...createClusterReplicaApi(context, cluster, {
    handleAnnouncement,
    requireNoRotation: certificates.ca.requireNoRotation,
  }),
  ...data.replicaApi,
  ...createBackupReplicaApi(context),
  ...monitoring.replicaApi,
  ...createHostsReplicaApi(context),
});

type StartDeps = Pick<OpenDeps, 'host' | 'isStopping'> &
  Pick<RunOptions, 'onJobKinds' | 'startRepositoryThread'> & { readonly handlers: Pick<ListenerHandlers, 'nodes'> };

/** Starts the background work of all modules and returns the services of the API. */
export const startModules = (
  context: ReplicaContext,
  modules: Modules,
  { host, isStopping, handlers, onJobKinds, startRepositoryThread }: StartDeps,
): ApiServices => {
  const jobs = startJobsModule(context);
  const { queue } = jobs;
  const backup = startBackupModule(context, {
    queue,
    isRestoring: modules.clusterRestore.restore.isInProgress,
    startCredentialUploads,
    validateRecord,
    readKitStatus: async (signal) => {
      const kit = (await modules.certificates.kits.state(signal)).problem;
      return { kit, hasSharedRepository: kit !== null && hasSharedRepository(context.resources) };
    },
    listVmsRestoringFrom: (location, signal) => listVmsRestoringFrom(context.resources, location, signal),
  });
  const restore = startRestoreModule(context, modules.clusterRestore, { queue, withSnapshot: backup.withSnapshot });
  const cpu = createCpuLimiter({ clock: context.clock, getProject: createProjectFinder(context) });
  const loadProgram = () => context.readProgram('parser');
  const parsing = createParsing({ clock: context.clock, signal: context.signal, cpu, loadProgram });
  const guests = startGuestModules(context, {
    certificates: modules.certificates,
    cluster: modules.cluster,
    data: modules.data,
    monitoring: modules.monitoring,
    moduleMetrics: async (): Promise<string> =>
      (await Promise.all([guests.metricsText(), platform.metricsText()])).join(''),
    backup,
    jobs,
    parsing,
    startRepositoryThread,
  });
  const cluster = startClusterModule(context, modules.cluster, {
    isStopping,
    listHostedVms: guests.listHostedVms,
    listFilesOnlyOn: modules.data.files.internalApi.listOnlyOn,
    storageGuards: guests.storageGuards,
  });
  const platform = startPlatform(context, {
    isFinalizingRestore: modules.clusterRestore.restore.isFinalizing,
    secrets: secretFieldsByProcedure(),
  });
  const data = startDataModule({ ...context, historyId: platform.historyId }, modules.data);
  const jobKinds = [jobs, cluster, backup, guests].flatMap((started) => started.jobKinds);
  queue.start(jobKinds);
  onJobKinds?.(jobKinds);
  context.operations.start();
  handlers.nodes = guests.nodeApi;
  return {
    ...platform.services,
    ...context.access,
    ...jobs.services,
    ...startSettingsModule(context, host).services,
    ...startCertificatesModule(context, modules.certificates, { parsing }).services,
    ...cluster.services,
    ...data.services,
    ...backup.services,
    ...restore.services,
    ...guests.services,
    ...startSetup(context, { host, pushedJoin: modules.cluster.join.host, networks: guests.services.networks }),
    ...startManifestsModule(context, { queue, parsing }).services,
    cpu,
    operations: context.operations.api,
  };
};

type GuestModulesDeps = Pick<Modules, 'certificates' | 'cluster' | 'data' | 'monitoring'> &
  Pick<RunOptions, 'startRepositoryThread'> & {
    readonly backup: ReturnType<typeof startBackupModule>;
    readonly jobs: JobsModule;
    readonly moduleMetrics: () => Promise<string>;
    readonly parsing: Parsing;
  };

/** Starts the modules that run VMs, from the nodes up to site recovery. Each one takes what it needs from the others. */
const startGuestModules = (context: ReplicaContext, { backup, ...given }: GuestModulesDeps) => {
  // Replicated storage and the VM service start later. These functions are only called for requests.
  const storageGuards: Pick<StoragePort, 'readPool' | 'readHostKey'> = {
    readPool: (signal) => hosts.storageGuards.readPool(signal),
    readHostKey: (request, signal) => hosts.storageGuards.readHostKey(request, signal),
  };
  const findUnmanagedReader = (id: string): string | undefined => vms.findUnmanagedReader(id);

  const nodes = startNodesModule(context, given);
  const base = { ...given, nodes, queue: given.jobs.queue, snapshots: backup.snapshots, storageGuards };
  const storage = startStorageModule(context, base);
  const monitoring = startMonitoringModule(context, given.monitoring, { ...base, storage });
  const deps = { ...base, storage, publishProblems: monitoring.publishProblems };
  const projects = startProjectsModule(context, deps);
  const networks = startNetworksModule(context, deps);
  const vmBackups = startVmBackupsModule(context, { ...deps, projects, findUnmanagedReader });
  const vms = startVmsModule(context, { ...deps, networks, vmBackups });
  const hosts = startHostsModule(context, { ...deps, networks, vmBackups, vms, snapshots: backup.upgradeSnapshots });
  const site = startSiteRecoveryModule(context, { ...deps, hosts, vmBackups, vms });

  const jobKinds = [vmBackups, storage, vms, site].flatMap((started) => started.jobKinds);
  return {
    nodeApi: nodes.endpoints,
    listHostedVms: vms.listHostedVms,
    storageGuards: hosts.storageGuards,
    metricsText: async (): Promise<string> => {
      const sources = [...(nodes.isKnownEmpty() ? [] : [vms, vmBackups, networks, projects]), monitoring, hosts];
      return (await Promise.all(sources.map((source) => source.metricsText()))).join('');
    },
    jobKinds: withVmBindings(context, vmBackups.backups, jobKinds),
    services: {
      ...storage.services,
      ...monitoring.services,
      ...projects.services,
      ...networks.services,
      ...vmBackups.services,
      ...vms.services,
      ...hosts.services,
      ...site.services,
      protection: createProtectionReader(context, {
        readNodes: nodes.all,
        readPools: storage.pools.known,
        hasObjectStore: (signal) =>
          context.backupPolicy.waitUntilLoaded(signal).then(() => context.backupPolicy.now().s3 !== undefined),
      }),
    },
  };
};
