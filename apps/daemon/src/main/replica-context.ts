import { setMaxListeners } from 'node:events';
import { WARN_LIVE_RATIO } from '@quorate/core/health/database-space';
import { QUORATE_VERSION } from '@quorate/core/version';
import { connectToMember } from '@quorate/etcd/grpc-transport';
import { releaseNodeVersion } from '@quorate/host/release-node-version';
import { createLatch } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import type { Closer } from '@quorate/kit/closer';
import { createExternalGate } from '@quorate/kit/external-gate';
import { createAccessModule } from '../modules/access/module';
import { loadServedCertificate, type ServedCertificate } from '../modules/certificates/acme/served-certificate';
import { createKeyring, type Keyring } from '../modules/certificates/keyring';
import type { PublicTls } from '../modules/certificates/public-tls';
import { createRevocations } from '../modules/certificates/revocations';
import { createCorruptMembers } from '../modules/cluster/corruption/corrupt-members';
import type { Fence } from '../modules/cluster/corruption/fence';
import { withMemberNames } from '../modules/cluster/membership/member-names';
import type { ClusterFacts } from '../modules/cluster/status/cluster-facts';
import { startDiskMonitor } from '../modules/cluster/status/disk-monitor';
import type { CachedMember } from '../modules/cluster/status/member-cache';
import { createObserver, type Observer } from '../modules/cluster/status/observer';
import { createPendingWorkService } from '../modules/cluster/status/pending-work';
import type { SupervisorState } from '../modules/cluster/supervisor/etcd-supervisor';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { listVirtualUrls } from '../modules/cluster/supervisor/urls';
import { createReplicaSuspension } from '../modules/cluster/suspension/service';
import { createBackupMonitor, createCorruptSnapshotCache } from '../modules/cluster-backups/snapshots/backup-monitor';
import { createSnapshotAccess } from '../modules/cluster-backups/snapshots/context';
import { type BackupMemory, createReplicaBackupPolicy } from '../modules/cluster-backups/snapshots/effective-policy';
import type { RecoveryJournal } from '../modules/cluster-restore/recovery/journal';
import type { Journal } from '../modules/cluster-restore/restore/journal';
import {
  describeRunningRestore,
  getDataSwitchTime,
  mustCompleteRestore,
} from '../modules/cluster-restore/restore/journal-status';
import { withClusterSettings } from '../modules/settings/follower';
import type { SavedSettings } from '../modules/settings/store';
import { createAuditLog } from '../platform/audit/audit-log';
import type { ServiceContext } from '../platform/context';
import { type ReplicaSpace, startDatabaseSpace } from '../platform/database-space';
import { createEventLog } from '../platform/events/event-log';
import { createNewestEvent } from '../platform/events/newest-event';
import { shareEvents } from '../platform/events/share-events';
import { createOperations } from '../platform/operations/service';
import { createResources } from '../platform/resources/resource-store';
import { createRestoreHold } from '../platform/restore-hold';
import { readSpareBytes } from '../platform/spare-space';
import type { Host } from './host';
import { createInstrumentedEtcd, withSnapshotGate } from './instrumented-etcd';
import { createReportedState } from './reported-state';
import type { RunOptions } from './run-options';
import { createStores } from './stores';

/**
 * Creates the context of one run of a replica: the clients, stores and in-memory state that its services share. It is
 * created after the etcd member has been prepared, and does not need etcd to respond yet. Each service picks the fields
 * that it needs (see `platform/context.ts`).
 */
