/** Creates and connects the features of the cluster module. */
import { reportDependableQuorum } from '@quorate/core/cluster/quorum';
import type { EtcdEnding } from '@quorate/core/endings/endings';
import { databaseFileOf, readEtcdData } from '@quorate/etcd/etcd-data';
import { onceForEach } from '@quorate/kit/file-mark';
import type { AuditLog } from '../../platform/audit/audit-log';
import type { ContextOf } from '../../platform/context';
import { sealContext } from '../access/sessions/second-factor-check';
import type { JobsModule } from '../jobs/module';
import { payloadContext } from '../jobs/queue/payload-vault';
import type { AddressesRoom } from './addresses/service';
import { channelContext } from './alerts/channels';
import { openAlertsRoom } from './alerts/service';
import { openCertsRoom } from './certificates/service';
import { openCorruptionRoom } from './corruption/service';
import { compactKind } from './database/jobs/maintenance-compact';
import { defragmentKind } from './database/jobs/maintenance-defragment';
import { openMaintenanceRoom } from './database/service';
import { openDiagnosticsRoom } from './diagnostics/service';
import { openDutiesRoom } from './duties/service';
import { checkHealth } from './health/check-health';
import type { Observer } from './health/observer';
import type { openOwnDisks } from './health/own-disks';
import { followWaits, type Waits } from './health/waits';
import { openJoinRoom } from './join/service';
import { reportPeerConnections } from './membership/former-members';
import { openMembershipRoom } from './membership/service';
import { viewCluster } from './membership/view';
import { createMetricsService } from './metrics/service';
import { createSettings } from './settings/service';
import type { EtcdKeeper, KeeperState } from './supervisor/etcd-keeper';
import { etcdExitOf, pidOf, troubleOf } from './supervisor/keeper-state';
import type { OutwardRoom } from './suspension/outward-room';
import { openUpgrades } from './upgrade/service';
import { openActiveRoom } from './virtual-ip/service';

type JoinDeps = Parameters<typeof openJoinRoom>[1];
type UpgradeDeps = Parameters<typeof openUpgrades>[1];

export type ClusterContext = ContextOf<
  | typeof checkHealth
  | typeof createMetricsService
  | typeof createSettings
  | typeof followWaits
  | typeof openActiveRoom
  | typeof openAlertsRoom
  | typeof openCertsRoom
  | typeof openCorruptionRoom
  | typeof openDiagnosticsRoom
  | typeof openDutiesRoom
  | typeof openJoinRoom
  | typeof openMaintenanceRoom
  | typeof openMembershipRoom
  | typeof openUpgrades
> &
  Pick<JoinDeps, 'clusterKeyText'> &
  Pick<Parameters<typeof openDiagnosticsRoom>[1], 'logTail'> & {
    readonly auditLog: AuditLog;
    readonly disks: ReturnType<typeof openOwnDisks>;
    readonly keeperState: () => KeeperState | null;
    readonly observer: Observer;
    readonly outward: OutwardRoom;
    readonly waits: Waits;
  };

/** The installation on this host and the lifecycle of this run, which `main` owns. */
type ClusterDeps = Pick<JoinDeps, 'canHandOn' | 'wakeMembership'> & {
  readonly host: Pick<UpgradeDeps, 'binary' | 'etcdChoice' | 'failedProgram'> &
    Pick<JoinDeps, 'etcdVersion' | 'timers'>;
  readonly joiningHost: JoinDeps['host'];
  readonly keeper: Pick<EtcdKeeper, 'process'>;
  readonly renewEtcd: (why: EtcdEnding) => void;
  readonly isStopping: () => boolean;
  /** Throws if this replica would not start again after a restart. */
  readonly mayRestart: () => Promise<void>;
  /** Refreshes the cluster status after a membership change. */
  readonly wakeObserver: () => void;
  /** Whether a restore is replacing the cluster's data. This is a callback because backup is a higher module. */
  readonly isRestoring: () => boolean;
};

