import type { EtcdStopReason } from '@quorate/core/exit-reasons/exit-reasons';
import { databaseFilePath, readEtcdData } from '@quorate/etcd/etcd-data';
import { memoizeByFile } from '@quorate/kit/file-stamp';
import type { AuditLog } from '../../platform/audit/audit-log';
import type { ContextOf } from '../../platform/context';
import type { CertificatesModule } from '../certificates/module';
import type { AddressesService } from './addresses/service';
import { createCorruptionService } from './corruption/service';
import { defineCompactJob } from './database/jobs/maintenance-compact';
import { defineDefragmentJob } from './database/jobs/maintenance-defragment';
import { createMaintenanceService } from './database/service';
import { createHostChecks, type HostChecksDeps } from './duties/hosted-vms';
import { createDutiesService } from './duties/service';
import { createJoinService } from './join/service';
import { reportPeerConnections } from './membership/disconnect-removed-members';
import { createMembershipService } from './membership/service';
import { createClusterView } from './membership/view';
import type { startDiskMonitor } from './status/disk-monitor';
import type { Observer } from './status/observer';
import { type PendingWorkMonitor, startPendingWorkLoops } from './status/pending-work';
import { checkReadiness } from './status/readiness';
import type { EtcdSupervisor, SupervisorState } from './supervisor/etcd-supervisor';
import { classifyEtcdExit, getCrashLoopError, getEtcdPid } from './supervisor/supervisor-state';
import type { SuspensionService } from './suspension/suspension';
import { createUpgradeService, type UpgradeDeps } from './upgrade/service';
import { createVirtualIpService } from './virtual-ip/service';

type JoinDeps = Parameters<typeof createJoinService>[1];

export type ClusterContext = ContextOf<
  | typeof checkReadiness
  | typeof startPendingWorkLoops
  | typeof createVirtualIpService
  | typeof createCorruptionService
  | typeof createDutiesService
  | typeof createJoinService
  | typeof createMaintenanceService
  | typeof createMembershipService
  | typeof createUpgradeService
> &
  Pick<JoinDeps, 'clusterKeyText'> & {
    readonly auditLog: AuditLog;
    readonly disks: ReturnType<typeof startDiskMonitor>;
    readonly supervisorState: () => SupervisorState | null;
    readonly observer: Observer;
    readonly sampler: Pick<JoinDeps['statusSources'], 'links'>;
    readonly suspension: SuspensionService;
    readonly pendingWork: PendingWorkMonitor;
  };

/** The installation on this host and the replica's lifecycle, which `main` owns. */
type ClusterDeps = Pick<JoinDeps, 'canServeInstaller' | 'wakeMembership'> & {
  readonly host: Pick<JoinDeps, 'etcdVersion' | 'timers'>;
  readonly joiningHost: JoinDeps['host'];
  readonly supervisor: Pick<EtcdSupervisor, 'process'>;
  readonly restartLocalEtcd: (reason: EtcdStopReason) => void;
  readonly isStopping: () => boolean;
  /** Refreshes the cluster status after a membership change. */
  readonly wakeObserver: () => void;
  readonly mayRestart: UpgradeDeps['mayRestart'];
  readonly requireCompatibleEtcd: UpgradeDeps['requireCompatibleEtcd'];
  readonly certificates: Pick<CertificatesModule, 'listLocal'>;
};

/** Creates the services of the cluster module. `startClusterModule` starts the loops that depend on other modules. */
export const openClusterModule = (context: ClusterContext, deps: ClusterDeps) => {
  const { auditLog, supervisorState: keeperState, paths } = context;
  const { isStopping, supervisor, mayRestart, restartLocalEtcd, wakeMembership, wakeObserver: onChange } = deps;
  const { etcdVersion, timers } = deps.host;
  const upgrades = createUpgradeService(context, deps);
  const maintenance = createMaintenanceService(context, {
    appendAudit: (record, write) => auditLog.append(record, undefined, write),
    etcdProcess: supervisor.process,
    restartLocalEtcd,
  });
  // The result is cached, because every other replica requests it once per second.
  const etcdData = memoizeByFile(() => readEtcdData(paths.etcdDataDir));
  const join = createJoinService(context, {
    clusterKeyText: context.clusterKeyText,
    timers,
    view: context.observer.view,
    statusSources: {
      certificates: deps.certificates.listLocal,
      disks: context.disks.now,
      etcdData: () => etcdData(databaseFilePath(paths.etcdDataDir)),
      getEtcdFailure: () => getCrashLoopError(keeperState()),
      leaderGap: context.observer.leaderGap,
      links: context.sampler.links,
      programs: () => ({ isServing: upgrades.isServing() }),
      reclaim: maintenance.reportedState,
    },
    etcdVersion,
    host: deps.joiningHost,
    canServeInstaller: deps.canServeInstaller,
    wakeMembership,
  });
  const { create: createToken } = join.tokens;
  const membership = createMembershipService(context, {
    onChange,
    getJoinReport: join.getJoinReport,
    undoJoin: join.undo,
    boundWork: context.pendingWork.boundWork,
    etcdExit: () => classifyEtcdExit(keeperState()),
    createToken,
  });
  const corruption = createCorruptionService(context, {
    createToken,
    removeMember: membership.removeMember,
    scheduleRejoin: join.scheduleRejoin,
  });
  const duties = createDutiesService(context, {
    handOver: membership.transferLocalLeadership,
    isStopping,
    mayRestart,
    onChange,
  });
  return {
    active: createVirtualIpService(context),
    corruption,
    duties,
    join,
    maintenance,
    membership,
    upgrades,
  };
};
export type ClusterModule = ReturnType<typeof openClusterModule>;

