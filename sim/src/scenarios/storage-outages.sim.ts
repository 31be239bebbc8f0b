/** Outages of the network under HA VMs on replicated storage. The times are those of the guide to that storage. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { TUNING_KEY } from '@quorate/host/service/ceph/tuning';
import { startCephVmCluster } from '../cluster/ceph-vms';
import { createVm } from '../cluster/vms';
import { isolate } from '../faults';
import { sleep } from '../kernel/world';
import { type CephCluster, cephClusters } from '../models/ceph/cluster';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until } from '../scenario';
import { untilStorageIsHealthy } from '../workloads/storage';

const untilAllWrite = (guests: readonly Guest[]) =>
  Promise.all(
    guests.map((guest) => {
      const { counter } = guest;
      return until(`${guest.name} writes`, () => guest.counter > counter, 10 * SECOND);
    }),
  );

for (const [switches, network] of [
  ['all switches', undefined],
  ['the storage switch', 'storage'],
] as const)
  scenario(`guests write within 10 seconds after each outage of ${switches}`, async () => {
    const cluster = await startCephVmCluster();
    const guests: Guest[] = [];
    for (const { name: node } of cluster.hosts)
      guests.push(await createVm(cluster, `on-${node}`, { ha: true, pool: DEFAULT_STORAGE_POOL, node }));
    const disconnect = () => cluster.hosts.map((host) => isolate(host, 'both', { network }));

    for (const seconds of [8, 15, 30, 60]) {
      const repairs = disconnect();
      await sleep(seconds * SECOND);
      for (const repair of repairs) repair();
      await untilAllWrite(guests);
      await sleep(5 * SECOND);
    }

    const repairs = disconnect();
    await sleep(90 * SECOND);
    for (const [index, repair] of repairs.entries()) {
      repair();
      await Promise.all([sleep(20 * SECOND), index > 0 && untilAllWrite(guests.slice(0, index + 1))]);
    }
    await untilStorageIsHealthy(cluster);
    assert.deepEqual(
      guests.map(({ bootCount }) => bootCount),
      [1, 1, 1],
    );
  });

scenario("Ceph gets this version's settings after an upgrade", async () => {
  await startCephVmCluster();
  const { keys } = [...cephClusters.values()][0] as CephCluster;
  assert.ok(keys.delete(TUNING_KEY));
  await until('Ceph has the settings', () => keys.has(TUNING_KEY), 2 * MINUTE);
});
