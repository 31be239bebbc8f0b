/** HA VMs on replicated storage. The times in these scenarios are those of docs/guides/vm-high-availability.md. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm, runVmJob, SHARED_POOL, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { cutPower, delayPackets, freezeHost, freezeProcess, isolate, type Repair } from '../faults';
import type { Process } from '../kernel/host';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { note } from '../timeline';
import { untilStorageIsHealthy } from '../workloads/storage';

const HA_IN_CEPH = { ha: true, pool: DEFAULT_STORAGE_POOL };

const createOnEachHost = async (cluster: Cluster): Promise<Guest[]> => {
  const guests: Guest[] = [];
  for (const { name } of cluster.hosts)
    guests.push(await createVm(cluster, `on-${name}`, { ...HA_IN_CEPH, node: name }));
  return guests;
};

const all =
  (repairs: readonly Repair[]): Repair =>
  () => {
    for (const repair of repairs) repair();
  };

const untilWriting = (guest: Guest, { counter } = guest) =>
  until(`${guest.name} writes`, () => guest.counter > counter);

/** Waits for longer than the time that hosts get to reconnect, so that a wrong failover would have happened. */
const repairAndSettle = async (cluster: Cluster, repair: Repair): Promise<void> => {
  repair();
  await cluster.untilHealthy();
  await untilStorageIsHealthy(cluster);
  await sleep(70 * SECOND);
};

/** Asserts that a guest boots on another host and writes, between two times after the call, in seconds. */
const expectFailover = async (guest: Guest, [from, to]: readonly [number, number]): Promise<void> => {
  const sinceMs = world.nowMs;
  const { bootCount } = guest;
  await until(`${guest.name} fails over`, () => guest.bootCount > bootCount, to * SECOND);
  note(`${guest.name} has failed over after ${Math.round(world.nowMs - sinceMs)} ms`);
  assert.ok(world.nowMs - sinceMs >= from * SECOND, `${guest.name} has failed over too early`);
};

const describe = (guests: readonly Guest[]) => guests.map(({ bootCount, pauseCount }) => ({ bootCount, pauseCount }));
const UNDISTURBED = { bootCount: 1, pauseCount: 0 };

const CONTROL_PLANE_FAULTS: Record<string, (server: Server) => Repair> = {
  stopped: ({ daemon }) => {
    void daemon.stop();
    return () => daemon.start();
  },
  frozen: ({ daemon }) => freezeProcess(daemon.process as Process),
  'left with a frozen etcd': ({ etcdProcess }) => freezeProcess(etcdProcess as Process),
  'left with a slow etcd': (server) => delayPackets(server, 8 * SECOND, { isLocal: true }),
};

for (const [title, fault] of Object.entries(CONTROL_PLANE_FAULTS))
  scenario(`no guest in Ceph pauses while one or all daemons are ${title} for ten minutes`, async () => {
    const cluster = await startCephVmCluster();
    const guests = await createOnEachHost(cluster);
    for (const hosts of [[cluster.leader as Server], cluster.hosts]) {
      const repair = all(hosts.map(fault));
      await sleep(10 * MINUTE);
      await repairAndSettle(cluster, repair);
      assert.deepEqual(describe(guests), [UNDISTURBED, UNDISTURBED, UNDISTURBED]);
    }
  });

scenario(
  'the same guests in Ceph continue after all switches were down, although the hosts return 20 seconds apart',
  async () => {
    const cluster = await startCephVmCluster();
    const guests = await createOnEachHost(cluster);
    const processes = guests.map(({ process }) => process);
    const repairs = cluster.hosts.map((host) => isolate(host));
    await sleep(2 * MINUTE);
    assert.ok(guests.every(({ process }) => process === null));
    for (const repair of repairs) {
      repair();
      await sleep(20 * SECOND);
    }
    for (const guest of guests) await untilWriting(guest);
    await repairAndSettle(cluster, () => undefined);
    assert.ok(guests.every(({ process, bootCount }, index) => process === processes[index] && bootCount === 1));
  },
);

scenario(
  'a guest in Ceph fails over within 15 seconds if its host dies, freezes or is cut off, and no other one pauses',
  async () => {
    const cluster = await startCephVmCluster();
    // The first host leads Ceph's monitors.
    const host = cluster.host(0);
    const others = [];
    for (const { name } of cluster.hosts.slice(1))
      others.push(await createVm(cluster, `on-${name}`, { ...HA_IN_CEPH, node: name }));
    for (const [index, fault] of [cutPower, freezeHost, isolate].entries()) {
      const guest = await createVm(cluster, `vm${index}`, { ...HA_IN_CEPH, node: host.name });
      const old = guest.process as Process;
      const { members } = await cluster.api.cluster.status.query();
      const id = members.find(({ name }) => name === host.name)?.id ?? '';
      if (cluster.leader !== host) await cluster.api.cluster.transferLeadership.mutate({ to: id });
      await sleep(5 * SECOND);
      const repair = fault(host);
      await expectFailover(guest, [8, 15]);
      await sleep(10 * SECOND);
      repair();
      await until('the old guest is killed', () => old.exit, 20 * SECOND);
      await repairAndSettle(cluster, () => undefined);
      assert.notEqual(await untilRunning(cluster, guest.name), host);
    }
    assert.deepEqual(describe(others), [UNDISTURBED, UNDISTURBED]);
    await untilNoLeftovers(cluster);
  },
);