export const createReplicaContext = (options: RunOptions, deps: ReplicaContextDeps) => {
  const { logger } = options;
  const { host } = deps;
  const baseContext = createBaseContext(options, deps, {
    status: () => observer.feed.get(),
    etcdStatus: () => observer.etcdStatus(),
    getUnviewedVersion: () => (observer.isViewed() ? null : observer.changes.get()),
  });
  const { base, instrumented, backupMonitor, reported } = baseContext;
  const { clock, self, stores } = base;
  const { exposition, sampler, writeWindow } = instrumented;
  const monitors = createMonitors(options, deps, baseContext);
  const observer: Observer = createReplicaObserver(options, deps, { ...baseContext, monitors });
  const operations = createOperations({
    ...base,
    changes: observer.changes,
    isLeader: () => observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader),
    logger: base.logger.child({ component: 'operations' }),
  });
  const serviceContext = {
    ...base,
    observer,
    operations,
    ...createUrlGetters(observer, host, base.config),
  } satisfies ServiceContext;
  const access = createAccessModule(serviceContext, {
    accessTokenMs: options.accessTokenMs,
    announceSetup: (notice) => options.onSetupSecret?.({ ...notice, publicUrl: self().publicUrl }),
    awaitsRestore: mustCompleteRestore(deps.journal.current()),
    dataSinceMs: getDataSwitchTime(deps.journal.current()),
    hasher: options.hasher,
  });
  const revokedCertificates = createRevocations({
    ...base,
    store: stores.revocations,
    initial: deps.prepared.revocations,
    logger,
  });
  return {
    ...serviceContext,
    ...monitors,
    backupMonitor,
    revokedCertificates,
    ...reported.accessors,
    access,
    /** The journals of this host's latest recovery and latest restore. */
    recoveryJournal: deps.recoveryJournal,
    journal: deps.journal,
    auditLog: createAuditLog({
      stores: stores.audit,
      clock,
      replica: self().name,
    }),
    exposition,
    fullInMs: sampler.fullInMs,
    jobMetrics: exposition.jobs,
    supervisorState: deps.supervisorState,
    logTail: options.logTail ?? null,
    readMetrics: instrumented.readMetrics,
    maxAgeMs: instrumented.maxAgeMs,
    standbyRoute: instrumented.standbyRoute,
    connectEtcd: () => connectToMember(deps.prepared.client),
    sampler,
    report: deps.runLog.step,
    /** Marks the startup as complete. */
    setServing: baseContext.setServing,
    admitNodes: baseContext.admitNodes,
    /** Aborts `signal`, which stops all loops that poll etcd. */
    stopEtcdRequests: baseContext.stopEtcdRequests,
    streamSnapshot: baseContext.streamSnapshot,
    writeWindow,
  };
};
/** The full context of a running replica. It extends `ServiceContext` with the fields of specific modules. */
export type ReplicaContext = ReturnType<typeof createReplicaContext>;

type ReplicaContextDeps = {
  readonly host: Host;
  readonly prepared: PreparedMember;
  /** The member list that the previous run cached. */
  readonly cachedMembers: readonly CachedMember[];
  readonly backupMemory: BackupMemory | null;
  readonly savedSettings: SavedSettings | null;
  /** The journals of this host's latest restore and latest recovery. */
  readonly journal: Journal;
  readonly recoveryJournal: RecoveryJournal;
  readonly closer: Closer;
  readonly runLog: RunLog;
  readonly isAgentReady: ServiceContext['isAgentReady'];
  readonly restart: ServiceContext['restart'];
  readonly beforeStop: ServiceContext['beforeStop'];
  readonly supervisorState: () => SupervisorState | null;
  readonly fence: () => Fence | null;
  readonly permissionProblems: () => ClusterFacts['permissionProblems'];
  /** Returns whether this cluster resulted from a quorum recovery, and which other clusters have the same origin. */
  readonly lineage: () => Pick<ClusterFacts, 'recovered' | 'competingReplicas' | 'reportedGeneration'>;
  readonly publicTls: Pick<PublicTls, 'certificates' | 'problem'>;
};

type StatusSources = Omit<Parameters<typeof createInstrumentedEtcd>[2], 'backups' | 'liveBytes'>;

