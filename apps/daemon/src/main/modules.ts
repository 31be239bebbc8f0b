/**
 * Connects the modules of a replica, in two phases. `openModules` creates what must work while etcd has no quorum.
 * `startModules` creates the rest, once the replica can authenticate callers. Shutdown steps run in reverse order.
 */
import type { EtcdEnding } from '@quorate/core/endings/endings';
import { lookAtWal } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { canHandOn } from '../api/install-routes';
import type { ReplicaPort } from '../api/ports';
import { secretFieldsByProcedure } from '../api/secret-fields';
import { openBackupModule, startBackupModule } from '../modules/backup/module';
import type { AddressesRoom } from '../modules/cluster/addresses/service';
import { createClusterReplicaApi, openClusterModule, startClusterModule } from '../modules/cluster/module';
import type { EtcdKeeper } from '../modules/cluster/supervisor/etcd-keeper';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { startComputeModule } from '../modules/compute/module';
import { imagesUsingFile } from '../modules/compute/pools/store';
import { openDataModule, startDataModule } from '../modules/data/module';
import { startJobsModule } from '../modules/jobs/module';
import { startPlatform } from '../platform/module';
import type { ApiServices } from '../platform/rpc/services';
import type { Edges } from './edges';
import { type Host, toJoinHost } from './host';
import { refuseLocalData } from './local-data';
import { requireComeback } from './may-restart';
import { formProblemOf } from './records';
import { lookAt, recoverDeps, recoveredHere, reportHost } from './recover-host';
import type { ReplicaContext } from './replica-context';

type OpenDeps = {
  readonly host: Host;
  readonly keeper: Pick<EtcdKeeper, 'process' | 'stop'>;
  readonly renewEtcd: (why: EtcdEnding) => void;
  readonly runLog: RunLog;
  readonly isStopping: () => boolean;
  /** Members have changed: the picture of the cluster is taken anew. */
  readonly wakeObserver: () => void;
  readonly wakeMembership: () => void;
};

export const openModules = (context: ReplicaContext, deps: OpenDeps) => {
  const { config, paths, signal } = context;
  const { host, keeper, runLog } = deps;
  const cluster = openClusterModule(context, {
    ...deps,
    joiningHost: {
      describeHost: ({ name, clusterToken }) => {
        const etcd = { ...config.etcd, name, cluster_token: clusterToken ?? config.etcd.cluster_token };
        return toJoinHost({ ...config, etcd }, paths, host);
      },
      lines: runLog.lines,
      refuseLocalData: (wish) => refuseLocalData(paths, wish),
    },
    canHandOn: () => canHandOn(context.programDir),
    mayRestart: () => requireComeback(paths, systemClock.now()),
    isRestoring: (): boolean => backup.restore.isSwitching(),
  });
  const backup = openBackupModule(context, {
    cluster,
    runLog,
    binary: host.binary,
    etcdVersion: host.etcdVersion,
    recovered: () => recoveredHere(paths.dataDir),
    recovery: {
      peerUrl: host.urls.peer,
      neededMs: context.quorumLostMs,
      stopEtcd: () => keeper.stop('recovery-in-progress'),
      reportOwn: () => reportHost(context, lookAtWal),
      lookAt,
      hands: (report) => recoverDeps(context, { failpoint: context.failpoint, report, signal }),
    },
  });
  const data = openDataModule(context, {
    isRestoring: backup.restore.isUnderWay,
    imagesOf: (file, at) => imagesUsingFile(context.etcd, file, at),
  });
  return { cluster, backup, data };
};
export type Modules = ReturnType<typeof openModules>;

/** Returns the handlers that the replica listener serves. */
export const createReplicaApi = (
  context: ReplicaContext,
  { cluster, data, backup }: Modules,
  addresses: Pick<AddressesRoom, 'hear'>,
): ReplicaPort => ({
  ...createClusterReplicaApi(context, cluster, addresses),
  ...data.replicaApi,
  ...backup.replicaApi,
});

type StartDeps = Pick<OpenDeps, 'host' | 'isStopping'> & { readonly edges: Pick<Edges, 'nodes'> };

/** Starts the background work of all modules and returns the services of the API. */
export const startModules = (
  context: ReplicaContext,
  opened: Modules,
  { host, isStopping, edges }: StartDeps,
): ApiServices => {
  const jobs = startJobsModule(context);
  const { queue } = jobs;
  const backup = startBackupModule(context, opened.backup, { queue, formProblemOf });
  const compute = startComputeModule(context, {
    jobs,
    cluster: opened.cluster,
    data: opened.data,
    snapshots: backup.snapshots,
  });
  const cluster = startClusterModule(context, opened.cluster, {
    host,
    isStopping,
    queue,
    upgradeSnapshots: backup.upgradeSnapshots,
    moduleMetrics: compute.metricsText,
  });
  const platform = startPlatform(context, {
    isFinalizingRestore: opened.backup.restore.isSettling,
    secrets: secretFieldsByProcedure(),
  });
  const data = startDataModule({ ...context, historyId: platform.historyId }, opened.data);
  queue.start([...jobs.jobKinds, ...cluster.jobKinds, ...backup.jobKinds, ...compute.jobKinds]);
  edges.nodes = compute.nodeApi;
  return {
    ...platform.services,
    ...context.accessRoom,
    ...jobs.services,
    ...cluster.services,
    ...data.services,
    ...backup.services,
    ...compute.services,
  };
};
