/**
 * Runs a replica once, from locking the data directory to closing the last listener.
 *
 * Each startup step registers its cleanup before the next step runs. Shutdown runs the cleanups in reverse order,
 * starting with the network listeners. The startup order matters:
 *
 * 1. The admin socket opens first, so that a start that hangs can be observed.
 * 2. The listeners open before the wait for etcd, so that a replica without quorum can report the reason.
 * 3. etcd is ready before anything writes to it.
 */

import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { releaseEtcdReserve } from '@quorate/agent/etcd-reserve';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { type EtcdStopReason, exitReasons } from '@quorate/core/exit-reasons/exit-reasons';
import type { EtcdFlags } from '@quorate/etcd/api';
import { reapOrphan } from '@quorate/etcd/orphan';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { ensureDataDir } from '@quorate/kit/data-dir';
import { acquireLock } from '@quorate/kit/file-lock';
import { lazy } from '@quorate/kit/lazy';
import { loadPublicTls, type PublicTls } from '../modules/certificates/public-tls';
import { describeFence, type Fence, readFence } from '../modules/cluster/corruption/fence';
import { createJoinFailureHandler, type JoinFailureHandler } from '../modules/cluster/join/failed-join';
import { readJoinerState } from '../modules/cluster/join/joiner-state';
import { type CachedMember, readMemberCache } from '../modules/cluster/status/member-cache';
import { hasWriteAheadLog } from '../modules/cluster/supervisor/boot-facts';
import type { EtcdSupervisor } from '../modules/cluster/supervisor/etcd-supervisor';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import { createRunLog } from '../modules/cluster/supervisor/run-log';
import { startStaleDataCheck } from '../modules/cluster/supervisor/stale-data';
import { waitForDuplicateToStop } from '../modules/cluster/suspension/service';
import { readBackupMemory } from '../modules/cluster-backups/snapshots/effective-policy';
import type { GenerationCheckResult } from '../modules/cluster-restore/recovery/fence';
import { createGenerationMonitor, type GenerationMonitor } from '../modules/cluster-restore/recovery/generations';
import { openRecoveryJournal, type RecoveryJournal } from '../modules/cluster-restore/recovery/journal';
import { discardUnfinishedRecovery } from '../modules/cluster-restore/recovery/recovery-state';
import { findRecoveryOfGeneration } from '../modules/cluster-restore/recovery/service';
import type { Journal } from '../modules/cluster-restore/restore/journal';
import { describeRunningRestore, isSwitchingData } from '../modules/cluster-restore/restore/journal-status';
import { openJournalAndResumeRestore } from '../modules/cluster-restore/restore/service';
import { readSavedSettings } from '../modules/settings/store';
import type { ServiceContext } from '../platform/context';
import { requireDataVolumeMounted } from './data-volume';
import { isUnchangedSinceCleanShutdown, recordCleanShutdown } from './etcd-data-stamp';
import { type Host, resolveHost, toInstallPaths, toJoinRequest } from './host';
import { arePortsFree, type ListenerHandlers, openAdminSocket, openListeners } from './listeners';
import { createLocalPort } from './local-endpoints';
import { prepareBoot } from './prepare-boot';
import { applyPushedJoin } from './pushed-join-options';
import { resumeRecovery } from './recover-host';
import { type ReplicaAgent, startReplicaAgent } from './replica-agent';
import { createReplicaContext } from './replica-context';
import { requireSupportedData } from './require-supported-data';
import { restoreAtBoot, setGeneration } from './restore-fresh';
import type { RunContext, RunOptions } from './run-options';
import type { ServeDeps } from './serve-deps';
import { serveReplica } from './serve-replica';
import { startSupervisor } from './start-supervisor';
import { watchFilePermissions } from './watch-permissions';

/** The listeners' shutdown grace period while a restore replaces the data. */
const RESTORE_GRACE_MS = 20;
/** The longest time that the listeners wait for etcd to be spawned. Spawning normally takes less. */
const SPAWN_WAIT_MS = 200;
/** Slow reads wait until etcd has been spawned, so that they overlap with its startup, but no longer than this. */
const MAX_READ_DELAY_MS = 2_000;
/** The time limit for the `beforeStop` steps, which run before a requested shutdown begins. */
const BEFORE_STOP_TIMEOUT_MS = 500;

/**
 * How a run ended. `restart` starts a new run in this process. `renew` continues with the release that is now on disk.
 */
export type RunResult = 'stopped' | 'restart' | 'renew';

/**
 * Runs the replica until it is stopped or asked to restart.
 *
 * @throws AppError if the replica cannot start or cannot continue.
 */
