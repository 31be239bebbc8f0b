/**
 * Upgrades three real replicas under constant writes, none of which may fail. The first upgrade replaces Quorate and
 * etcd together. etcd advances one minor version at a time, starting from a release whose data newer releases reject.
 */
import { readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { fillDatabase } from '../bench/fill-database';
import { withEtcd } from '../harness/binaries';
import { createEtcdInstallation } from '../harness/installed-etcd';
import { testDir } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { useCluster, useUpgradableInstallation } from '../harness/test-cluster';
import { startUpgrade, superviseUpgrade, waitForVersion } from '../harness/upgradable-installation';
import { startClientWrites } from '../traffic/client-writes';
import { drillBackupDir } from './restore-helpers';

const dir = drillBackupDir('upgrade');
const NEXT_VERSION = '9.9.9';

describe('upgrading three replicas', () => {
  const installation = useUpgradableInstallation('upgrade');
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const etcd = createEtcdInstallation(testDir('upgrade-bin'));
  etcd.install('stale');
  const binaries = withEtcd(installation.binaries, etcd.dir);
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
    expectSuccess(
      'quorate cluster backup create',
      await cluster.replica(0).quorate(['cluster', 'backup', 'create', '--replica', cluster.replica(0).name, '--wait']),
    );
    const snapshot = readdirSync(dir, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.db')) ?? '';
    etcd.install('3.6');
    const unsafe = await cluster.replica(1).quorate(['cluster', 'upgrade', '--yes']);
    expect(unsafe.stderr).toContain('or a newer 3.5 release first');
    etcd.install('3.5');
    const writes = startClientWrites(cluster);
    await startUpgrade(cluster.replica(1));
    // Other operations that restart replicas must be rejected. The test uses the leader, because it restarts last.
    const [rotation, restore] = await Promise.all([
      cluster.replica(0).quorate(['cluster', 'rotate', '--ca', '--yes', '--no-wait']),
      cluster.replica(0).quorate(['cluster', 'restore', 'apply', '--dry-run', path.basename(snapshot)]),
    ]);
    expect(rotation.stderr).toContain('started the upgrade of 3 hosts');
    expect(`${restore.stdout}${restore.stderr}`).toContain('started the upgrade of 3 hosts');
    await superviseUpgrade(cluster);
    await waitForVersion(cluster, 'quorateVersion', NEXT_VERSION);
    for (const minor of ['3.6', '3.7'] as const) {
      const version = etcd.install(minor);
      await startUpgrade(cluster.replica(1));
      await superviseUpgrade(cluster);
      await waitForVersion(cluster, 'etcdVersion', version);
    }
    const writeResults = await writes.stop();
    process.stderr.write(`${JSON.stringify(writeResults)}\n`);
    expect(writeResults.failed).toEqual([]);
  });
});
