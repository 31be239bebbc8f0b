import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isWaitingStep, WAITING_FOR_ETCD_STEP } from '@quorate/core/cluster/startup-steps';
import { type AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import { findExecve, type OwnProgram, openOwnProgram } from '@quorate/host/own-program';
import { notifyUnit } from '@quorate/host/systemd';
import { systemClock } from '@quorate/kit/clock';
import { type Environment, readEnvironment } from '@quorate/kit/environment';
import { createFailpoint } from '@quorate/kit/failpoint';
import { toFileDenied } from '@quorate/kit/file-denied';
import { createLogTail } from '@quorate/kit/log-tail';
import { createLogger } from '@quorate/kit/logger';
import { type ProxySettings, parseProxySettings } from '@quorate/kit/proxy-settings';
import { resolvePaths } from '../config/paths';
import { redactConfig } from '../config/redact-config';
import { createComeback } from '../main/comeback';
import type { RunOptions, SetupNotice } from '../main/run-options';
import { runReplica } from '../main/run-replica';
import type { Stage } from '../modules/cluster/supervisor/run-log';
import { writeLastError } from './last-error';
import { type ConfigOptions, loadFrom } from './options';
import { describeError } from './print-error';

/** Runs the replica; a restart (after `quorated join`) reads the configuration anew within the same process. */
export const serve = async (options: ConfigOptions): Promise<void> => {
  const stop = new AbortController();
  listenForSignals(stop);
  const comeBack = createComeback();
  const start = readEnvironment();
  const around = await describeProcess(start);
  const unit = createUnitTeller(start.NOTIFY_SOCKET, stop.signal);
  stop.signal.addEventListener('abort', unit.stopping, { once: true });
  const forJournal = Boolean(start.JOURNAL_STREAM) && process.stdout.isTTY !== true;
  // Of all runs: why the one before ended is what people look for.
  const logTail = createLogTail();
  for (let loaded = await loadFrom(options), isFirstRun = true; ; isFirstRun = false) {
    const { config, file } = loaded;
    const paths = resolvePaths(config);
    const logger = createLogger({ level: config.log.level, forJournal, tail: logTail });
    logger.info({ file, config: redactConfig(config) }, 'starting');
    for (const warning of loaded.warnings) logger.warn({ warning }, 'the configuration uses a deprecated key');
    logProxySettings(logger, around.proxySettings);
    const onJoinFailed = async (error: AppError): Promise<void> => {
      logger.error(
        { code: error.code, chain: errorChain(error), hint: error.hint },
        'failed to join the cluster; continuing with the previous local data',
      );
      await writeLastError(paths.dataDir, error);
    };
    try {
      const run = {
        ...around,
        config,
        paths,
        configFile: file,
        configSources: loaded.sources,
        logger,
        logTail,
        onJoinFailed,
        onStep: unit.progress,
        stop: stop.signal,
      };
      const end = await runReplica(run);
      logger.info({ end }, 'stopped');
      if (end === 'renew') return renewProcess(around.program);
      if (end === 'stopped') return;
    } catch (error) {
      const failure = toFileDenied(error) ?? toAppError(error);
      // Whoever holds the lock is well: the file is about that one.
      if (failure.code !== 'DATA_DIR_LOCKED') await writeLastError(paths.dataDir, failure);
      const next = await comeBack({
        config,
        paths,
        logger,
        failure,
        isFirstRun,
        stop: stop.signal,
        onWait: () => unit.waiting(failure.message),
      });
      if (next === 'end') failRun(failure, logger, forJournal);
      if (next !== 'again') return;
    }
    loaded = await loadFrom(options).catch((error: unknown) => {
      logger.error(
        { chain: errorChain(error) },
        'failed to reload the configuration; keeping the previous configuration',
      );
      return loaded;
    });
  }
};

const logProxySettings = (logger: ReturnType<typeof createLogger>, { summary, problems }: ProxySettings): void => {
  if (Object.keys(summary).length > 0) logger.info({ variables: summary }, 'using a proxy for outbound requests');
  for (const problem of problems)
    logger.error({ problem }, 'invalid proxy setting; requests that use this proxy will fail');
};

/** The one place that logs why a run ended; the terminal gets the same in words. */
const failRun = (failure: AppError, logger: ReturnType<typeof createLogger>, forJournal: boolean): void => {
  logger.error(
    { code: failure.code, chain: errorChain(failure), hint: failure.hint, data: failure.data },
    'the replica is exiting because of a fatal error',
  );
  // The journal has it by now, as JSON like everything else.
  if (!forJournal) process.stderr.write(describeError(failure));
  process.exitCode = errorRow(failure.code).exit;
};

/** Signals closer together than this are one. */
const ECHO_MS = 500;

const listenForSignals = (stop: AbortController): void => {
  let stoppedAtMs = 0;
  const onSignal = () => {
    if (!stop.signal.aborted) {
      stoppedAtMs = performance.now();
      stop.abort();
      return;
    }
    // A second signal does not wait: etcd goes with this process (parent-death signal) or is ended by the next start. One that comes at
    // once is the first one's echo: whoever signals a process group may reach us twice.
    if (performance.now() - stoppedAtMs > ECHO_MS) process.exit(1);
  };
  process.on('SIGTERM', onSignal);
  process.on('SIGINT', onSignal);
};

/**
 * What systemd hears of this replica. "systemctl start" returns once it serves, or once it only waits for others or for something that passes: three hosts
 * that are started one after the other must not wait for each other.
 */
type UnitTeller = {
  readonly progress: (stage: Stage, step: string) => void;
  readonly waiting: (why: string) => void;
  readonly stopping: () => void;
};

/** A quorum that is there is found in less. */
const QUORUM_MS = 10_000;

/** `notifySocket`: the value of NOTIFY_SOCKET; without one nothing is told. `stop`: the process is to end. */
const createUnitTeller = (notifySocket: string | undefined, stop: AbortSignal): UnitTeller => {
  // One after the other: the last word has to stand.
  let telling: Promise<unknown> = Promise.resolve();
  let newest = '';
  let isReady = false;
  const tell = (state: Parameters<typeof notifyUnit>[1]) => {
    if (state.status === newest && (isReady || !state.ready)) return;
    isReady ||= state.ready === true;
    newest = state.status;
    if (notifySocket) telling = telling.then(() => notifyUnit(notifySocket, state));
  };
  return {
    progress: (stage, step) => {
      if (stage === 'serving' || stage === 'joining') return tell({ ready: true, status: stage });
      tell({ status: step });
      // Whatever is said meanwhile, of an address or a clock: a start that never ends is killed by systemd.
      if (isWaitingStep(step) && notifySocket)
        void systemClock.sleep(QUORUM_MS, stop).then(
          () => tell({ ready: true, status: newest === WAITING_FOR_ETCD_STEP ? 'waiting for a quorum' : newest }),
          () => undefined,
        );
    },
    waiting: (why) => tell({ ready: true, status: `waiting: ${why}` }),
    stopping: () => tell({ stopping: true, status: 'stopping' }),
  };
};

/** What a run of the replica is given from the process around it, and how that process becomes another program. */
type Around = Required<
  Pick<
    RunOptions,
    'searchPath' | 'proxySettings' | 'dashboardDir' | 'programDir' | 'failpoint' | 'program' | 'onSetupSecret'
  >
>;

/** To be called when the process starts: what lies on the disk then is what runs. */
const describeProcess = async (env: Environment): Promise<Around> => ({
  searchPath: env.PATH ?? '',
  proxySettings: parseProxySettings(env),
  dashboardDir: findDashboard(),
  programDir: fileURLToPath(new URL('.', import.meta.url)),
  failpoint: createFailpoint(env.QUORATE_FAILPOINT ?? null),
  program: await openOwnProgram({ file: fileURLToPath(import.meta.url), executable: process.argv[1] ?? '', env }),
  onSetupSecret: tellSetupSecret,
});

/** "Try again": systemd does, with what lies there then. */
const STARTED_AGAIN = 75;

/** Goes on as the program that lies on the disk now: in place, with the same process id, or by ending so that the supervisor starts it. */
const renewProcess = ({ restarts, executable }: Pick<OwnProgram, 'restarts' | 'executable'>): void => {
  if (restarts === 'itself') {
    const env = Object.fromEntries(
      Object.entries(readEnvironment()).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    );
    findExecve()?.(
      process.execPath,
      [process.execPath, ...process.execArgv, executable(), ...process.argv.slice(2)],
      env,
    );
  }
  process.exitCode = STARTED_AGAIN;
};

/** To people at a terminal only: what goes to a file or a journal would stay there. */
const tellSetupSecret = ({ secret, file, publicUrl }: SetupNotice): void => {
  if (process.stderr.isTTY !== true) return;
  process.stderr.write(
    `\nThis cluster has no users yet. Open ${publicUrl ?? 'the dashboard'} and create the first administrator with this setup secret:\n\n  ${secret}\n\nThe secret is also stored in ${file}. Alternatively, run "quorated init --user <name>" on this host.\n\n`,
  );
};

/** The exported dashboard: beside the executable where it is installed, in the workspace where it is built, or is about to be. */
const findDashboard = (): string | null => {
  const at = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
  if (existsSync(at('./web'))) return at('./web');
  return existsSync(at('../../web/package.json')) ? at('../../web/out') : null;
};