export const runReplica = async (options: RunOptions): Promise<RunResult> => {
  const closer = createCloser();
  const controller = new AbortController();
  // Every waiting operation listens on this signal, so more than Node's default of ten listeners is not a leak.
  setMaxListeners(0, controller.signal);
  const runLog = createRunLog(options.logger, options.onStep);
  let result: RunResult = 'stopped';
  const abortRun = () => controller.abort(new AppError('STOPPING', { message: 'this replica is shutting down' }));
  const beforeStopSteps: (() => Promise<void>)[] = [];
  const onStopRequested = (): void => {
    if (beforeStopSteps.length > 0)
      void Promise.race([
        Promise.allSettled(beforeStopSteps.map((step) => step())),
        systemClock.sleep(BEFORE_STOP_TIMEOUT_MS, controller.signal),
      ]).then(abortRun, abortRun);
    else abortRun();
  };
  options.stop.addEventListener('abort', onStopRequested, { once: true });
  if (options.stop.aborted) abortRun();
  const restart: ServiceContext['restart'] = (reason, afterMs) => {
    const beginRestart = () => {
      result = reason === 'version-changed' ? 'renew' : 'restart';
      options.logger.info({ exitReason: reason, trigger: exitReasons[reason].when }, 'restarting the replica');
      abortRun();
    };
    // Without a delay, abort synchronously, so that an error that the caller throws next is not treated as a failure.
    if (afterMs === undefined) beginRestart();
    else void systemClock.sleep(afterMs, controller.signal).then(beginRestart, () => undefined);
  };
  try {
    await startAndServe(options, {
      closer,
      runLog,
      signal: controller.signal,
      restart,
      beforeStop: (step) => void beforeStopSteps.push(step),
    });
    return result;
  } catch (error) {
    if (controller.signal.aborted) return result;
    const failure = toAppError(error);
    runLog.fail(failure);
    // Operations that still wait on this run must not keep the process alive.
    controller.abort(failure);
    throw failure;
  } finally {
    options.stop.removeEventListener('abort', onStopRequested);
    // Always abort, so that background requests to other replicas stop with this run.
    if (!controller.signal.aborted) abortRun();
    runLog.setStage(runLog.stage() === 'failed' ? 'failed' : 'stopping');
    for (const failed of await closer.close())
      options.logger.warn({ step: failed.name, chain: errorChain(failed.error) }, 'a shutdown step failed');
  }
};

/** Locks the data directory, finishes interrupted restores and recoveries, and then starts the replica. */
const startAndServe = async (baseOptions: RunOptions, run: RunContext): Promise<void> => {
  const { paths } = baseOptions;
  const { closer, signal } = run;
  await requireDataVolumeMounted(baseOptions);
  await requireSupportedData(paths.dataDir);
  releaseEtcdReserve({ dir: getAgentDir(paths.dataDir), etcdDir: paths.etcdDataDir });
  const permissionProblems = await watchFilePermissions(baseOptions, signal);
  await ensureDataDir(paths.dataDir);
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  closer.push('lock', () => lock.release());
  const recoveryJournal = await openRecoveryJournal({
    dataDir: paths.dataDir,
    clock: systemClock,
    failpoint: baseOptions.failpoint,
  });
  // Only a recovery that was requested through the API is resumed below.
  if (recoveryJournal.current()?.outcome !== 'open') await discardUnfinishedRecovery(paths.dataDir);
  const handlers: ListenerHandlers = { services: null, replica: null, restore: null, recovery: null, addresses: null };
  await openAdminSocket(
    { options: baseOptions, handlers, closer },
    { ...createLocalPort(baseOptions, run), addresses: () => handlers.addresses },
  );
  // An etcd process left by a killed run still holds the ports and the data, so stop it before anything uses them.
  const orphan = await reapOrphan(paths.etcdDataDir);
  if (orphan.kind === 'ended') baseOptions.logger.warn({ etcdPid: orphan.pid }, 'stopped a leftover etcd process');
  const options = await applyPushedJoin(baseOptions, run.runLog);
  const agent = startReplicaAgent(options, run);
  const report = run.runLog.step;
  await resumeRecovery(options, recoveryJournal, { failpoint: options.failpoint, report, signal });
  const journal = await openJournalAndResumeRestore({
    ...options,
    report,
    setGeneration: (...args) => setGeneration(paths.dataDir, args),
  });
  const cachedMembers = await readMemberCache(paths.dataDir);
  const host = await resolveHost(
    options.config,
    { paths, searchPath: options.searchPath, peers: cachedMembers },
    signal,
  );
  if (host.timersWarning !== null)
    options.logger.warn(
      { reason: host.timersWarning },
      'the etcd heartbeat interval and election timeout are too short for the measured latency; keeping them unchanged',
    );
  await restoreAtBoot({ ...options, host, report }, signal);
  const joinFailureHandler = createJoinFailureHandler({
    ...options,
    paths: toInstallPaths(paths),
    request: () =>
      options.config.cluster_join === undefined
        ? { urls: [], caFingerprint: '', token: { text: '' } }
        : toJoinRequest(options.config),
    identity: () => readIdentity(paths.dataDir),
    hasWriteAheadLog: () => hasWriteAheadLog(paths.etcdDataDir),
    report,
    restart: run.restart,
    stopEtcd: async () => runState.supervisor?.stop('replica-stopping'),
  });
  const runState: RunState = {
    host,
    handlers,
    journal,
    recoveryJournal,
    joinFailureHandler,
    agent,
    permissionProblems,
    supervisor: null,
    fence: null,
    relay: null,
    restartReason: null,
  };
  try {
    await joinAndServe(options, run, runState);
  } catch (error) {
    if (!signal.aborted) await joinFailureHandler.abort(toAppError(error));
    throw error;
  }
};

