import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { RECOVERY_USER, SHARED_USER } from '@quorate/core/storage/keys';
import { runOn } from '../cluster/api';
import { startCephVmCluster } from '../cluster/ceph-vms';
import { startCluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { createVm, installVms, runVmJob, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { cutPower, freezeProcess, isolate } from '../faults';
import { callIn, sleep } from '../kernel/world';
import { cephClusters } from '../models/ceph/cluster';
import { KEY } from '../models/ceph/commands';
import { installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { violate } from '../timeline';
import { watch, watchHostSafety } from '../workloads/host-safety';
import { publishKernel, startUpdate, untilInService } from '../workloads/host-updates';
import { enableStorage, listSpareDisks, untilStorageIsHealthy } from '../workloads/storage';

scenario('replicated storage stays available while a disk is replaced and all hosts are updated', async () => {
  const cluster = await startCluster({ install: [installVms, installHostService] });
  watchHostSafety(cluster);
  await enableStorage(cluster);
  watch(() => [...cephClusters.values()].every((ceph) => ceph.isAvailable()) || violate('data is unavailable'));
  await assert.rejects(cluster.api.storage.removeDisk.mutate({ osd: 0 }), /three copies require three hosts/);
  const disks = (await listSpareDisks(cluster)).slice(0, 1);
  await cluster.api.storage.addDisks.mutate({ disks, replaces: 0, acceptWarnings: true });
  await until('the disk is removed', () => [...cephClusters.values()][0]?.osds[0]?.id === 1, 5 * MINUTE);
  await untilStorageIsHealthy(cluster);
  publishKernel(cluster);
  await startUpdate(cluster);
  await untilTask(cluster, { id: 'host.update', state: 'succeeded' }, 10 * MINUTE);
  await untilInService(cluster);
});

scenario('an HA VM on replicated storage migrates, fails over and is deleted without losing a write', async () => {
  const cluster = await startCephVmCluster();
  const { vms } = cluster.api;
  const name = 'web';
  const guest = await createVm(cluster, name, { ha: true, pool: DEFAULT_STORAGE_POOL, node: 'host-0' });
  const untilWritten = (counter = guest.counter) => until('the guest writes', () => guest.counter > counter);
  assert.ok(await runVmJob(cluster, 'migrate', () => vms.migrate.mutate({ name, node: 'host-1' })));
  await untilWritten();
  assert.equal(guest.bootCount, 1);

  const repairLink = isolate(cluster.host(1), 'both', { network: 'storage' });
  await sleep(SECOND);
  const { counter } = guest;
  await sleep(10 * SECOND);
  assert.equal(guest.counter, counter);
  await cluster.untilHealthy(0);
  repairLink();
  await untilWritten();
  await untilStorageIsHealthy(cluster);

  const repairPower = cutPower(await untilRunning(cluster, name));
  await until('the VM fails over', () => guest.bootCount === 2, MINUTE);
  repairPower();
  await untilRunning(cluster, name);
  await untilWritten();
  assert.ok(await runVmJob(cluster, 'stop', () => vms.stop.mutate({ name })));
  assert.ok(await runVmJob(cluster, 'start', () => vms.start.mutate({ name })));
  await untilWritten();
  assert.ok(await runVmJob(cluster, 'stop', () => vms.stop.mutate({ name, force: true })));
  assert.ok(await runVmJob(cluster, 'delete', () => vms.delete.mutate({ name, confirm: name })));
  await untilNoLeftovers(cluster);
});

scenario(
  'each host has its own Ceph key, which is revoked with the host, and the shared key goes once it is unused',
  async () => {
    const cluster = await startCephVmCluster();
    const { api } = cluster;
    const [ceph = assert.fail()] = cephClusters.values();
    const pool = DEFAULT_STORAGE_POOL;
    const readUser = (index: number) =>
      runOn(
        cluster.host(index),
        () => /client[^\]]+/.exec(readFileSync(`/var/lib/quorate/node/ceph/${pool}.conf`, 'utf8'))?.[0] ?? '',
      );
    const shared = `client.${SHARED_USER}`;
    assert.equal(ceph.users.has(shared), false);

    await cluster.startNode();
    await cluster.startNode();
    const nodes = cluster.hosts.map(({ name }) => name);
    await until('the pool has the new nodes', () => api.pools.update.mutate({ name: pool, spec: { nodes } }));

    // Without the storage's record, the nodes use the pool's stored key, as they do in version 0.5.0.
    const { etcd, etcdProcess = assert.fail() } = cluster.host(0);
    const success = [{ kind: 'delete', range: { key: '/quorate/v1/hosts/storage', end: '' } }] as const;
    await callIn(etcdProcess, () => etcd?.commit({ kind: 'txn', txn: { compares: [], success, failure: [] } }));
    ceph.users.set(shared, KEY);
    await api.pools.update.mutate({ name: pool, spec: { ceph: { user: SHARED_USER, secret: KEY } } });
    const guest = await createVm(cluster, 'web', { ha: true, pool, node: 'host-0' });
    assert.equal(await readUser(0), shared);
    await api.storage.attach.mutate({ pool });
    await sleep(2 * MINUTE);
    assert.equal((await api.pools.get.query({ name: pool })).spec.ceph?.user, RECOVERY_USER);
    assert.equal(ceph.users.has(shared), true);
    assert.ok(await runVmJob(cluster, 'migrate', () => api.vms.migrate.mutate({ name: 'web', node: 'host-1' })));
    await until('the shared key is revoked', () => !ceph.users.has(shared), 2 * MINUTE);

    const users = await Promise.all([0, 1, 2, 3, 4].map(readUser));
    const listUsers = () => [...ceph.users.keys()].filter((user) => user.startsWith(`${shared}.`)).sort();
    assert.deepEqual(listUsers(), users);
    await api.hosts.remove.mutate({ name: 'host-4' });
    cluster.retire(cluster.host(4));
    const old = cluster.host(3);
    cluster.retire(old);
    const replace = () => api.hostReplacements.start.mutate({ name: old.name, confirm: old.name });
    await until('the replacement starts', replace, MINUTE);
    await untilEqual(listUsers, users.slice(0, 3), MINUTE);
    const { counter } = guest;
    await until('the guest writes', () => guest.counter > counter);
    assert.equal(guest.bootCount, 1);
  },
);

const startStorageCluster = async () => {
  const cluster = await startCluster({ install: [installVms, installHostService] });
  await enableStorage(cluster);
  const [ceph = assert.fail()] = cephClusters.values();
  const findDaemon = (index: number, kind: string) => cluster.host(index).findProcesses(`ceph-${kind}`)[0];
  const listRestarts = async () =>
    (await cluster.api.events.list.query({ type: 'storage.daemon-restarted' })).events
      .map(({ subject, detail }) => `${subject}: ${detail}`)
      .sort();
  // A host service kills only a process that it has seen working.
  await sleep(25 * SECOND);
  return { cluster, ceph, findDaemon, listRestarts };
};

scenario('a host restarts its frozen Ceph daemons', async () => {
  const { cluster, findDaemon, listRestarts } = await startStorageCluster();
  const frozen = ['mon', 'mgr', 'osd'].map((kind) => findDaemon(0, kind) ?? assert.fail());
  for (const process of frozen) freezeProcess(process);
  await until('the daemons are killed', () => frozen.every(({ exit }) => exit !== null), 45 * SECOND);
  await untilStorageIsHealthy(cluster);
  await until('the restarts are recorded', async () => (await listRestarts()).length >= 3, 70 * SECOND);
  const expected = ['mgr.host-0', 'mon.host-0', 'osd.0'].map(
    (name) => `host-0: ${name} was restarted, because Ceph reported it as down`,
  );
  assert.deepEqual(await listRestarts(), expected);
});

scenario('a host kills no Ceph daemon that is isolated, kept down or still starting', async () => {
  const { cluster, ceph, findDaemon, listRestarts } = await startStorageCluster();
  const daemons = ['mon', 'mgr', 'osd'].map((kind) => findDaemon(1, kind) ?? assert.fail());
  const repairLink = isolate(cluster.host(1), 'both', { network: 'storage' });
  await sleep(50 * SECOND);
  ceph.flags.set('osd.1', 'noup');
  repairLink();
  await sleep(50 * SECOND);
  assert.ok(daemons.every(({ exit }) => exit === null));

  await cluster.api.storage.restartDaemon.mutate({ daemon: 'osd.1' });
  const starting = await until('the OSD starts', () => findDaemon(1, 'osd'));
  const thaw = freezeProcess(starting);
  ceph.flags.delete('osd.1');
  await sleep(50 * SECOND);
  assert.equal(starting.exit, null);
  thaw();
  await untilStorageIsHealthy(cluster);
  assert.deepEqual(await listRestarts(), ['host-1: osd.1 was restarted on request']);
});

scenario('an administrator restarts a Ceph daemon only if the storage can do without it', async () => {
  const { cluster, findDaemon } = await startStorageCluster();
  const restart = (daemon: string) => cluster.api.storage.restartDaemon.mutate({ daemon });
  for (const [kind, id] of Object.entries({ mon: 'host-1', mgr: 'host-1', osd: '1' })) {
    const before = findDaemon(1, kind);
    await restart(`${kind}.${id}`);
    assert.notEqual(findDaemon(1, kind), before);
    await untilStorageIsHealthy(cluster);
  }
  await assert.rejects(restart('mon.host-7'), /no host of the replicated storage/);
  cutPower(cluster.host(2));
  await sleep(20 * SECOND);
  await assert.rejects(restart('mon.host-1'), /lose their quorum/);
  await assert.rejects(restart('osd.1'), /fewer than two copies/);
});
