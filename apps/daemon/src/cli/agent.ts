/** `quorated agent`: makes a host without etcd a node, and runs it. */
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { clearAgentStatus, createAgentStatusWriter, waitForAgentConnection } from '@quorate/agent/agent-status';
import { type Joined, joinAsNode, ownMembership, readJoined } from '@quorate/agent/own-membership';
import { agentDirOf, lockAgentDir, startAgent } from '@quorate/agent/run-agent';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { parseInvitation } from '@quorate/core/join/invitation';
import { AGENT_UNIT, notifyUnit, UNIT, unitState } from '@quorate/host/systemd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock as clock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { openDataDir } from '@quorate/kit/data-dir';
import { readEnvironment } from '@quorate/kit/environment';
import { exec } from '@quorate/kit/exec';
import { createLogger } from '@quorate/kit/logger';
import { resolvePaths } from '../config/paths';
import { checkFilePermissions } from '../main/file-permissions';
import { untilInterrupted } from './interrupt';
import { type ConfigOptions, loadFrom } from './options';

export type AgentOptions = ConfigOptions & {
  readonly invite?: string;
  readonly name?: string;
  readonly foreground?: boolean;
};

/** With an invitation it joins first; then, where Quorate is installed, it leaves the running to its unit. */
export const runAgent = async (options: AgentOptions): Promise<void> => {
  const { config } = await loadFrom(options);
  const { dataDir } = resolvePaths(config);
  const dir = agentDirOf(dataDir);
  const invitation = options.invite === undefined ? null : parseInvitation(options.invite);
  if (existsSync(join(dataDir, 'identity.json')))
    throw new AppError('CONFLICT', {
      message: `${dataDir} contains the data of a replica, so this host cannot run the node agent`,
      hint: 'To run VMs on a replica, run "sudo quorated node enable" instead.',
    });
  const name = nameOf(options.name ?? (await readJoined(dir))?.name ?? hostname());
  const isPlain =
    invitation !== null &&
    !options.foreground &&
    options.config === undefined &&
    !options.set?.length &&
    process.getuid?.() === 0;
  const unit = isPlain ? await unitState({ unit: AGENT_UNIT }) : 'absent';
  // Its machines go on meanwhile.
  if (unit === 'active') await systemctl('stop', AGENT_UNIT);
  const env = readEnvironment();
  const logger = createLogger({
    level: config.log.level,
    forJournal: Boolean(env.JOURNAL_STREAM) && process.stdout.isTTY !== true,
  });
  const closer = createCloser();
  const over = new AbortController();
  const end = (): void => over.abort(new AppError('STOPPING', { message: 'the node agent is stopping' }));
  const here = { dir, searchPath: env.PATH ?? '', logger, clock, closer, signal: over.signal };
  setMaxListeners(0, over.signal);
  try {
    await untilInterrupted(async (signal) => {
      signal.addEventListener('abort', end, { once: true });
      const problems = await checkFilePermissions({ config, paths: resolvePaths(config), configFile: null }, logger);
      if (problems.length > 0)
        logger.warn(
          { problems },
          'keys or data are accessible to other users; run the listed commands to fix the permissions',
        );
      await openDataDir(dataDir);
      await lockAgentDir(here);
      await clearAgentStatus(dir);
      if (invitation !== null && unit !== 'absent') process.stdout.write(`joining the cluster as node ${name}\n`);
      const joined: Joined | null =
        invitation === null ? await readJoined(dir) : await joinAsNode({ dir, name, invitation }, signal);
      if (joined === null)
        throw new AppError('CONFIG_INVALID', {
          message: 'this host has not joined a cluster as a node',
          hint: 'Run "quorate node token create" on a replica. Then, on this host, run the printed command.',
        });
      if (unit !== 'absent') return;
      closer.push('status file', () => clearAgentStatus(dir));
      const onHeartbeat = createAgentStatusWriter(dir, logger);
      const dial = await startAgent(here, {
        config: config.node,
        membership: ownMembership(here, joined),
        onHeartbeat,
      });
      dial(joined.replicaUrls);
      logger.info({ name: joined.name }, 'ready');
      await notifyUnit(env.NOTIFY_SOCKET, { ready: true, status: `running as node ${joined.name}` });
      await untilAborted(signal);
    });
  } finally {
    end();
    for (const failed of await closer.close())
      logger.warn({ step: failed.name, chain: errorChain(failed.error) }, 'a shutdown step failed');
    if (unit === 'active') await systemctl('start', AGENT_UNIT);
  }
  if (unit === 'absent') return;
  // At the next boot it would begin a cluster of its own.
  await systemctl('disable', '--quiet', UNIT);
  await systemctl('enable', '--now', '--quiet', AGENT_UNIT);
  process.stdout.write(`started ${AGENT_UNIT}; waiting for it to connect to the cluster\n`);
  const { qemuVersion } = await waitForAgentConnection(dir);
  const next =
    qemuVersion === null
      ? 'To run VMs, install QEMU with "sudo quorated node enable".'
      : 'To check the status of the node, run "quorate node list" on a replica.';
  process.stdout.write(`Node ${name} joined the cluster. ${next}\n`);
};

const nameOf = (text: string): string => {
  const parsed = MemberNameSchema.safeParse(text);
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(text)} is not a valid node name: ${parsed.error.issues[0]?.message}`,
    hint: 'Specify a valid name with --name.',
  });
};

const systemctl = async (...args: readonly string[]): Promise<void> => {
  const { code, stderr } = await exec('systemctl', args, { timeoutMs: 120_000 });
  if (code === 0) return;
  throw new AppError('UNSUPPORTED', {
    message: `systemctl ${args.join(' ')} failed: ${stderr.trim()}`,
    hint: `Check the log with "journalctl -u ${AGENT_UNIT} -n 50".`,
  });
};
