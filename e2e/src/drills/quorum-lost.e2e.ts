/**
 * Two of three replicas are lost with their disks. The third goes on alone, by one command that is killed at every step, and by one that is taken back;
 * nothing that it acknowledged is missing. It grows to three again. A lost replica that comes back with its old data stops by itself, also when nobody
 * answers it any more, and joins by the command that it offers.
 */
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { errorRow } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';
import { dieAt } from './crash-and-repeat';

const STEPS = ['begun', 'replayed', 'proven', 'clearing', 'cleared', 'installed', 'done'].map(
  (step) => `recover:${step}`,
);
const UNDO_STEPS = ['undoing', 'returning', 'returned'].map((step) => `recover:${step}`);

describe('a cluster that lost its quorum for good', () => {
  const present = useCluster('quorum-lost', { count: 3, founders: 3, block: 87, story: true });
  let writes: WriteLog;

  const recover = (cluster: Cluster, args: readonly string[], options = {}) =>
    cluster
      .replica(0)
      .quorated(['recover', ...args, '--config', cluster.replica(0).configFile], { timeoutMs: 60_000, ...options });
  const oldDirOf = (cluster: Cluster, index = 2) => `${cluster.replica(index).dir}.old`;
  /** The disks of the lost replicas, as they were. */
  const bringBack = (cluster: Cluster) => {
    for (const index of [1, 2]) {
      const old = cluster.replica(index);
      old.wipe();
      cpSync(oldDirOf(cluster, index), old.dir, { recursive: true, filter: (file) => !file.endsWith('.sock') });
    }
    return [cluster.replica(1), cluster.replica(2)] as const;
  };
  const waitFenced = async (old: Replica) => {
    const isWaiting = () =>
      old.log().some((line) => line['code'] === 'GENERATION_FENCED' && line['exitReason'] === 'left-behind');
    await waitFor(isWaiting, { timeoutMs: 30_000, what: `${old.name} to stop its etcd` });
    expect(old.output()).toContain('this replica is at generation 1,');
    expect([old.isRunning(), old.etcdPid()]).toEqual([true, null]);
    await old.stop();
  };
  const generationOnDisk = (cluster: Cluster, index: number): unknown =>
    JSON.parse(readFileSync(path.join(cluster.replica(index).dataDir, 'identity.json'), 'utf8')).generation;

  it('had three voters, and acknowledged writes through each', { timeout: 120_000 }, async () => {
    const cluster = present();
    await cluster.found();
    writes = createWriteLog(cluster.adminToken);
    for (let round = 0; round < 5; round += 1)
      for (const replica of cluster.replicas)
        expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
  });

  it('is not recovered while others answer: the plan names them', { timeout: 60_000 }, async () => {
    const cluster = present();
    const plan = await recover(cluster, ['plan', '--json']);
    expect(plan.code).toBe(errorRow('RECOVERY_REFUSED').exit);
    expect(plan.stderr).toContain('quorate-1 is still responding at');
    expect(plan.stderr).toContain('Stop quorated on quorate-2');
  });

  it('loses two with their disks; what is left says how far it goes', { timeout: 60_000 }, async () => {
    const cluster = present();
    const survivor = cluster.replica(0);
    const one = cluster.replica(1);
    const other = cluster.replica(2);
    await Promise.all([one.killAll(), other.killAll()]);
    // Their disks are only believed to be lost: they come back later.
    renameSync(one.dir, oldDirOf(cluster, 1));
    renameSync(other.dir, oldDirOf(cluster));
    const plan = await recover(cluster, ['plan', '--json']);
    expectSuccess('quorated recover plan', plan);
    expect(JSON.parse(plan.stdout)).toMatchObject({
      fromGeneration: 1,
      toGeneration: 2,
      freshest: 'quorate-0',
      missing: ['quorate-1', 'quorate-2'],
      blockers: [],
    });
    const locked = await recover(cluster, ['apply', '--confirm', 'quorate-0-g2']);
    expect(locked.code).toBe(errorRow('DATA_DIR_LOCKED').exit);
    await survivor.stop();
    const unconfirmed = await recover(cluster, ['apply']);
    expect(unconfirmed.code).toBe(errorRow('CONFIRMATION_REQUIRED').exit);
    expect(unconfirmed.stderr).toContain('--confirm quorate-0-g2');
  });

  it('with a majority of disks left is told to start these instead', { timeout: 60_000 }, async () => {
    const cluster = present();
    const config = path.join(oldDirOf(cluster), 'quorate.yaml');
    const dataDir = path.join(oldDirOf(cluster), 'data');
    const report = await cluster
      .replica(0)
      .quorated(['recover', 'report', '--json', '--config', config, '--set', `data_dir=${dataDir}`]);
    expectSuccess('quorated recover report', report);
    const file = path.join(cluster.dir, 'report.json');
    writeFileSync(file, report.stdout);
    const plan = await recover(cluster, ['plan', '--report', file]);
    expect(plan.code).toBe(errorRow('RECOVERY_REFUSED').exit);
    expect(plan.stderr).toContain('enough for a quorum of the 3 voters');
    expect(plan.stdout).toContain('No acknowledged writes will be lost');
  });

  it('is made a cluster of one by a command that dies at every step', { timeout: 300_000 }, async () => {
    const cluster = present();
    for (const step of STEPS) {
      const died = await recover(cluster, ['apply', '--confirm', 'quorate-0-g2'], dieAt(step));
      expect(died.code, `${step}: ${died.stdout}${died.stderr}`).toBeNull();
      if (step !== 'recover:clearing') continue;
      const survivor = cluster.replica(0);
      survivor.start();
      const waits = () =>
        survivor.log().some((line) => line['code'] === 'RECOVERY_UNFINISHED' && line['exitReason'] === 'waiting');
      await waitFor(waits, { timeoutMs: 20_000, what: 'the replica to wait for the end of its recovery' });
      await survivor.stop();
    }
    expect(generationOnDisk(cluster, 0)).toBe(2);
    const status = await recover(cluster, ['status', '--json']);
    expect(JSON.parse(status.stdout)).toMatchObject({ state: { phase: 'done', toGeneration: 2 } });
  });

  it('is taken back by a command that dies at every step, and is as it was', { timeout: 120_000 }, async () => {
    const cluster = present();
    for (const step of UNDO_STEPS)
      expect((await recover(cluster, ['undo', '--confirm', 'quorate-0-g2'], dieAt(step))).code, step).toBeNull();
    expectSuccess('quorated recover undo', await recover(cluster, ['undo', '--confirm', 'quorate-0-g2']));
    expect(generationOnDisk(cluster, 0)).toBe(1);
    const again = await recover(cluster, ['plan', '--json']);
    // A generation that was given out once is never given out again.
    expect(JSON.parse(again.stdout)).toMatchObject({ fromGeneration: 1, toGeneration: 3, blockers: [] });
  });

  it('serves as one member of a new generation, with everything that was acknowledged', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const survivor = cluster.replica(0);
    const applied = await recover(cluster, ['apply', '--confirm', 'quorate-0-g3']);
    expectSuccess('quorated recover apply', applied);
    expect(applied.stdout).toContain('has the same keys');
    expect(readdirSync(path.join(survivor.dataDir, 'set-aside')).length).toBeGreaterThan(0);
    survivor.start();
    await survivor.waitReady();
    await cluster.waitVoters(survivor, ['quorate-0']);
    expect(writes.missingFrom(await cluster.tokens(survivor))).toEqual([]);
    expect(await writes.write(survivor)).toMatchObject({ kind: 'acknowledged' });
    expect(generationOnDisk(cluster, 0)).toBe(3);
  });

  it('is met by both lost replicas at once, a majority of what once was: neither starts its etcd', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const both = bringBack(cluster);
    for (const old of both) old.start();
    for (const old of both) await waitFenced(old);
    for (const old of both) expect(old.log().some((line) => line['from'] === 'etcd')).toBe(false);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0']);
  });

  it('ends what both of them began while it was away, as soon as they meet', { timeout: 120_000 }, async () => {
    const cluster = present();
    await cluster.replica(0).stop();
    // Nothing can be asked while the new cluster is away: two of three are a quorum. docs/troubleshooting/lost-quorum.md says so.
    const both = bringBack(cluster);
    for (const old of both) old.start();
    for (const old of both) await old.waitReady();
    cluster.replica(0).start();
    for (const old of both) await waitFenced(old);
    await cluster.replica(0).waitReady();
    await cluster.waitVoters(cluster.replica(0), ['quorate-0']);
    expect(writes.missingFrom(await cluster.tokens(cluster.replica(0)))).toEqual([]);
    // And from now on they stay away, whoever answers.
    await cluster.replica(0).stop();
    both[0].start();
    await waitFenced(both[0]);
    expect(both[0].output()).toContain('currently unreachable');
    cluster.replica(0).start();
    await cluster.replica(0).waitReady();
    for (const old of both) old.wipe();
  });

  it('grows again by the normal join', { timeout: 120_000 }, async () => {
    const cluster = present();
    await cluster.grow(cluster.replica(1));
  });

  it('is met by a replica that comes back with its old data: that one stops and says why', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const old = cluster.replica(2);
    renameSync(oldDirOf(cluster), old.dir);
    old.start();
    await waitFenced(old);
    expect(old.output()).toContain(`quorated join --invite qri_… --name ${old.name} --force`);
    // It never came as far as its etcd.
    expect(old.log().some((line) => line['from'] === 'etcd')).toBe(false);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1']);
  });

  it('is joined again by that replica, whose old data are set aside', { timeout: 120_000 }, async () => {
    const cluster = present();
    const old = cluster.replica(2);
    expectSuccess('quorated join --force', await cluster.join(old, { extraArgs: ['--force'] }));
    old.start();
    await old.waitReady();
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'quorate-2']);
    expect(generationOnDisk(cluster, 2)).toBe(3);
    expect(existsSync(path.join(old.dataDir, 'newer-generation.json'))).toBe(false);
    for (const replica of cluster.replicas) expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
  });
});
