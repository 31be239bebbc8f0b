/** The agent's directory. A replica imports this file without loading the agent's code. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { acquireLock, readLockHolder } from '@quorate/kit/file-lock';
import type { AgentContext } from './context';

export const getAgentDir = (dataDir: string): string => join(dataDir, 'node');

/**
 * Creates the agent's directory and locks it against other agents.
 *
 * @throws AppError `DATA_DIR_LOCKED` if another agent holds the lock.
 */
export const lockAgentDir = async ({ dir, closer }: Pick<AgentContext, 'closer' | 'dir'>): Promise<void> => {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  const lock = await acquireLock(join(dir, 'agent.lock'));
  closer.push('agent lock', () => lock.release());
};

/** Returns the PID of the agent that uses the directory, or null if none is running. */
export const findAgentProcess = async (dir: string): Promise<number | null> =>
  (await readLockHolder(join(dir, 'agent.lock')))?.pid ?? null;
