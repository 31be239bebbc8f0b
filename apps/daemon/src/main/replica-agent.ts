/**
 * A replica's side of its node agent, which is a separate process. The replica writes `node/replica.json` and starts
 * that process. The agent follows the file (`run-host-agent.ts`), and needs nothing else from the daemon.
 */
import { createHash } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { findAgentProcess, getAgentDir } from '@quorate/agent/agent-dir';
import { readAgentStatus } from '@quorate/agent/agent-status';
import type { Config } from '@quorate/core/config/schema';
import { tryParseJson } from '@quorate/core/text/json';
import { QUORATE_VERSION } from '@quorate/core/version';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Closer } from '@quorate/kit/closer';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import * as z from 'zod';

// @stored node/replica.json
export const ReplicaFileSchema = z.object({
  v: z.literal(1),
  /** The version of the daemon. */
  quorateVersion: z.string(),
  /** Changes with the settings that the agent reads. */
  settingsDigest: z.string(),
  /** Null until the replica's certificates exist. `url` is its replica listener. */
  member: z
    .object({ clusterId: z.string(), name: z.string(), generation: z.number().int(), url: z.string() })
    .nullable(),
});
export type ReplicaFile = z.infer<typeof ReplicaFileSchema>;
type Member = NonNullable<ReplicaFile['member']>;

/** Controls the agent's process. Both functions are idempotent, and need not wait for the process. */
export type AgentService = { readonly start: () => Promise<void>; readonly stop: () => Promise<void> };

export type ReplicaAgent = {
  /** Lets the agent connect, once the replica's certificates exist. `getMember` is called again for each change. */
  readonly publish: (getMember: () => Member, changes: AsyncIterable<unknown>) => Promise<void>;
  /** Returns true if a replica has accepted a heartbeat of the running agent, or if this host is not a node. */
  readonly isReady: () => Promise<boolean>;
};

type Options = {
  readonly config: Config;
  readonly paths: { readonly dataDir: string };
  readonly logger: Logger;
  readonly agentService: AgentService;
};

const IDLE_MS = 3_600_000;
const RETRY = { baseMs: 1_000, maxMs: 5_000 };

const getFile = (dataDir: string): string => join(getAgentDir(dataDir), 'replica.json');

/** Returns null if this host is not both a replica and a node. An invalid file counts as missing. */
export const readReplicaFile = async (dataDir: string): Promise<ReplicaFile | null> =>
  ReplicaFileSchema.safeParse(tryParseJson(await readFileIfExists(getFile(dataDir)))).data ?? null;

export const removeReplicaFile = (dataDir: string): Promise<void> => removeFile(getFile(dataDir));

/**
 * Starts the agent in the background if `node.enabled` is set, and otherwise stops an agent that an earlier run has
 * started. The agent never delays or fails the replica, and keeps running when the signal aborts.
 */
export const startReplicaAgent = (
  options: Options,
  { closer, signal }: { readonly closer: Closer; readonly signal: AbortSignal },
): ReplicaAgent => {
  const { config, logger, agentService } = options;
  const { dataDir } = options.paths;
  const dir = getAgentDir(dataDir);
  const settings = JSON.stringify([config.node, config.log, config.host]);
  const settingsDigest = createHash('sha256').update(settings).digest('hex');
  let member: Member | null = null;
  let isStarted = false;
  const enable = async (): Promise<void> => {
    const stored = await readReplicaFile(dataDir);
    const file: ReplicaFile = {
      v: 1,
      quorateVersion: QUORATE_VERSION,
      settingsDigest,
      member: member ?? stored?.member ?? null,
    };
    if (JSON.stringify(file) !== JSON.stringify(stored)) {
      await mkdir(dir, { recursive: true, mode: 0o700 });
      await writeFileAtomic(getFile(dataDir), `${JSON.stringify(file)}\n`);
    }
    // An administrator may stop the agent afterward.
    if (!isStarted && !signal.aborted) await agentService.start();
    isStarted = true;
  };
  const disable = async (): Promise<void> => {
    if ((await readReplicaFile(dataDir)) === null) return;
    await agentService.stop();
    await removeReplicaFile(dataDir);
  };
  const run = config.node.enabled ? enable : disable;
  const loop = runLoop({ name: 'agent', everyMs: IDLE_MS, backoff: RETRY, signal, logger, run });
  closer.push('agent file', () => loop.done);
  return {
    // The agent learns the replicas' URLs over its connections, so it has none if all replicas get new addresses.
    publish: async (getMember, changes) => {
      member = getMember();
      loop.wake();
      for await (const _ of changes) {
        if (getMember().url === member.url) continue;
        member = getMember();
        loop.wake();
      }
    },
    isReady: async () =>
      !config.node.enabled ||
      ((await findAgentProcess(dir)) !== null && (await readAgentStatus(dir))?.heartbeatError === null),
  };
};
