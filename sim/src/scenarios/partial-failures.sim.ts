/** Faults of one link or disk under HA VMs on replicated storage. The times are those of the guide to that storage. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { STABLE_MS } from '@quorate/core/storage/bypass';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm } from '../cluster/vms';
import {
  blockCeph,
  cutLink,
  cutPower,
  dropLargeFrames,
  freezeProcess,
  hangDisk,
  isolate,
  losePackets,
  slowDataDisk,
} from '../faults';
import { EPOCH_MS, sleep, world } from '../kernel/world';
import { type CephCluster, cephClusters } from '../models/ceph/cluster';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { note } from '../timeline';
import { untilStorageIsHealthy } from '../workloads/storage';

const HA_IN_CEPH = { ha: true, pool: DEFAULT_STORAGE_POOL };
const network = 'storage';

const start = async () => {
  const cluster = await startCephVmCluster();
  const guests: Guest[] = [];
  for (const { name } of cluster.hosts)
    guests.push(await createVm(cluster, `on-${name}`, { ...HA_IN_CEPH, node: name }));
  return { cluster, guests, ceph: [...cephClusters.values()][0] as CephCluster };
};

/** Asserts that all guests write steadily at the latest this long after the call. */
const expectWrites = async (guests: readonly Guest[], withinMs: number): Promise<void> => {
  const sinceMs = world.nowMs;
  await sleep(5 * SECOND);
  const untilWritten = (guest: Guest, { counter } = guest) =>
    until(`${guest.name} writes`, () => guest.counter > counter + 1, withinMs - 5 * SECOND);
  await Promise.all(guests.map((guest) => untilWritten(guest)));
  note(`all guests write after ${Math.round(world.nowMs - sinceMs)} ms`);
};

const listBootCounts = (guests: readonly Guest[]): number[] => guests.map(({ bootCount }) => bootCount);

/** Returns what was bypassed and returned, oldest first. */
const listChanges = async ({ api }: Cluster): Promise<string[]> =>
  (await api.events.list.query({ limit: 200 })).events
    .filter(({ type }) => type === 'storage.bypassed' || type === 'storage.returned')
    .map(({ type, subject }) => `${type.slice('storage.'.length)} ${subject}`)
    .reverse();

scenario('guests write within 60 seconds after a link between two hosts fails, and none restarts', async () => {
  const { cluster, guests, ceph } = await start();
  const [a, b, c] = cluster.hosts as [Server, Server, Server];
  for (const fault of [
    () => cutLink(a, b),
    () => cutLink(c, b, { network, isOneWay: true }),
    () => losePackets(a, c, { network, lossRate: 0.3 }),
    () => blockCeph(b, c),
    () => dropLargeFrames(a, b, { network }),
  ]) {
    const repair = fault();
    await expectWrites(guests, MINUTE);
    await sleep(MINUTE);
    assert.equal(ceph.osds.filter(({ primaryAffinity }) => primaryAffinity === 0).length, 2);
    repair();
    await sleep(MINUTE);
  }
  const changes = await listChanges(cluster);
  // A link that keeps failing and returning stays bypassed.
  for (let count = 0; count < 3; count += 1) {
    await sleep(40 * SECOND).then(cutLink(a, b, { network }));
    await sleep(STABLE_MS / 2);
  }
  assert.deepEqual(await listChanges(cluster), changes);
  await until('the link returns', () => ceph.osds.every(({ primaryAffinity }) => primaryAffinity === 1), STABLE_MS);
  await untilStorageIsHealthy(cluster);
  assert.deepEqual(listBootCounts(guests), [1, 1, 1]);
});

scenario('the guest of a host that loses its storage link runs elsewhere within 45 seconds', async () => {
  const { cluster, guests } = await start();
  const repair = isolate(cluster.host(0), 'both', { network });
  await expectWrites(guests, 45 * SECOND);
  repair();
  await untilStorageIsHealthy(cluster);
  assert.deepEqual(listBootCounts(guests), [2, 1, 1]);
});

