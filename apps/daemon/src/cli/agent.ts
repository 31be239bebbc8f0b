/** `quorated agent` runs the node agent of any host, and can first join a host without etcd to the cluster. */

import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { getAgentDir, lockAgentDir } from '@quorate/agent/agent-dir';
import { type AgentStatus, clearAgentStatus, waitForAgentConnection } from '@quorate/agent/agent-status';
import { requestEvacuation } from '@quorate/agent/evacuation';
import { joinAsNode, type NodeIdentity, readNodeIdentity } from '@quorate/agent/node-membership';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import type { Config } from '@quorate/core/config/schema';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { type Invitation, parseInvitation } from '@quorate/core/join/invitation';
import {
  AGENT_UNIT,
  DAEMON_UNIT,
  notifyUnit,
  RESTART_EXIT_STATUS,
  systemctl,
  type UnitState,
  unitState,
} from '@quorate/host/systemd';
import { createCloser } from '@quorate/kit/closer';
import { ensureDataDir } from '@quorate/kit/data-dir';
import { readEnvironment } from '@quorate/kit/environment';
import { shortenHangTimeouts } from '@quorate/kit/isolated-directories';
import { createLogTail } from '@quorate/kit/log-tail';
import { createLogger, silentLogger } from '@quorate/kit/logger';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { resolvePaths } from '../config/paths';
import { createConsoleBanner } from '../main/console-banner';
import { checkFilePermissions } from '../main/file-permissions';
import { markAsNode } from '../main/node-handover';
import { readReplicaFile, removeReplicaFile } from '../main/replica-agent';
import { runHostAgent } from '../main/run-host-agent';
import { readLog } from '../modules/cluster/diagnostics/read-log';
import { guessDashboardUrl } from '../modules/cluster/supervisor/urls';
import { enableNetworkService } from './install-network';
import { withInterruptSignal } from './interrupt';
import { prepareNewHost, shouldRunVms } from './node-enable';
import { type ConfigOptions, loadConfigForWriting, loadConfigFromOptions } from './options';

export type AgentOptions = ConfigOptions & {
  readonly invite?: string;
  readonly name?: string;
  readonly foreground?: boolean;
};

/**
 * Runs the agent until it is interrupted. With `--invite`, the host joins the cluster first. If Quorate is installed as
 * a systemd service, the command then starts the agent's unit and exits.
 */
export const runAgent = async (options: AgentOptions): Promise<void> => {
  const { config } = await loadConfigForWriting(options);
  if (options.invite !== undefined) {
    const mayUseUnit =
      !options.foreground && options.config === undefined && !options.set?.length && process.getuid?.() === 0;
    const unit = mayUseUnit ? await unitState({ unit: AGENT_UNIT }) : 'absent';
    const { name } = await joinCluster(config, {
      invitation: parseInvitation(options.invite),
      name: options.name,
      unit,
    });
    if (unit !== 'absent') return startUnit(getAgentDir(resolvePaths(config).dataDir), name);
  }
  await runInForeground(options, config);
};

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

const joinCluster = async (
  config: Config,
  request: { readonly invitation: Invitation; readonly name: string | undefined; readonly unit: UnitState },
): Promise<NodeIdentity> => {
  const { invitation, unit } = request;
  const paths = resolvePaths(config);
  const { dataDir } = paths;
  const dir = getAgentDir(dataDir);
  if (existsSync(join(dataDir, 'identity.json')))
    throw new AppError('CONFLICT', {
      message: `${dataDir} contains the data of a replica, so this host cannot join as a node`,
      hint: 'To run VMs on a replica, run "sudo quorated node enable" instead.',
    });
  const name = parseNodeName(request.name ?? (await readNodeIdentity(dir))?.name ?? hostname());
  // VMs keep running while the unit is stopped.
  if (unit === 'active') await systemctl('stop', AGENT_UNIT);
  const closer = createCloser();
  try {
    await checkFilePermissions({ config, paths, configFile: null }, silentLogger);
    await ensureDataDir(dataDir);
    await lockAgentDir({ dir, closer });
    await clearAgentStatus(dir);
    await markAsNode(paths);
    await removeReplicaFile(dataDir);
    if (unit !== 'absent') process.stdout.write(`joining the cluster as node ${name}\n`);
    return await withInterruptSignal((signal) => joinAsNode({ dir, name, invitation, onWarning }, signal));
  } finally {
    await closer.close();
    if (unit === 'active') await systemctl('start', AGENT_UNIT);
  }
};

const startUnit = async (dir: string, name: string): Promise<void> => {
  // Disable the replica's unit, which would otherwise create a new cluster at the next boot.
  await systemctl('disable', '--quiet', DAEMON_UNIT);
  // The host has already joined, so a missing package mirror must not fail the command.
  const write = (text: string): void => void process.stdout.write(text);
  if (!((await shouldRunVms({})) && (await prepareNewHost(write))))
    await enableNetworkService({ env: readEnvironment(), isRoot: true, write }).catch((error: unknown) =>
      write(`warning: ${toAppError(error).message}. To retry, run "sudo quorated node enable".\n`),
    );
  await systemctl('enable', '--now', '--quiet', AGENT_UNIT);
  write(`started ${AGENT_UNIT}; waiting for it to connect to the cluster\n`);
  const { qemuVersion } = await waitForAgentConnection(dir);
  const next =
    qemuVersion === null
      ? 'To run VMs, install QEMU with "sudo quorated node enable".'
      : 'It is listed on the Hosts page of the dashboard.';
  write(`Node ${name} joined the cluster. ${next}\n`);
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

const parseNodeName = (text: string): string => {
  const parsed = MemberNameSchema.safeParse(text);
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(text)} is not a valid node name: ${parsed.error.issues[0]?.message}`,
    hint: 'Specify a valid name with --name.',
  });
};

const onWarning = (warning: string): void => void process.stderr.write(`Warning: ${warning}\n`);
