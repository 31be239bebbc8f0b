/** Faults of single links. The times in these scenarios are those of apps/agent/src/link-probes/DESIGN.md. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { findNetworkFaults } from '@quorate/core/nodes/network-faults';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutLink, cutPower, dropLargeFrames, isolate, losePackets, type Repair } from '../faults';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { note } from '../timeline';

const listNodes = async ({ api }: Cluster) =>
  (await api.nodes.list.query({})).items.map(({ metadata, status }) => ({ ...metadata, ...status }));

const describeFaults = async (cluster: Cluster): Promise<string> =>
  findNetworkFaults(await listNodes(cluster))
    .map(({ hosts, networks, fault }) => `${hosts.join(' ')} ${networks.join(' ')} ${fault}`)
    .join();

/** Asserts that the diagnosis changes directly from `from` to `to` within a time, and then stays. */
const expectDiagnosis = async (cluster: Cluster, [from, to]: readonly [string, string], withinSeconds: number) => {
  const sinceMs = world.nowMs;
  await until(`the diagnosis is "${to}"`, async () => (await describeFaults(cluster)) !== from, withinSeconds * SECOND);
  note(`the diagnosis is "${to}" after ${Math.round(world.nowMs - sinceMs)} ms`);
  for (let count = 0; count < 20; count += 1, await sleep(SECOND)) assert.equal(await describeFaults(cluster), to);
};

scenario('the cluster names a faulty link or port once, and an idle or dead host causes no network fault', async () => {
  const cluster = await startCephVmCluster();
  const a = cluster.host(0);
  const b = cluster.host(1);
  const network = 'storage';
  const cases: readonly (readonly [string, number, () => Repair])[] = [
    ['host-0 host-1 storage down', 10, () => cutLink(b, a, { network, isOneWay: true })],
    ['host-0 host-1 management down', 12, () => cutLink(a, b, { network: 'management' })],
    ['host-1 storage down', 10, () => isolate(b, 'both', { network })],
    ['host-1 management down', 15, () => isolate(b, 'both', { network: 'management' })],
    ['host-0 storage large-frames', 12, () => dropLargeFrames(a, null, { network })],
    ['host-0 host-1 storage loss', 15, () => losePackets(a, b, { network, lossRate: 0.3 })],
    ['host-1 storage loss', 60, () => losePackets(b, null, { network, lossRate: 0.05, isOneWay: true })],
  ];
  await sleep(30 * SECOND);
  const idle = await listNodes(cluster);
  await sleep(MINUTE);
  assert.deepEqual(
    (await listNodes(cluster)).map((it) => it.resourceVersion),
    idle.map((it) => it.resourceVersion),
  );
  assert.deepEqual(idle[0]?.probedHosts, { management: ['host-1', 'host-2'], storage: ['host-1', 'host-2'] });
  // The client uses the host that no fault isolates.
  cluster.api = cluster.host(2).admin;

  for (const [diagnosis, withinSeconds, inject] of cases) {
    const repair = inject();
    await expectDiagnosis(cluster, ['', diagnosis], withinSeconds);
    repair();
    await expectDiagnosis(cluster, [diagnosis, ''], diagnosis.endsWith('loss') ? 70 : 20);
  }

  const powerOn = cutPower(b);
  for (let second = 0; second < 80; second += 1, await sleep(SECOND)) {
    if (second === 40) powerOn();
    assert.equal(await describeFaults(cluster).catch(() => ''), '');
  }
});

const MANAGEMENT = { network: 'management' } as const;
const MANAGEMENT_FAULTS: Record<string, (a: Server, b: Server) => Repair> = {
  'is down': (a, b) => cutLink(a, b, MANAGEMENT),
  "drops the leader's packets": (a, b) => cutLink(a, b, { ...MANAGEMENT, isOneWay: true }),
  "drops the follower's packets": (a, b) => cutLink(b, a, { ...MANAGEMENT, isOneWay: true }),
  'drops large frames': (a, b) => dropLargeFrames(a, b, MANAGEMENT),
};

