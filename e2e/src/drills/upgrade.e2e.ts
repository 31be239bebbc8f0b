/**
 * Runs one rolling upgrade of three real replicas under constant writes, none of which may fail. It first switches to
 * the newly installed Quorate files. It then upgrades etcd one minor version at a time, starting from a release whose
 * data newer releases reject.
 */
import { readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { UpgradeOutputSchema, UpgradePlanSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { afterAll, describe, expect, it } from 'vitest';
import { fillDatabase } from '../bench/fill-database';
import { withEtcd } from '../harness/binaries';
import { findEtcdVersion } from '../harness/other-etcd';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster, useUpgradableInstallation } from '../harness/test-cluster';
import { superviseUpgrade } from '../harness/upgradable-installation';
import { startClientWrites } from '../traffic/client-writes';
import { drillBackupDir } from './restore-helpers';

const dir = drillBackupDir('upgrade');
const NEXT_VERSION = '9.9.9';
const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];
const upgradePath = (['3.5', '3.6', '3.7'] as const).map(findEtcdVersion);

const getUpgradeStatus = async (replica: Replica): Promise<UpgradeStatus | null> =>
  UpgradeOutputSchema.parse(await replica.query('upgrade.status')).upgrade;

describe('upgrading three replicas', () => {
  const installation = useUpgradableInstallation('upgrade');
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const binaries = withEtcd(installation.binaries, findEtcdVersion('stale').dir);
  const getCluster = useCluster('upgrade', {
    count: 3,
    block: 111,
    story: true,
    binaries,
    config: { workers: { backup: { dir } } },
  });

  it('upgrades Quorate and etcd on all replicas, one replica at a time', { timeout: 400_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    // Add the replicas as learners that are then promoted, because the old etcd does not persist promotions.
    await cluster.addReplica(cluster.replica(1));
    await cluster.addReplica(cluster.replica(2));
    await fillDatabase(cluster.replica(0), 10);
    installation.installVersion(NEXT_VERSION);
    const etcdPaths = upgradePath.map(({ dir: etcdDir }) => path.join(etcdDir, 'etcd'));
    expectSuccess(
      'quorate backup create',
      await cluster.replica(0).quorate(['backup', 'create', '--replica', cluster.replica(0).name, '--wait']),
    );
    const snapshot = readdirSync(dir, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.db')) ?? '';
    // The first plan runs every etcd binary on every replica, which can exceed the request timeout on a busy host.
    const listFailedChecks = async () => {
      const { gates } = UpgradePlanSchema.parse(await cluster.replica(1).query('upgrade.plan', { etcd: etcdPaths }));
      return gates.filter(({ outcome }) => outcome === 'failed');
    };
    await expect.poll(listFailedChecks, { timeout: 60_000 }).toEqual([]);
    const writes = startClientWrites(cluster);
    const started = expectSuccess(
      'quorate upgrade start',
      await cluster.replica(1).quorate(['upgrade', 'start', '--etcd', ...etcdPaths, '--yes', '--no-wait', '--json']),
    );
    const rounds = [
      { program: 'quorate', version: NEXT_VERSION },
      ...upgradePath.map(({ version }) => ({ program: 'etcd', version })),
    ];
    expect(UpgradeOutputSchema.parse(JSON.parse(started.stdout)).upgrade?.rounds).toMatchObject(rounds);
    // Other operations that restart replicas must be rejected. The test uses the leader, because it restarts last.
    const [rotation, restore] = await Promise.all([
      cluster.replica(0).quorate(['ca', 'rotate', 'start', '--yes', '--no-wait']),
      cluster.replica(0).quorate(['restore', 'plan', path.basename(snapshot)]),
    ]);
    expect(rotation.stderr).toContain('an upgrade is in progress');
    expect(`${restore.stdout}${restore.stderr}`).toContain('an upgrade is in progress');
    await superviseUpgrade(cluster);
    const writeResults = await writes.stop();
    process.stderr.write(`${JSON.stringify(writeResults)}\n`);
    const last = upgradePath.at(-1)?.version;
    expect(await getUpgradeStatus(cluster.replica(2))).toMatchObject({
      state: 'done',
      replicas: REPLICA_NAMES.map(() => ({ quorate: NEXT_VERSION, etcd: last })),
    });
    expect(writeResults.failed).toEqual([]);
  });
});