scenario('no guest restarts if the storage switch is down, and its ports return 20 seconds apart', async () => {
  const { cluster, guests } = await start();
  const repairs = cluster.hosts.map((host) => isolate(host, 'both', { network }));
  await sleep(MINUTE);
  for (const repair of repairs) await sleep(20 * SECOND).then(repair);
  await expectWrites(guests, MINUTE);
  await sleep(3 * MINUTE);
  assert.deepEqual(listBootCounts(guests), [1, 1, 1]);
});

scenario('a host whose storage port loses packets or large frames is taken out of service, and returns', async () => {
  const { cluster, guests } = await start();
  for (const [index, fault] of [
    () => losePackets(cluster.host(0), null, { network, lossRate: 0.3 }),
    () => dropLargeFrames(cluster.host(1), null, { network }),
  ].entries()) {
    const repair = fault();
    await expectWrites(guests, 90 * SECOND);
    await sleep(MINUTE).then(repair);
    await untilStorageIsHealthy(cluster, STABLE_MS + 3 * MINUTE);
    assert.deepEqual((await listChanges(cluster)).slice(2 * index), [
      `bypassed the disks of host-${index}`,
      `returned the disks of host-${index}`,
    ]);
  }
  assert.equal(guests[2]?.bootCount, 1);
});

scenario(
  'a very slow or hung data disk stays out of service until it works, or until its copies are needed',
  async () => {
    const { cluster, guests, ceph } = await start();
    const repair = slowDataDisk(cluster.host(1), Number.POSITIVE_INFINITY);
    await expectWrites(guests, MINUTE);
    await sleep(STABLE_MS + MINUTE).then(repair);
    await untilStorageIsHealthy(cluster, STABLE_MS + 2 * MINUTE);
    assert.deepEqual(await listChanges(cluster), ['bypassed disk disk-1 of host-1', 'returned disk disk-1 of host-1']);
    assert.deepEqual(listBootCounts(guests), [1, 1, 1]);

    const repairAgain = slowDataDisk(cluster.host(1), 12 * SECOND);
    await untilEqual(() => ceph.osds.filter(({ isUp }) => isUp).length, 2, MINUTE);
    await sleep(10 * SECOND).then(repairAgain);
    cutPower(cluster.host(2));
    await expectWrites(guests, 2 * MINUTE);
  },
);

scenario('a hung system disk does not keep the other hosts from starting VMs', async () => {
  const { cluster, guests } = await start();
  const [monitor] = cluster.host(0).findProcesses('ceph-mon');
  const repair = hangDisk(cluster.host(0));
  // The guest keeps writing until its last confirmation expires.
  await sleep(20 * SECOND);
  assert.ok(monitor?.exit, 'the monitor is killed');
  await expectWrites(guests, 40 * SECOND);
  await expectWrites([await createVm(cluster, 'new', { ...HA_IN_CEPH, node: 'host-1' })], 10 * SECOND);
  repair();
  await cluster.untilHealthy();
  await untilStorageIsHealthy(cluster);
  assert.deepEqual(listBootCounts(guests.slice(1)), [1, 1]);
});

scenario('an HA VM whose QEMU freezes is restarted within a minute, and a VM without HA is left alone', async () => {
  const { cluster, guests } = await start();
  const plain = await createVm(cluster, 'plain', { ha: false, pool: DEFAULT_STORAGE_POOL, node: 'host-0' });
  await sleep(MINUTE);
  const frozenAtMs = EPOCH_MS + world.nowMs;
  for (const guest of [guests[0], plain]) freezeProcess(guest?.process ?? assert.fail());
  await expectWrites(guests, MINUTE);
  await sleep(MINUTE);
  const { state, since } = (await cluster.api.vms.get.query({ name: 'plain' })).status;
  assert.deepEqual([state, Date.parse(since ?? '') > frozenAtMs], ['unresponsive', true]);
  assert.deepEqual(listBootCounts([...guests, plain]), [2, 1, 1, 1]);
});
