/**
 * One run of a replica, from its lock to its last closed listener. The only place that wires the rooms together.
 *
 * Start registers its undo before the next step; stop is the reverse, network edge first. Order matters: the admin socket first (a start
 * that hangs can be watched), the listeners before etcd is waited for (a replica without quorum still tells why), etcd before everything that writes.
 */

import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { endings } from '@quorate/core/endings/endings';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdFlags } from '@quorate/etcd/api';
import { reapOrphan } from '@quorate/etcd/orphan';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { type Closer, createCloser } from '@quorate/kit/closer';
import { openDataDir } from '@quorate/kit/data-dir';
import { acquireLock } from '@quorate/kit/file-lock';
import { lazy } from '@quorate/kit/lazy';
import { type AskedJournal, openAskedJournal } from '../modules/backup/recovery/asked';
import type { Others } from '../modules/backup/recovery/fence';
import { type Generations, openGenerations } from '../modules/backup/recovery/generations';
import { refuseUnfinishedRecovery } from '../modules/backup/recovery/recovery-state';
import { recoveredSince } from '../modules/backup/recovery/service';
import type { Journal } from '../modules/backup/restore/journal';
import { beginWithRestore } from '../modules/backup/restore/service';
import { isChangingPlaces, restoreUnderWay } from '../modules/backup/restore/under-way';
import { readBackupMemory } from '../modules/backup/snapshots/policy-here';
import { openPublicTls } from '../modules/cluster/certificates/public-tls';
import { describeFence, type Fence, readFence, removeFence } from '../modules/cluster/corruption/fence';
import { type CachedMember, readMemberCache, writeMemberCache } from '../modules/cluster/health/member-cache';
import { createFailedJoin, type FailedJoin } from '../modules/cluster/join/failed-join';
import { type JoinedIdentity, readPendingJoin, runJoin } from '../modules/cluster/join/join-host';
import { readJoinerState } from '../modules/cluster/join/joiner-state';
import { holdsWal, observeBoot } from '../modules/cluster/supervisor/boot-facts';
import { planBoot } from '../modules/cluster/supervisor/boot-plan';
import type { EtcdKeeper } from '../modules/cluster/supervisor/etcd-keeper';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { openOlderData } from '../modules/cluster/supervisor/older-data';
import { type PreparedMember, prepareMember } from '../modules/cluster/supervisor/prepare-member';
import { createRunLog, type RunLog } from '../modules/cluster/supervisor/run-log';
import { heedTwin } from '../modules/cluster/suspension/service';
import { takeBackTrial } from '../modules/cluster/upgrade/etcd-choice';
import type { Here } from '../platform/context';
import { isAsClosed, noteClosed } from './data-mark';
import { refuseAwayVolume } from './data-volume';
import { arePortsFree, type Edges, openAdminSocket, openListeners } from './edges';
import { type Host, resolveHost, toInstallPaths, toJoinHost, toJoinRequest } from './host';
import { localPort } from './local-port';
import type { openOwnNode } from './own-node';
import { untilReachable } from './own-place';
import { withPush } from './pushed-run';
import { settleRecovery } from './recover-host';
import { createReplicaContext } from './replica-context';
import { requireSupportedData } from './require-supported-data';
import { restoreAtBoot, setGeneration } from './restore-fresh';
import type { RunOptions } from './run-options';
import { serveReplica } from './serve-replica';
import { startKeeper } from './start-keeper';
import { watchFilePermissions } from './watch-permissions';

const HASTY_MS = 20;
/** Spawning etcd takes less; what holds it up for longer does not keep the listeners closed. */
const SPAWN_MS = 200;
/** What takes long is read while etcd reads its own; after so long also where something holds etcd back. */
const ETCD_FIRST_MS = 2_000;
/** For what is done before a stop that was asked for begins. */
const FIRST_MS = 500;

/** `renew`: the process is to go on as the program that lies on the disk now. */
export type RunEnd = 'stopped' | 'restart' | 'renew';

