import assert from 'node:assert/strict';
import { type Api, hasCode, listEventTypes } from '../cluster/api';
import type { Cluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { createVm, requestVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower } from '../faults';
import { sleep, world } from '../kernel/world';
import { installHostService } from '../models/host-service/install';
import { findGuest, type Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { getShutdown, isShutdownFinished } from '../workloads/cluster-shutdown';
import { watchHostSafety } from '../workloads/host-safety';
import { untilInService } from '../workloads/host-updates';
import { createBackup } from '../workloads/restore';

/** In start order. `host-3` is not a replica. */
const VMS = {
  db: { node: 'host-2', ha: true, startOrder: 10, startDelay: 3 },
  app: { node: 'host-3', startOrder: 20 },
  web: { node: 'host-0', ha: true, startOrder: 30 },
};
const NAMES = Object.keys(VMS);

const getGuest = (name: string) => findGuest(name) as Guest;
const untilOff = ({ hosts }: Cluster) => until('all hosts are off', () => hosts.every(({ isOn }) => !isOn));

/** Starts a cluster with the VMs. The run fails if a host is powered off while a guest runs on it. */
const startWithVms = async (): Promise<Cluster> => {
  const cluster = await startVmCluster({ nodes: 1, install: [installHostService] });
  watchHostSafety(cluster);
  for (const [name, spec] of Object.entries(VMS)) await createVm(cluster, name, spec);
  getGuest('app').ignoresPowerButton = true;
  return cluster;
};

/** Starts a shutdown that stays in its first phase, with only `web` stopped. */
const startStuckShutdown = async (cluster: Cluster, api: Api = cluster.api): Promise<string> => {
  const { id } = await api.clusterShutdown.start.mutate({ timeout: '30m' });
  await untilEqual(async () => (await getShutdown(cluster))?.currentGroup?.startOrder, 20);
  assert.deepEqual(
    NAMES.filter((name) => getGuest(name).process !== null),
    ['db', 'app'],
  );
  return id;
};

/** Waits until the shutdown has finished and the VMs run. Returns them as `VM HOST`, by the time of their start. */
const untilVmsRun = async (cluster: Cluster, outcome: string | null): Promise<string[]> => {
  await until('the shutdown has finished', () => isShutdownFinished(cluster), 7 * MINUTE);
  assert.equal((await getShutdown(cluster))?.outcome, outcome);
  for (const name of NAMES) await untilRunning(cluster, name);
  return NAMES.map(getGuest)
    .sort((a, b) => (a.process?.startedAtMs ?? 0) - (b.process?.startedAtMs ?? 0))
    .map(({ name, process }) => `${name} ${process?.host.name}`);
};

const IN_ORDER = Object.entries(VMS).map(([name, { node }]) => `${name} ${node}`);

scenario('a cluster shutdown powers nothing off after a cancellation, a power failure or a restore', async () => {
  const cluster = await startWithVms();
  const { api, hosts } = cluster;
  await requestVm(cluster, 'idle', { powerState: 'stopped' });
  const id = await startStuckShutdown(cluster);
  await assert.rejects(api.vms.start.mutate({ name: 'idle' }), hasCode('CLUSTER_SHUTTING_DOWN'));
  await cluster.host(1).admin.tasks.cancel.mutate({ id });
  await untilVmsRun(cluster, 'canceled');
  assert.deepEqual(
    NAMES.map((name) => getGuest(name).bootCount),
    [1, 1, 2],
  );
  await untilInService(cluster);

  await startStuckShutdown(cluster);
  cutPower(...hosts)();
  assert.deepEqual(await untilVmsRun(cluster, 'interrupted'), IN_ORDER);
  await untilInService(cluster);
  assert.ok(hosts.every(({ isOn, bootCount }) => isOn && bootCount === 2));

  const stuckId = await startStuckShutdown(cluster);
  const name = await createBackup(cluster);
  await api.tasks.cancel.mutate({ id: stuckId });
  await untilVmsRun(cluster, 'canceled');
  cluster.beginRollback();
  await api.restore.start.mutate({ name, confirm: name });
  await untilTask(cluster, { id: stuckId, state: 'interrupted' });
  await untilVmsRun(cluster, null);
  await untilInService(cluster);
  assert.ok(hosts.every(({ isOn, bootCount }) => isOn && bootCount === 2));
});

scenario('a cluster shutdown runs once for all replicas, and the start in order waits for a late host', async () => {
  const cluster = await startWithVms();
  await requestVm(cluster, 'idle', { powerState: 'stopped' });
  const request = { timeout: '40s', isEmergency: true };
  const shutdowns = await Promise.all(cluster.replicas.map(({ admin }) => admin.clusterShutdown.start.mutate(request)));
  assert.equal(new Set(shutdowns.map(({ id }) => id)).size, 1);
  await untilOff(cluster);
  for (const index of [3, 1, 0]) cluster.host(index).powerOn();
  await untilEqual(async () => (await getShutdown(cluster))?.awaitedNodes, ['host-2']);
  await sleep(40 * SECOND);
  assert.match((await cluster.api.vms.get.query({ name: 'app' })).status.detail ?? '', /start order 10/);
  cluster.host(2).powerOn();
  assert.deepEqual(await untilVmsRun(cluster, 'powered-on'), IN_ORDER);
  const shutdown = await getShutdown(cluster);
  assert.deepEqual([shutdown?.forcedVms, shutdown?.failedVms, shutdown?.failedHosts], [['app'], [], []]);
  for (const name of NAMES) assert.doesNotMatch(`${await listEventTypes(cluster.api, name)}`, /restarted|failed/);
  assert.equal((await cluster.api.vms.get.query({ name: 'idle' })).status.state, 'stopped');
});

scenario('a cluster shutdown stops a VM that has a job, and start order 0 starts again without quorum', async () => {
  const cluster = await startWithVms();
  const { api } = cluster;
  const router = await createVm(cluster, 'router', { node: 'host-3', startOrder: 0 });
  await api.queues.pause.mutate({ name: 'vms' });
  const { jobId } = await api.vms.snapshot.mutate({ name: 'router', snapshot: 'clean' });
  await assert.rejects(api.vms.stop.mutate({ name: 'router' }), hasCode('VM_BUSY'));
  await api.clusterShutdown.start.mutate({ timeout: '40s', isEmergency: true });
  await untilOff(cluster);

  cluster.host(3).powerOn();
  await until('the router runs', () => router.process !== null, 20 * SECOND);
  await sleep(MINUTE);
  assert.equal(getGuest('app').process, null);

  for (const replica of cluster.replicas) replica.powerOn();
  assert.deepEqual(await untilVmsRun(cluster, 'powered-on'), IN_ORDER);
  assert.deepEqual((await getShutdown(cluster))?.forcedVms, ['app']);
  await api.queues.resume.mutate({ name: 'vms' });
  await untilEqual(async () => (await api.jobs.show.query({ id: jobId })).phase, 'succeeded');
  assert.equal(router.bootCount, 2);
});

scenario(
  'a cluster shutdown outlives its coordinator, and VMs wait five minutes for a host that never returns',
  async () => {
    const cluster = await startWithVms();
    const { admin } = cluster.host(0);
    const id = await startStuckShutdown(cluster, cluster.host(1).admin);
    cutPower(cluster.host(1));
    const startEmergency = () => admin.clusterShutdown.start.mutate({ timeout: '30s', isEmergency: true });
    assert.equal((await until('the shutdown is an emergency', startEmergency)).id, id);
    await assert.rejects(admin.tasks.cancel.mutate({ id }), /cannot be canceled/);
    await untilOff(cluster);
    const poweredOnAtMs = world.nowMs;
    for (const index of [0, 1, 3]) cluster.host(index).powerOn();
    const started = await untilVmsRun(cluster, 'powered-on');
    assert.ok(world.nowMs - poweredOnAtMs >= 5 * MINUTE);
    assert.match(started.join(), /^db host-[013],app host-3,web host-0$/);

    // Without quorum the request fails, so that the UPS command powers off the local host.
    cutPower(cluster.host(1));
    await sleep(10 * SECOND);
    await assert.rejects(startEmergency, hasCode('NO_QUORUM'));
    assert.ok(cluster.host(0).isOn);
  },
);
