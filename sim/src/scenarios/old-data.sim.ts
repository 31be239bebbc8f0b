/** Checks the rewrite of old records. See "Old data" in the daemon's `platform/store/STORED.md`. */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { pathToKey } from '@quorate/daemon/platform/store/walk-records';
import type { EtcdClient } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { runOn } from '../cluster/api';
import { type Cluster, startCluster } from '../cluster/cluster';
import { sleep } from '../kernel/world';
import { MINUTE, scenario, until, untilEqual } from '../scenario';
import { createBackup, endHold, findSettledGeneration } from '../workloads/restore';

const PROJECT_KEY = pathToKey('compute/projects/shop');
const RETIRED_KEY = pathToKey('compute/placement-key/all');

/** Accesses etcd with the client certificate of the first replica, because no API writes old formats. */
const withEtcd = <T>(cluster: Cluster, work: (etcd: EtcdClient) => Promise<T>): Promise<T> =>
  runOn(cluster.host(0), async () => {
    const read = (name: string) => readFile(`/var/lib/quorate/pki/${name}`, 'utf8');
    const pems = {
      caPem: await read('client-ca.crt'),
      certPem: await read('client.crt'),
      keyPem: await read('client.key'),
    };
    return work(createEtcdClient({ url: 'https://127.0.0.1:2379', ...pems }));
  });

const readProject = async (etcd: EtcdClient) => {
  const kv = await etcd.get(PROJECT_KEY);
  assert(kv, 'the project has a record');
  return JSON.parse(Buffer.from(kv.value).toString());
};

const writeOldData = async (etcd: EtcdClient): Promise<void> => {
  const project = await readProject(etcd);
  project.spec.budgets.uploads = 2;
  const put = (key: string, record: object) =>
    ({ kind: 'put', key, value: Buffer.from(JSON.stringify(record)) }) as const;
  await etcd.txn({ compares: [], then: [put(PROJECT_KEY, project), put(RETIRED_KEY, { v: 1, secret: 'old' })] });
};

const countOldRecords = async (etcd: EtcdClient): Promise<number> =>
  Number('uploads' in (await readProject(etcd)).spec.budgets) + Number((await etcd.get(RETIRED_KEY)) !== null);

scenario('old records are rewritten after a start, and again after the hold of a restore', async () => {
  const cluster = await startCluster();
  const { api } = cluster;
  const countOld = () => withEtcd(cluster, countOldRecords);
  await api.projects.create.mutate({ metadata: { name: 'shop' }, spec: { budgets: { vms: 3 } } });
  await sleep(MINUTE);
  await withEtcd(cluster, writeOldData);
  // A restore waits for its review only if there is something to decide.
  await api.schedules.put.mutate({ name: 'deleted', timing: { every: '1h' }, job: { kind: 'noop' } });
  const name = await createBackup(cluster);
  await api.schedules.remove.mutate({ name: 'deleted' });
  await sleep(6 * MINUTE);
  assert.equal(await countOld(), 2, 'a finished rewrite does not run again');

  await cluster.host(1).daemon.stop();
  cluster.host(1).daemon.start();
  await untilEqual(countOld, 0, MINUTE);

  const generation = await until('the replicas agree', () => findSettledGeneration(cluster));
  cluster.beginRollback();
  await until('the restore has started', () => api.restore.start.mutate({ name, confirm: name }));
  await untilEqual(() => findSettledGeneration(cluster), generation + 1, 5 * MINUTE);
  await sleep(2 * MINUTE);
  assert.equal(await countOld(), 2, 'nothing is rewritten during the hold');
  const { changes } = await api.restore.changes.query({});
  assert.deepEqual(
    changes.map(({ rollBackId }) => rollBackId),
    ['schedules/deleted'],
    'a conversion is no change',
  );
  await until('the hold has ended', () => endHold(api));
  await untilEqual(countOld, 0, MINUTE);
  assert.deepEqual((await withEtcd(cluster, readProject)).spec.budgets, { vms: 3 });
});
