/** The files through which the heartbeat programs (`pools/rbd/heartbeat.ts`) report to the agent and the watchdogs. */
import { join } from 'node:path';
import type { Arbiter } from '@quorate/core/vms/arbiter';

/** Returns the word with which a claim file names a heartbeat. */
export const getHeartbeatName = ({ pool, owner }: Arbiter): string => `${pool.name}.${owner}`;

export const getHeartbeatDir = (agentDir: string): string => join(agentDir, 'heartbeats');

/**
 * Returns the file whose first word is the end of Ceph's latest confirmation, in the format of `watchdog.ts`. The PID and
 * the start time of the program follow. The file can be missing or empty, and can change during a read.
 */
export const getHeartbeatPath = (agentDir: string, name: string): string => join(getHeartbeatDir(agentDir), name);

/** Returns the empty file that a program creates before it kills a revoked process. The agent must remove it. */
export const getRevocationPath = (agentDir: string, run: string): string =>
  join(getHeartbeatDir(agentDir), `revoked-${run}`);
