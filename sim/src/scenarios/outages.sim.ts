/** How quickly everything returns after a network outage, however far TCP has backed off in the meantime. */
import assert from 'node:assert/strict';
import { type Cluster, startCluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { startVmCluster } from '../cluster/vms';
import { blockPort, cutAllLinks, cutLink, cutPower, hangDisk, isolate, silenceConnections } from '../faults';
import { sleep, world } from '../kernel/world';
import { MINUTE, SECOND, scenario, until } from '../scenario';
import { note } from '../timeline';

/** Requires that each of the replicas accepts a write in time. */
const requireWrites = async (replicas: readonly Server[], withinMs = 5 * SECOND): Promise<void> => {
  const startedAtMs = world.nowMs;
  const write = ({ name, admin }: Server) =>
    until(`${name} accepts a write`, () =>
      admin.kv.put.mutate({ key: name, value: '' }, { signal: AbortSignal.timeout(250) }),
    );
  await Promise.all(replicas.map(write));
  const tookMs = Math.round(world.nowMs - startedAtMs);
  note(`writes are accepted after ${tookMs} ms`);
  assert.ok(tookMs <= withinMs, `writes were accepted only after ${tookMs} ms`);
};

const findRoles = async (cluster: Cluster) => {
  const leader = await until('there is a leader', () => cluster.leader);
  const [first, second] = cluster.replicas.filter((replica) => replica !== leader);
  assert.ok(first && second);
  return { leader, first, second };
};

const surviveOutages = (lengths: readonly number[]) => async (): Promise<void> => {
  const cluster = await startCluster();
  for (const seconds of lengths) {
    const repair = cutAllLinks();
    await sleep(seconds * SECOND).then(repair);
    await requireWrites(cluster.replicas);
    await cluster.untilHealthy(5 * SECOND);
  }
};

// Most of these outages end shortly after a retransmission. The longest outlasts etcd's TCP keep-alive.
scenario('outage: the quorum returns within five seconds after short outages', surviveOutages([4, 7, 14, 28]));
scenario('long: the quorum returns within five seconds after long outages', surviveOutages([55, 110, 215]));

scenario('outage: hosts that return 20 seconds apart are each back within five seconds', async () => {
  const cluster = await startCluster();
  const repairs = cluster.replicas.map((replica) => isolate(replica));
  await sleep(35 * SECOND);
  for (const [index, repair] of repairs.entries()) {
    const members = cluster.replicas.map(({ etcd }) => etcd);
    repair();
    if (index > 0) await requireWrites(cluster.replicas.slice(0, index + 1));
    await sleep(20 * SECOND);
    if (index === 2) for (const kept of [0, 1]) assert.ok(cluster.host(kept).etcd === members[kept]);
  }
});

scenario('outage: two hosts regain the quorum between repeated outages while the third is off', async () => {
  const cluster = await startCluster();
  const { leader, first, second } = await findRoles(cluster);
  cutPower(leader);
  for (const [downSeconds, upSeconds] of [
    [30, 17],
    [30, 0],
    [15, 2],
    [60, 0],
  ] as const) {
    const repair = cutAllLinks();
    await sleep(downSeconds * SECOND).then(repair);
    await requireWrites([first, second]);
    await sleep(upSeconds * SECOND);
  }
  // This outage begins while the members restart.
  for (const upMs of [900, 1_300, 0]) {
    const repair = cutAllLinks();
    await sleep(28 * SECOND).then(repair);
    await sleep(upMs);
  }
  await requireWrites([first, second]);
});

scenario('outage: a replica that was cut off is back within five seconds, and the others keep running', async () => {
  const cluster = await startCluster();
  const { leader, first, second } = await findRoles(cluster);
  const members = [first.etcd, second.etcd];
  for (const [seconds, direction] of [
    [28, 'both'],
    [55, 'outgoing'],
    [14, 'incoming'],
  ] as const) {
    const repair = isolate(leader, direction);
    await sleep(seconds * SECOND).then(repair);
    await requireWrites([leader]);
  }
  assert.ok(first.etcd === members[0] && second.etcd === members[1]);
  silenceConnections(leader);
  await requireWrites([leader], 12 * SECOND);
});

scenario('outage: a replica that still hears its leader returns after its peer port was blocked', async () => {
  const cluster = await startCluster();
  const { leader, first, second } = await findRoles(cluster);
  for (const blocked of [[first], [leader, second]]) {
    const repairs = blocked.map((replica) => blockPort(replica, 2380));
    await sleep(28 * SECOND);
    for (const repair of repairs) repair();
    await requireWrites(cluster.replicas);
  }
});

scenario('outage: the followers elect a leader after an outage of the link between them', async () => {
  const cluster = await startCluster();
  const { leader, first, second } = await findRoles(cluster);
  const repair = cutLink(first, second);
  await sleep(55 * SECOND).then(repair);
  cutPower(leader);
  await requireWrites([first, second], 12 * SECOND);
});

scenario('outage: etcd is not restarted while it lacks a quorum for another reason', async () => {
  const cluster = await startCluster();
  const { leader, first, second } = await findRoles(cluster);
  const member = first.etcd;
  const repairs = [cutPower(leader), hangDisk(second)];
  await sleep(MINUTE);
  assert.ok(first.etcd === member);
  for (const repair of repairs) repair();
  await cluster.untilHealthy();
});

scenario('outage: a node is ready again within six seconds after a long outage', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const node = cluster.host(1);
  const isReady = async () => (await cluster.api.nodes.get.query({ name: node.name })).status.state === 'ready';
  await until('the node is ready', isReady);
  for (const seconds of [55, 301]) {
    const repair = isolate(node);
    await sleep(seconds * SECOND).then(repair);
    assert.equal(await isReady(), false);
    await until('the node is ready again', isReady, 6 * SECOND);
  }
});
