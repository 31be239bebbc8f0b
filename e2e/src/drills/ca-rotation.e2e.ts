/**
 * Rotates the CA and the cluster key. The CA is rotated under constant writes, and one replica is killed at the worst
 * moment: with the new CA on disk but certificates from the old CA. No acknowledged write may be lost. Afterwards the
 * old CA must be gone.
 */

import { existsSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { type Task, TaskSchema } from '@quorate/core/api/tasks';
import { afterAll, describe, expect, it } from 'vitest';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, keepWriting, type WriteLog } from '../traffic/token-writes';
import { dieAt, keepRestarting } from './failpoints';
import { drillBackupDir, restoreStatus, saveSnapshot, waitForRestoreOutcome } from './restore-helpers';

const dir = drillBackupDir('ca-rotation');
const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];
const FAILPOINT = 'ca-rotation:replaced';

const getRotation = async (replica: Replica): Promise<Task> =>
  TaskSchema.parse(await replica.query('tasks.get', { id: 'ca.rotate' }));
const caFile = (replica: Replica, name: string): string => path.join(replica.dataDir, 'ca', name);

describe('CA rotation on three replicas', () => {
  // Registered first so that it runs last, because the replicas write to this directory until they stop.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const getCluster = useCluster('ca-rotation', {
    count: 3,
    founders: 3,
    block: 106,
    first: 21,
    story: true,
    config: { workers: { backup: { dir } } },
  });
  let writes: WriteLog;
  let earlyWrites: WriteLog;
  let snapshot: string;

  it('completes although a replica is killed midway, and loses no acknowledged write', {
    timeout: 240_000,
  }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    const victim = cluster.replica(2);
    await victim.stop();
    victim.start(dieAt(FAILPOINT));
    await victim.waitReady();
    await cluster.waitVoters(cluster.replica(0), REPLICA_NAMES);
    earlyWrites = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 3; count += 1)
      expect((await earlyWrites.write(cluster.replica(count))).kind).toBe('acknowledged');
    snapshot = await saveSnapshot(cluster, dir);
    writes = createWriteLog(cluster.adminToken);
    const stop = keepWriting(writes, cluster.replicas);
    const startedAt = performance.now();
    const started = expectSuccess(
      'quorate cluster rotate --ca',
      await cluster.replica(1).quorate(['cluster', 'rotate', '--ca', '--yes', '--no-wait', '--json']),
    );
    const { result: rotation } = TaskSchema.parse(JSON.parse(started.stdout));
    await waitFor(() => !victim.isRunning(), {
      timeoutMs: 90_000,
      description: `${victim.name} to crash at ${FAILPOINT}`,
    });
    await keepRestarting(victim);
    await waitFor(async () => (await getRotation(cluster.replica(0))).state === 'succeeded', {
      timeoutMs: 120_000,
      description: 'the CA rotation to finish',
    });
    const tookMs = Math.round(performance.now() - startedAt);
    for (const replica of cluster.replicas) await cluster.waitVoters(replica, REPLICA_NAMES);
    const longestGapMs = await stop();
    const acknowledged = writes.outcomes.filter(({ kind }) => kind === 'acknowledged').length;
    process.stderr.write(
      `CA rotation drill: ${tookMs} ms with one killed; ${acknowledged} writes, longest time between two ${longestGapMs} ms\n`,
    );
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
    const { caFingerprint } = await cluster.status(cluster.replica(2));
    expect([rotation.to, rotation.from === caFingerprint]).toEqual([caFingerprint, false]);
  });

  it('removes the old CA, and all replicas restart with only the new CA', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    await waitFor(
      () =>
        cluster.replicas.every(
          (item) => !existsSync(caFile(item, 'trusted-cas.crt')) && !existsSync(caFile(item, 'next-ca.key')),
        ),
      {
        timeoutMs: 20_000,
        description: "the CA rotation's files to be deleted",
      },
    );
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    for (const replica of cluster.replicas) replica.start();
    await Promise.all(cluster.replicas.map((replica) => replica.waitReady()));
    await cluster.waitVoters(cluster.replica(1), REPLICA_NAMES);
    expect(writes.missingFrom(await cluster.tokens(cluster.replica(1)))).toEqual([]);
    const [item, ...others] = cluster.replicas.map((replica) =>
      readFileSync(caFile(replica, 'cluster-ca.key'), 'utf8'),
    );
    expect(others).toEqual([item, item]);
  });

  it('rotates the cluster key without a restart, and every voter stores both keys', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const pids = cluster.replicas.map((replica) => replica.pid());
    const done = expectSuccess(
      'quorate cluster rotate --key',
      await cluster.replica(2).quorate(['cluster', 'rotate', '--key', '--yes', '--json'], { timeoutMs: 50_000 }),
    );
    const { state, result: rotation } = TaskSchema.parse(JSON.parse(done.stdout));
    expect(state).toBe('succeeded');
    const texts = cluster.replicas.map((replica) =>
      readFileSync(caFile(replica, 'cluster.key'), 'utf8').trim().split('\n'),
    );
    expect(texts.map((lines) => lines.map((line) => line.split('.').at(-1)))).toEqual(
      REPLICA_NAMES.map(() => [rotation.to, rotation.from]),
    );
    expect(cluster.replicas.map((replica) => replica.pid())).toEqual(pids);
  });

  it('restores a snapshot from before both rotations, and serves it with the current keys', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const { caFingerprint } = await cluster.status(cluster.replica(0));
    expectSuccess(
      'quorate cluster restore apply',
      await cluster.replica(0).quorate(['cluster', 'restore', 'apply', snapshot, '--yes'], { timeoutMs: 100_000 }),
    );
    const id = (await restoreStatus(cluster.replica(0)))?.id ?? '';
    expect(new Set(await waitForRestoreOutcome(cluster.replicas, id))).toEqual(new Set(['done']));
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, REPLICA_NAMES);
      expect((await cluster.status(replica)).caFingerprint).toBe(caFingerprint);
      expect(earlyWrites.missingFrom(await cluster.tokens(replica))).toEqual([]);
    }
  });
});
