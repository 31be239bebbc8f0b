/**
 * Replaces the etcd binary under a cluster that started with etcd 3.5.16, as package updates would. If the installed
 * version cannot serve the existing data, the replica reports that and waits. It continues without a manual restart
 * once a compatible version is installed.
 */
import { describe, expect, it } from 'vitest';
import { LOCAL_BINARIES, withEtcd } from '../harness/binaries';
import { createEtcdInstallation } from '../harness/installed-etcd';
import { testDir } from '../harness/paths';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

const names = ['quorate-0', 'quorate-1', 'quorate-2'];
const WAIT = { timeoutMs: 90_000, everyMs: 500 };

describe('replacing the etcd binary of a running cluster', () => {
  const etcd = createEtcdInstallation(testDir('etcd-upgrade-bin'));
  etcd.install('stale');
  const getCluster = useCluster('etcd-upgrade', {
    count: 3,
    block: 57,
    story: true,
    binaries: withEtcd(LOCAL_BINARIES, etcd.dir),
  });
  let writes: WriteLog;

  const healthCheckCodes = async (index: number) =>
    (await getCluster().status(getCluster().replica(index))).healthChecks.map(({ code }) => code);
  const expectHealthy = async (version: string) => {
    const cluster = getCluster();
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, names, 90_000);
      await waitFor(async () => (await writes.write(replica)).kind === 'acknowledged', {
        ...WAIT,
        description: `a write through ${replica.name} to succeed`,
      });
    }
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
    const versions = async () =>
      (await cluster.members(cluster.replica(0))).members
        .map(({ name, etcdVersion }) => `${name} ${etcdVersion}`)
        .toSorted();
    await expect.poll(versions).toEqual(names.map((name) => `${name} ${version}`));
  };

  it('starts with an etcd version that does not persist learner promotions', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const first = await cluster.bootstrap();
    writes = createWriteLog(cluster.adminToken);
    await cluster.addReplica(cluster.replica(1));
    await cluster.addReplica(cluster.replica(2));
    await expectHealthy('3.5.16');
    expect(await healthCheckCodes(0)).toContain('ETCD_ADVISORY');
    expect(first.isRunning()).toBe(true);
  });

  it('reports an incompatible installed version while the old version still runs', {
    timeout: 60_000,
  }, async () => {
    etcd.install('3.7');
    await waitFor(async () => (await healthCheckCodes(1)).includes('ETCD_BINARY_INCOMPATIBLE'), {
      ...WAIT,
      description: 'the health check ETCD_BINARY_INCOMPATIBLE',
    });
    expect((await writes.write(getCluster().replica(1))).kind).toBe('acknowledged');
  });

  it('waits after a power failure, and continues automatically once a compatible version is installed', {
    timeout: 180_000,
  }, async () => {
    const { replicas } = getCluster();
    await Promise.all(replicas.map((replica) => replica.killAll()));
    for (const replica of replicas) replica.start();
    for (const replica of replicas)
      await waitFor(() => replica.output().includes('ETCD_CHANGE_REFUSED'), {
        ...WAIT,
        description: `${replica.name} to report why it is waiting`,
      });
    const version = etcd.install('3.6');
    await expectHealthy(version);
    for (const replica of replicas) expect(replica.isRunning()).toBe(true);
  });

  it('keeps a replica waiting, without losing it, when its host gets an older version', {
    timeout: 180_000,
  }, async () => {
    const downgraded = getCluster().replica(2);
    etcd.install('3.5');
    // etcd 3.5 can still serve the data until all members have migrated it to 3.6, which takes a few seconds.
    await waitFor(async () => (await healthCheckCodes(2)).includes('ETCD_BINARY_INCOMPATIBLE'), {
      ...WAIT,
      description: 'the health check ETCD_BINARY_INCOMPATIBLE',
    });
    await downgraded.stop();
    downgraded.start();
    await waitFor(() => downgraded.output().includes('ETCD_CHANGE_REFUSED'), {
      ...WAIT,
      description: `${downgraded.name} to report why it is waiting`,
    });
    expect((await writes.write(getCluster().replica(0))).kind).toBe('acknowledged');
    await expectHealthy(etcd.install('3.6'));
  });
});