/** Creates the part of the context that does not depend on the observer, and that the observer itself needs. */
const createBaseContext = (options: RunOptions, deps: ReplicaContextDeps, sources: StatusSources) => {
  const { config, logger, paths } = options;
  const { host, prepared, closer, runLog } = deps;
  const gate = createExternalGate();
  const { clusterId, generation, generationSinceMs, memberName } = prepared.identity;
  const stopped = new AbortController();
  const { signal } = stopped;
  setMaxListeners(0, signal);
  closer.push('background work', () => stopped.abort());
  const limits = { closer, windowMax: config.workers.window_max, quotaBytes: config.etcd.quota_backend_bytes };
  const instrumented = createInstrumentedEtcd(prepared, limits, {
    ...sources,
    backups: () => backupMonitor.getMetrics(),
    liveBytes: () => space.liveBytes(),
  });
  const { clock } = instrumented;
  const backupMonitor = createBackupMonitor(clock);
  const { etcd, streamSnapshot, isSnapshotRunning } = withSnapshotGate(withMemberNames(instrumented.etcd), {
    member: prepared.client,
    etcdDir: paths.etcdDataDir,
  });
  const space: ReplicaSpace = startSpace(options, sources, { etcd, isSnapshotRunning, signal });
  const stores = createStores(etcd);
  const keyring = createKeyring(prepared);
  closer.push('replica client', () => keyring.client().close());
  const reported = createReportedState(deps.cachedMembers.find((member) => member.name === memberName)?.id ?? '0');
  const served = createLatch<true>();
  const admittingNodes = createLatch<true>();
  const local = {
    ...options,
    ...keyring,
    acmeCertificate: loadServedCertificate(keyring),
    clock,
    closer,
    clusterId,
    etcd,
    events: createEventLog({
      store: stores.events,
      clock,
      logger: logger.child({ component: 'events' }),
      memberName,
      signal,
    }),
    gate,
    generation,
    generationSinceMs,
    isServing: () => runLog.stage() === 'serving',
    isAgentReady: async () => (gate.isKnown() && !gate.isOpen()) || deps.isAgentReady(),
    restart: deps.restart,
    beforeStop: deps.beforeStop,
    self: () => ({
      memberId: reported.state.memberId,
      name: memberName,
      replicaUrl: host.urls.replica,
      publicUrl: host.urls.public,
      quorateVersion: QUORATE_VERSION,
    }),
    signal,
    snapshots: createSnapshotAccess({
      ...options,
      binary: host.binary,
      readSpareBytes: (dir) => readSpareBytes(paths, dir),
    }),
    space,
    stores,
    resources: createResources({ etcd, clock, background: { signal, logger } }),
    restoreHold: createRestoreHold(etcd),
    untilAdmittingNodes: async (waitSignal: AbortSignal): Promise<void> => void (await admittingNodes.wait(waitSignal)),
    untilServing: async (waitSignal: AbortSignal): Promise<void> => void (await served.wait(waitSignal)),
  };
  const base = withClusterSettings(local, deps.savedSettings);
  const setServing = (): void => {
    runLog.setStage('serving');
    admittingNodes.resolve(true);
    served.resolve(true);
  };
  return {
    base,
    instrumented,
    backupMonitor,
    reported,
    streamSnapshot,
    setServing,
    admitNodes: (): void => admittingNodes.resolve(true),
    stopEtcdRequests: () => stopped.abort(),
  };
};

const startSpace = (
  { config, logger }: RunOptions,
  { etcdStatus, status }: StatusSources,
  deps: Pick<Parameters<typeof startDatabaseSpace>[0], 'etcd' | 'isSnapshotRunning' | 'signal'>,
): ReplicaSpace =>
  startDatabaseSpace({
    ...deps,
    clock: systemClock,
    logger: logger.child({ component: 'database-space' }),
    quotaBytes: config.etcd.quota_backend_bytes,
    etcdStatus,
    members: () => status().members,
  });

type BaseContext = ReturnType<typeof createBaseContext>;

/** Creates the caches and monitors that both the observer and the services read. */
const createMonitors = (options: RunOptions, deps: ReplicaContextDeps, { base }: BaseContext) => {
  const { generation, stores } = base;
  const cluster = () => ({ clusterId: base.ca().clusterId, generation });
  const backupPolicy = createReplicaBackupPolicy({
    ...base,
    cluster,
    memory: deps.backupMemory,
    sources: options.configSources ?? {},
  });
  const disks = startDiskMonitor(base, () => backupPolicy.now().dir);
  const corrupt = createCorruptMembers(deps.fence);
  const corruptSnapshots = createCorruptSnapshotCache(stores.backups);
  const pendingWork = createPendingWorkService(base);
  const sharedEvents = shareEvents(stores.events);
  const newestEvent = createNewestEvent(sharedEvents);
  const suspension = createReplicaSuspension(base);
  return { backupPolicy, corruptSnapshots, corrupt, disks, newestEvent, suspension, sharedEvents, pendingWork };
};

