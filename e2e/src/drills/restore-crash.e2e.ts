/**
 * Kills or freezes a replica right after steps of a cluster restore becomes durable. One request must still cause
 * exactly one restore. Once the replica is back, all replicas must have the same state (either the snapshot's or the
 * previous one) and report the same outcome.
 */
import { readFileSync, rmSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';
import { dieAt, freezeAt, keepRestarting } from './failpoints';
import { drillBackupDir, saveSnapshot, startRestore, waitForRestoreOutcome } from './restore-helpers';

const dir = drillBackupDir('restore-crash');
const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];
/**
 * Each case lists the failpoints that the victim hits in order during one restore. Replica 0 receives the request. A
 * frozen replica is resumed after the others have finished, and continues unaware of the pause.
 * `sim/src/scenarios/restores.sim.ts` covers the other steps.
 */
const CASES = [
  { points: 'received', victim: 1, outcome: 'aborted' },
  { points: 'decided, aside, freeze:identity', victim: 0, outcome: 'done' },
] as const;

describe('a replica that crashes or freezes during a restore', () => {
  // Registered first so that it runs last, because the replicas write to this directory until they stop.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const getCluster = useCluster('restore-crash', {
    count: 3,
    founders: 3,
    block: 86,
    first: 31,
    story: true,
    config: { workers: { backup: { dir } } },
  });
  let before: WriteLog;
  let name: string;

  it('starts in a three-replica cluster with a snapshot', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    before = await writeThree(await cluster.bootstrap(), cluster.adminToken);
    name = await saveSnapshot(cluster, dir);
  });

  it.each(CASES)(
    'at $points on replica $victim leads to the outcome $outcome on all replicas',
    { timeout: 180_000 },
    async ({ points, victim, outcome }) => {
      const cluster = getCluster();
      const replica = cluster.replica(victim);
      const after = await writeThree(cluster.replica(0), cluster.adminToken);
      const [first = '', ...laterPoints] = points.split(', ');
      await replica.stop();
      startWithFailpoint(replica, first);
      await replica.waitReady();
      await cluster.waitVoters(cluster.replica(0), REPLICA_NAMES);
      const startedAt = performance.now();
      const [id] = await Promise.all([startRestore(cluster, name), waitForFailpoint(replica, first)]);
      // The other replicas must finish a committed restore, or abort an undecided one, without the victim, even if the
      // victim is the coordinator.
      const others = cluster.replicas.filter((member) => member !== replica);
      if (isFreeze(first) || first === 'decided')
        expect(new Set(await waitForRestoreOutcome(others, id, 90_000))).toEqual(new Set([outcome]));
      for (const point of laterPoints) {
        startWithFailpoint(replica, point);
        await waitForFailpoint(replica, point);
      }
      replica.resume();
      await keepRestarting(replica);
      expect(new Set(await waitForRestoreOutcome(cluster.replicas, id))).toEqual(new Set([outcome]));
      process.stderr.write(
        `restore crash drill: ${replica.name} at ${points}: ${outcome} after ${Math.round(performance.now() - startedAt)} ms\n`,
      );
      for (const member of cluster.replicas) {
        await cluster.waitVoters(member, REPLICA_NAMES);
        const listed = await cluster.tokens(member);
        expect(before.missingFrom(listed)).toEqual([]);
        expect(after.missingFrom(listed)).toHaveLength(outcome === 'done' ? 3 : 0);
      }
    },
  );
});

const writeThree = async (via: Replica, token: () => string): Promise<WriteLog> => {
  const writes = createWriteLog(token);
  for (let count = 0; count < 3; count += 1) expect((await writes.write(via)).kind).toBe('acknowledged');
  return writes;
};

const isFreeze = (point: string): boolean => point.startsWith('freeze:');
const startWithFailpoint = (replica: Replica, point: string): void =>
  replica.start(isFreeze(point) ? freezeAt(`restore:${point.replace('freeze:', '')}`) : dieAt(`restore:${point}`));
const waitForFailpoint = (replica: Replica, point: string): Promise<unknown> =>
  waitFor(() => (isFreeze(point) ? isStopped(replica) : !replica.isRunning()), {
    timeoutMs: 60_000,
    description: `${replica.name} to reach ${point}`,
  });

/** Checks whether the daemon is stopped by SIGSTOP. Its etcd keeps running. */
const isStopped = (replica: Replica): boolean => /\) T /.test(readFileSync(`/proc/${replica.pid() ?? 0}/stat`, 'utf8'));
