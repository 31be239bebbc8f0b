/** Brings an agent up: its lock, its parts, then its links and its heartbeat. */
import { mkdir } from 'node:fs/promises';
import { availableParallelism, freemem, totalmem } from 'node:os';
import { join } from 'node:path';
import { MAX_NODE_ADDRESSES, type NodeFacts } from '@quorate/core/compute/node';
import { nodeAsks, nodeCalls } from '@quorate/core/compute/node-wire';
import type { Config } from '@quorate/core/config/schema';
import { toAppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { freeBytes } from '@quorate/host/disk';
import { localIpv4Networks } from '@quorate/host/local-addresses';
import { acquireLock } from '@quorate/kit/file-lock';
import { runLoop } from '@quorate/kit/loop';
import type { AgentStatus } from './agent-status';
import { createDialler, type Membership } from './dial';
import type { AgentHere } from './here';
import { openParts } from './open';
import { createSwitchboard } from './switchboard';

type Given = Omit<AgentHere, 'ask' | 'handle' | 'serve'>;

export const agentDirOf = (dataDir: string): string => join(dataDir, 'node');

/** Makes the directory and keeps other agents out of it. Throws DATA_DIR_LOCKED. */
export const lockAgentDir = async ({ dir, closer }: Pick<AgentHere, 'closer' | 'dir'>): Promise<void> => {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  const lock = await acquireLock(join(dir, 'agent.lock'));
  closer.push('agent lock', () => lock.release());
};

/** What is known of this host before its QEMU is. */
export const hostFacts = (): NodeFacts => ({
  cpus: availableParallelism(),
  memoryBytes: totalmem(),
  arch: process.arch,
  accel: null,
  qemuVersion: null,
  quorateVersion: QUORATE_VERSION,
});

type AgentSetup = {
  readonly config: Config['node'];
  readonly membership: Membership;
  /** Called after every heartbeat, whether it succeeded or not. */
  readonly onHeartbeat?: (status: AgentStatus) => Promise<void>;
};

/** Resolves once its machines are adopted, to what makes it dial these replica listeners. It runs until the signal aborts. */
export const startAgent = async (
  given: Given,
  { config, membership, onHeartbeat }: AgentSetup,
): Promise<(urls: readonly string[]) => void> => {
  const { clock, dir, logger, signal } = given;
  const { handle, serve, answer } = createSwitchboard(given);
  const { ask, dial, changes } = createDialler(given, { membership, answer });
  handle(nodeCalls.free, async () => ({ diskBytes: await freeBytes(dir), memoryBytes: freemem() }));
  const facts = { ...hostFacts(), ...(await openParts({ ...given, handle, serve, ask }, config)) };
  let everyMs = config.heartbeat;
  const beat = async (at: AbortSignal): Promise<void> => {
    const addresses = (await localIpv4Networks()).slice(0, MAX_NODE_ADDRESSES);
    try {
      ({ everyMs } = await ask(nodeAsks.heartbeat, { facts: { ...facts, addresses } }, at));
    } catch (error) {
      await onHeartbeat?.({ qemuVersion: facts.qemuVersion, heartbeatError: toAppError(error).message });
      throw error;
    }
    await onHeartbeat?.({ qemuVersion: facts.qemuVersion, heartbeatError: null });
  };
  runLoop({
    name: 'heartbeat',
    everyMs: () => everyMs,
    jitter: 0,
    backoff: { baseMs: 500, maxMs: everyMs },
    wake: changes(),
    clock,
    logger,
    signal,
    run: beat,
  });
  return dial;
};
