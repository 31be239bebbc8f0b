import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import { createVm } from '../cluster/vms';
import { freezeProcess } from '../faults';
import { sleep } from '../kernel/world';
import { SECOND, scenario, untilEqual } from '../scenario';
import { untilStorageIsHealthy } from '../workloads/storage';

scenario('a VM is stalled while its writes wait, and the storage does not claim that VMs work', async () => {
  const cluster = await startCephVmCluster();
  const { api } = cluster;
  const guest = await createVm(cluster, 'web', { pool: DEFAULT_STORAGE_POOL });
  const getState = async () => (await api.vms.get.query({ name: 'web' })).status.state;
  const { since } = (await api.vms.get.query({ name: 'web' })).status;

  const osds = cluster.hosts.flatMap((host) => host.findProcesses('ceph-osd'));
  assert.equal(osds.length, 3);
  const repairs = osds.map(freezeProcess);
  await sleep(9 * SECOND);
  assert.equal(await getState(), 'running');
  await untilEqual(getState, 'stalled', 9 * SECOND);
  assert.match((await api.storage.status.query()).health ?? '', /stalled|unavailable/);
  const { outages } = await api.safety.get.query({});
  assert.deepEqual(
    outages.map(({ reason }) => reason),
    ['stalled'],
  );

  const { counter } = guest;
  for (const repair of repairs) repair();
  await untilEqual(() => guest.counter > counter, true);
  await untilEqual(getState, 'running', 3 * SECOND);
  assert.equal((await api.vms.get.query({ name: 'web' })).status.since, since);
  await untilStorageIsHealthy(cluster);
});
