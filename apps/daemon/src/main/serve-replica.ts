/** From a spawned etcd to a serving replica, and what runs while it serves. */
import { METRICS_STEPS } from '@quorate/core/api/metrics';
import { reluctanceOf } from '@quorate/core/cluster/member-actions';
import { JOINED_STEPS, WAITING_FOR_ETCD_STEP } from '@quorate/core/cluster/startup-steps';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { parsePeerUrl } from '@quorate/host/addresses';
import { removeFile } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { saveCaKey } from '@quorate/pki/ca-files';
import { ensureLeaves } from '@quorate/pki/leaf-files';
import { leafHosts } from '@quorate/pki/leaf-hosts';
import type { TcpServer } from '../api/http/tcp-server';
import { recoveredSince, tellOfRecovery } from '../modules/backup/recovery/service';
import { endRestore, isRestoredInPlace, leavePresentData, settleRestoredData } from '../modules/backup/restore/service';
import { openAddresses } from '../modules/cluster/addresses/service';
import { tellOfIssuer } from '../modules/cluster/certificates/certificates';
import { watchEndedCertificates } from '../modules/cluster/certificates/ended-certificates-store';
import type { Fence } from '../modules/cluster/corruption/fence';
import { type FailedJoin, isLocalFailure } from '../modules/cluster/join/failed-join';
import { type FollowDeps, fetchCaKey, fetchClusterKey, followJoin } from '../modules/cluster/join/follow';
import { readJoinerState, removeJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { cutFormerMembers } from '../modules/cluster/membership/former-members';
import { tellCertificates, writeOwnRow } from '../modules/cluster/membership/own-row';
import { watchDepartures } from '../modules/cluster/membership/service';
import type { EtcdKeeper } from '../modules/cluster/supervisor/etcd-keeper';
import { handOverLeadership } from '../modules/cluster/supervisor/hand-over';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { settleOutward } from '../modules/cluster/suspension/service';
import { settleUndoneRecovery } from '../modules/compute/recovery/undone';
import { rememberVolume } from './data-volume';
import type { Edges } from './edges';
import type { Host } from './host';
import { watchEtcdVersions } from './installed-etcd';
import { requireComeback } from './may-restart';
import { createReplicaApi, type Modules, openModules, startModules } from './modules';
import { createPatience } from './patience';
import { pushJoined } from './pushed-run';
import type { ReplicaContext } from './replica-context';
import { keepReceivedKey, settleCa, startClusterKey } from './settle-keys';

export type Serving = {
  readonly runLog: RunLog;
  /** Aborts when this run is to end. */
  readonly signal: AbortSignal;
  readonly host: Host;
  readonly prepared: PreparedMember;
  readonly context: ReplicaContext;
  readonly keeper: EtcdKeeper;
  /** Stops etcd, which is not started again on these data. */
  readonly fenceOff: (fence: Fence) => Promise<void>;
  readonly edges: Edges;
  readonly failedJoin: FailedJoin;
  readonly servers: readonly TcpServer[];
  /** The join that is under way was admitted in an earlier run. */
  readonly resumesJoin: boolean;
  readonly renewEtcd: Parameters<typeof openAddresses>[0]['renewEtcd'];
};

const LOOK_EVERY_MS = 1_000;
/** How often events alone may make the picture of the cluster anew. */
const REDRAW_EVERY_MS = 100;
const MEASURE_EVERY_MS = METRICS_STEPS.fine.stepSeconds * 1_000;
/** Cheap: it reads three files. A voter that got its CA key late renews soon after. */
const RENEW_EVERY_MS = 3_600_000;
const LOOK_AT_ENDED_MS = 5_000;
/** Longer than one call to a replica that does not answer, and the next one to another. */
const LAST_WORD_MS = 8_000;
/** Most learners are voters by then. The rooms of one would fail at every turn, and pause before the next: they start only where it takes longer. */
const VOTES_WITHIN_MS = 3_000;
const KEPT_LOOK_MS = 50;

/** Serves until the signal aborts (then hands leadership over) or etcd can never run again (AppError). */
export const serveReplica = async (serving: Serving): Promise<void> => {
  const { signal, context, keeper, edges, host } = serving;
  const { accessRoom, config, logger, signal: life } = context;
  const loops: { observer: Loop | null; membership: Loop | null } = { observer: null, membership: null };
  const wakeObserver = () => loops.observer?.wake();
  const wakeMembership = () => loops.membership?.wake();
  const modules = openModules(context, { ...serving, isStopping: () => signal.aborted, wakeObserver, wakeMembership });
  const { restore, recovery } = modules.backup;
  const start = (): void => {
    edges.services ??= startModules(context, modules, { host, edges, isStopping: () => signal.aborted });
  };
  accessRoom.start(life);
  const sinceMs = systemClock.monotonic();
  const look = async (at: AbortSignal): Promise<void> => {
    await context.observer.look(at);
    const votesSoon = serving.runLog.stage() === 'joining' && systemClock.monotonic() - sinceMs < VOTES_WITHIN_MS;
    if (accessRoom.authenticate.isKnown() && !votesSoon) start();
  };
  runLoop({ name: 'metrics', everyMs: MEASURE_EVERY_MS, signal: life, logger, run: context.recorder.measure });
  loops.observer = runLoop({ name: 'observer', everyMs: context.observer.restMs, signal: life, logger, run: look });
  // Before etcd is waited for: with certificates of another time it finds nobody.
  const certificates = runLoop({
    name: 'certificates',
    everyMs: Math.min(RENEW_EVERY_MS, config.cluster_ca.rotate_every / 4),
    signal: life,
    logger,
    run: () => renewLeaves(serving),
  });
  context.clock.whenSet((byMs) => {
    logger.warn({ offsetMs: byMs }, 'the system clock was changed');
    certificates.wake();
  });
  const addresses = openAddresses({
    ...context,
    place: host.place,
    renewEtcd: serving.renewEtcd,
    renewLeaves: () => renewLeaves(serving),
    writeRow: (at) => writeOwnRow(context, host.etcdVersion, at),
    onChange: wakeObserver,
    tell: context.setAddress,
  });
  edges.addresses = addresses;
  edges.replica = createReplicaApi(context, modules, addresses);
  edges.restore = restore;
  edges.recovery = recovery;
  // Without users, sessions and tokens at hand every call would be refused as unauthenticated: until then it is told that we are starting.
  if (accessRoom.authenticate.isKnown()) start();
  const over = untilOver(keeper, signal);
  try {
    const up = bringUp(serving);
    await Promise.race([
      up,
      over.catch((error: unknown) => hearLastWord(serving, { up, error: toAppError(error) })),
    ]).catch(async (error: unknown) => {
      throw await restore.verdictOn(toAppError(error), signal);
    });
    if (signal.aborted) return;
    // Else the first to ask would hear of a cluster without users.
    await accessRoom.catchUp(signal);
    start();
    const { promote_interval: everyMs } = config.membership;
    loops.membership = runLoop({
      name: 'membership',
      everyMs,
      calm: context.observer.calm,
      signal: life,
      logger,
      run: modules.cluster.membership.turn,
    });
    await beginServing(serving, modules.cluster);
    void watchDepartures(context, wakeMembership);
    await over;
  } finally {
    // First of all on the way down: the leader gives leadership away while everything still works, unless all replicas end together.
    if (signal.aborted && restore.isSwitching())
      context.closer.push('archive data before restore', () =>
        leavePresentData(context, () => keeper.stop('replica-stopping', { graceMs: 0 })),
      );
    else if (signal.aborted && !recovery.isSwitching())
      context.closer.push('leadership transfer', () =>
        handOverLeadership({ etcd: context.etcd, logger }, successors(context)),
      );
  }
};

/** What a replica does from the moment that it serves, and that it does. */
const beginServing = async (
  serving: Serving,
  { active, alerts, certs, corruption, duties }: Modules['cluster'],
): Promise<void> => {
  const { context, runLog } = serving;
  const { logger, signal } = context;
  const redraw = (at: AbortSignal) => coalesce(context.observer.redraw, { everyMs: REDRAW_EVERY_MS, signal: at });
  runLoop({
    name: 'newest-event',
    everyMs: LOOK_EVERY_MS,
    signal,
    logger,
    run: (at) => context.newestEvent.follow(redraw(at), at),
  });
  watchEtcdVersions(context, serving.host);
  corruption.watch(serving.fenceOff);
  followEnded(serving);
  duties.steer();
  active.start(() => renewLeaves(serving));
  alerts.watch();
  certs.follow(() => renewLeaves(serving));
  context.setServing();
  runLog.step('ready');
  await rememberVolume(context);
  const { name, memberId, publicUrl } = context.self();
  // Whoever pulls this host into another cluster needs URL and pin.
  logger.info({ name, memberId, publicUrl, caFingerprint: context.ca().fingerprint }, 'ready');
  context.events.record({ type: 'replica.started', subject: name, detail: `Quorate version ${QUORATE_VERSION}` });
  void reportLeadership(context);
};

/** The new leader itself tells that it leads: every change is told once, by somebody who knows. Ends with the context. */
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

/**
 * The etcd of a learner that the cluster removed ends for good, often before this host has heard why. The word of the cluster goes first,
 * because only then the old data return; without it the error of etcd stands, and the next start asks again.
 */
const hearLastWord = async (serving: Serving, ending: { up: Promise<void>; error: AppError }): Promise<never> => {
  const isJoining = !isLocalFailure(ending.error) && (await readJoinerState(serving.context.paths.dataDir)) !== null;
  if (isJoining) await Promise.race([ending.up, systemClock.sleep(LAST_WORD_MS, serving.signal)]);
  throw ending.error;
};

/** Rejects when etcd can never run again; resolves when this replica is stopped. */
const untilOver = async (keeper: EtcdKeeper, signal: AbortSignal): Promise<void> => {
  for await (const state of keeper.state.watch(signal)) if (state.phase === 'failed') throw state.error;
};

/** Waits until this replica may serve: as a voter, with the right CA. A joiner follows its join here. */
const bringUp = async (serving: Serving): Promise<void> => {
  const { runLog, signal, prepared, context, keeper } = serving;
  const { asked, generation, logger, paths } = context;
  const pending = await readJoinerState(paths.dataDir);
  if (pending !== null && prepared.identity.joinId === pending.joinId) await finishJoin(serving, pending.joinId);
  runLog.step(WAITING_FOR_ETCD_STEP);
  await keeper.ready(signal);
  const { until, untilOrLater } = createPatience({ signal, background: context.signal, logger, report: runLog.step });
  const status = await until('read the etcd status', () => context.etcd.status({ signal }));
  context.setMemberId(status.memberId.toString(16));
  await writeIdentity(paths.dataDir, {
    ...prepared.identity,
    hasServed: true,
    servedBy: status.version,
    quorateVersion: QUORATE_VERSION,
  });
  if (status.isLearner) await standBy(context, signal);
  if (context.ca().keyPem === null) await until('download the CA key', () => takeCaKey(serving));
  const isNewCluster = await untilOrLater('register the cluster CA', () => settleCa(context, signal));
  if (isNewCluster === true)
    context.events.record({
      type: 'cluster.created',
      subject: context.ca().clusterId,
      detail: `Created by replica ${context.self().name}`,
    });
  await startClusterKey(context, (keyId, at) => fetchClusterKey(followDeps(serving, []), keyId, at), signal);
  const isRecovered = recoveredSince(asked, generation) !== null;
  await untilOrLater('check whether the cluster is a clone', async () =>
    settleOutward(context, { isRecovered, isRestoredInPlace: await isRestoredInPlace(context, signal) }, signal),
  );
  await untilOrLater('clean up the restored data', () => settleRestoredData(context, signal));
  await untilOrLater('create the setup secret', () => context.accessRoom.ensureSetup(signal));
  await untilOrLater('register this replica', () => writeOwnRow(context, status.version, signal));
  await context.observer.look(signal);
  await untilOrLater('finish a pending restore', () => endRestore(context));
  await untilOrLater('finish a pending recovery', async () => {
    await settleUndoneRecovery(context, signal);
    await tellOfRecovery(context, (entry) => context.auditLog.append(entry, undefined, { signal: context.signal }));
  });
};

/** A learner that has no join to follow is a standby: from now on it goes through the leader. Throws PARTIAL_JOIN for any other. */
const standBy = async (
  { client, etcd, longWay, observer, self, stores }: ReplicaContext,
  signal: AbortSignal,
): Promise<void> => {
  const isKept = async () =>
    (await stores.duties.known(signal)).duties.standbys?.some(({ memberId }) => memberId === self().memberId) ?? false;
  // It has heard of the end of its join from another replica, perhaps before its own member has.
  for (
    const untilMs = systemClock.monotonic() + LAST_WORD_MS;
    !(await isKept());
    await systemClock.sleep(KEPT_LOOK_MS, signal)
  ) {
    if (!(await etcd.status({ signal })).isLearner) return;
    if (systemClock.monotonic() > untilMs)
      throw new AppError('PARTIAL_JOIN', {
        message: 'this replica is a learner, but its join record is missing',
        hint: 'Run "quorated join …" again.',
      });
  }
  longWay.begin(async (leaderId) => {
    const known = observer.members().find(({ id }) => id === leaderId)?.replicaUrl;
    // The leader may have joined, or moved, while this standby was away.
    const written = (await stores.replicas.list({ serializable: true })).find(
      ({ memberId }) => memberId === leaderId,
    )?.replicaUrl;
    const [first = '', second] = new Set([known ?? [], written ?? []].flat());
    return client()
      .tunnel(first)
      .catch((error: unknown) => (second === undefined ? Promise.reject(error) : client().tunnel(second)));
  });
};

/** Follows a join from a spawned etcd to a voter that holds CA key and cluster key; takes everything back when the cluster undid it. */
const finishJoin = async (serving: Serving, joinId: string): Promise<void> => {
  const { context, runLog, signal } = serving;
  const { config, failpoint, logger, paths } = context;
  const { dataDir } = paths;
  const deps = followDeps(serving, (await readJoinerState(dataDir))?.answer?.replicaUrls ?? []);
  runLog.setStage('joining');
  runLog.step('etcd started as a learner');
  logger.info('joined as learner');
  const state = await readJoinerState(dataDir);
  if (state && state.phase !== 'started') await writeJoinerState(dataDir, { ...state, phase: 'started' });
  try {
    runLog.step((await followJoin(deps, joinId, signal)) === 'voter' ? JOINED_STEPS.voter : JOINED_STEPS.standby);
  } catch (error) {
    if (isAppError(error, 'JOIN_ROLLED_BACK'))
      await serving.failedJoin.takeBack({ error, isFromEarlierRun: serving.resumesJoin });
    throw error;
  }
  failpoint('joiner:promoted');
  await takeCaKey(serving);
  failpoint('joiner:ca-key');
  const tokenFile = config.cluster_join?.token_path;
  if (tokenFile !== undefined) await removeFile(tokenFile);
  await removeJoinerState(dataDir);
  await pushJoined(context);
};

const followDeps = ({ context, keeper, runLog }: Serving, urls: readonly string[]): FollowDeps => ({
  client: context.client,
  urls: () => context.otherReplicaUrls(urls),
  etcd: context.etcd,
  process: keeper.process,
  clock: systemClock,
  failpoint: context.failpoint,
  report: runLog.step,
});

/** CA key and cluster key reach a replica only when it is a voter, over mutual TLS. */
const takeCaKey = async (serving: Serving): Promise<void> => {
  const { signal, context, runLog } = serving;
  const { caCertFile: certFile, caKeyFile: keyFile, clusterKeyFile } = context.paths;
  const { keyPem, clusterKey } = await fetchCaKey(followDeps(serving, []), signal);
  await context.reloadPki(await saveCaKey({ certFile, keyFile }, keyPem));
  runLog.step('CA key received');
  if (clusterKey !== null && (await keepReceivedKey(clusterKeyFile, clusterKey))) runLog.step('cluster key received');
};

/** Renews leaves with less than a third of their life left; etcd and the listeners take them up without a restart. */
const renewLeaves = async ({ prepared, context, host, servers }: Serving): Promise<void> => {
  const { identity, pkiDir } = prepared;
  // Others look for this replica at the peer URL that the member list has, and compare that.
  const listed = context.observer.members().find(({ id }) => id === context.self().memberId)?.peerUrls ?? [];
  const hosts = leafHosts([host.urls.peer, host.urls.replica, host.urls.public, ...host.urls.virtual, ...listed]);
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
    if (context.isServing()) await tellOfIssuer(context);
  }
  if (context.isServing()) await tellCertificates(context, context.signal);
};

