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
