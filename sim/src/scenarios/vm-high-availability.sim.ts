/** The times in these scenarios are those of docs/guides/vm-high-availability.md. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { hasCode, listEventTypes, runOn } from '../cluster/api';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm, runVmJob, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, delayPackets, freezeHost, freezeProcess, isolate, type Repair } from '../faults';
import type { Process } from '../kernel/host';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { watchdogDeadlines } from '../models/qemu/programs';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';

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

const freezeServices = ({ agent, daemon, etcdProcess }: Server): Repair => {
  const repairs = [agent.process, daemon.process, etcdProcess].map((process) => freezeProcess(process as Process));
  return () => {
    for (const repair of repairs) repair();
  };
};

scenario('an HA VM fails over 25 to 33 seconds after its host dies or freezes', async () => {
  const cluster = await startVmCluster();
  for (const [index, fault] of [cutPower, freezeHost, freezeServices].entries()) {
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
  const faults = [isolate, ({ agent }: Server) => freezeProcess(agent.process as Process)];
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

scenario('an HA VM keeps running while its agent is stopped for 15 seconds', async () => {
  const cluster = await startVmCluster();
  const guest = await createVm(cluster, 'vm', { ha: true });
  const { process } = guest;
  const { agent } = getHost(guest);
  await Promise.all([agent.stop(), sleep(15 * SECOND)]);
  agent.start();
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

scenario(
  'HA VMs restart in their start order, and a stopped one can be started or deleted without its host',
  async () => {
    const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
    const { api } = cluster;
    const host = cluster.host(1);
    const create = (name: string, startOrder?: number) =>
      createVm(cluster, name, { ha: true, node: host.name, startOrder });
    const web = await create('web', 2);
    const db = await create('zdb', 1);
    const stopped = [await create('off'), await create('late')];
    assert.ok(await runVmJob(cluster, 'stops off', () => api.vms.stop.mutate({ name: 'off', force: true })));
    const repair = cutPower(host);
    // This request arrives while the VM's HA lease is still valid.
    await api.vms.stop.mutate({ name: 'late' });
    for (const { name } of [db, web]) assert.equal(await untilRunning(cluster, name), cluster.host(0));
    assert.ok((db.process as Process).startedAtMs < (web.process as Process).startedAtMs);
    for (const { name } of stopped) await untilEqual(() => listEventTypes(api, name), ['vm.created', 'vm.stopped']);

    await api.vms.start.mutate({ name: 'off' });
    assert.equal(await untilRunning(cluster, 'off'), cluster.host(0));
    assert.ok(await runVmJob(cluster, 'deletes late', () => api.vms.delete.mutate({ name: 'late', confirm: 'late' })));
    const listFiles = () =>
      runOn(host, () => readdirSync('/var/lib/quorate/node/vms').filter((name) => !name.endsWith('.json')));
    repair();
    assert.notDeepEqual(await listFiles(), []);
    await untilEqual(listFiles, []);
    await assert.rejects(api.vms.get.query({ name: 'late' }), hasCode('NOT_FOUND'));
  },
);

scenario('an HA VM restarts in place after a crash of QEMU, and the target of its migration fences it', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const guest = await createVm(cluster, 'vm', { ha: true, node: cluster.host(0).name });
  guest.process?.kill();
  await until('the VM restarts', () => guest.bootCount === 2);
  assert.equal(await untilRunning(cluster, 'vm'), cluster.host(0));
  const target = cluster.host(1);
  await cluster.api.vms.migrate.mutate({ name: 'vm', node: target.name });
  assert.equal(await untilRunning(cluster, 'vm'), target);
  freezeProcess(target.agent.process as Process);
  await expectBetween('the watchdog kills the VM', () => guest.process === null, [world.nowMs, 20, 25]);
  await until('the VM fails over', () => guest.process?.host === cluster.host(0), 10 * SECOND);
});

scenario('an HA VM stops without quorum and restarts afterward, unless its guest had shut down', async () => {
  const cluster = await startVmCluster();
  const spec = { ha: true, node: cluster.host(0).name };
  const running = await createVm(cluster, 'running', spec);
  const off = await createVm(cluster, 'off', spec);
  const getState = async () => (await cluster.api.vms.get.query({ name: 'off' })).status.state;
  off.shutDown();
  await untilEqual(getState, 'powered-off');
  const repair = cutPower(cluster.host(1), cluster.host(2));
  await expectBetween('the watchdog kills the VM', () => running.process === null, [world.nowMs, 20, 25]);
  await repairAndSettle(cluster, repair);
  await untilRunning(cluster, 'running');
  assert.deepEqual([await getState(), off.bootCount], ['powered-off', 1]);
});

scenario('a change of node.lease moves the deadline of an HA VM in both directions, and never stops it', async () => {
  const cluster = await startVmCluster({ replicas: 1 });
  const guest = await createVm(cluster, 'vm', { ha: true });
  const process = guest.process as Process;
  const { settings } = cluster.api;
  const getRemainingMs = () => (watchdogDeadlines.get(process) ?? 0) - world.nowMs;
  const getLease = async () => (await settings.list.query()).nodeLease;
  await settings.update.mutate({ set: { 'node.lease': '60s' } });
  await until('the deadline is later', () => getRemainingMs() > 40 * SECOND);
  await settings.update.mutate({ set: { 'node.lease': '30s' } });
  await untilEqual(getLease, { configuredMs: 30 * SECOND, grantedMs: 30 * SECOND, longestMs: MINUTE });
  await until('the deadline is earlier', () => getRemainingMs() <= 25 * SECOND);
  await untilEqual(async () => (await getLease()).longestMs, 30 * SECOND);
  // The VM must outlive the last deadline that it got from the longer lease.
  await sleep(MINUTE);
  assert.ok(guest.process === process);
});