/** Creates the observer, which combines etcd's state with this replica's local facts into the cluster status. */
const createReplicaObserver = (
  options: RunOptions,
  deps: ReplicaContextDeps,
  {
    base,
    instrumented,
    backupMonitor,
    reported,
    monitors,
  }: BaseContext & {
    readonly monitors: ReturnType<typeof createMonitors>;
  },
): Observer => {
  const { config, paths } = base;
  const { publicTls } = deps;
  const { clock, etcd, generation, self, stores } = base;
  const { sampler } = instrumented;
  const { corruptSnapshots, corrupt, disks, newestEvent, suspension, pendingWork } = monitors;
  const nodeVersion = releaseNodeVersion(options.programDir);
  return createObserver(
    {
      etcd,
      joins: stores.joins,
      replicas: stores.replicas,
      duties: stores.duties,
      isStandby: instrumented.standbyRoute.isOn,
      client: base.client,
      clock,
      dataDir: paths.dataDir,
      resolveListeners: reported.accessors.addressBook.resolveListeners,
      externalFacts: () => ({
        self: self(),
        ...getKeyFacts(base, publicTls),
        acme: base.acmeCertificate.health(),
        generation,
        ...getLimits(config),
        fullInMs: sampler.fullInMs(),
        isNearUserLimit: base.space.liveBytes() >= WARN_LIVE_RATIO * config.etcd.quota_backend_bytes,
        corrupt: corrupt.records(),
        corruptSnapshots: corruptSnapshots.now(),
        rejoins: pendingWork.rejoins(),
        boundWork: pendingWork.boundWork(),
        jobBacklog: pendingWork.highBacklog(),
        keyShare: pendingWork.highKeyShare(),
        ...deps.lineage(),
        ...describeSupervisor(deps.supervisorState()),
        ...reported.getFacts(),
        published: { ...reported.getPublished(), ...pendingWork.failedJobs() },
        links: sampler.links(),
        lastEventId: newestEvent.id(),
        latestEventAtMs: newestEvent.latestAtMs(),
        backups: backupMonitor.health(),
        suspension: { waiting: pendingWork.all(), ...suspension.status() },
        restore: describeRunningRestore(deps.journal.current()),
        disks: disks.now(),
        permissionProblems: deps.permissionProblems(),
        settings: base.clusterSettings.getProblems(),
        ignoredConfigFile: options.ignoredConfigFile,
        nodeVersion,
      }),
    },
    deps.cachedMembers,
  );
};

const getLimits = ({ membership, etcd }: RunOptions['config']) => ({
  evictAfterMs: membership.evict_after,
  maxLagEntries: membership.promote_max_lag,
  admissionRole: membership.admission_role,
  quotaBytes: etcd.quota_backend_bytes,
});

/** Returns the facts about keys and certificates that the health checks evaluate. */
const getKeyFacts = (
  keyring: Pick<Keyring, 'ca' | 'certificates' | 'clusterKey'> & { readonly acmeCertificate: ServedCertificate },
  publicTls: ReplicaContextDeps['publicTls'],
) => ({
  clusterId: keyring.ca().clusterId,
  caFingerprint: keyring.ca().fingerprint,
  ca: keyring.ca(),
  certificates: [
    ...keyring.certificates().map((certificate) => ({ isRenewed: true, ...certificate })),
    ...publicTls.certificates(),
    ...keyring.acmeCertificate.listUploaded(),
  ],
  tlsFilesProblem: publicTls.problem(),
  hasCaKey: keyring.ca().keyPem !== null,
  hasClusterKey: keyring.clusterKey() !== null,
});

/** Returns getters for the currently known URLs of the cluster's replicas. */
const createUrlGetters = ({ feed, formerUrls }: Observer, host: Host, config: RunOptions['config']) => ({
  /**
   * The origins from which the dashboard may call the API: the replicas' public URLs, the virtual IP's URLs, and URLs
   * that current or removed replicas used before.
   */
  publicUrls: (): readonly string[] => [
    ...feed.get().members.flatMap(({ publicUrl }) => (publicUrl === null ? [] : [publicUrl])),
    ...listVirtualUrls(config),
    ...formerUrls(),
  ],
  replicaUrls: (): readonly string[] => feed.get().replicaUrls,
  otherReplicaUrls: (extra: readonly string[]): readonly string[] =>
    [...new Set([...feed.get().replicaUrls, ...extra])].filter((url) => url !== host.urls.replica),
});

const describeSupervisor = (state: SupervisorState | null): Pick<ClusterFacts, 'etcdRestarting' | 'isRecovering'> => ({
  etcdRestarting:
    state?.phase === 'restarting' ? { restarts: state.restarts, reason: state.reason, remedy: state.remedy } : null,
  isRecovering: state?.phase === 'stopped' && state.reason === 'recovery-in-progress',
});
