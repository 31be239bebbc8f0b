/**
 * Opens the rooms of `services`, in this order, and puts together what the edges are given. Each room is given what it needs of those before it; a new one is
 * entered here, in `startRooms`, unless it has to work before callers can be told apart.
 */

import { presentCuts } from '@quorate/core/cluster/cuts';
import { reportQuorum, toQuorumMember } from '@quorate/core/cluster/quorum';
import { simulateCluster } from '@quorate/core/cluster/simulate-cluster';
import type { EtcdEnding } from '@quorate/core/endings/endings';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { isUnderWay } from '@quorate/core/restore/operation';
import { QUORATE_VERSION } from '@quorate/core/version';
import { canHandOn } from '../api/install-routes';
import type { ApiServices, ReplicaPort } from '../api/services';
import { secretFieldsByProcedure } from '../api/secret-fields';
import { describeSettings } from '../config/describe-settings';
import { databaseFileOf, readEtcdData } from '@quorate/etcd/etcd-data';
import { saysRemoved } from '@quorate/etcd/start-failure';
import { lookAtWal } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { onceForEach } from '@quorate/kit/file-mark';
import { sealContext } from '../modules/access/sessions/second-factor-check';
import { openActiveRoom } from '../modules/cluster/virtual-ip/service';
import type { AddressesRoom } from '../modules/cluster/addresses/service';
import { channelContext } from '../modules/cluster/alerts/channels';
import { openAlertsRoom } from '../modules/cluster/alerts/service';
import { openAuditRoom } from '../platform/audit/service';
import { openBackupRoom } from '../modules/backup/snapshots/service';
import { createSnapshotBeforeUpgrade, takeBeforeRestore } from '../modules/backup/snapshots/snapshot-before';
import { countedKinds } from '../modules/backup/snapshots/snapshot-dir';
import { openForPeer } from '../modules/backup/snapshots/transfers';
import { openBrowseRoom } from '../modules/backup/browse/service';
import { openCertsRoom } from '../modules/cluster/certificates/service';
import { openCorruptionRoom } from '../modules/cluster/corruption/service';
import { openDiagnosticsRoom } from '../modules/cluster/diagnostics/service';
import { openDutiesRoom } from '../modules/cluster/duties/service';
import { resumeEvents } from '../platform/events/follow-events';
import { openFencing } from '../modules/jobs/fencing/service';
import { openFilesRoom } from '../modules/data/files/service';
import { checkHealth } from '../modules/cluster/health/check-health';
import { followWaits } from '../modules/cluster/health/waits';
import { openJobsRoom } from '../modules/jobs/queue/service';
import { payloadContext } from '../modules/jobs/queue/payload-vault';
import { openJoinRoom } from '../modules/cluster/join/service';
import { openKvRoom } from '../modules/data/kv/service';
import { openMaintenanceRoom } from '../modules/cluster/database/service';
import { reportPeerConnections } from '../modules/cluster/membership/former-members';
import { openMembershipRoom } from '../modules/cluster/membership/service';
import { openOnceRoom } from '../platform/idempotency/service';
import { openRecordRestoreRoom } from '../modules/backup/record-restore/service';
import { openRecoveryRoom } from '../modules/backup/recovery/service';
import { openRestoreRoom } from '../modules/backup/restore/service';
import { openSchedulesRoom } from '../modules/jobs/schedules/service';
import { SCHEDULES_MAX } from '../modules/jobs/schedules/schedules';
import type { EtcdKeeper, KeeperState } from '../modules/cluster/supervisor/etcd-keeper';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { openUpgrades } from '../modules/cluster/upgrade/service';
import { createHistoryId } from '../platform/store/history-id';
import { openComputeRooms } from './compute-rooms';
import type { Edges } from './edges';
import { type Host, toJoinHost } from './host';
import { refuseLocalData } from './local-data';
import { requireComeback } from './may-restart';
import { lookAt, recoverDeps, recoveredHere, reportHost } from './recover-host';
import type { ReplicaContext } from './replica-context';

