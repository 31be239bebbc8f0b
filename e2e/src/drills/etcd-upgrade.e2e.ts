/**
 * A cluster that began with etcd 3.5.16 goes on with whatever its hosts bring: what cannot serve its data waits for the version that can, without harm and
 * without a restart by hand, and says which one that is.
 */
import { describe, expect, it } from 'vitest';
import { installedEtcd } from '../harness/installed-etcd';
import { testDir } from '../harness/paths';
import { OWN_PROGRAMS, withEtcd } from '../harness/programs';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

const names = ['quorate-0', 'quorate-1', 'quorate-2'];
const WAIT = { timeoutMs: 90_000, everyMs: 500 };

describe('etcd under a cluster is exchanged', () => {
  const etcd = installedEtcd(testDir('etcd-upgrade-bin'));
  etcd.install('stale');
  const present = useCluster('etcd-upgrade', {
    count: 3,
    block: 57,
    story: true,
    programs: withEtcd(OWN_PROGRAMS, etcd.dir),
  });
  let writes: WriteLog;

  const codes = async (index: number) =>
    (await present().status(present().replica(index))).healthChecks.map(({ code }) => code);
  const expectWhole = async (version: string) => {
    const cluster = present();
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, names, 90_000);
      await waitFor(async () => (await writes.write(replica)).kind === 'acknowledged', {
        ...WAIT,
        what: `a write through ${replica.name}`,
      });
    }
    for (const replica of cluster.replicas) expect(writes.missingFrom(await cluster.tokens(replica))).toEqual([]);
    const versions = async () =>
      (await cluster.members(cluster.replica(0))).members
        .map(({ name, etcdVersion }) => `${name} ${etcdVersion}`)
        .toSorted();
    await expect.poll(versions).toEqual(names.map((name) => `${name} ${version}`));
  };

  it('began with one that does not record who was promoted', { timeout: 120_000 }, async () => {
    const cluster = present();
    const first = await cluster.found();
    writes = createWriteLog(cluster.adminToken);
    await cluster.grow(cluster.replica(1));
    await cluster.grow(cluster.replica(2));
    await expectWhole('3.5.16');
    expect(await codes(0)).toContain('ETCD_ADVISORY');
    expect(first.isRunning()).toBe(true);
  });

  it('says that a version which was installed would not start, while the old one still runs', {
    timeout: 60_000,
  }, async () => {
    etcd.install('3.7');
    await waitFor(async () => (await codes(1)).includes('ETCD_BINARY_INCOMPATIBLE'), {
      ...WAIT,
      what: 'the condition ETCD_BINARY_INCOMPATIBLE',
    });
    expect((await writes.write(present().replica(1))).kind).toBe('acknowledged');
  });

  it('waits after a power cut, and goes on by itself with a version that can', { timeout: 180_000 }, async () => {
    const { replicas } = present();
    await Promise.all(replicas.map((replica) => replica.killAll()));
    for (const replica of replicas) replica.start();
    for (const replica of replicas)
      await waitFor(() => replica.output().includes('ETCD_CHANGE_REFUSED'), {
        ...WAIT,
        what: `${replica.name} to say why it waits`,
      });
    const version = etcd.install('3.6');
    await expectWhole(version);
    for (const replica of replicas) expect(replica.isRunning()).toBe(true);
  });

  it('loses nobody to an older version on one host: it waits for the right one', { timeout: 180_000 }, async () => {
    const one = present().replica(2);
    etcd.install('3.5');
    // Until the data are those of 3.6, which takes all members some seconds together, 3.5 can still serve them.
    await waitFor(async () => (await codes(2)).includes('ETCD_BINARY_INCOMPATIBLE'), {
      ...WAIT,
      what: 'the condition ETCD_BINARY_INCOMPATIBLE',
    });
    await one.stop();
    one.start();
    await waitFor(() => one.output().includes('ETCD_CHANGE_REFUSED'), {
      ...WAIT,
      what: `${one.name} to say why it waits`,
    });
    expect((await writes.write(present().replica(0))).kind).toBe('acknowledged');
    await expectWhole(etcd.install('3.6'));
  });
});
