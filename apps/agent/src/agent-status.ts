/** The agent's status file, which its replica and the commands on its host read. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import * as z from 'zod';

// @stored node/status.json
export const AgentStatusSchema = z.object({
  qemuVersion: z.string().nullable(),
  /** Why the last heartbeat failed, or null if a replica accepted it. */
  heartbeatError: z.string().nullable(),
});
export type AgentStatus = z.infer<typeof AgentStatusSchema>;

const POLL_MS = 300;
const CONNECT_TIMEOUT_MS = 120_000;

const statusPath = (dir: string): string => join(dir, 'status.json');

/**
 * Returns a function that writes the status whenever it changes. A failed write is logged, and the next call retries
 * it.
 */
export const createAgentStatusWriter = (dir: string, logger: Logger): ((status: AgentStatus) => Promise<void>) => {
  let lastWritten = '';
  return async (status) => {
    const text = JSON.stringify(status);
    if (text === lastWritten) return;
    try {
      await writeFileAtomic(statusPath(dir), text);
      lastWritten = text;
    } catch (error) {
      logger.debug({ err: error }, 'failed to write the agent status file');
    }
  };
};

/** Deletes the status file, so that the status of a previous agent is not mistaken for the current one. */
export const clearAgentStatus = (dir: string): Promise<void> => removeFile(statusPath(dir));

/** Reads the status file. Returns null if the agent has not attempted a heartbeat since it started. */
export const readAgentStatus = async (dir: string): Promise<AgentStatus | null> => {
  const text = await readFileIfExists(statusPath(dir));
  return text === null ? null : AgentStatusSchema.parse(JSON.parse(text));
};

/**
 * Waits up to two minutes for a replica to accept a heartbeat from the agent in `dir`.
 *
 * @throws AppError `NODE_UNREACHABLE`, with the reason that the last heartbeat failed.
 */
export const waitForAgentConnection = async (dir: string): Promise<AgentStatus> => {
  const deadline = performance.now() + CONNECT_TIMEOUT_MS;
  for (;;) {
    const status = await readAgentStatus(dir);
    if (status?.heartbeatError === null) return status;
    if (performance.now() > deadline)
      throw new AppError('NODE_UNREACHABLE', {
        message: `the agent has not connected to the cluster: ${status?.heartbeatError ?? 'it has not sent a heartbeat'}`,
        hint: 'The agent keeps trying to connect. Check that this host can reach port 8443 of the replicas, and read "journalctl -u quorate-agent -n 50".',
      });
    await sleep(POLL_MS);
  }
};