/** Runs the replica until it is stopped, asked to restart, or cannot go on (AppError). */
export const runReplica = async (options: RunOptions): Promise<RunEnd> => {
  const closer = createCloser();
  const ending = new AbortController();
  // Everything that waits listens on this one signal: more than Node's default of ten listeners is no leak.
  setMaxListeners(0, ending.signal);
  const runLog = createRunLog(options.logger, options.onStep);
  let end: RunEnd = 'stopped';
  const onStop = () => ending.abort(new AppError('STOPPING', { message: 'this replica is shutting down' }));
  const first: (() => Promise<void>)[] = [];
  const onAsked = (): void => {
    if (first.length > 0)
      void Promise.race([
        Promise.allSettled(first.map((step) => step())),
        systemClock.sleep(FIRST_MS, ending.signal),
      ]).then(onStop, onStop);
    else onStop();
  };
  options.stop.addEventListener('abort', onAsked, { once: true });
  if (options.stop.aborted) onStop();
  const restart: Here['restart'] = (why, afterMs) => {
    const begin = () => {
      end = why === 'version-changed' ? 'renew' : 'restart';
      options.logger.info({ exitReason: why, trigger: endings[why].when }, 'restarting the replica');
      onStop();
    };
    // At once means before the caller goes on: what it throws then is no failure.
    if (afterMs === undefined) begin();
    else void systemClock.sleep(afterMs, ending.signal).then(begin, () => undefined);
  };
  try {
    await startAndServe(options, {
      closer,
      runLog,
      signal: ending.signal,
      restart,
      beforeStop: (step) => void first.push(step),
    });
    return end;
  } catch (error) {
    if (ending.signal.aborted) return end;
    const failure = toAppError(error);
    if (await takeBackTrial(options.paths.dataDir, failure)) {
      options.logger.warn({ chain: errorChain(failure) }, 'the new etcd version failed to start; rolling back');
      restart('upgrade-rolled-back');
      return end;
    }
    runLog.fail(failure);
    // What still waits for this run must not keep the process alive.
    ending.abort(failure);
    throw failure;
  } finally {
    options.stop.removeEventListener('abort', onAsked);
    // Also after a failure: what still asks other replicas in the background ends with this run.
    if (!ending.signal.aborted) onStop();
    runLog.setStage(runLog.stage() === 'failed' ? 'failed' : 'stopping');
    for (const failed of await closer.close())
      options.logger.warn({ step: failed.name, chain: errorChain(failed.error) }, 'a shutdown step failed');
  }
};

type Run = { readonly closer: Closer; readonly runLog: RunLog; readonly signal: AbortSignal } & Pick<
  Here,
  'beforeStop' | 'restart'
>;

const startAndServe = async (given: RunOptions, run: Run): Promise<void> => {
  const { paths } = given;
  const { closer, signal } = run;
  await refuseAwayVolume(given);
  const permissionProblems = await watchFilePermissions(given, signal);
  await openDataDir(paths.dataDir);
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  closer.push('lock', () => lock.release());
  await requireSupportedData(paths);
  const asked = await openAskedJournal({ dataDir: paths.dataDir, clock: systemClock, failpoint: given.failpoint });
  // What a command began is left to it; what was asked of this replica goes on below.
  if (asked.current()?.outcome !== 'open') await refuseUnfinishedRecovery(paths.dataDir);
  const edges: Edges = { services: null, replica: null, restore: null, recovery: null, addresses: null };
  await openAdminSocket(
    { options: given, edges, closer },
    { ...localPort(given, run), addresses: () => edges.addresses },
  );
  const tellNode = given.config.node.enabled ? (await import('./own-node')).openOwnNode(given, run) : null;
  // An etcd of a killed run holds ports and data: it goes before anything looks at them.
  const orphan = await reapOrphan(paths.etcdDataDir);
  if (orphan.kind === 'ended') given.logger.warn({ etcdPid: orphan.pid }, 'stopped a leftover etcd process');
  const options = await withPush(given, run.runLog);
  const report = run.runLog.step;
  await settleRecovery(options, asked, { failpoint: options.failpoint, report, signal });
  const journal = await beginWithRestore({
    ...options,
    report,
    setGeneration: (...of) => setGeneration(paths.dataDir, of),
  });
  const remembered = await readMemberCache(paths.dataDir);
  const host = await resolveHost(options.config, { paths, searchPath: options.searchPath, peers: remembered }, signal);
  if (host.timersDoubt !== null)
    options.logger.warn(
      { reason: host.timersDoubt },
      'the etcd heartbeat interval and election timeout are too short for the measured latency; keeping them unchanged',
    );
  await restoreAtBoot({ ...options, host, report }, signal);
  const failedJoin = createFailedJoin({
    ...options,
    paths: toInstallPaths(paths),
    request: () =>
      options.config.cluster_join === undefined
        ? { urls: [], caFingerprint: '', token: { text: '' } }
        : toJoinRequest(options.config),
    identity: () => readIdentity(paths.dataDir),
    holdsLog: () => holdsWal(paths.etcdDataDir),
    report,
    restart: run.restart,
    stopEtcd: async () => opened.keeper?.stop('replica-stopping'),
  });
  const opened: Opened = {
    host,
    edges,
    journal,
    asked,
    failedJoin,
    tellNode,
    permissionProblems,
    keeper: null,
    fence: null,
    relay: null,
    defragments: false,
  };
  try {
    await joinAndServe(options, run, opened);
  } catch (error) {
    if (!signal.aborted) await failedJoin.giveUp(toAppError(error));
    throw error;
  }
};

