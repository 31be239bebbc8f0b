import { getAgentDir } from '@quorate/agent/agent-dir';
import type { AgentStatus } from '@quorate/agent/agent-status';
import { requestEvacuation } from '@quorate/agent/evacuation';
import { readNodeIdentity } from '@quorate/agent/node-membership';
import type { Config } from '@quorate/core/config/schema';
import { errorChain } from '@quorate/core/errors/app-error';
import { notifyUnit, RESTART_EXIT_STATUS } from '@quorate/host/systemd';
import { readEnvironment } from '@quorate/kit/environment';
import { shortenHangTimeouts } from '@quorate/kit/isolated-directories';
import { createLogTail } from '@quorate/kit/log-tail';
import { createLogger } from '@quorate/kit/logger';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { resolvePaths } from '../config/paths';
import { createConsoleBanner } from '../main/console-banner';
import { checkFilePermissions } from '../main/file-permissions';
import { readReplicaFile } from '../main/replica-agent';
import { runHostAgent } from '../main/run-host-agent';
import { guessDashboardUrl } from '../modules/cluster/supervisor/urls';
import { readLog } from '../modules/monitoring/diagnostics/read-log';
import type { JoinOptions } from './agent-join';
import { startFreezeMonitor } from './freeze-monitor';
import { withInterruptSignal } from './interrupt';
import { type ConfigOptions, loadConfigForWriting, loadConfigFromOptions } from './options';

export type AgentOptions = ConfigOptions & JoinOptions & { readonly invite?: string };

/**
 * Runs the agent until it is interrupted. With `--invite`, the host joins the cluster first. If Quorate is installed as
 * a systemd service, the command then starts the agent's unit and exits.
 */
export const runAgent = async (options: AgentOptions): Promise<void> => {
  const { config } = await loadConfigForWriting(options);
  if (options.invite !== undefined) {
    const { joinWithInvitation } = await import('./agent-join');
    if (await joinWithInvitation(config, options.invite, options)) return;
  }
  await startFreezeMonitor(readEnvironment());
  await runInForeground(options, config);
};

/** Runs the agent in a process that was a replica until now, and that already has a freeze monitor. */
export const continueAsAgent = async (options: ConfigOptions): Promise<void> =>
  runInForeground(options, (await loadConfigForWriting(options)).config);

/** Implements `quorated node evacuate`. */
export const evacuateHost = async (options: ConfigOptions): Promise<void> => {
  const { dataDir } = resolvePaths((await loadConfigFromOptions(options)).config);
  await withInterruptSignal((signal) => requestEvacuation(dataDir, signal));
};

const runInForeground = async (options: ConfigOptions, initialConfig: Config): Promise<void> => {
  const env = readEnvironment();
  const tail = createLogTail();
  const forJournal = Boolean(env.JOURNAL_STREAM) && process.stdout.isTTY !== true;
  const getLogger = ({ log }: Config) =>
    createLogger({ level: log.level, forJournal, tail }).child({ component: 'agent' });
  const logger = getLogger(initialConfig);
  const paths = resolvePaths(initialConfig);
  // A replica checks its files itself.
  if ((await readReplicaFile(paths.dataDir)) === null) {
    const problems = await checkFilePermissions({ config: initialConfig, paths, configFile: null }, logger);
    if (problems.length > 0)
      logger.warn(
        { problems },
        'keys or data are accessible to other users; run the listed commands to fix the permissions',
      );
  }
  let config = initialConfig;
  const loadConfig = async (): Promise<Config> => {
    try {
      ({ config } = await loadConfigFromOptions(options));
    } catch (error) {
      logger.error({ chain: errorChain(error) }, 'failed to reload the configuration; keeping the previous one');
    }
    return config;
  };
  const outcome = await withInterruptSignal((stop) => {
    stop.addEventListener('abort', shortenHangTimeouts, { once: true });
    return runHostAgent({
      loadConfig,
      searchPath: env.PATH ?? '',
      getLogger,
      stop,
      proxySettings: parseProxySettings(env),
      readLog: (query) => readLog(tail, query),
      onNodeHeartbeat: createBannerReporter(initialConfig),
      onStarted: (node) => {
        logger.info({ name: node?.name }, 'the node agent has started');
        const status = node === null ? 'running on a replica' : `running as node ${node.name}`;
        return notifyUnit(env.NOTIFY_SOCKET, { ready: true, status });
      },
    });
  });
  if (outcome === 'renew') process.exitCode = RESTART_EXIT_STATUS;
};

const MAX_BANNER_URLS = 3;

/** Returns a function that reports the result of a heartbeat on the console. */
const createBannerReporter = (config: Config) => {
  const dir = getAgentDir(resolvePaths(config).dataDir);
  const banner = createConsoleBanner(readEnvironment().RUNTIME_DIRECTORY);
  return async (status: AgentStatus): Promise<void> => {
    const identity = banner && (await readNodeIdentity(dir).catch(() => null));
    if (!identity) return;
    void banner.update({
      status: status.heartbeatError && `Not connected to the cluster: ${status.heartbeatError}`,
      urls: identity.replicaUrls.slice(0, MAX_BANNER_URLS).map((url) => guessDashboardUrl(config, url)),
      membership: { clusterId: identity.clusterId, name: identity.name, role: 'node' },
    });
  };
};
