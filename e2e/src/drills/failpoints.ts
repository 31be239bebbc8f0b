// Helpers for drills that crash a daemon at a failpoint and then retry the interrupted operation. Both Vitest and
// Playwright load this file, so it uses the assertions of Node.js.

import assert from 'node:assert/strict';
import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { describeExit } from '../harness/replica-process';
import { StopWaitingError, waitFor } from '../harness/wait-for';

/** Returns start options that make the process kill itself with SIGKILL once the named step is durable. */
export const dieAt = (point: string): { readonly env: Readonly<Record<string, string>> } => ({
  env: { QUORATE_FAILPOINT: point },
});

/** Returns start options that make the process freeze at the named failpoint until it is resumed. */
export const freezeAt = (point: string): { readonly env: Readonly<Record<string, string>> } => dieAt(`freeze:${point}`);

/** Restarts a replica's daemon each time it exits, as systemd would, until the replica is ready. */
export const keepRestarting = async (replica: Replica, attempts = 6): Promise<void> => {
  for (let attemptsLeft = attempts; ; attemptsLeft -= 1) {
    if (!replica.isRunning()) replica.start();
    try {
      return await replica.waitReady();
    } catch (error) {
      if (attemptsLeft <= 1 || replica.isRunning()) throw error;
    }
  }
};

/**
 * Asserts the state after an interrupted join was retried: the replica is a voter, no learner remains, and the token
 * was used exactly once, by this replica.
 */
export const expectJoinedOnce = async (
  cluster: Cluster,
  joiner: Replica,
  joinToken: CreateJoinTokenOutput,
): Promise<void> => {
  const first = cluster.replica(0);
  await cluster.waitVoters(first, [first.name, joiner.name]);
  const token = (await cluster.tokens(first)).find((candidate) => candidate.id === joinToken.token.id);
  assert.equal(token?.state, 'exhausted');
  assert.deepEqual(
    token.uses.map(({ memberName }) => memberName),
    [joiner.name],
  );
  await waitFor(async () => (await cluster.status(first)).joins.length === 0, {
    timeoutMs: 20_000,
    description: 'the cluster to have no pending join',
  });
};

/**
 * Wipes all replicas and bootstraps a new single-replica cluster, so that a test case does not depend on the previous
 * one.
 */
export const resetCluster = async (cluster: Cluster): Promise<void> => {
  await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
  for (const replica of cluster.replicas) replica.wipe();
  await cluster.bootstrap();
};

/** Waits until the daemon is killed at its failpoint. Rejects if it exits in another way or passes the failpoint. */
export const expectKilled = async (replica: Replica, timeoutMs = 30_000): Promise<void> => {
  await waitFor(
    () => {
      if (!replica.isRunning()) return true;
      if (
        replica.log().some((line) => line.msg === 'ready') &&
        replica.log().some((line) => line['stage'] === 'joining')
      )
        throw new StopWaitingError(`${replica.name} did not crash at its failpoint`);
      return false;
    },
    { timeoutMs, description: `${replica.name} to crash at its failpoint` },
  );
  const exit = describeExit(replica.exit());
  assert.equal(exit, 'SIGKILL', `expected SIGKILL, but got ${exit}\n${replica.logTail(10)}`);
};

/** Makes the daemon block its event loop once at a failpoint. Its agent and its etcd keep running. */
export const blockAt = (point: string, seconds: number): ReturnType<typeof dieAt> => dieAt(`block:${seconds}:${point}`);
