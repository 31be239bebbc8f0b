import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { afterAll, describe, expect, it } from 'vitest';
import { findEtcdVersion } from '../harness/other-etcd';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { drillBackupDir, restoreStatus, saveSnapshot } from './restore-helpers';

const dir = drillBackupDir('restore-newer-etcd');

describe('a snapshot from a newer etcd', () => {
  // Registered first so that it runs last, because the replica writes to this directory until it stops.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const config = { workers: { backup: { dir } } };
  const getCluster = useCluster('restore-newer-etcd', { count: 1, founders: 1, block: 86, first: 31, config });

  it('can be neither restored nor browsed, and the error explains why', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const replica = await cluster.bootstrap();
    const newer = await convertToNewerEtcd(await saveSnapshot(cluster, dir));
    const expectedError = /(contains|was created by) etcd 3\.7\b.* etcd \S+ cannot read/;
    const applied = await replica.quorate(['cluster', 'restore', 'apply', newer, '--yes']);
    expect(applied.code).not.toBe(0);
    expect(`${applied.stdout}${applied.stderr}`).toMatch(expectedError);
    expect((await replica.quorate(['cluster', 'backup', 'browse', newer])).stderr).toMatch(expectedError);
    expect(await restoreStatus(replica)).toBeNull();
  });
});

/**
 * Converts a snapshot to etcd 3.7's storage format by running a temporary etcd on it and saving a new snapshot. Returns
 * the new snapshot's name.
 */
const convertToNewerEtcd = async (name: string): Promise<string> => {
  const { dir: tools } = findEtcdVersion('3.7');
  const work = path.join(dir, 'newer');
  mkdirSync(work, { recursive: true });
  const newer = formatSnapshotName(Date.now());
  const script = `set -e
cd "${work}"
"${tools}/etcdutl" snapshot restore "${path.join(dir, name)}" --data-dir=data --name=n --initial-cluster=n=unix://p:0 --initial-advertise-peer-urls=unix://p:0
"${tools}/etcd" --name=n --data-dir=data --listen-client-urls=unix://c:0 --advertise-client-urls=unix://c:0 --listen-peer-urls=unix://p:0 --initial-advertise-peer-urls=unix://p:0 2>etcd.log &
trap "kill $!" EXIT
until "${tools}/etcdctl" --endpoints=unix://c:0 endpoint status -w json 2>/dev/null | grep -q '"storageVersion":"3.7'; do sleep 0.2; done
"${tools}/etcdctl" --endpoints=unix://c:0 snapshot save "${path.join(dir, newer)}"
`;
  expectSuccess('saving the snapshot with a newer etcd', await runCommand(['sh', '-c', script], { env: childEnv() }));
  rmSync(work, { recursive: true, force: true });
  return newer;
};
