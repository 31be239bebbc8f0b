/**
 * `quorated` on a simulated host. These two programs replace the commands `serve` and `agent`, which need a real
 * process for their signals and their log.
 */
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { joinAsNode, readNodeIdentity } from '@quorate/agent/node-membership';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { parseInvitation } from '@quorate/core/join/invitation';
import { loadConfigFromOptions } from '@quorate/daemon/cli/options';
import { resolvePaths } from '@quorate/daemon/config/paths';
import type { AgentService } from '@quorate/daemon/main/replica-agent';
import { createRetryHandler } from '@quorate/daemon/main/retry-after-failure';
import { runHostAgent } from '@quorate/daemon/main/run-host-agent';
import { runReplica } from '@quorate/daemon/main/run-replica';
import { createPasswordHasher } from '@quorate/daemon/modules/access/users/password-hash';
import { unchangedRelease } from '@quorate/host/testing/unchanged-release';
import type { Failpoint } from '@quorate/kit/failpoint';
import { toFilePermissionError } from '@quorate/kit/file-permission-error';
import { DIRECT } from '@quorate/kit/proxy-settings';
import type { Process } from '../kernel/host';
import { unmodeled } from '../node/unmodeled';
import { createTimelineLogger, note } from '../timeline';

/** Only the hosts of page tests have a dashboard. */
export const DASHBOARD_DIR = '/usr/lib/quorate/dashboard';

/** Returns a signal that aborts when the process gets SIGTERM. */
export const listenForStop = (self: Process): AbortSignal => {
  const stop = new AbortController();
  self.signalHandlers.set('SIGTERM', () => stop.abort(new AppError('STOPPING', { message: 'the daemon is stopping' })));
  return stop.signal;
};

/** Runs a replica until it is stopped, and returns the exit status. */
export const serveReplica = async (
  self: Process,
  failpoint: Failpoint,
  agentService: AgentService,
): Promise<number> => {
  const stop = listenForStop(self);
  const decideRestart = createRetryHandler();
  const logger = createTimelineLogger();
  for (let isFirstRun = true; ; isFirstRun = false) {
    const { config, file, ignoredFile, sources } = await loadConfigFromOptions({});
    const common = { config, paths: resolvePaths(config), logger, stop };
    try {
      const outcome = await runReplica({
        ...common,
        configFile: file,
        ignoredConfigFile: ignoredFile,
        configSources: sources,
        searchPath: self.env.PATH ?? '',
        proxySettings: DIRECT,
        dashboardDir: existsSync(DASHBOARD_DIR) ? DASHBOARD_DIR : null,
        programDir: '/usr/lib/quorate',
        program: unchangedRelease,
        failpoint,
        hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
        agentService,
        readProgram: (name) => Promise.reject(new Error(`the simulator cannot run the ${name} program`)),
        startRepositoryThread: () => Promise.reject(unmodeled('the repository thread')),
        onJoinFailed: async (error) => note(`the join has failed: ${error.message}`),
      });
      if (outcome === 'stopped') return 0;
    } catch (error) {
      const failure = toFilePermissionError(error) ?? toAppError(error);
      if (self.exit === null) note(`the replica has failed with ${failure.code}: ${errorChain(failure)}`);
      const next = await decideRestart({ ...common, failure, isFirstRun });
      if (next !== 'again') return next === 'end' ? getErrorDefinition(failure.code).exit : 0;
    }
  }
};

/** Runs the agent, and returns the exit status. With an invitation, the host first joins if it has no identity. */
export const serveAgent = async (self: Process, invitation: string | null): Promise<number> => {
  const stop = listenForStop(self);
  const loadConfig = async () => (await loadConfigFromOptions({})).config;
  try {
    const dir = getAgentDir(resolvePaths(await loadConfig()).dataDir);
    if (invitation !== null && (await readNodeIdentity(dir)) === null) {
      await mkdir(dir, { recursive: true, mode: 0o700 });
      await joinAsNode({ dir, name: self.host.name, invitation: parseInvitation(invitation), onWarning: note }, stop);
    }
    await runHostAgent({ loadConfig, searchPath: self.env.PATH ?? '', getLogger: () => createTimelineLogger(), stop });
    return 0;
  } catch (error) {
    if (self.exit === null) note(`the agent has failed: ${errorChain(error)}`);
    return getErrorDefinition(toAppError(error).code).exit;
  }
};
