/** `quorated agent`: makes a host without etcd a node, and runs it. */
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { parseInvitation } from '@quorate/core/join/invitation';
import { clearAgentStatus, createAgentStatusWriter, waitForAgentConnection } from '../../agent/agent-status';
import { type Joined, joinAsNode, ownMembership, readJoined } from '../../agent/own-membership';
import { agentDirOf, lockAgentDir, startAgent } from '../../agent/run-agent';
import { readEnvironment } from '../../config/environment';
import { resolvePaths } from '../../config/paths';
import { checkFilePermissions } from '../../host/file-permissions';
import { AGENT_UNIT, notifyUnit, UNIT, unitState } from '../../host/systemd';
import { untilAborted } from '../../kit/abort';
import { systemClock as clock } from '../../kit/clock';
import { createCloser } from '../../kit/closer';
import { openDataDir } from '../../kit/data-dir';
import { exec } from '../../kit/exec';
import { fitMemory } from '../../kit/fit-memory';
import { createLogger } from '../../kit/logger';
import { untilInterrupted } from './interrupt';
import { type ConfigOptions, loadFrom } from './options';

export type AgentOptions = ConfigOptions & { readonly invite?: string; readonly name?: string; readonly foreground?: boolean };

/** With an invitation it joins first; then, where Quorate is installed, it leaves the running to its unit. */
export const runAgent = async (options: AgentOptions): Promise<void> => {
  const { config } = await loadFrom(options);
  const { dataDir } = resolvePaths(config);
  const dir = agentDirOf(dataDir);
  const invitation = options.invite === undefined ? null : parseInvitation(options.invite);
  if (existsSync(join(dataDir, 'identity.json')))
    throw new AppError('CONFLICT', {
      message: `${dataDir} holds a replica`,
      hint: 'To run VMs on a replica, run "sudo quorated node enable" instead.',
    });
  const name = nameOf(options.name ?? (await readJoined(dir))?.name ?? hostname());
  const isPlain = invitation !== null && !options.foreground && options.config === undefined && !options.set?.length && process.getuid?.() === 0;
  const unit = isPlain ? await unitState({ unit: AGENT_UNIT }) : 'absent';
  // Its machines go on meanwhile.
  if (unit === 'active') await systemctl('stop', AGENT_UNIT);
  const env = readEnvironment();
  const logger = createLogger({ level: config.log.level, forJournal: Boolean(env.JOURNAL_STREAM) && process.stdout.isTTY !== true });
  const closer = createCloser();
  const over = new AbortController();
  const end = (): void => over.abort(new AppError('STOPPING', { message: 'this agent is stopping' }));
  const here = { dir, searchPath: env.PATH ?? '', logger, clock, closer, signal: over.signal };
  setMaxListeners(0, over.signal);
  try {
    await untilInterrupted(async (signal) => {
      signal.addEventListener('abort', end, { once: true });
      const problems = await checkFilePermissions({ config, paths: resolvePaths(config), configFile: null }, logger);
      if (problems.length > 0) logger.warn({ problems }, 'other users have access to keys or data; run the commands to fix this');
      await openDataDir(dataDir);
      await lockAgentDir(here);
      await clearAgentStatus(dir);
      if (invitation !== null && unit !== 'absent') process.stdout.write(`joining the cluster as node ${name}\n`);
      const joined: Joined | null = invitation === null ? await readJoined(dir) : await joinAsNode({ dir, name, invitation }, signal);
      if (joined === null)
        throw new AppError('CONFIG_INVALID', { message: 'this host is no node yet', hint: 'Run the command that "quorate node token create" prints.' });
      if (unit !== 'absent') return;
      closer.push('status file', () => clearAgentStatus(dir));
      const onHeartbeat = createAgentStatusWriter(dir, logger);
      const dial = await startAgent(here, { config: config.node, membership: ownMembership(here, joined), onHeartbeat });
      dial(joined.replicaUrls);
      fitMemory({ signal, logger });
      logger.info({ name: joined.name }, 'ready');
      await notifyUnit(env.NOTIFY_SOCKET, { ready: true, status: `the node ${joined.name}` });
      await untilAborted(signal);
    });
  } finally {
    end();
    for (const failed of await closer.close()) logger.warn({ step: failed.name, chain: errorChain(failed.error) }, 'a step did not close cleanly');
    if (unit === 'active') await systemctl('start', AGENT_UNIT);
  }
  if (unit === 'absent') return;
  // At the next boot it would begin a cluster of its own.
  await systemctl('disable', '--quiet', UNIT);
  await systemctl('enable', '--now', '--quiet', AGENT_UNIT);
  process.stdout.write(`started ${AGENT_UNIT}; waiting for it to connect to the cluster\n`);
  const { qemuVersion } = await waitForAgentConnection(dir);
  const next = qemuVersion === null ? 'It cannot run VMs until QEMU is installed: sudo quorated node enable' : 'On a replica: quorate node list';
  process.stdout.write(`${name} is a node now. ${next}\n`);
};

const nameOf = (text: string): string => {
  const parsed = MemberNameSchema.safeParse(text);
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(text)} is no name of a node: ${parsed.error.issues[0]?.message}`,
    hint: 'Give one with --name.',
  });
};

const systemctl = async (...args: readonly string[]): Promise<void> => {
  const { code, stderr } = await exec('systemctl', args, { timeoutMs: 120_000 });
  if (code === 0) return;
  throw new AppError('UNSUPPORTED', {
    message: `systemctl ${args.join(' ')} failed: ${stderr.trim()}`,
    hint: `Look at it: "journalctl -u ${AGENT_UNIT} -n 50".`,
  });
};
