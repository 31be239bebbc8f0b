/** `quorated agent` joins a host without etcd to the cluster as a node, and runs the node agent. */

import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { getAgentDir, lockAgentDir } from '@quorate/agent/agent-dir';
import {
  type AgentStatus,
  clearAgentStatus,
  createAgentStatusWriter,
  waitForAgentConnection,
} from '@quorate/agent/agent-status';
import { locateHostService } from '@quorate/agent/host-service';
import { createNodeMembership, joinAsNode, type NodeIdentity, readNodeIdentity } from '@quorate/agent/node-membership';
import { startAgent } from '@quorate/agent/run-agent';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import type { Config } from '@quorate/core/config/schema';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { parseInvitation } from '@quorate/core/join/invitation';
import { AGENT_UNIT, DAEMON_UNIT, notifyUnit, systemctl, unitState } from '@quorate/host/systemd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock as clock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { ensureDataDir } from '@quorate/kit/data-dir';
import { readEnvironment } from '@quorate/kit/environment';
import { shortenHangTimeouts } from '@quorate/kit/isolated-directories';
import { createLogTail } from '@quorate/kit/log-tail';
import { createLogger, type Logger } from '@quorate/kit/logger';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { resolvePaths } from '../config/paths';
import { createConsoleBanner } from '../main/console-banner';
import { checkFilePermissions } from '../main/file-permissions';
import { markAsNode } from '../main/node-handover';
import { readLog } from '../modules/cluster/diagnostics/read-log';
import { guessDashboardUrl } from '../modules/cluster/supervisor/urls';
import { enableNetworkService } from './install-network';
import { withInterruptSignal } from './interrupt';
import { type ConfigOptions, loadConfigForWriting } from './options';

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
  const { dataDir } = resolvePaths(config);
  const dir = getAgentDir(dataDir);
  const invitation = options.invite === undefined ? null : parseInvitation(options.invite);
  if (existsSync(join(dataDir, 'identity.json')))
    throw new AppError('CONFLICT', {
      message: `${dataDir} contains the data of a replica, so this host cannot run the node agent`,
      hint: 'To run VMs on a replica, run "sudo quorated node enable" instead.',
    });
  const name = parseNodeName(options.name ?? (await readNodeIdentity(dir))?.name ?? hostname());
  const mayUseUnit =
    invitation !== null &&
    !options.foreground &&
    options.config === undefined &&
    !options.set?.length &&
    process.getuid?.() === 0;
  const unit = mayUseUnit ? await unitState({ unit: AGENT_UNIT }) : 'absent';
  // VMs keep running while the unit is stopped.
  if (unit === 'active') await systemctl('stop', AGENT_UNIT);
  const env = readEnvironment();
  const tail = createLogTail();
  const forJournal = Boolean(env.JOURNAL_STREAM) && process.stdout.isTTY !== true;
  const logger = createLogger({ level: config.log.level, forJournal, tail });
  const closer = createCloser();
  const lifetime = new AbortController();
  const stop = (): void => lifetime.abort(new AppError('STOPPING', { message: 'the node agent is stopping' }));
  const context = { dir, dataDir, searchPath: env.PATH ?? '', logger, clock, closer, signal: lifetime.signal };
  setMaxListeners(0, lifetime.signal);
  try {
    await withInterruptSignal(async (signal) => {
      signal.addEventListener('abort', stop, { once: true });
      const problems = await checkFilePermissions({ config, paths: resolvePaths(config), configFile: null }, logger);
      if (problems.length > 0)
        logger.warn(
          { problems },
          'keys or data are accessible to other users; run the listed commands to fix the permissions',
        );
      await ensureDataDir(dataDir);
      await lockAgentDir(context);
      await clearAgentStatus(dir);
      if (invitation !== null) await markAsNode(resolvePaths(config));
      if (invitation !== null && unit !== 'absent') process.stdout.write(`joining the cluster as node ${name}\n`);
      const joined: NodeIdentity | null =
        invitation === null
          ? await readNodeIdentity(dir)
          : await joinAsNode({ dir, name, invitation, onWarning }, signal);
      if (joined === null)
        throw new AppError('CONFIG_INVALID', {
          message: 'this host has not joined a cluster as a node',
          hint: 'Run "quorate node token create" on a replica. Then, on this host, run the printed command.',
        });
      if (unit !== 'absent') return;
      closer.push('status file', () => clearAgentStatus(dir));
      const onHeartbeat = createHeartbeatReporter(config, { dir, logger });
      const dial = await startAgent(context, {
        config: config.node,
        membership: createNodeMembership(context, joined),
        hostServiceDir: await locateHostService(config.host),
        proxySettings: parseProxySettings(env),
        readLog: (query) => readLog(tail, query),
        onHeartbeat,
      });
      dial(joined.replicaUrls);
      logger.info({ name: joined.name }, 'ready');
      await notifyUnit(env.NOTIFY_SOCKET, { ready: true, status: `running as node ${joined.name}` });
      await untilAborted(signal);
    });
  } finally {
    shortenHangTimeouts();
    stop();
    for (const failed of await closer.close())
      logger.warn({ step: failed.name, chain: errorChain(failed.error) }, 'a shutdown step failed');
    if (unit === 'active') await systemctl('start', AGENT_UNIT);
  }
  if (unit === 'absent') return;
  // Disable the replica's unit, which would otherwise create a new cluster at the next boot.
  await systemctl('disable', '--quiet', DAEMON_UNIT);
  // The host has already joined, so a missing package mirror must not fail the command.
  const write = (text: string): void => void process.stdout.write(text);
  await enableNetworkService({ env, isRoot: true, write }).catch((error: unknown) =>
    write(`warning: ${toAppError(error).message}. To retry, run "sudo quorated node enable".\n`),
  );
  await systemctl('enable', '--now', '--quiet', AGENT_UNIT);
  process.stdout.write(`started ${AGENT_UNIT}; waiting for it to connect to the cluster\n`);
  const { qemuVersion } = await waitForAgentConnection(dir);
  const next =
    qemuVersion === null
      ? 'To run VMs, install QEMU with "sudo quorated node enable".'
      : 'To check the status of the node, run "quorate node list" on a replica.';
  process.stdout.write(`Node ${name} joined the cluster. ${next}\n`);
};

const MAX_BANNER_URLS = 3;

/** Returns a function that reports the result of a heartbeat in the status file and on the console. */
const createHeartbeatReporter = (
  config: Config,
  { dir, logger }: { readonly dir: string; readonly logger: Logger },
) => {
  const writeStatus = createAgentStatusWriter(dir, logger);
  const banner = createConsoleBanner(readEnvironment().RUNTIME_DIRECTORY);
  return async (status: AgentStatus): Promise<void> => {
    await writeStatus(status);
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
