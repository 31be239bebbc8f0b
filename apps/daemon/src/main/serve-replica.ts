/**
 * Takes a replica from a spawned etcd process to the serving state, and starts the loops that run while it serves.
 * `runReplica` calls it after the listeners have opened.
 */
import { leadershipRank } from '@quorate/core/cluster/member-actions';
import { toAppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { parsePeerUrl } from '@quorate/host/addresses';
import { systemClock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { ensureLeaves } from '@quorate/pki/leaf-files';
import { leafHosts } from '@quorate/pki/leaf-hosts';
import { recordRenewalEvent } from '../modules/certificates/certificates';
import { watchRevocations } from '../modules/certificates/revocations-store';
import { startAddressesService } from '../modules/cluster/addresses/service';
import { disconnectFormerMembers } from '../modules/cluster/membership/disconnect-removed-members';
import { publishCertificateSerials, writeLocalReplicaRecord } from '../modules/cluster/membership/local-replica-record';
import { watchDepartures } from '../modules/cluster/membership/service';
import type { EtcdSupervisor } from '../modules/cluster/supervisor/etcd-supervisor';
import { watchStalledConnections } from '../modules/cluster/supervisor/stalled-connections';
import { transferLeadershipBeforeStop } from '../modules/cluster/supervisor/transfer-leadership';
import { listVirtualUrls } from '../modules/cluster/supervisor/urls';
import { stopEtcdForDataSwitch } from '../modules/cluster-restore/restore/service';
import { SAMPLE_INTERVAL_MS } from '../modules/monitoring/metrics/sampler';
import { removeRetiredFiles, startRewrite } from '../platform/store/rewrite-old-data';
import { awaitJoinOutcome, completeStartup } from './complete-startup';
import { recordDataVolume } from './data-volume';
import { watchEtcdVersions } from './installed-etcd';
import { createReplicaApi, type Modules, openModules, startModules } from './modules';
import { startReplicaBanner } from './replica-banner';
import type { ReplicaContext } from './replica-context';
import { requireRestartable } from './restart-check';
import type { ServeDeps } from './serve-deps';

const EVENT_WATCH_RETRY_MS = 1_000;
/** The minimum interval between cluster status updates that are triggered by new events. */
const STATUS_UPDATE_INTERVAL_MS = 100;
/**
 * The check is cheap, because it reads only three files. A voter that received the CA key late renews soon afterwards.
 */
const RENEWAL_INTERVAL_MS = 3_600_000;
const REVOCATION_CHECK_INTERVAL_MS = 5_000;
/**
 * Most learners are promoted within this time. On a learner, the modules' loops would fail and back off, so the modules
 * start before the promotion only if it takes longer.
 */
const PROMOTION_WAIT_MS = 3_000;

/**
 * Serves until the signal aborts, and then arranges for leadership to be transferred.
 *
 * @throws AppError if the startup fails or etcd fails permanently.
 */
export const serveReplica = async (deps: ServeDeps): Promise<void> => {
  const { signal, context, supervisor, handlers, host } = deps;
  const { access, config, logger, signal: backgroundSignal } = context;
  const loops: { observer: Loop | null; membership: Loop | null } = { observer: null, membership: null };
  const wakeObserver = () => loops.observer?.wake();
  const wakeMembership = () => loops.membership?.wake();
  const modules = openModules(context, { ...deps, isStopping: () => signal.aborted, wakeObserver, wakeMembership });
  const { restore, recovery } = modules.clusterRestore;
  const ensureModulesStarted = (): void => {
    handlers.services ??= startModules(context, modules, { ...deps, isStopping: () => signal.aborted });
    deps.onServices?.(handlers.services);
  };
  // After a restore, `completeStartup` starts the access service. The admin socket must work before that.
  if (!access.isAwaitingRestore()) access.start(backgroundSignal);
  const canStartModules = () => access.authenticate.isKnown() || access.getBlockReason() !== null;
  const startedAtMs = systemClock.monotonic();
  const observe = async (callSignal: AbortSignal): Promise<void> => {
    await context.observer.poll(callSignal);
    const expectsPromotion =
      deps.runLog.stage() === 'joining' && systemClock.monotonic() - startedAtMs < PROMOTION_WAIT_MS;
    if (canStartModules() && !expectsPromotion) ensureModulesStarted();
  };
  runLoop({
    name: 'metrics',
    everyMs: SAMPLE_INTERVAL_MS,
    signal: backgroundSignal,
    logger,
    run: context.sampler.measure,
  });
  loops.observer = runLoop({
    name: 'observer',
    everyMs: context.observer.nextPollDelayMs,
    signal: backgroundSignal,
    logger,
    run: observe,
  });
  // Renew certificates before waiting for etcd, which cannot reach its peers with certificates that are not currently
  // valid.
  startCertificateLoop(deps);
  startReplicaBanner(deps);
  const addresses = startAddressesService({
    ...context,
    addressTracker: host.addressTracker,
    restartLocalEtcd: deps.restartLocalEtcd,
    renewCertificates: () => renewCertificates(deps),
    writeReplicaRecord: (callSignal) => writeLocalReplicaRecord(context, host.etcdVersion, callSignal),
    onChange: wakeObserver,
    reportHealth: context.setAddress,
  });
  watchStalledConnections({
    ...context,
    flags: deps.prepared.flags,
    getEtcdPid: () => supervisor.process()?.pid,
    restartEtcd: () => deps.restartLocalEtcd('connections-stalled'),
  });
  handlers.addresses = addresses;
  handlers.replica = createReplicaApi(context, modules, addresses);
  handlers.restore = restore;
  handlers.recovery = recovery;
  // Until users, sessions and tokens are loaded, every request would be rejected as unauthenticated. The API reports
  // that the replica is starting instead.
  if (canStartModules()) ensureModulesStarted();
  const stopped = waitUntilStopped(supervisor, signal);
  try {
    const startup = completeStartup(deps);
    await Promise.race([
      startup,
      stopped.catch((error: unknown) => awaitJoinOutcome(deps, { startup, error: toAppError(error) })),
    ]).catch(async (error: unknown) => {
      throw await restore.handleStartupError(toAppError(error), signal);
    });
    if (signal.aborted) return;
    // Without this, the first client could see a cluster without users.
    await access.catchUp(signal);
    ensureModulesStarted();
    const { promote_interval: everyMs } = config.membership;
    loops.membership = runLoop({
      name: 'membership',
      everyMs,
      pause: { until: context.observer.changes },
      signal: backgroundSignal,
      logger,
      run: modules.cluster.membership.reconcile,
    });
    await beginServing(deps, modules);
    void watchDepartures(context, wakeMembership);
    await stopped;
  } finally {
    // This step is registered last, so it runs first at shutdown. The leader transfers leadership while everything
    // still works, unless all replicas are stopping together.
    if (signal.aborted && restore.isSwitching())
      context.closer.push('archive data before restore', () =>
        stopEtcdForDataSwitch(context, () => supervisor.stop('replica-stopping', { graceMs: 0 })),
      );
    else if (signal.aborted && !recovery.isSwitching())
      context.closer.push('leadership transfer', () =>
        transferLeadershipBeforeStop({ etcd: context.etcd, logger }, listSuccessors(context)),
      );
  }
};

/** Starts the background work of a serving replica, and reports that the replica is ready. */
const beginServing = async (deps: ServeDeps, { certificates, cluster, monitoring }: Modules): Promise<void> => {
  const { active, corruption, duties } = cluster;
  const { context, runLog } = deps;
  const { logger, signal } = context;
  const createStatusUpdater = (callSignal: AbortSignal) =>
    coalesce(context.observer.rebuildStatus, { everyMs: STATUS_UPDATE_INTERVAL_MS, signal: callSignal });
  runLoop({
    name: 'newest-event',
    everyMs: EVENT_WATCH_RETRY_MS,
    signal,
    logger,
    run: (callSignal) => context.newestEvent.follow(createStatusUpdater(callSignal), callSignal),
  });
  watchEtcdVersions(context, deps.host);
  void removeRetiredFiles(context.paths.dataDir);
  void startRewrite(context);
  corruption.watch(deps.fenceReplica);
  startRevocationLoops(deps);
  duties.startLeadershipLoop();
  active.start(() => renewCertificates(deps));
  monitoring.alerts.watch();
  certificates.follow(() => renewCertificates(deps));
  context.setServing();
  runLog.step('ready');
  await recordDataVolume(context).catch(
    warnAndContinue(
      context.logger,
      'failed to record the data volume, so the next start cannot check that it is mounted',
    ),
  );
  const { name, memberId, publicUrl } = context.self();
  // An administrator needs the URL and the CA fingerprint to adopt this host into another cluster.
  logger.info({ name, memberId, publicUrl, caFingerprint: context.ca().fingerprint }, 'ready');
  context.events.record({ type: 'replica.started', subject: name, detail: `Quorate version ${QUORATE_VERSION}` });
  void reportLeadership(context);
};

/**
 * Records an event whenever this replica is elected. Only the new leader reports an election, so each one is reported
 * once. Runs until the context's signal aborts.
 */
const reportLeadership = async (context: ReplicaContext): Promise<void> => {
  const atStart = context.observer.feed.get();
  // Raft elects at most one leader per term, so the term identifies the election.
  let reportedTerm = atStart.leaderId === null ? 0n : BigInt(atStart.raftTerm);
  for await (const { leaderId, raftTerm } of context.observer.feed.watch(context.signal)) {
    const { memberId, name } = context.self();
    if (leaderId !== memberId || BigInt(raftTerm) <= reportedTerm) continue;
    reportedTerm = BigInt(raftTerm);
    context.events.record({ type: 'leader.changed', subject: name, detail: `Elected in Raft term ${raftTerm}` });
  }
};

/** Resolves when the signal aborts. Rejects if etcd fails permanently. */
const waitUntilStopped = async (supervisor: EtcdSupervisor, signal: AbortSignal): Promise<void> => {
  for await (const state of supervisor.state.watch(signal)) if (state.phase === 'failed') throw state.error;
};

/** Renews certificates periodically, and whenever the system clock jumps. */
const startCertificateLoop = (deps: ServeDeps): void => {
  const { context } = deps;
  const { config, logger, signal } = context;
  const certificates = runLoop({
    name: 'certificates',
    everyMs: Math.min(RENEWAL_INTERVAL_MS, config.cluster_ca.rotate_every / 4),
    signal,
    logger,
    run: () => renewCertificates(deps),
  });
  context.clock.onHostClockJump((offsetMs) => {
    logger.warn({ offsetMs }, 'the system clock was changed');
    certificates.wake();
  });
};

/**
 * Renews leaf certificates that have less than a third of their lifetime left. etcd and the listeners load the new
 * certificates without a restart.
 */
const renewCertificates = async ({ prepared, context, host, servers }: ServeDeps): Promise<void> => {
  const { identity, pkiDir } = prepared;
  // Other members connect to the peer URL in the member list, and verify the certificate against that URL.
  const listedPeerUrls = context.observer.members().find(({ id }) => id === context.self().memberId)?.peerUrls ?? [];
  const hosts = leafHosts([
    host.urls.peer,
    host.urls.replica,
    host.urls.public,
    ...listVirtualUrls(context.config),
    ...listedPeerUrls,
  ]);
  const { issued } = await ensureLeaves({
    dir: pkiDir,
    ca: context.ca(),
    clusterId: identity.clusterId,
    generation: identity.generation,
    memberName: identity.memberName,
    hosts,
    rotateEveryMs: context.config.cluster_ca.rotate_every,
    now: context.clock.now,
  });
  if (issued.length > 0) {
    await context.reloadPki(context.ca());
    for (const server of servers) server.reloadTls();
    context.logger.info({ issued }, 'certificates renewed');
    if (context.isServing()) await recordRenewalEvent(context);
  }
  if (context.isServing()) await publishCertificateSerials(context, context.signal);
};

/** Watches for revoked certificates, periodically repairs the revocation list file, and disconnects removed members. */
const startRevocationLoops = ({ context, supervisor, prepared, restartLocalEtcd }: ServeDeps): void => {
  const { etcd, logger, signal } = context;
  const wake = watchRevocations(etcd, signal);
  runLoop({
    name: 'revoked certificates',
    everyMs: REVOCATION_CHECK_INTERVAL_MS,
    pause: { until: context.observer.changes },
    wake,
    signal,
    logger,
    run: context.revokedCertificates.follow,
  });
  runLoop({
    name: 'certificate revocation list',
    everyMs: REVOCATION_CHECK_INTERVAL_MS,
    signal,
    logger,
    run: context.revokedCertificates.repairFile,
  });
  void disconnectFormerMembers({
    ...context,
    peerListener: parsePeerUrl(prepared.flags.listenPeerUrl),
    revocations: context.revokedCertificates.revocations(signal),
    restartEtcd: async (reason) => {
      await requireRestartable(context.paths, systemClock.now());
      await transferLeadershipBeforeStop({ etcd, logger }, listSuccessors(context));
      const previousPid = supervisor.process()?.pid;
      restartLocalEtcd(reason);
      for await (const state of supervisor.state.watch(signal))
        if (state.phase === 'running' && state.pid !== previousPid) return;
    },
  });
};

/** Lists the voters to which this replica could transfer leadership. */
const listSuccessors = (context: ReplicaContext) =>
  context.observer.feed
    .get()
    .members.filter((member) => member.role === 'voter' && !member.isSelf && member.phase === 'ready')
    .map((member) => ({
      id: member.id,
      name: member.name,
      appliedIndex: BigInt(member.raftAppliedIndex ?? '0'),
      leadershipRank: leadershipRank(member),
    }));