type ReplicaApiDeps = Pick<AddressesService, 'handleAnnouncement'> &
  Pick<CertificatesModule['ca'], 'requireNoRotation'>;

/** Returns the handlers for the requests of other replicas and of joining hosts. */
export const createClusterReplicaApi = (
  context: ClusterContext,
  cluster: ClusterModule,
  { handleAnnouncement, requireNoRotation }: ReplicaApiDeps,
) => {
  const { corruption, duties, join, maintenance, membership, upgrades } = cluster;
  return {
    ...join.peers,
    // Reject joins during a CA rotation, because a joining host receives only one CA to trust.
    prepare: async (...args: Parameters<typeof join.peers.prepare>) => {
      await requireNoRotation(args[2]);
      return join.peers.prepare(...args);
    },
    commit: async (...args: Parameters<typeof join.peers.commit>) => {
      await requireNoRotation(args[2]);
      return join.peers.commit(...args);
    },
    ...corruption.peers,
    defragment: maintenance.defragment,
    fitness: duties.fitness,
    handOver: membership.handOver,
    peerConnections: (caller: { readonly memberName: string }) =>
      reportPeerConnections({ observer: context.observer, etcdPid: getEtcdPid(context.supervisorState()) }, caller),
    programs: upgrades.programs,
    rejoin: membership.rejoins.handleRequest,
    restart: duties.handleRestartRequest,
    releaseActive: cluster.active.releaseForPeer,
    tunnel: membership.openStandbyTunnel,
    handleAddressAnnouncement: handleAnnouncement,
  };
};
export type ClusterReplicaApi = ReturnType<typeof createClusterReplicaApi>;

type StartDeps = Pick<ClusterDeps, 'isStopping'> & {
  readonly listHostedVms: HostChecksDeps['listHostedVms'];
  readonly listFilesOnlyOn: HostChecksDeps['listFilesOnlyOn'];
  readonly storageGuards: HostChecksDeps['storageGuards'];
};

/** Starts the module's background loops, and returns its job kinds and API services. */
export const startClusterModule = (context: ClusterContext, cluster: ClusterModule, deps: StartDeps) => {
  const { etcd, observer } = context;
  const { active, corruption, join, maintenance, membership } = cluster;
  startPendingWorkLoops(context);
  maintenance.startAutoDefragment();
  const { rebootSafe, requireNoHaVms, requireNoStorage } = createHostChecks(context, { ...deps, ...cluster.duties });
  const removeMember: typeof membership.removeMember = async (input, actor, signal) => {
    await requireNoStorage(input.id, signal);
    await requireNoHaVms(input.id, signal);
    return membership.removeMember(input, actor, signal);
  };
  const rebuildMember: typeof corruption.rebuild = (input, mutation) =>
    requireNoHaVms(input.id, mutation.signal, { isFenced: true }).then(() => corruption.rebuild(input, mutation));
  corruption.startAutoRebuild(rebuildMember);
  const demoteMember: typeof membership.demoteMember = (input, actor, signal) =>
    requireNoHaVms(input.id, signal).then(() => membership.demoteMember(input, actor, signal));
  return {
    jobKinds: [defineCompactJob({ etcd }), defineDefragmentJob(maintenance.startOperation)],
    services: {
      active,
      cluster: {
        ...membership,
        ...createClusterView(observer),
        removeMember,
        demoteMember,
        rebuildMember,
        takeOver: context.suspension.takeOver,
      },
      database: maintenance,
      duties: { ...cluster.duties, rebootSafe },
      health: {
        check: (signal: AbortSignal) =>
          checkReadiness(context, { isStopping: deps.isStopping, isActive: active.isActive }, signal),
      },
      host: join.host,
      adopt: join.adopt,
      rejoins: membership.rejoins,
      tokens: join.tokens,
    },
  };
};