/** What is open before this host knows what it is. */
type Opened = {
  readonly host: Host;
  readonly edges: Edges;
  readonly journal: Journal;
  readonly asked: AskedJournal;
  readonly failedJoin: FailedJoin;
  readonly tellNode: ReturnType<typeof openOwnNode> | null;
  readonly permissionProblems: Awaited<ReturnType<typeof watchFilePermissions>>;
  keeper: EtcdKeeper | null;
  fence: Fence | null;
  relay: EtcdFlags['relay'];
  defragments: boolean;
};

/** Joins if that is the plan, spawns etcd, and serves. */
const joinAndServe = async (options: RunOptions, run: Run, opened: Opened): Promise<void> => {
  const { closer, signal } = run;
  const { paths } = options;
  const { host, edges } = opened;
  const door = { options, edges, closer, signal };
  const { prepared, joinedAs, modeIgnored, resumesJoin, isFirstStart } = await prepare(options, run, host);
  const publicTls = await openPublicTls(options, prepared.pkiDir);
  const remembered = await readMemberCache(paths.dataDir);
  let generations: Generations | null = null;
  const context = createReplicaContext(options, {
    publicTls,
    host,
    prepared,
    remembered,
    backupMemory: await readBackupMemory(paths.dataDir),
    journal: opened.journal,
    asked: opened.asked,
    permissionProblems: opened.permissionProblems,
    ...run,
    keeperState: () => opened.keeper?.state.get() ?? null,
    fence: () => opened.fence,
    lineage: () => ({
      recovered: recoveredSince(opened.asked, prepared.identity.generation),
      rivals: generations?.rivals() ?? [],
    }),
  });
  generations = await openGenerations({
    ...context,
    remembered,
    isEtcdRunning: () => opened.keeper?.state.get().phase === 'running',
    isMember: async () =>
      (await readJoinerState(paths.dataDir).catch(() => null)) === null && context.corrupt.fence() === null,
  });
  const { refuseFenced, untilFenced, describe } = generations;
  if (joinedAs !== null) context.setMemberId(joinedAs);
  if (modeIgnored) context.setModeIgnored();
  await context.reloadPki(prepared.ca);
  const etcdFirst = createLatch<true>();
  await context.accessRoom.loadCache(() =>
    Promise.race([etcdFirst.wait(signal), systemClock.sleep(ETCD_FIRST_MS, signal)]),
  );
  const olderData = await openOlderData({ ...context, remembered });
  const listen = lazy(() =>
    openListeners(door, { publicTls, prepared, context, describeGeneration: describe, known: olderData.known }),
  );
  // A new member takes a while, one that is alone up to an election time-out: the listeners are built meanwhile. Not where a port is taken: such a start must
  // leave no data of etcd, so that a join can be taken back, and name and addresses may still be changed.
  const isEtcdFirst = isFirstStart && (await arePortsFree(options.config));
  if (!isEtcdFirst) await listen();
  opened.tellNode?.({ ...prepared, known: [{ replicaUrl: host.urls.replica }, ...remembered] });
  // Both ask the others: at once, for whom a replica that is down would cost its time-out twice.
  let checked: Promise<void> | null = olderData.check(signal);
  checked.catch(() => undefined);
  let others: Others | null = await refuseFenced(signal);
  // Data that a majority disowned are served by nobody; the edges stay, and tell why.
  opened.fence = await readFence(paths.dataDir);
  if (opened.fence !== null) run.runLog.step(describeFence(opened.fence));
  const { keeper, spawned } = startKeeper(options, {
    ...{ prepared, host, etcd: context.etcd },
    wait: async () => {
      if (opened.fence !== null) {
        await untilAborted(signal);
        throw toAppError(signal.reason);
      }
      await heedTwin({ ...context, remembered }, signal);
      await (checked ?? olderData.check(signal));
      checked = null;
      const asked = others ?? (await refuseFenced(signal).catch(() => null));
      others = null;
      // After a restore all have the same data, and all start at once. Else each of the others would hash its whole database, and take no write meanwhile.
      const isKnown = restoreUnderWay(opened.journal.current()) !== null || (await isAsClosed(paths));
      return {
        comparesFirst: asked?.areRunning === true && !isKnown,
        relay: opened.relay ?? null,
        defragmentsFirst: opened.defragments,
      };
    },
  });
  opened.keeper = keeper;
  void spawned.then(() => etcdFirst.resolve(true));
  closer.push('etcd', () => stopEtcd(keeper, paths), { deadlineMs: 15_000 });
  // What runs is finished, and what asks etcd again and again has ended, before etcd goes: whoever waited for it would hear of nothing but its end.
  closer.push('etcd requests', context.stopAsking);
  if (isEtcdFirst) await Promise.race([spawned, systemClock.sleep(SPAWN_MS, signal)]);
  const servers = await listen();
  // Of data that are replaced nobody has to hear how a change to them ended.
  const grace = () => (isChangingPlaces(opened.journal.current()) ? { graceMs: HASTY_MS } : {});
  closer.push('listeners', () => Promise.all(servers.map((server) => server.close(grace()))));
  const serving = serveReplica({
    runLog: run.runLog,
    signal,
    host,
    prepared,
    context,
    keeper,
    fenceOff: async (fence) => {
      opened.fence = fence;
      run.runLog.step(describeFence(fence));
      await keeper.stop('data-inconsistent');
    },
    edges,
    failedJoin: opened.failedJoin,
    servers,
    resumesJoin,
    renewEtcd: (why, relay) => {
      opened.relay = relay ?? opened.relay;
      opened.defragments = why === 'standby-defragments';
      keeper.renew(why);
    },
  });
  await Promise.race([serving, untilFenced()]);
};

