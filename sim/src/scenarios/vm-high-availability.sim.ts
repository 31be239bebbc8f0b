/** The times in these scenarios are those of docs/guides/vm-high-availability.md. */
import assert from 'node:assert/strict';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, delayPackets, freezeHost, freezeProcess, isolate, killProcess, type Repair } from '../faults';
import type { Process } from '../kernel/process';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until } from '../scenario';

/** The time for polling, and for starting QEMU. */
const SLACK_MS = 2 * SECOND;

const getHost = ({ process }: Guest): Server => process?.host as Server;

/** Waits for something, and asserts that it happens between two times after `sinceMs`, in seconds. */
const expectBetween = async (description: string, find: () => unknown, [sinceMs = 0, from = 0, to = 0]: number[]) => {
  await until(description, find, sinceMs + to * SECOND + SLACK_MS - world.nowMs);
  assert.ok(world.nowMs - sinceMs >= from * SECOND, `${description} after only ${world.nowMs - sinceMs} ms`);
};

const repairAndSettle = async (cluster: Cluster, repair: Repair): Promise<void> => {
  repair();
  await cluster.untilHealthy();
  await sleep(10 * SECOND);
};

scenario('an HA VM fails over 25 to 33 seconds after its host dies or freezes', async () => {
  const cluster = await startVmCluster();
  for (const [index, fault] of [cutPower, freezeHost].entries()) {
    const guest = await createVm(cluster, `vm${index}`, { ha: true, node: cluster.leader?.name });
    const host = getHost(guest);
    const repair = fault(host);
    await expectBetween('the VM fails over', () => guest.bootCount === 2, [world.nowMs, 25, 33]);
    await repairAndSettle(cluster, repair);
    assert.notEqual(await untilRunning(cluster, guest.name), host);
  }
});

scenario('a partitioned host or a frozen agent loses its HA VM after 20 to 25 seconds, but no other VM', async () => {
  const cluster = await startVmCluster({ nodes: 1 });
  const faults = [isolate, ({ daemon }: Server) => freezeProcess(daemon.process as Process)];
  for (const [index, fault] of [...faults, ...faults].entries()) {
    const host = cluster.host(index);
    const plain = await createVm(cluster, `plain${index}`, { node: host.name });
    const guest = await createVm(cluster, `ha${index}`, { ha: true, node: host.name });
    const sinceMs = world.nowMs;
    const repair = fault(host);
    await expectBetween('the watchdog kills the VM', () => guest.process === null, [sinceMs, 20, 25]);
    await expectBetween('the VM fails over', () => guest.process, [sinceMs, 25, 33]);
    await repairAndSettle(cluster, repair);
    assert.deepEqual([plain.bootCount, getHost(plain).name], [1, host.name]);
  }
});

scenario('an HA VM keeps running, with the margin of its lease, through late replies and a daemon restart', async () => {
  const cluster = await startVmCluster({ nodes: 1 });
  const guest = await createVm(cluster, 'vm', { ha: true, node: cluster.host(3).name });
  const repairs = cluster.replicas.map((replica) => delayPackets(replica, 400));
  await sleep(MINUTE);
  for (const repair of repairs) repair();
  killProcess(cluster.host(3).daemon.process as Process);
  await sleep(MINUTE);
  assert.deepEqual([guest.bootCount, getHost(guest).name], [1, cluster.host(3).name]);
});

scenario('HA never gives up on a healthy guest whose hosts keep failing', async () => {
  const cluster = await startVmCluster();
  const guest = await createVm(cluster, 'vm', { ha: true });
  for (let failure = 1; failure <= 7; failure += 1) {
    const repair = cutPower(getHost(guest));
    await sleep(SECOND).then(repair);
    await until('the VM restarts within the longest delay', () => guest.process, 80 * SECOND + 5 * SLACK_MS);
    await cluster.untilHealthy();
  }
});
