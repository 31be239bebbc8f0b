/**
 * `quorated` on a simulated host. These two programs replace the commands `serve` and `agent`, which need a real
 * process for their signals and their log. The agent of a replica runs in the daemon's process instead of a thread.
 */
import { existsSync } from 'node:fs';
import { getAgentDir, lockAgentDir } from '@quorate/agent/agent-dir';
import { locateHostService } from '@quorate/agent/host-service';
import { createNodeMembership, joinAsNode, readNodeIdentity } from '@quorate/agent/node-membership';
import { startAgent } from '@quorate/agent/run-agent';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { parseInvitation } from '@quorate/core/join/invitation';
import { loadConfigFromOptions } from '@quorate/daemon/cli/options';
import { resolvePaths } from '@quorate/daemon/config/paths';
import { createRetryHandler } from '@quorate/daemon/main/retry-after-failure';
import { runLocalAgent } from '@quorate/daemon/main/run-local-agent';
import { runReplica } from '@quorate/daemon/main/run-replica';
import { createPasswordHasher } from '@quorate/daemon/modules/access/users/password-hash';
import { unchangedRelease } from '@quorate/host/testing/unchanged-release';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { ensureDataDir } from '@quorate/kit/data-dir';
import type { Failpoint } from '@quorate/kit/failpoint';
import { toFilePermissionError } from '@quorate/kit/file-permission-error';
import { DIRECT } from '@quorate/kit/proxy-settings';
import type { Process } from '../kernel/process';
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
export const serveReplica = async (self: Process, failpoint: Failpoint): Promise<number> => {
  const stop = listenForStop(self);
  const decideRestart = createRetryHandler();
  const logger = createTimelineLogger();
  for (let isFirstRun = true; ; isFirstRun = false) {
    const { config, file, sources } = await loadConfigFromOptions({});
    const common = { config, paths: resolvePaths(config), logger, stop };
    try {
      const outcome = await runReplica({
        ...common,
        configFile: file,
        configSources: sources,
        searchPath: self.env.PATH ?? '',
        proxySettings: DIRECT,
        dashboardDir: existsSync(DASHBOARD_DIR) ? DASHBOARD_DIR : null,
        programDir: '/usr/lib/quorate',
        program: unchangedRelease,
        failpoint,
        hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
        runAgent: (run) => runLocalAgent(run, { logger, proxySettings: DIRECT }),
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

/** Runs the agent of a host that is not a replica, and returns the exit status. It joins first if it has no identity. */
export const serveNode = async (self: Process, invitation: string): Promise<number> => {
  const signal = listenForStop(self);
  const { config } = await loadConfigFromOptions({});
  const { dataDir } = resolvePaths(config);
  const dir = getAgentDir(dataDir);
  const closer = createCloser();
  const logger = createTimelineLogger();
  const context = { dir, dataDir, searchPath: self.env.PATH ?? '', logger, clock: systemClock, closer, signal };
  try {
    await ensureDataDir(dataDir);
    await lockAgentDir(context);
    const request = { dir, name: self.host.name, invitation: parseInvitation(invitation), onWarning: note };
    const identity = (await readNodeIdentity(dir)) ?? (await joinAsNode(request, signal));
    const dial = await startAgent(context, {
      config: config.node,
      membership: createNodeMembership(context, identity),
      hostServiceDir: await locateHostService(config.host),
    });
    dial(identity.replicaUrls);
    await untilAborted(signal);
  } catch (error) {
    if (self.exit === null) note(`the agent has failed: ${errorChain(error)}`);
    return getErrorDefinition(toAppError(error).code).exit;
  }
  await closer.close();
  return 0;
};