/** What ended is known here within moments, and its file looked at now and then; who left holds no connection. */
const followEnded = ({ context, keeper, prepared, renewEtcd }: Serving): void => {
  const { etcd, logger, signal } = context;
  const wake = watchEndedCertificates(etcd, signal);
  runLoop({
    name: 'revoked certificates',
    everyMs: LOOK_AT_ENDED_MS,
    calm: context.observer.calm,
    wake,
    signal,
    logger,
    run: context.ended.follow,
  });
  runLoop({ name: 'certificate revocation list', everyMs: LOOK_AT_ENDED_MS, signal, logger, run: context.ended.mend });
  void cutFormerMembers({
    ...context,
    peerListener: parsePeerUrl(prepared.flags.listenPeerUrl),
    revocations: context.ended.revocations(signal),
    restartEtcd: async (why) => {
      await requireComeback(context.paths, systemClock.now());
      await handOverLeadership({ etcd, logger }, successors(context));
      const before = keeper.process()?.pid;
      renewEtcd(why);
      for await (const state of keeper.state.watch(signal))
        if (state.phase === 'running' && state.pid !== before) return;
    },
  });
};

const successors = (context: ReplicaContext) =>
  context.observer.feed
    .get()
    .members.filter((member) => member.role === 'voter' && !member.isSelf && member.phase === 'ready')
    .map((member) => ({
      id: member.id,
      name: member.name,
      appliedIndex: BigInt(member.raftAppliedIndex ?? '0'),
      reluctance: reluctanceOf(member),
    }));
