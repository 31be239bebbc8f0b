// `quorated serve` runs the replica in the foreground. This file handles signals, systemd notifications and restarts.

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isWaitingStep, WAITING_FOR_ETCD_STEP } from '@quorate/core/cluster/startup-steps';
import { toPrivateClientUrl } from '@quorate/core/config/client-url';
import { type AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { inspectRunningRelease, type RunningRelease } from '@quorate/host/running-release';
import { AGENT_UNIT, notifyUnit, RESTART_EXIT_STATUS } from '@quorate/host/systemd';
import { removeFile } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { type Environment, readEnvironment } from '@quorate/kit/environment';
import { createFailpoint } from '@quorate/kit/failpoint';
import { toFilePermissionError } from '@quorate/kit/file-permission-error';
import { shortenHangTimeouts } from '@quorate/kit/isolated-directories';
import { createLogTail } from '@quorate/kit/log-tail';
import { createLogger } from '@quorate/kit/logger';
import { type ProxySettings, parseProxySettings } from '@quorate/kit/proxy-settings';
import type { LoadedConfig } from '../config/load-config';
import { getInvitationFile, resolvePaths } from '../config/paths';
import { redactConfig } from '../config/redact-config';
import { createConsoleBanner, STARTING_BANNER } from '../main/console-banner';
import { retireReplica, switchToAgentUnit } from '../main/node-handover';
import { startRepositoryThread } from '../main/repository-thread';
import { createRetryHandler } from '../main/retry-after-failure';
import type { RunOptions, SetupNotice } from '../main/run-options';
import { runReplica } from '../main/run-replica';
import type { Stage } from '../modules/cluster/supervisor/run-log';
import { agentUnit, canUseAgentUnit, createAgentChild } from './agent-service';
import { startFreezeMonitor } from './freeze-monitor';
import { writeLastError } from './last-error';
import { type ConfigOptions, loadConfigFromOptions } from './options';
import { describeError } from './print-error';
import { MANIFEST_FILE, RELEASE_DIR, readProgram } from './release';

/**
 * Runs the replica until it stops. A restart, for example after `quorated join`, reloads the configuration within the
 * same process.
 */
export const serve = async (options: ConfigOptions): Promise<void> => {
  const stop = new AbortController();
  const env = readEnvironment();
  const forJournal = Boolean(env.JOURNAL_STREAM) && process.stdout.isTTY !== true;
  // The log buffer is shared across restarts, because users need to see why the previous run ended.
  const logTail = createLogTail();
  listenForSignals(stop);
  await startFreezeMonitor(env);
  const banner = createConsoleBanner(env.RUNTIME_DIRECTORY);
  const decideRestart = createRetryHandler();
  const processOptions = await describeProcess(env);
  const unit = createSystemdNotifier(env.NOTIFY_SOCKET, stop.signal);
  stop.signal.addEventListener('abort', unit.stopping, { once: true });
  let loaded = await loadConfigFromOptions(options);
  const agentChild = createAgentChild({
    options,
    dataDir: resolvePaths(loaded.config).dataDir,
    logger: createLogger({ level: loaded.config.log.level, forJournal, tail: logTail }),
    stop: stop.signal,
  });
  const hasAgentUnit = await canUseAgentUnit(options);
  const agentService = hasAgentUnit ? agentUnit : agentChild;
  for (let isFirstRun = true; ; isFirstRun = false) {
    const { config, file, ignoredFile } = loaded;
    const paths = resolvePaths(config);
    const logger = createLogger({ level: config.log.level, forJournal, tail: logTail });
    logConfig(logger, loaded);
    logProxySettings(logger, processOptions.proxySettings);
    void banner?.update(STARTING_BANNER);
    try {
      if (await retireReplica(paths, config.etcd.mode))
        return await agentChild.stop().then(() => continueAsNode(options, { file, hasAgentUnit }));
      const run = {
        ...processOptions,
        config,
        paths,
        configFile: file,
        ignoredConfigFile: ignoredFile,
        configSources: loaded.sources,
        logger,
        logTail,
        agentService,
        onJoinFailed: (error: AppError) => reportFailedJoin(error, paths.dataDir, logger),
        banner,
        onStep: (stage: Stage, step: string) => {
          unit.progress(stage, step);
          if (stage !== 'serving') void banner?.update({ status: describeStep(stage, step) });
        },
        stop: stop.signal,
      };
      const outcome = await runReplica(run);
      logger.info({ end: outcome }, 'stopped');
      if (outcome !== 'restart') await agentChild.stop();
      if (outcome === 'renew') return replaceProcess(processOptions.program);
      if (outcome === 'stopped') return;
    } catch (error) {
      const failure = toFilePermissionError(error) ?? toAppError(error);
      // If another daemon holds the lock, the error file belongs to that daemon, which has not failed. The data
      // directory of an unsupported version must stay unchanged.
      if (failure.code !== 'DATA_DIR_LOCKED' && failure.code !== 'UPGRADE_UNSUPPORTED')
        await writeLastError(paths.dataDir, failure);
      void banner?.update({ ...STARTING_BANNER, status: `Failed to start: ${failure.message}` });
      const next = await decideRestart({
        config,
        paths,
        logger,
        failure,
        isFirstRun,
        stop: stop.signal,
        onWait: () => unit.waiting(failure.message),
      });
      if (next === 'end') reportFatalError(failure, logger, forJournal);
      if (next !== 'again') return agentChild.stop();
    }
    loaded = await loadConfigFromOptions(options).catch((error: unknown) => {
      logger.error(
        { chain: errorChain(error) },
        'failed to reload the configuration; keeping the previous configuration',
      );
      return loaded;
    });
  }
};

const reportFailedJoin = (error: AppError, dataDir: string, logger: ReturnType<typeof createLogger>): Promise<void> => {
  logger.error(
    { code: error.code, chain: errorChain(error), hint: error.hint },
    'failed to join the cluster; continuing with the previous local data',
  );
  return writeLastError(dataDir, error);
};

/** Omits most steps, because each change prints the banner again on a serial console. */
const describeStep = (stage: Stage, step: string): string =>
  `${stage === 'joining' ? 'Joining the cluster' : 'Starting'}${isWaitingStep(step) ? `, ${step}` : ''}.`;

/** Starts the agent's unit on a host that has joined as a node. Without that unit, this process runs the agent. */
const continueAsNode = async (
  options: ConfigOptions,
  { file, hasAgentUnit }: Pick<LoadedConfig, 'file'> & { readonly hasAgentUnit: boolean },
): Promise<void> => {
  if (file !== null) await removeFile(getInvitationFile(file)).catch(() => undefined);
  if (!hasAgentUnit) return (await import('./agent')).continueAsAgent(options);
  // systemd would restart a unit that exits before it is ready.
  await notifyUnit(readEnvironment().NOTIFY_SOCKET, { ready: true, status: `starting ${AGENT_UNIT}` });
  await switchToAgentUnit();
};

/** Logs the configuration, and the parts of it that do not apply as written. */
const logConfig = (
  logger: ReturnType<typeof createLogger>,
  { config, file, ignoredFile }: Awaited<ReturnType<typeof loadConfigFromOptions>>,
): void => {
  logger.info({ file, config: redactConfig(config) }, 'starting');
  if (ignoredFile !== null)
    logger.warn({ file, ignoredFile }, 'two configuration files have settings; ignoring one of them');
  const configured = config.etcd.client_url;
  const url = toPrivateClientUrl(configured);
  if (url !== configured)
    logger.warn(
      { configured, url },
      'etcd accepts clients only on loopback and with mutual TLS, unlike etcd.client_url',
    );
};

const logProxySettings = (logger: ReturnType<typeof createLogger>, { summary, problems }: ProxySettings): void => {
  if (Object.keys(summary).length > 0) logger.info({ variables: summary }, 'using a proxy for outbound requests');
  for (const problem of problems)
    logger.error({ problem }, 'invalid proxy setting; requests that use this proxy will fail');
};

/** Logs a fatal error, prints it to standard error, and sets the exit status. */
const reportFatalError = (failure: AppError, logger: ReturnType<typeof createLogger>, forJournal: boolean): void => {
  logger.error(
    { code: failure.code, chain: errorChain(failure), hint: failure.hint, data: failure.data },
    'the replica is exiting because of a fatal error',
  );
  // The journal already has the error as a JSON log line.
  if (!forJournal) process.stderr.write(describeError(failure));
  process.exitCode = getErrorDefinition(failure.code).exit;
};

/** A second signal within this time counts as a duplicate of the first. */
const DUPLICATE_SIGNAL_MS = 500;

const listenForSignals = (stop: AbortController): void => {
  let stoppedAtMs = 0;
  const onSignal = () => {
    if (!stop.signal.aborted) {
      stoppedAtMs = performance.now();
      shortenHangTimeouts();
      stop.abort();
      return;
    }
    // A second signal exits immediately. etcd then receives the parent-death signal, or the next start stops it. An
    // immediate duplicate is ignored, because a signal to the process group may arrive twice.
    if (performance.now() - stoppedAtMs > DUPLICATE_SIGNAL_MS) process.exit(1);
  };
  process.on('SIGTERM', onSignal);
  process.on('SIGINT', onSignal);
};

/**
 * Reports the replica's state to systemd. The unit counts as ready when the replica serves, or when it only waits for
 * other replicas or a temporary condition. Otherwise `systemctl start` would block when hosts are started one after
 * another.
 */
type SystemdNotifier = {
  readonly progress: (stage: Stage, step: string) => void;
  readonly waiting: (reason: string) => void;
  readonly stopping: () => void;
};

/** The wait before a waiting replica is reported as ready. An available quorum is found sooner. */
const QUORUM_WAIT_MS = 10_000;

/**
 * Creates the notifier. It sends nothing if `notifySocket`, the value of NOTIFY_SOCKET, is unset. `stop` aborts when
 * the process is stopping.
 */
const createSystemdNotifier = (notifySocket: string | undefined, stop: AbortSignal): SystemdNotifier => {
  // Notifications are sent in order, so that the latest status wins.
  let pending: Promise<unknown> = Promise.resolve();
  let lastStatus = '';
  let isReady = false;
  const notify = (state: Parameters<typeof notifyUnit>[1]) => {
    if (state.status === lastStatus && (isReady || !state.ready)) return;
    isReady ||= state.ready === true;
    lastStatus = state.status;
    if (notifySocket) pending = pending.then(() => notifyUnit(notifySocket, state));
  };
  return {
    progress: (stage, step) => {
      if (stage === 'serving' && isWaitingStep(step)) return notify({ ready: true, status: step });
      if (stage === 'serving' || stage === 'joining') return notify({ ready: true, status: stage });
      notify({ status: step });
      // Report readiness after the wait even if other steps were reported since, because systemd kills a unit that
      // never finishes starting.
      if (isWaitingStep(step) && notifySocket)
        void systemClock.sleep(QUORUM_WAIT_MS, stop).then(
          () =>
            notify({ ready: true, status: lastStatus === WAITING_FOR_ETCD_STEP ? 'waiting for a quorum' : lastStatus }),
          () => undefined,
        );
    },
    waiting: (reason) => notify({ ready: true, status: `waiting: ${reason}` }),
    stopping: () => notify({ stopping: true, status: 'stopping' }),
  };
};

/** The options of `runReplica` that come from the process, and stay the same across restarts. */
type ProcessOptions = Required<
  Pick<
    RunOptions,
    | 'searchPath'
    | 'proxySettings'
    | 'dashboardDir'
    | 'downloadsDir'
    | 'programDir'
    | 'failpoint'
    | 'program'
    | 'readProgram'
    | 'onSetupSecret'
    | 'startRepositoryThread'
  >
>;

/** Collects the process options. Call this at startup, while the release on disk is still the one that is running. */
const describeProcess = async (env: Environment): Promise<ProcessOptions> => ({
  searchPath: env.PATH ?? '',
  proxySettings: parseProxySettings(env),
  dashboardDir: findDashboard(),
  // An installation has the CLI next to the daemon, and a checkout has it in the CLI's workspace.
  downloadsDir: resolveFromBundle(existsSync(resolveFromBundle('./quorate.mjs')) ? '.' : '../../cli/dist'),
  programDir: RELEASE_DIR,
  failpoint: createFailpoint(env.QUORATE_FAILPOINT ?? null),
  program: await inspectRunningRelease({
    file: MANIFEST_FILE,
    executable: process.argv[1] ?? '',
    env,
  }),
  onSetupSecret: printSetupSecret,
  readProgram,
  startRepositoryThread: (settings) => startRepositoryThread(settings, { env, readProgram }),
});

/**
 * Switches to the release that is now on disk, either with `execve` or by exiting so that the service manager starts
 * it.
 */
const replaceProcess = ({ restarts, executable }: Pick<RunningRelease, 'restarts' | 'executable'>): void => {
  if (restarts === 'exec') {
    const env = Object.fromEntries(
      Object.entries(readEnvironment()).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    );
    process.execve?.(
      process.execPath,
      [process.execPath, ...process.execArgv, executable, ...process.argv.slice(2)],
      env,
    );
  }
  process.exitCode = RESTART_EXIT_STATUS;
};

/** Prints the setup secret, but only to a terminal, because a file or the journal would retain it. */
const printSetupSecret = ({ secret, file, publicUrl }: SetupNotice): void => {
  if (process.stderr.isTTY !== true) return;
  process.stderr.write(
    `\nThis cluster has no users yet. Open ${publicUrl ?? 'the dashboard'} and create the first administrator with this setup secret:\n\n  ${secret}\n\nThe secret is also stored in ${file}. Alternatively, run "quorated init --user <name>" on this host.\n\n`,
  );
};

/**
 * Returns the dashboard's directory: next to an installed executable, or the workspace's build output, which may not
 * exist yet. Returns null if neither applies.
 */
const findDashboard = (): string | null => {
  if (existsSync(resolveFromBundle('./web'))) return resolveFromBundle('./web');
  return existsSync(resolveFromBundle('../../web/package.json')) ? resolveFromBundle('../../web/out') : null;
};

const resolveFromBundle = (path: string): string => resolve(RELEASE_DIR, path);
