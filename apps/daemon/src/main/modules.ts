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
import { openBackupModule, startBackupModule } from '../modules/backup/module';
import type { AddressesService } from '../modules/cluster/addresses/service';
import { createClusterReplicaApi, openClusterModule, startClusterModule } from '../modules/cluster/module';
import type { EtcdSupervisor } from '../modules/cluster/supervisor/etcd-supervisor';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { readBudgetedProject } from '../modules/compute/admission/record-budgets';
import { listVmsRestoringFrom } from '../modules/compute/backups/backup-users';
import { imagesUsingFile } from '../modules/compute/definitions/pool';
import { startComputeModule } from '../modules/compute/module';
import { createProjectFinder } from '../modules/compute/projects/request-budgets';
import { openDataModule, startDataModule } from '../modules/data/module';
import { createKitStorageReader } from '../modules/hosts/kit-storage';
import { createHostsReplicaApi, type StoragePort, startHostsModule } from '../modules/hosts/module';
import { createOperationStore, isRunningUpgrade } from '../modules/hosts/operations/store';
import { startJobsModule } from '../modules/jobs/module';
import { startManifestsModule } from '../modules/manifests/module';
import { createCpuLimiter } from '../platform/budgets/cpu-limiter';
import { startPlatform } from '../platform/module';
import { createParsing } from '../platform/parsing/service';
import type { ApiServices } from '../platform/rpc/services';
import { type Host, toJoinHost } from './host';
import { requireCompatibleEtcd } from './installed-etcd';
import type { ListenerHandlers } from './listeners';
import { requireNoClusterMembership } from './protect-local-data';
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

/** Creates the parts of the cluster, backup and data modules that must work without quorum. */
export const openModules = (context: ReplicaContext, deps: OpenDeps) => {
  const { config, paths, signal } = context;
  const { host, supervisor, runLog } = deps;
  const isUpgrading = async (callSignal: AbortSignal): Promise<boolean> =>
    isRunningUpgrade(
      (await createOperationStore(context.etcd).get('', { serializable: true, signal: callSignal }))?.value,
    );
  const cluster = openClusterModule(context, {
    ...deps,
    isUpgrading,
    requireCompatibleEtcd: () => requireCompatibleEtcd({ ...context, readVersion: host.readVersion }),
    joiningHost: {
      describeHost: ({ name, clusterToken }) => {
        const etcd = { ...config.etcd, name, cluster_token: clusterToken ?? config.etcd.cluster_token };
        return toJoinHost({ ...config, etcd }, paths, host);
      },
      lines: runLog.lines,
      requireReplaceableData: (options) => requireNoClusterMembership(paths, options),
    },
    loadHistoryProgram: async () => (await import('../modules/cluster/history/store-program.ts?program')).program,
    canServeInstaller: () => canServePackage(context.programDir),
    mayRestart: () => requireRestartable(paths, systemClock.now()),
    isRestoring: (): boolean => backup.restore.isSwitching(),
    kitStorage: createKitStorageReader(context),
  });
  const backup = openBackupModule(context, {
    isUpgrading,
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
    isRestoring: backup.restore.isInProgress,
    findImagesUsing: (file, callSignal) => imagesUsingFile(context.resources, file, callSignal),
    readProject: (name, callSignal) => readBudgetedProject(context.resources, name, callSignal),
  });
  return { cluster, backup, data };
};
/** The modules that `openModules` creates. */
export type Modules = ReturnType<typeof openModules>;

/** Returns the handlers that the replica listener serves. */
export const createReplicaApi = (
  context: ReplicaContext,
  { cluster, data, backup }: Modules,
  addresses: Pick<AddressesService, 'handleAnnouncement'>,
): ReplicaPort => ({
  ...createClusterReplicaApi(context, cluster, addresses),
  ...data.replicaApi,
  ...backup.replicaApi,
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
  const backup = startBackupModule(context, modules.backup, {
    queue,
    validateRecord,
    readKitProblem: async (signal) => (await modules.cluster.certs.kits.state(signal)).problem,
    listVmsRestoringFrom: (location, signal) => listVmsRestoringFrom(context.resources, location, signal),
  });
  const cpu = createCpuLimiter({ clock: context.clock, getProject: createProjectFinder(context) });
  const loadProgram = async () => (await import('./parser-program.ts?program')).program;
  const parsing = createParsing({ clock: context.clock, signal: context.signal, cpu, loadProgram });
  // The hosts module starts last, and these functions are only called for requests.
  const storageGuards: StoragePort = {
    findBlockers: (...args) => hosts.storageGuards.findBlockers(...args),
    requireNoStorage: (...args) => hosts.storageGuards.requireNoStorage(...args),
    readPool: (signal) => hosts.storageGuards.readPool(signal),
  };
  const compute = startComputeModule(context, {
    storageGuards,
    parsing,
    startRepositoryThread,
    jobs,
    cluster: modules.cluster,
    data: modules.data,
    snapshots: backup.snapshots,
  });
  const cluster = startClusterModule(context, modules.cluster, {
    parsing,
    host,
    isStopping,
    queue,
    moduleMetrics: async (): Promise<string> =>
      (await Promise.all([compute.metricsText(), hosts.metricsText(), platform.metricsText()])).join(''),
    listHostedVms: compute.listHostedVms,
    storageGuards,
  });
  const hosts = startHostsModule(context, {
    cluster: modules.cluster,
    compute,
    queue,
    snapshots: backup.upgradeSnapshots,
  });
  const platform = startPlatform(context, {
    isFinalizingRestore: modules.backup.restore.isFinalizing,
    secrets: secretFieldsByProcedure(),
  });
  const data = startDataModule({ ...context, historyId: platform.historyId }, modules.data);
  const jobKinds = [jobs, cluster, backup, compute, hosts].flatMap((started) => started.jobKinds);
  queue.start(jobKinds);
  onJobKinds?.(jobKinds);
  handlers.nodes = compute.nodeApi;
  return {
    ...platform.services,
    ...context.access,
    ...jobs.services,
    ...cluster.services,
    ...data.services,
    ...backup.services,
    ...compute.services,
    ...hosts.services,
    ...startSetup(context, { host, pushedJoin: modules.cluster.join.host, networks: compute.services.networks }),
    ...startManifestsModule(context, { queue, parsing }).services,
    cpu,
  };
};
