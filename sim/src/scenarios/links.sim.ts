/** Faults of single links. The times in these scenarios are those of apps/agent/src/link-probes/DESIGN.md. */
import assert from 'node:assert/strict';
import { findNetworkFaults } from '@quorate/core/nodes/network-faults';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import { cutLink, cutPower, dropLargeFrames, isolate, losePackets, type Repair } from '../faults';
import { sleep, world } from '../kernel/world';
import { MINUTE, SECOND, scenario, until } from '../scenario';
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
