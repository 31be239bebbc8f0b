/** The times in these scenarios are those of docs/guides/vm-high-availability.md. */
import assert from 'node:assert/strict';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, delayPackets, freezeHost, freezeProcess, isolate, type Repair } from '../faults';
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
  const cluster = await startVmCluster();
  const faults = [isolate, ({ daemon }: Server) => freezeProcess(daemon.process as Process)];
  for (const [index, fault] of faults.entries()) {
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

scenario('an HA VM keeps running, and its lease keeps its margin, when replies are late', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const guest = await createVm(cluster, 'vm', { ha: true, node: cluster.host(1).name });
  const { process } = guest;
  delayPackets(cluster.host(0), 2 * SECOND);
  await sleep(MINUTE);
  assert.ok(guest.process === process);
});

scenario('an HA VM keeps running while its daemon is stopped for 15 seconds', async () => {
  const cluster = await startVmCluster();
  const guest = await createVm(cluster, 'vm', { ha: true });
  const { process } = guest;
  const { daemon } = getHost(guest);
  await Promise.all([daemon.stop(), sleep(15 * SECOND)]);
  daemon.start();
  await sleep(20 * SECOND);
  assert.ok(guest.process === process);
});

scenario('HA never gives up on a healthy guest after more than five host failures', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const guest = await createVm(cluster, 'vm', { ha: true, node: cluster.host(1).name });
  let restartedAtMs = world.nowMs;
  for (const delay of [0, 5, 20, 45, 80, 80]) {
    // The host returns immediately, but it may have lost the file from which it would release the lease.
    cutPower(getHost(guest))();
    await expectBetween('the VM restarts', () => guest.process, [restartedAtMs, delay - 1, Math.max(delay, 33)]);
    restartedAtMs = world.nowMs;
    await untilRunning(cluster, guest.name);
  }
});
