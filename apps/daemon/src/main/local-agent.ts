/**
 * Keeps the node agent of a replica running. The agent starts before etcd and does not depend on it. It runs in its own
 * thread (`agent-thread.ts`), so a busy API delays neither the renewal of HA leases nor the supervision of VMs.
 */
import { getAgentDir, lockAgentDir } from '@quorate/agent/agent-dir';
import type { Config } from '@quorate/core/config/schema';
import { errorChain } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { type Closer, createCloser } from '@quorate/kit/closer';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import type { ReplicaPaths } from '../config/paths';
import type { AgentState } from '../platform/context';

/** What the agent needs to start. The value is copied to the agent's thread. */
export type AgentSettings = {
  readonly config: Pick<Config, 'log' | 'node'>;
  readonly paths: Pick<ReplicaPaths, 'caCertFile' | 'dataDir' | 'etcdDataDir'>;
  readonly searchPath: string;
};

/** The location of this replica's certificates, its generation, and the replicas that the agent dials first. */
export type ReplicaInfo = {
  readonly pkiDir: string;
  readonly generation: number;
  readonly replicaUrls: readonly string[];
};

/** One run of the agent. `replica` is null until the replica's certificates exist, and changes with its address. */
export type AgentRun = {
  readonly settings: AgentSettings;
  readonly replica: Pick<Feed<ReplicaInfo | null>, 'watch'>;
  readonly signal: AbortSignal;
  /** Called when the agent has connected, and has renewed the leases of its HA VMs. */
  readonly onReady: () => void;
};

/** Runs the agent until the signal aborts and the agent has cleaned up. Rejects if the agent fails. */
export type RunAgent = (run: AgentRun) => Promise<void>;

/**
 * Lets the agent connect, once the replica's certificates exist. The agent gets the host's own URL now, and again
 * whenever `changes` yields and that URL is new. Resolves when `changes` ends.
 */
type ConnectAgent = (
  info: ReplicaInfo,
  host: { readonly urls: { readonly replica: string } },
  changes: AsyncIterable<unknown>,
) => Promise<void>;

export type LocalAgent = { readonly connect: ConnectAgent; readonly getState: () => AgentState };

const RETRY_INTERVAL_MS = 5_000;
/** An agent that is not ready after this time has failed. Default HA leases have expired by then. */
const START_TIMEOUT_MS = 60_000;
const SHUTDOWN_TIMEOUT_MS = 55_000;

/**
 * Starts the agent in the background. The agent never delays or fails the replica, and is restarted after an error.
 */
export const startLocalAgent = (
  options: AgentSettings & { readonly logger: Logger; readonly runAgent: RunAgent },
  run: { readonly closer: Closer; readonly signal: AbortSignal },
): LocalAgent => {
  const { config, paths, searchPath } = options;
  const logger = options.logger.child({ component: 'agent' });
  const replica = createFeed<ReplicaInfo | null>(null);
  const settings: AgentSettings = {
    config: { log: config.log, node: config.node },
    paths: { caCertFile: paths.caCertFile, dataDir: paths.dataDir, etcdDataDir: paths.etcdDataDir },
    searchPath,
  };
  const startedAtMs = systemClock.monotonic();
  let isReady = false;
  const onReady = (): void => {
    isReady = true;
  };
  const runLocked = async (signal: AbortSignal): Promise<void> => {
    const closer = createCloser();
    try {
      // The lock names this process, so a lock that a crashed thread had left behind would never count as stale.
      await lockAgentDir({ dir: getAgentDir(paths.dataDir), closer });
      await options.runAgent({ settings, replica, signal, onReady });
    } finally {
      isReady = false;
      for (const { name, error } of await closer.close())
        logger.warn({ step: name, chain: errorChain(error) }, 'a shutdown step failed');
    }
  };
  const loop = runLoop({ name: 'agent', everyMs: RETRY_INTERVAL_MS, signal: run.signal, logger, run: runLocked });
  run.closer.push('agent', () => loop.done, { deadlineMs: SHUTDOWN_TIMEOUT_MS });
  // The agent learns the replicas' URLs over its connections, so it has none if all replicas get new addresses.
  const connect: ConnectAgent = async (info, host, changes) => {
    let ownUrl = host.urls.replica;
    replica.set({ ...info, replicaUrls: [ownUrl, ...info.replicaUrls] });
    for await (const _ of changes) {
      if (host.urls.replica === ownUrl) continue;
      ownUrl = host.urls.replica;
      replica.set({ ...info, replicaUrls: [ownUrl, ...info.replicaUrls] });
    }
  };
  const getState = (): AgentState => {
    if (isReady) return 'ready';
    return systemClock.monotonic() - startedAtMs < START_TIMEOUT_MS ? 'starting' : 'failed';
  };
  return { connect, getState };
};