type Given = {
  readonly host: Host;
  readonly keeper: Pick<EtcdKeeper, 'process' | 'stop'>;
  readonly renewEtcd: (why: EtcdEnding) => void;
  readonly runLog: RunLog;
  readonly isStopping: () => boolean;
  /** Members have changed: the picture of the cluster is taken anew. */
  readonly wakeObserver: () => void;
  readonly wakeMembership: () => void;
};

/** The rooms that work also while the etcd of this replica waits for a quorum. */
export const openRooms = (context: ReplicaContext, { host, isStopping, keeper, renewEtcd, runLog, wakeObserver: onChange, wakeMembership }: Given) => {
  const { auditLog, config, keeperState, paths, signal } = context;
  const { binary, etcdChoice, etcdVersion, failedProgram, timers } = host;
  const mayRestart = () => requireComeback(paths, systemClock.now());
  const upgrades = openUpgrades(context, { binary, etcdChoice, failedProgram, etcdPid: () => pidOf(keeperState()), mayStart: mayRestart });
  const restore = openRestoreRoom(context, {
    binary,
    etcdVersion,
    snapshotDir: () => context.backupPolicy.now().dir,
    recovered: () => recoveredHere(paths.dataDir),
    takeSafety: (at) => takeBeforeRestore(context, at),
    etcdTrouble: () => whyNotServing(keeperState()),
    isUpgrading: upgrades.isMoving,
  });
  const certs = openCertsRoom(context, {
    contexts: { secondFactor: sealContext, payload: payloadContext, channel: channelContext },
    isRestoring: restore.isSwitching,
    isUpgrading: upgrades.isMoving,
  });
  const recovery = openRecoveryRoom(context, {
    peerUrl: host.urls.peer,
    neededMs: context.quorumLostMs,
    stopEtcd: () => keeper.stop('recovery-in-progress'),
    obstacle: () => obstacleOf(context, runLog),
    reportOwn: () => reportHost(context, lookAtWal),
    lookAt,
    hands: (report) => recoverDeps(context, { failpoint: context.failpoint, report, signal }),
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
    host: {
      describeHost: ({ name, clusterToken }) => {
        const etcd = { ...config.etcd, name, cluster_token: clusterToken ?? config.etcd.cluster_token };
        return toJoinHost({ ...config, etcd }, paths, host);
      },
      lines: runLog.lines,
      refuseLocalData: (wish) => refuseLocalData(paths, wish),
    },
    canHandOn: () => canHandOn(context.programDir),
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
  const corruption = openCorruptionRoom(context, { createToken, removeMember: membership.removeMember, joinAnew: join.joinAnew });
  const duties = openDutiesRoom(context, { handOver: membership.handOverHere, isStopping, mayRestart, onChange });
  return {
    active: openActiveRoom(context),
    alerts: openAlertsRoom(context),
    certs,
    corruption,
    diagnostics: openDiagnosticsRoom(context, { logTail: context.logTail, etcdProcess: keeper.process }),
    duties,
    files: openFilesRoom(context, { isRestoring: restore.isUnderWay }),
    join,
    maintenance,
    membership,
    recovery,
    restore,
    upgrades,
  };
};
export type Rooms = ReturnType<typeof openRooms>;

/** What other replicas and joiners are answered with. */
export const answerReplicas = (context: ReplicaContext, rooms: Rooms, { hear }: Pick<AddressesRoom, 'hear'>): ReplicaPort => {
  const { certs, corruption, duties, join, maintenance, membership, upgrades } = rooms;
  const { requireNone, successorOf, keyFor } = certs.ca;
  return {
    ...join.peers,
    // A joiner is given one CA to trust.
    prepare: async (...asked) => {
      await requireNone(asked[2]);
      return join.peers.prepare(...asked);
    },
    commit: async (...asked) => {
      await requireNone(asked[2]);
      return join.peers.commit(...asked);
    },
    ...corruption.peers,
    ...rooms.files.peers,
    caSuccessor: successorOf,
    defragment: maintenance.defragment,
    fitness: duties.fitness,
    givenProgram: upgrades.givenProgram,
    handOver: membership.handOver,
    log: rooms.diagnostics.ownLog,
    peerConnections: (asker) => reportPeerConnections({ observer: context.observer, etcdPid: pidOf(context.keeperState()) }, asker),
    programs: upgrades.programs,
    rejoin: membership.rejoins.ask,
    restart: duties.restartFor,
    releaseActive: rooms.active.releaseFor,
    rotationKey: keyFor,
    snapshot: (name) => openForPeer(context.backupPolicy.now().dir, name),
    trends: rooms.diagnostics.ownTrends,
    tunnel: membership.tunnelFor,
    vitals: rooms.diagnostics.ownVitals,
    whereabouts: hear,
  };
};

type Starting = { readonly host: Host; readonly isStopping: () => boolean; readonly edges: Pick<Edges, 'nodes'> };

/** Opens the rest, once it is known who may call, and starts what all of them do by themselves. */
export const startRooms = (context: ReplicaContext, rooms: Rooms, { host, isStopping, edges }: Starting): ApiServices => {
  const { accessRoom, exposition, observer, recorder } = context;
  const { certs, corruption, join, maintenance, membership, recovery, restore, upgrades } = rooms;
  const backup = openBackupRoom({ ...context, isRestoring: restore.isUnderWay });
  const fencing = openFencing(context);
  const compute = openComputeRooms(context, {
    fencing,
    files: rooms.files.forRooms,
    policy: backup.forMachines,
    proveToken: join.proveNodeToken,
    trusted: certs.ca.trusted,
  });
  edges.nodes = compute.nodes.door;
  const queue = openJobsRoom({ ...context, fencing }, backup.work, compute.kinds);
  const schedules = openSchedulesRoom(context, queue);
  followWaits(context);
  backup.start(queue.enqueueOwn);
  const { backups, backupPolicy } = backup.forPeople(queue.enqueueFor);
  corruption.rebuildByPolicy();
  const snapshots = createSnapshotBeforeUpgrade(context, { enqueue: queue.enqueueOwn, showJob: queue.jobs.show, showSnapshot: backups.show });
  const upgrade = upgrades.start(snapshots);
  const { browse, withSnapshot } = openBrowseRoom({ ...context, counted: countedKinds, snapshotDir: () => context.backupPolicy.now().dir });
  const recordRestore = openRecordRestoreRoom(context, { withSnapshot, limits: { schedules: SCHEDULES_MAX } });
  maintenance.follow(queue.enqueueOwn);
  const mayWrite = () => observer.feed.get().servedBy.role !== 'learner' && !restore.isSettling();
  const audit = openAuditRoom(context, { log: context.auditLog, mayWrite, secrets: secretFieldsByProcedure() });
  const once = openOnceRoom(context, audit);
  audit.keep(once.sweep);
  const historyId = createHistoryId(context);
  const refusal = () => (restore.isSettling() ? new AppError('STARTING', { message: 'this replica is still finalizing a restore' }) : null);
  return {
    ...accessRoom,
    ...compute.start(queue),
    active: rooms.active,
    alerts: rooms.alerts,
    audit,
    backupPolicy,
    backups,
    browse,
    ca: certs.ca,
    certificates: certs,
    cluster: { ...membership, ...viewCluster(context), rebuildMember: corruption.rebuild, takeOver: context.outward.takeOver },
    clusterKey: certs.clusterKey,
    database: maintenance,
    diagnostics: rooms.diagnostics,
    duties: rooms.duties,
    events: { list: context.events.list, follow: (lastEventId, signal) => resumeEvents({ store: context.sharedEvents, historyId }, lastEventId, signal) },
    files: rooms.files.files,
    health: { check: (signal) => checkHealth(context, { isStopping, isActive: rooms.active.isActive }, signal) },
    host: join.host,
    jobs: queue.jobs,
    kv: openKvRoom({ ...context, historyId }),
    maxAgeMs: context.maxAgeMs,
    metrics: {
      exposition: async () => ({ contentType: exposition.contentType, text: (await Promise.all([exposition.text(), compute.metricsText()])).join('') }),
      history: (span) => recorder.history(span, { replica: context.self().name, quotaBytes: context.config.etcd.quota_backend_bytes }),
    },
    mutations: { run: once.run, refusal, refused: audit.refused, auditText: audit.auditText },
    pullIn: join.pullIn,
    queues: queue.queues,
    recordRestore,
    recovery,
    recoveryKit: certs.kits,
    rejoins: membership.rejoins,
    restore,
    schedules,
    settings: createSettings(context, host),
    tokens: join.tokens,
    upgrade,
    workers: queue.workers,
    writes: context.writeWindow,
  };
};

/** The cluster as this replica sees it, from memory, and what would be left of it. */
const viewCluster = ({ observer: { feed, shown } }: ReplicaContext): Pick<ApiServices['cluster'], 'members' | 'simulate' | 'status' | 'watch'> => {
  const status = () => {
    shown();
    return feed.get();
  };
  const members = () => status().members;
  return {
    status,
    watch: async function* (signal) {
      for await (const now of feed.watch(signal)) {
        shown();
        yield now;
      }
    },
    members: () => ({ members: members(), quorum: reportQuorum(members().map(toQuorumMember)) }),
    simulate: (input) => {
      const present = members().map(toQuorumMember);
      return simulateCluster({ members: present, cut: presentCuts(present, feed.get().links) }, input);
    },
  };
};

/** What the page shows of the installation itself. */
const createSettings = ({ clock, config, configFile, observer, paths, self }: ReplicaContext, { etcdVersion, timers }: Host): ApiServices['settings'] => {
  const startedAt = new Date(clock.now()).toISOString();
  const settings = describeSettings(config);
  return {
    show: () => ({
      replica: self().name,
      configFile,
      dataDir: paths.dataDir,
      versions: { quorate: QUORATE_VERSION, etcd: observer.etcdStatus()?.version ?? etcdVersion, node: process.versions.node },
      timers,
      startedAt,
      settings,
    }),
  };
};

/** What else is under way here that forbids going on alone; null: nothing. */
const obstacleOf = ({ corrupt, journal }: ReplicaContext, runLog: Pick<RunLog, 'stage'>): string | null => {
  const restore = journal.current();
  if (restore !== null && isUnderWay(restore)) return `restore ${restore.operation.id} is in progress on this replica`;
  if (corrupt.fence() !== null) return 'the data on this replica is corrupt (it differs from the majority)';
  return runLog.stage() === 'joining' ? 'this replica is still joining the cluster' : null;
};

/** So many starts in a row that failed are no accident. */
const MANY_RESTARTS = 3;

/** Why etcd cannot serve the data that it was given; null: it does, or may. */
const whyNotServing = (state: KeeperState | null): string | null => {
  if (state?.phase === 'failed') return errorChain(state.error).join(': ');
  return state?.phase === 'restarting' && state.restarts >= MANY_RESTARTS ? state.reason : null;
};

/** What others are told in place of the state of this member. */
const troubleOf = (state: KeeperState | null): AppError | null =>
  state?.phase === 'restarting'
    ? new AppError('ETCD_UNAVAILABLE', { message: `etcd is crashing repeatedly: ${state.reason}`, hint: state.remedy ?? undefined })
    : null;

/** Returns why the local etcd process exited. */
const etcdExitOf = (state: KeeperState | null): 'member-removed' | 'other-reason' | 'not-exited' => {
  if (state?.phase !== 'failed' && state?.phase !== 'restarting') return 'not-exited';
  const wasRemoved = state.phase === 'failed' ? state.error.code === 'MEMBER_REMOVED' : saysRemoved(state.lastLines);
  return wasRemoved ? 'member-removed' : 'other-reason';
};

const pidOf = (state: KeeperState | null): number | null => (state?.phase === 'running' ? state.pid : null);