/** The state that exists before the boot plan is known. The mutable fields are set later in the run. */
type RunState = {
  readonly host: Host;
  readonly handlers: ListenerHandlers;
  readonly journal: Journal;
  readonly recoveryJournal: RecoveryJournal;
  readonly joinFailureHandler: JoinFailureHandler;
  readonly agent: ReplicaAgent;
  readonly permissionProblems: Awaited<ReturnType<typeof watchFilePermissions>>;
  supervisor: EtcdSupervisor | null;
  /** Set if this replica's data was found to differ from the majority's. etcd is then not started. */
  fence: Fence | null;
  relay: EtcdFlags['relay'];
  /** Why this replica has stopped etcd, until etcd starts again. */
  restartReason: EtcdStopReason | null;
};

/** Joins a cluster if the boot plan requires it, spawns etcd, and serves. */
const joinAndServe = async (options: RunOptions, run: RunContext, runState: RunState): Promise<void> => {
  const { closer, signal } = run;
  const { paths } = options;
  const { host, handlers } = runState;
  const listenerDeps = { options, handlers, closer, signal };
  const { prepared, joinedMemberId, modeIgnored, resumesJoin, isFirstStart } = await prepareBoot(options, run, host);
  const publicTls = await loadPublicTls(options, prepared.pkiDir);
  const cachedMembers = await readMemberCache(paths.dataDir);
  const { context, generations } = await createContext(options, { run, runState, prepared, publicTls, cachedMembers });
  const { assertNotFenced, untilFenced, describe } = generations;
  if (joinedMemberId !== null) context.setMemberId(joinedMemberId);
  if (modeIgnored) context.setModeIgnored();
  await context.reloadPki(prepared.ca);
  const etcdSpawned = createLatch<true>();
  await context.access.loadCache(() =>
    Promise.race([etcdSpawned.wait(signal), systemClock.sleep(MAX_READ_DELAY_MS, signal)]),
  );
  const staleData = await startStaleDataCheck({ ...context, cachedMembers });
  const listen = lazy(() =>
    openListeners(listenerDeps, {
      publicTls,
      prepared,
      context,
      describeGeneration: describe,
      reportNewerGeneration: generations.reportNewerGeneration,
      describeMember: staleData.describeMember,
    }),
  );
  // A new member takes a while to start (a single member up to one election timeout), so etcd is spawned first and the
  // listeners open in the meantime. The exception is when a listener's port is in use. Such a failed start must leave
  // no etcd data, so that a join can be rolled back and the name and addresses can still be changed.
  const isEtcdFirst = isFirstStart && (await arePortsFree(options.config));
  if (!isEtcdFirst) await listen();
  const { clusterId, memberName: name, generation } = prepared.identity;
  const getMember = () => ({ clusterId, name, generation, url: host.urls.replica });
  void runState.agent.publish(getMember, context.observer.feed.watch(signal));
  // Both checks contact the other replicas. They run concurrently, so that a replica that is down costs only one
  // timeout.
  let staleDataCheck: Promise<void> | null = staleData.check(signal);
  staleDataCheck.catch(() => undefined);
  let others: GenerationCheckResult | null = await assertNotFenced(signal);
  // Data that differs from the majority's is never served. The listeners stay open to report the reason.
  runState.fence = await readFence(paths.dataDir);
  if (runState.fence !== null) run.runLog.step(describeFence(runState.fence));
  const { supervisor, spawned } = startSupervisor(options, {
    ...{ prepared, host, etcd: context.etcd },
    beforeStart: async () => {
      if (runState.fence !== null) {
        await untilAborted(signal);
        throw toAppError(signal.reason);
      }
      const { relay, restartReason } = runState;
      runState.restartReason = null;
      // This member was running a moment ago, and each check would wait for the replicas that are still unreachable.
      if (restartReason === 'connections-stalled') return { initialCorruptCheck: false, relay };
      await waitForDuplicateToStop({ ...context, cachedMembers }, signal);
      await (staleDataCheck ?? staleData.check(signal));
      staleDataCheck = null;
      const peers = others ?? (await assertNotFenced(signal).catch(() => null));
      others = null;
      // Skip etcd's initial corruption check if the data is known to be good. After a restore, all members have the
      // same data and start at the same time. The check makes each other member hash its whole database, and accept no
      // writes in the meantime.
      const isDataTrusted =
        describeRunningRestore(runState.journal.current()) !== null || (await isUnchangedSinceCleanShutdown(paths));
      return {
        initialCorruptCheck: peers?.areRunning === true && !isDataTrusted,
        relay: runState.relay ?? null,
        defragmentOnStart: restartReason === 'standby-defragments',
      };
    },
  });
  runState.supervisor = supervisor;
  void spawned.then(() => etcdSpawned.resolve(true));
  closer.push('etcd', () => stopEtcd(supervisor, paths), { deadlineMs: 15_000 });
  // Cleanups run in reverse order, so running requests finish and polling stops before etcd does. Otherwise they would
  // all fail with errors that only say that etcd has stopped.
  closer.push('etcd requests', context.stopEtcdRequests);
  if (isEtcdFirst) await Promise.race([spawned, systemClock.sleep(SPAWN_WAIT_MS, signal)]);
  const servers = await listen();
  // While a restore replaces the data, clients do not need the results of their pending changes to the old data.
  const getCloseOptions = () => (isSwitchingData(runState.journal.current()) ? { graceMs: RESTORE_GRACE_MS } : {});
  closer.push('listeners', () => Promise.all(servers.map((server) => server.close(getCloseOptions()))));
  const serving = serveReplica({
    runLog: run.runLog,
    ...{ signal, host, prepared, publicTls, context, supervisor, handlers, servers, resumesJoin },
    joinFailureHandler: runState.joinFailureHandler,
    startRepositoryThread: options.startRepositoryThread,
    onJobKinds: options.onJobKinds,
    onServices: options.onServices,
    ...createEtcdControls(run, runState, supervisor),
  });
  await Promise.race([serving, untilFenced()]);
};

