import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import { startCluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { createVm, installVms, runVmJob, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { cutPower, freezeProcess, isolate } from '../faults';
import { sleep } from '../kernel/world';
import { cephClusters } from '../models/ceph/cluster';
import { installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, scenario, until } from '../scenario';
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