scenario('a host that reaches only Ceph loses its guests after 30 seconds, except those that cannot move', async () => {
  const cluster = await startCephVmCluster();
  const host = cluster.host(1);
  const guest = await createVm(cluster, 'web', { ...HA_IN_CEPH, node: host.name });
  await cluster.api.nodes.setMetadata.mutate({ name: host.name, labels: { licensed: 'yes' } });
  const pinned = await createVm(cluster, 'pinned', {
    ...HA_IN_CEPH,
    placement: { requiredNodeSelectors: ['licensed=yes'] },
  });
  await Promise.all([host.agent.stop(), sleep(20 * SECOND)]);
  await repairAndSettle(cluster, () => host.agent.start());
  assert.deepEqual(describe([guest, pinned]), [UNDISTURBED, UNDISTURBED]);

  const repair = isolate(host, 'both', { network: 'management' });
  await expectFailover(guest, [28, 35]);
  await sleep(MINUTE);
  await repairAndSettle(cluster, repair);
  assert.deepEqual(describe([pinned]), [UNDISTURBED]);

  // This host loses Ceph just before the revocation, so its guest runs until the last confirmation has expired.
  const next = await untilRunning(cluster, guest.name);
  const repairs = [isolate(next, 'both', { network: 'management' })];
  await sleep(28 * SECOND);
  repairs.push(isolate(next, 'both', { network: 'storage' }));
  await expectFailover(guest, [8, 25]);
  await repairAndSettle(cluster, all(repairs));

  // That stalls Ceph, and so the takeover. With a frozen heartbeat, only the wait prevents a second process.
  const last = await untilRunning(cluster, guest.name);
  const repairLink = isolate(last, 'both', { network: 'management' });
  await sleep(29 * SECOND);
  const thaws = [last.agent.process as Process, ...last.findProcesses('python3')].map(freezeProcess);
  await expectFailover(guest, [0, 15]);
  all([...thaws, repairLink])();
  await untilNoLeftovers(cluster);
});

scenario(
  'after a power cut of all hosts, the HA VMs start on their former hosts, which return 20 seconds apart',
  async () => {
    const cluster = await startCephVmCluster();
    const guests = await createOnEachHost(cluster);
    await sleep(MINUTE);
    const repairs = cluster.hosts.map((host) => cutPower(host));
    for (const repair of repairs) await sleep(20 * SECOND).then(repair);
    for (const { name } of guests) assert.equal(`on-${(await untilRunning(cluster, name)).name}`, name);
  },
);

scenario('HA is switched on and off for a running guest, and a disk outside Ceph makes it self-fencing', async () => {
  const cluster = await startCephVmCluster();
  const { vms } = cluster.api;
  const name = 'web';
  const guest = await createVm(cluster, name, { ha: false, pool: DEFAULT_STORAGE_POOL, node: 'host-1' });
  const setHa = async (ha: boolean): Promise<void> => {
    const { generation } = await vms.update.mutate({ name, spec: { ha } });
    await until('the node has applied it', async () => {
      const { spec, status } = await vms.get.query({ name });
      return Boolean(spec.ha) === ha && status.task === null && (status.observedGeneration ?? 0) >= (generation ?? 0);
    });
  };
  await setHa(true);
  await setHa(false);
  const repairLinks = isolate(cluster.host(1));
  await sleep(MINUTE);
  await repairAndSettle(cluster, repairLinks);
  await setHa(true);
  assert.deepEqual(describe([guest]), [UNDISTURBED]);
  await sleep(5 * SECOND);
  const repairPower = cutPower(cluster.host(1));
  await expectFailover(guest, [8, 15]);
  await repairAndSettle(cluster, repairPower);

  const isSelfFencing = async () => (await vms.get.query({ name })).status.isSelfFencing;
  assert.equal(await isSelfFencing(), undefined);
  const disk = { name, pool: SHARED_POOL, sizeBytes: 2 ** 20 };
  assert.ok(await runVmJob(cluster, 'adds a disk', () => vms.addDisk.mutate(disk)));
  await untilEqual(isSelfFencing, true);
  isolate(await untilRunning(cluster, name), 'both', { network: 'management' });
  await expectFailover(guest, [25, 35]);
  assert.equal(guest.pauseCount, 0);
});