type ContextInputs = {
  readonly run: RunContext;
  readonly runState: RunState;
  readonly prepared: PreparedMember;
  readonly publicTls: PublicTls;
  readonly cachedMembers: readonly CachedMember[];
};

/** Creates the replica context and the generation monitor, which depend on each other. */
const createContext = async (
  options: RunOptions,
  { run, runState, prepared, publicTls, cachedMembers }: ContextInputs,
) => {
  const { paths } = options;
  const { host } = runState;
  let generations: GenerationMonitor | null = null;
  const context = createReplicaContext(options, {
    publicTls,
    host,
    prepared,
    cachedMembers,
    backupMemory: await readBackupMemory(paths.dataDir),
    savedSettings: await readSavedSettings(paths.dataDir, prepared.identity.clusterId),
    journal: runState.journal,
    recoveryJournal: runState.recoveryJournal,
    permissionProblems: runState.permissionProblems,
    ...run,
    supervisorState: () => runState.supervisor?.state.get() ?? null,
    fence: () => runState.fence,
    isAgentReady: runState.agent.isReady,
    lineage: () => ({
      recovered: findRecoveryOfGeneration(runState.recoveryJournal, prepared.identity.generation),
      competingReplicas: generations?.competingReplicas() ?? [],
      reportedGeneration: generations?.reportedGeneration(),
    }),
  });
  generations = await createGenerationMonitor({
    ...context,
    cachedMembers,
    isEtcdRunning: () => runState.supervisor?.state.get().phase === 'running',
    isMember: async () =>
      (await readJoinerState(paths.dataDir).catch(() => null)) === null && context.corrupt.fence() === null,
  });
  return { context, generations };
};

/** Creates the functions with which a serving replica fences or restarts its etcd. */
const createEtcdControls = (
  run: RunContext,
  runState: RunState,
  supervisor: EtcdSupervisor,
): Pick<ServeDeps, 'fenceReplica' | 'restartLocalEtcd'> => ({
  fenceReplica: async (fence) => {
    runState.fence = fence;
    run.runLog.step(describeFence(fence));
    await supervisor.stop('data-inconsistent');
  },
  restartLocalEtcd: (reason, relay) => {
    runState.relay = relay ?? runState.relay;
    runState.restartReason = reason;
    supervisor.restart(reason);
  },
});

const stopEtcd = async (supervisor: EtcdSupervisor, paths: RunOptions['paths']): Promise<void> => {
  const child = supervisor.process();
  await supervisor.stop('replica-stopping');
  await recordCleanShutdown(paths, await child?.exited);
};