const stopEtcd = async (keeper: EtcdKeeper, paths: RunOptions['paths']): Promise<void> => {
  const child = keeper.process();
  await keeper.stop('replica-stopping');
  await noteClosed(paths, await child?.exited);
};

type Ready = {
  readonly prepared: PreparedMember;
  readonly joinedAs: string | null;
  readonly modeIgnored: boolean;
  /** An earlier run was admitted already: what became of the join since is the cluster's to say. */
  readonly resumesJoin: boolean;
  /** Alone, or as a learner: nobody's start depends on what its listeners say. */
  readonly isFirstStart: boolean;
};

/** Plans the boot, joins if that is the plan, and makes everything ready that etcd needs. */
const prepare = async (options: RunOptions, run: Run, host: Host): Promise<Ready> => {
  const { config, paths } = options;
  const pending = await readPendingJoin(toInstallPaths(paths));
  const plan = planBoot(
    await observeBoot({
      mode: config.etcd.mode,
      configuredName: config.etcd.name,
      dataDir: paths.dataDir,
      etcdDir: paths.etcdDataDir,
      caCertFile: paths.caCertFile,
      caKeyFile: paths.caKeyFile,
      clusterKeyFile: paths.clusterKeyFile,
      // A join that was only checked binds nobody: without mode join this host starts as it is.
      pendingJoin: config.etcd.mode === 'join' || pending?.phase !== 'requested' ? pending : null,
    }),
  );
  run.runLog.step(`starting: ${plan.kind}`);
  const joined = plan.kind === 'join' ? await joinCluster(options, run, host) : null;
  const prepared = await prepareMember(
    {
      dataDir: paths.dataDir,
      etcdDir: paths.etcdDataDir,
      caFiles: { certFile: paths.caCertFile, keyFile: paths.caKeyFile },
      clusterKeyFile: paths.clusterKeyFile,
      name: config.etcd.name,
      clusterToken: config.etcd.cluster_token,
      initialCluster: config.etcd.initial_cluster ?? null,
      binary: host.binary,
      etcdVersion: host.etcdVersion,
      timers: host.timers,
      quotaBackendBytes: config.etcd.quota_backend_bytes,
      urls: host.urls,
      httpSocket: `${paths.adminSocket.replace(/\.sock$/, '')}-etcd.sock`,
      listedPeerUrl: host.listedPeerUrl,
    },
    plan,
    joined?.initialCluster ?? null,
  );
  const state = joined?.state ?? pending;
  const resumesJoin = pending !== null && pending.phase !== 'requested';
  // The data that were fenced are set aside by now.
  if (joined !== null || resumesJoin) await removeFence(paths.dataDir);
  return {
    prepared,
    joinedAs: state?.answer?.memberId ?? null,
    modeIgnored: plan.kind === 'resume' && plan.modeIgnored,
    resumesJoin,
    isFirstStart: plan.kind === 'new-single' || plan.kind === 'join',
  };
};

/** Runs the join saga up to an installed member. */
const joinCluster = async (options: RunOptions, run: Run, host: Host) => {
  const { config, paths } = options;
  run.runLog.setStage('joining');
  await untilReachable(host.place, { report: run.runLog.step, signal: run.signal });
  const deps = {
    clock: systemClock,
    failpoint: options.failpoint,
    report: run.runLog.step,
    rememberMembers: (members: readonly CachedMember[]) => writeMemberCache(paths.dataDir, members),
    writeIdentity: async (identity: JoinedIdentity) =>
      writeIdentity(paths.dataDir, { v: 1, ...identity, peerUrl: host.urls.peer, hasServed: false }),
  };
  return runJoin(deps, { host: toJoinHost(config, paths, host), request: toJoinRequest(config) }, run.signal);
};