export const openClusterModule = (context: ClusterContext, deps: ClusterDeps) => {
  const { auditLog, keeperState, paths } = context;
  const { isStopping, keeper, mayRestart, renewEtcd, wakeMembership, wakeObserver: onChange } = deps;
  const { binary, etcdChoice, etcdVersion, failedProgram, timers } = deps.host;
  const upgrades = openUpgrades(context, {
    binary,
    etcdChoice,
    failedProgram,
    etcdPid: () => pidOf(keeperState()),
    mayStart: mayRestart,
  });
  const certs = openCertsRoom(context, {
    contexts: { secondFactor: sealContext, payload: payloadContext, channel: channelContext },
    isRestoring: deps.isRestoring,
    isUpgrading: upgrades.isMoving,
  });
  const maintenance = openMaintenanceRoom(context, {
    appendAudit: (record, write) => auditLog.append(record, undefined, write),
    etcdProcess: keeper.process,
    renewEtcd,
  });
  // Every other replica asks for it each second.
  const etcdData = onceForEach(() => readEtcdData(paths.etcdDataDir));
  const join = openJoinRoom(context, {
    clusterKeyText: context.clusterKeyText,
    timers,
    view: context.observer.view,
    told: {
      certificates: certs.own,
      disks: context.disks.now,
      etcdData: () => etcdData(databaseFileOf(paths.etcdDataDir)),
      etcdTrouble: () => troubleOf(keeperState()),
      links: context.recorder.links,
      programs: upgrades.now,
      reclaim: maintenance.told,
    },
    etcdVersion,
    host: deps.joiningHost,
    canHandOn: deps.canHandOn,
    wakeMembership,
  });
  const { create: createToken } = join.tokens;
  const membership = openMembershipRoom(context, {
    onChange,
    reportOf: join.reportOf,
    undoJoin: join.undo,
    boundWork: context.waits.boundWork,
    etcdExit: () => etcdExitOf(keeperState()),
    createToken,
  });
  const corruption = openCorruptionRoom(context, {
    createToken,
    removeMember: membership.removeMember,
    joinAnew: join.joinAnew,
  });
  const duties = openDutiesRoom(context, { handOver: membership.handOverHere, isStopping, mayRestart, onChange });
  return {
    active: openActiveRoom(context),
    alerts: openAlertsRoom(context),
    certs,
    corruption,
    diagnostics: openDiagnosticsRoom(context, { logTail: context.logTail, etcdProcess: keeper.process }),
    duties,
    join,
    maintenance,
    membership,
    upgrades,
  };
};
export type ClusterModule = ReturnType<typeof openClusterModule>;

/** Returns the handlers for the requests of other replicas and of joining hosts. */
export const createClusterReplicaApi = (
  context: ClusterContext,
  cluster: ClusterModule,
  { hear }: Pick<AddressesRoom, 'hear'>,
) => {
  const { certs, corruption, duties, join, maintenance, membership, upgrades } = cluster;
  const { requireNone, successorOf, keyFor } = certs.ca;
  return {
    ...join.peers,
    // A joiner is given one CA to trust.
    prepare: async (...asked: Parameters<typeof join.peers.prepare>) => {
      await requireNone(asked[2]);
      return join.peers.prepare(...asked);
    },
    commit: async (...asked: Parameters<typeof join.peers.commit>) => {
      await requireNone(asked[2]);
      return join.peers.commit(...asked);
    },
    ...corruption.peers,
    caSuccessor: successorOf,
    defragment: maintenance.defragment,
    fitness: duties.fitness,
    givenProgram: upgrades.givenProgram,
    handOver: membership.handOver,
    log: cluster.diagnostics.ownLog,
    peerConnections: (asker: { readonly memberName: string }) =>
      reportPeerConnections({ observer: context.observer, etcdPid: pidOf(context.keeperState()) }, asker),
    programs: upgrades.programs,
    rejoin: membership.rejoins.ask,
    restart: duties.restartFor,
    releaseActive: cluster.active.releaseFor,
    rotationKey: keyFor,
    trends: cluster.diagnostics.ownTrends,
    tunnel: membership.tunnelFor,
    vitals: cluster.diagnostics.ownVitals,
    whereabouts: hear,
  };
};
export type ClusterReplicaApi = ReturnType<typeof createClusterReplicaApi>;

type StartDeps = Pick<ClusterDeps, 'host' | 'isStopping'> &
  Pick<JobsModule, 'queue'> & {
    /** Takes the snapshot that precedes an upgrade. It comes from backup, which is a higher module. */
    readonly upgradeSnapshots: Parameters<ClusterModule['upgrades']['start']>[0];
    /** Returns the Prometheus metrics of higher modules. */
    readonly moduleMetrics: () => Promise<string>;
  };

export const startClusterModule = (context: ClusterContext, cluster: ClusterModule, deps: StartDeps) => {
  const { clock, etcd, observer } = context;
  const { active, certs, corruption, join, maintenance, membership } = cluster;
  followWaits(context);
  corruption.rebuildByPolicy();
  const upgrade = cluster.upgrades.start(deps.upgradeSnapshots);
  maintenance.follow(deps.queue.enqueueOwn);
  const votes = () => reportDependableQuorum(observer.feed.get().members);
  return {
    jobKinds: [compactKind({ etcd }), defragmentKind({ etcd, store: context.stores.maintenance, clock, votes })],
    services: {
      active,
      alerts: cluster.alerts,
      ca: certs.ca,
      certificates: certs,
      cluster: {
        ...membership,
        ...viewCluster(observer),
        rebuildMember: corruption.rebuild,
        takeOver: context.outward.takeOver,
      },
      clusterKey: certs.clusterKey,
      database: maintenance,
      diagnostics: cluster.diagnostics,
      duties: cluster.duties,
      health: {
        check: (signal: AbortSignal) =>
          checkHealth(context, { isStopping: deps.isStopping, isActive: active.isActive }, signal),
      },
      host: join.host,
      metrics: createMetricsService(context, deps.moduleMetrics),
      pullIn: join.pullIn,
      recoveryKit: certs.kits,
      rejoins: membership.rejoins,
      settings: createSettings(context, deps.host),
      tokens: join.tokens,
      upgrade,
    },
  };
};