/** Snapshots, stops and starts a VM through one replica. A link that drops large frames fails only when it is used. */
const operate = async (cluster: Cluster, { admin }: Server, name: string): Promise<void> => {
  const { jobId } = await admin.vms.snapshot.mutate({ name, snapshot: `s${Math.round(world.nowMs)}` });
  const hasSucceeded = async () =>
    (await admin.jobs.wait.mutate({ ids: [jobId ?? ''] })).jobs[0]?.phase === 'succeeded';
  await until(`${name} has a snapshot`, hasSucceeded, 30 * SECOND);
  await admin.vms.stop.mutate({ name, force: true });
  await until(
    `${name} is off`,
    async () => (await admin.vms.get.query({ name })).status.state === 'stopped',
    30 * SECOND,
  );
  await admin.vms.start.mutate({ name });
  await untilRunning(cluster, name, 30 * SECOND);
  const { state, isStale } = (await admin.vms.get.query({ name })).status;
  assert.deepEqual({ state, isStale }, { state: 'running', isStale: false });
};

for (const [title, fault] of Object.entries(MANAGEMENT_FAULTS))
  scenario(`every replica controls every VM while the management link of any two replicas ${title}`, async () => {
    // Ceph arbitrates for HA VMs on replicated storage, and the others depend on their leases.
    const isInCeph = title === 'is down';
    const cluster = await (isInCeph ? startCephVmCluster() : startVmCluster());
    const haGuests: Guest[] = [];
    for (const { name } of cluster.hosts) {
      const pool = isInCeph ? { pool: DEFAULT_STORAGE_POOL } : {};
      haGuests.push(await createVm(cluster, `ha-${name}`, { ha: true, node: name, ...pool }));
      await createVm(cluster, `on-${name}`, { node: name });
    }
    await sleep(70 * SECOND);
    const nodes = await listNodes(cluster);

    for (const index of [0, 1, 2]) {
      const [a, b, third] = [0, 1, 2].map((offset) => cluster.host((index + offset) % 3)) as [Server, Server, Server];
      const { members } = await third.admin.cluster.status.query();
      await third.admin.cluster.setMember.mutate({
        id: members.find(({ name }) => name === a.name)?.id ?? '',
        leadership: 'preferred',
      });
      await until(`${a.name} leads`, () => cluster.leader === a);
      const repair = fault(a, b);
      await until(`${third.name} leads`, () => cluster.leader === third, 15 * SECOND);
      const term = third.etcd?.raft.data.term;
      await sleep(10 * SECOND);
      assert.equal((await third.admin.cluster.status.query()).quorum.toleranceNow, 0);
      const id = members.find(({ name }) => name === third.name)?.id ?? '';
      assert.equal((await third.admin.cluster.rebootSafe.query({ id })).after.hasQuorum, false);
      for (const replica of cluster.hosts) for (const end of [a, b]) await operate(cluster, replica, `on-${end.name}`);
      await sleep(MINUTE);
      assert.equal(third.etcd?.raft.data.term, term);
      repair();
      await cluster.untilHealthy();
      await sleep(20 * SECOND);
    }

    assert.deepEqual(
      (await listNodes(cluster)).map(({ since }) => since),
      nodes.map(({ since }) => since),
    );
    for (const { bootCount, pauseCount } of haGuests) assert.deepEqual([bootCount, pauseCount], [1, 0]);
  });

scenario('the leader moves away from a host whose management port loses packets or drops large frames', async () => {
  const cluster = await startVmCluster();
  await sleep(30 * SECOND);
  for (const [kind, fault] of [
    ['loss', (host: Server) => losePackets(host, null, { ...MANAGEMENT, lossRate: 0.2 })],
    ['large-frames', (host: Server) => dropLargeFrames(host, null, MANAGEMENT)],
  ] as const) {
    const host = cluster.leader as Server;
    cluster.api = (cluster.hosts.find((other) => other !== host) as Server).admin;
    const repair = fault(host);
    await untilEqual(() => describeFaults(cluster), `${host.name} management ${kind}`, 30 * SECOND);
    await until('another replica leads', () => cluster.leader !== host, 10 * SECOND);
    await sleep(MINUTE);
    assert.notEqual(cluster.leader, host);
    assert.equal(await describeFaults(cluster), `${host.name} management ${kind}`);
    repair();
    await untilEqual(() => describeFaults(cluster), '', 80 * SECOND);
  }
});
