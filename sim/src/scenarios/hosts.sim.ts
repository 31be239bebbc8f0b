import assert from 'node:assert/strict';
import { untilTask } from '../cluster/tasks';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower } from '../faults';
import { sleep } from '../kernel/world';
import { getOperatingSystem, installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, scenario, until } from '../scenario';
import { getShutdown, isShutdownFinished } from '../workloads/cluster-shutdown';
import { watchHostSafety } from '../workloads/host-safety';
import { publishKernel, startUpdate, untilInService } from '../workloads/host-updates';

const install = [installHostService];

scenario('a host update waits for a voter that is down, and resumes after a power cut during apt', async () => {
  const cluster = await startVmCluster({ install });
  const guest = await createVm(cluster, 'web');
  watchHostSafety(cluster);
  publishKernel(cluster);
  await until('the update starts', () => startUpdate(cluster));
  const isInstalling = ({ argv }: { readonly argv: readonly string[] }) => argv.includes('install');
  const first = await until('apt runs', () => cluster.hosts.find((h) => h.findProcesses('sh').some(isInstalling)));
  cutPower(first)();
  const { id, failure } = await untilTask(cluster, { id: 'host.update', state: 'stopped' }, MINUTE);
  assert.match(failure?.log ?? '', /interrupted/);
  await cluster.api.tasks.resume.mutate({ id });
  await until('apt runs again', () => first.findProcesses('sh').some(isInstalling));
  const repair = cutPower(cluster.hosts.find((host) => host !== first && host !== guest.process?.host) ?? first);
  await sleep(MINUTE);
  assert.equal(getOperatingSystem(first).apt.isUpToDate, false);
  repair();
  await untilTask(cluster, { id, state: 'succeeded' }, 5 * MINUTE);
  assert.ok(cluster.hosts.every((host) => getOperatingSystem(host).apt.isUpToDate));
  assert.equal(guest.bootCount, 1);
  await untilInService(cluster);
});

scenario('a cluster shutdown powers all hosts off, and its VMs start 20 seconds after the power-on', async () => {
  const cluster = await startVmCluster({ nodes: 1, install });
  watchHostSafety(cluster);
  await createVm(cluster, 'web', { ha: true });
  const host = await untilRunning(cluster, 'web');
  for (const isEmergency of [false, true]) {
    await cluster.api.clusterShutdown.start.mutate({ isEmergency });
    await until('all hosts are off', () => cluster.hosts.every(({ isOn }) => !isOn), 30 * SECOND);
    for (const server of cluster.hosts) server.powerOn();
    await cluster.untilHealthy();
    assert.equal(await untilRunning(cluster, 'web', 25 * SECOND), host);
    await until('the shutdown has finished', () => isShutdownFinished(cluster), 5 * SECOND);
    assert.equal((await getShutdown(cluster))?.outcome, 'powered-on');
    await untilInService(cluster);
  }
});

scenario('ending a maintenance returns the VMs, and ends a drain without an operation', async () => {
  const cluster = await startVmCluster({ install });
  const { api } = cluster;
  await createVm(cluster, 'web');
  const { name } = await untilRunning(cluster, 'web');
  const { id } = await until('it starts', () => api.hostOperations.start.mutate({ kind: 'maintenance', name }));
  await untilTask(cluster, { id, state: 'paused' }, MINUTE);
  assert.equal((await api.hosts.endMaintenance.mutate({ name })).task?.id, id);
  await untilTask(cluster, { id, state: 'succeeded' }, MINUTE);
  assert.equal((await untilRunning(cluster, 'web')).name, name);
  await api.nodes.cordon.mutate({ name });
  assert.equal((await api.hosts.endMaintenance.mutate({ name })).task, null);
  await untilInService(cluster);
});

scenario('a running host is removed with both roles, but only without VMs and with consent', async () => {
  const cluster = await startVmCluster({ install });
  const { api } = cluster;
  await createVm(cluster, 'web');
  const host = await untilRunning(cluster, 'web');
  const { name } = host;
  await assert.rejects(api.hosts.remove.mutate({ name, force: true, confirm: name }), /still has these VMs: web/);
  const { id } = await until('it starts', () => api.hostOperations.start.mutate({ kind: 'maintenance', name }));
  await untilTask(cluster, { id, state: 'paused' }, MINUTE);
  await assert.rejects(api.hosts.remove.mutate({ name }), /is not safe/);
  await cluster.connect([host]).hosts.remove.mutate({ name, force: true });
  cluster.retire(host);
  const isGone = async () => (await api.hosts.list.query()).items.every((other) => other.name !== name);
  await until('neither role is left', isGone, MINUTE);
  await untilTask(cluster, { id, state: 'succeeded' }, MINUTE);
  await untilRunning(cluster, 'web');
});

scenario('a dead host is removed with its VMs only after its name was confirmed', async () => {
  const cluster = await startVmCluster({ install });
  const { api } = cluster;
  await createVm(cluster, 'web');
  const host = await untilRunning(cluster, 'web');
  const { name } = host;
  cutPower(host);
  await until('the VM counts as a loss', async () => (await api.hosts.planRemoval.query({ name })).losses[0], MINUTE);
  await assert.rejects(api.hosts.remove.mutate({ name }), /abandons data/);
  assert.deepEqual((await api.hosts.remove.mutate({ name, confirm: name })).removedVms, ['web']);
  cluster.retire(host);
  await until('neither role is left', async () => (await api.hosts.list.query()).items.length === 2);
});
