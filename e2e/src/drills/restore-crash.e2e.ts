/**
 * A replica dies, as by kill -9, or freezes right after each step of a restore became durable. One click is one restore all the same, and once the replica is
 * back it has the same outcome everywhere: the state of the snapshot, or the state from before; and every replica says which.
 */
import { readFileSync, rmSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';
import { dieAt, freezeAt, keepRestarting } from './crash-and-repeat';
import { backupDirOf, clickRestore, saveSnapshot, waitOver } from './restore-story';

const dir = backupDirOf('restore-crash');
const three = ['quorate-0', 'quorate-1', 'quorate-2'];
/** Number 0 is clicked at. What happens to the victim in one restore, in turn; who freezes goes on after the others have, as if nothing had been. */
const CASES = [
  { points: 'asked', victim: 0, outcome: 'aborted' },
  { points: 'prepared', victim: 0, outcome: 'aborted' },
  { points: 'freeze:prepared', victim: 0, outcome: 'aborted' },
  { points: 'received', victim: 1, outcome: 'aborted' },
  { points: 'freeze:decided', victim: 0, outcome: 'done' },
  { points: 'decided, aside, freeze:identity', victim: 0, outcome: 'done' },
  { points: 'committed, switched', victim: 1, outcome: 'done' },
] as const;

describe('a replica that dies or freezes during a restore', () => {
  // First, therefore last: the replicas write there until they are stopped.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const present = useCluster('restore-crash', {
    count: 3,
    founders: 3,
    block: 86,
    first: 31,
    story: true,
    config: { workers: { backup: { dir } } },
  });
  let before: WriteLog;
  let name: string;

  it('belongs to a cluster of three with a snapshot', { timeout: 120_000 }, async () => {
    const cluster = present();
    before = await writeThree(await cluster.found(), cluster.adminToken);
    name = await saveSnapshot(cluster, dir);
  });

  it.each(CASES)(
    'at $points on number $victim: $outcome everywhere',
    { timeout: 180_000 },
    async ({ points, victim, outcome }) => {
      const cluster = present();
      const replica = cluster.replica(victim);
      const after = await writeThree(cluster.replica(0), cluster.adminToken);
      const [first = '', ...more] = points.split(', ');
      await replica.stop();
      startUntil(replica, first);
      await replica.waitReady();
      await cluster.waitVoters(cluster.replica(0), three);
      const startedAt = performance.now();
      const [id] = await Promise.all([clickRestore(cluster, name), waitHit(replica, first)]);
      // What is decided needs nobody that is away, not even the one that decided it; nor does what is given up.
      const others = cluster.replicas.filter((one) => one !== replica);
      if (isFreeze(first) || first === 'decided')
        expect(new Set(await waitOver(others, id, 90_000))).toEqual(new Set([outcome]));
      for (const point of more) {
        startUntil(replica, point);
        await waitHit(replica, point);
      }
      replica.resume();
      await keepRestarting(replica);
      expect(new Set(await waitOver(cluster.replicas, id))).toEqual(new Set([outcome]));
      process.stderr.write(
        `restore crash drill: ${replica.name} at ${points}: ${outcome} after ${Math.round(performance.now() - startedAt)} ms\n`,
      );
      for (const one of cluster.replicas) {
        await cluster.waitVoters(one, three);
        const listed = await cluster.tokens(one);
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
const startUntil = (replica: Replica, point: string): void =>
  replica.start(isFreeze(point) ? freezeAt(`restore:${point.replace('freeze:', '')}`) : dieAt(`restore:${point}`));
const waitHit = (replica: Replica, point: string): Promise<unknown> =>
  waitFor(() => (isFreeze(point) ? isStopped(replica) : !replica.isRunning()), {
    timeoutMs: 60_000,
    what: `${replica.name} to come to ${point}`,
  });

/** Of its daemon alone: its etcd goes on. */
const isStopped = (replica: Replica): boolean => /\) T /.test(readFileSync(`/proc/${replica.pid() ?? 0}/stat`, 'utf8'));
