/**
 * Tests the command `quorated recover` after two of three replicas are lost. No acknowledged write may be lost. A lost
 * replica that returns with its old data must stop itself, and can rejoin with the command that it prints.
 * `sim/src/scenarios/quorum.sim.ts` covers the other crash points, and old replicas that return together.
 */
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';
import { dieAt } from './failpoints';

describe('quorum recovery', () => {
  const getCluster = useCluster('quorum-lost', { count: 3, founders: 3, block: 87, story: true });
  let writes: WriteLog;

  const recover = (cluster: Cluster, args: readonly string[], options = {}) =>
    cluster
      .replica(0)
      .quorated(['recover', ...args, '--config', cluster.replica(0).configFile], { timeoutMs: 60_000, ...options });
  const oldDir = (cluster: Cluster, index = 2) => `${cluster.replica(index).dir}.old`;
  const waitFenced = async (old: Replica) => {
    const isWaiting = () =>
      old.log().some((line) => line['code'] === 'GENERATION_FENCED' && line['exitReason'] === 'left-behind');
    await waitFor(isWaiting, { timeoutMs: 30_000, description: `${old.name} to stop its etcd` });
    expect(old.output()).toContain('this replica is at generation 1,');
    expect([old.isRunning(), old.etcdPid()]).toEqual([true, null]);
    await old.stop();
  };
  const generationOnDisk = (cluster: Cluster, index: number): unknown =>
    JSON.parse(readFileSync(path.join(cluster.replica(index).dataDir, 'identity.json'), 'utf8')).generation;

  it('starts with three voters that each acknowledge writes', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    writes = createWriteLog(cluster.adminToken);
    for (let round = 0; round < 5; round += 1)
      for (const replica of cluster.replicas)
        expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
  });

  it('is rejected while other replicas respond, and the plan names them', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const plan = await recover(cluster, ['plan', '--json']);
    expect(plan.code).toBe(getErrorDefinition('RECOVERY_REFUSED').exit);
    expect(plan.stderr).toContain('quorate-1 is still responding at');
    expect(plan.stderr).toContain('Stop quorated on quorate-2');
  });

  it('is planned after two replicas are lost, and requires a stopped daemon and a confirmation', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const survivor = cluster.replica(0);
    const second = cluster.replica(1);
    const third = cluster.replica(2);
    await Promise.all([second.killAll(), third.killAll()]);
    // Keep the data directories, because a lost replica returns in a later step.
    renameSync(second.dir, oldDir(cluster, 1));
    renameSync(third.dir, oldDir(cluster));
    const plan = await recover(cluster, ['plan', '--json']);
    expectSuccess('quorated recover plan', plan);
    expect(JSON.parse(plan.stdout)).toMatchObject({
      fromGeneration: 1,
      toGeneration: 2,
      mostRecent: 'quorate-0',
      missing: ['quorate-1', 'quorate-2'],
      blockers: [],
    });
    const locked = await recover(cluster, ['apply', '--confirm', 'quorate-0-g2']);
    expect(locked.code).toBe(getErrorDefinition('DATA_DIR_LOCKED').exit);
    await survivor.stop();
    const unconfirmed = await recover(cluster, ['apply']);
    expect(unconfirmed.code).toBe(getErrorDefinition('CONFIRMATION_REQUIRED').exit);
    expect(unconfirmed.stderr).toContain('--confirm quorate-0-g2');
  });

  it('is rejected if a majority of the voters still have their data', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const config = path.join(oldDir(cluster), 'quorate.yaml');
    const dataDir = path.join(oldDir(cluster), 'data');
    const report = await cluster
      .replica(0)
      .quorated(['recover', 'report', '--json', '--config', config, '--set', `data_dir=${dataDir}`]);
    expectSuccess('quorated recover report', report);
    const file = path.join(cluster.dir, 'report.json');
    writeFileSync(file, report.stdout);
    const plan = await recover(cluster, ['plan', '--report', file]);
    expect(plan.code).toBe(getErrorDefinition('RECOVERY_REFUSED').exit);
    expect(plan.stderr).toContain('enough for a quorum of the 3 voters');
    expect(plan.stdout).toContain('No acknowledged writes will be lost');
  });

  it('keeps the replica waiting if the command is killed, until the command runs again', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const apply = ['apply', '--confirm', 'quorate-0-g2'];
    const died = await recover(cluster, apply, dieAt('recover:clearing'));
    expect(died.code, `${died.stdout}${died.stderr}`).toBeNull();
    const survivor = cluster.replica(0);
    survivor.start();
    const isWaiting = () =>
      survivor.log().some((line) => line['code'] === 'RECOVERY_UNFINISHED' && line['exitReason'] === 'waiting');
    await waitFor(isWaiting, {
      timeoutMs: 20_000,
      description: 'the replica to wait for its recovery to be completed',
    });
    await survivor.stop();
    expectSuccess('quorated recover apply', await recover(cluster, apply));
    expect(generationOnDisk(cluster, 0)).toBe(2);
    const status = await recover(cluster, ['status', '--json']);
    expect(JSON.parse(status.stdout)).toMatchObject({ state: { phase: 'done', toGeneration: 2 } });
  });

  it('produces a single-member cluster in a new generation with all acknowledged writes', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const survivor = cluster.replica(0);
    expect(readdirSync(path.join(survivor.dataDir, 'set-aside')).length).toBeGreaterThan(0);
    survivor.start();
    await survivor.waitReady();
    await cluster.waitVoters(survivor, ['quorate-0']);
    expect(writes.missingFrom(await cluster.tokens(survivor))).toEqual([]);
    expect(await writes.write(survivor)).toMatchObject({ kind: 'acknowledged' });
    expect(generationOnDisk(cluster, 0)).toBe(2);
  });

  it('makes a replica that returns with old data stop and explain why', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const old = cluster.replica(2);
    renameSync(oldDir(cluster), old.dir);
    old.start();
    await waitFenced(old);
    expect(old.output()).toContain(`quorated join --invite qri_… --name ${old.name} --force`);
    // The replica never started its etcd.
    expect(old.log().some((line) => line['from'] === 'etcd')).toBe(false);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0']);
  });

  it('lets that replica rejoin with --force, which moves its old data aside', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const old = cluster.replica(2);
    expectSuccess('quorated join --force', await cluster.join(old, { extraArgs: ['--force'] }));
    old.start();
    await old.waitReady();
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-2']);
    expect(generationOnDisk(cluster, 2)).toBe(2);
    expect(existsSync(path.join(old.dataDir, 'newer-generation.json'))).toBe(false);
    const voters = [cluster.replica(0), old];
    for (const replica of voters) expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
    for (const replica of voters) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
  });
});
