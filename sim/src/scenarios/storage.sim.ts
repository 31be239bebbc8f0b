import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import { startCluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { createVm, installVms, runVmJob, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { cutPower, isolate } from '../faults';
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
