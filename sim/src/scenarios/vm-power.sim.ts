/** Drains and reboots change a VM's desired state, like the start and the stop of a user. */
import assert from 'node:assert/strict';
import { listEventTypes } from '../cluster/api';
import type { Server } from '../cluster/server';
import { untilTask } from '../cluster/tasks';
import { createVm, startVmCluster, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { atFailpoint, cutPower } from '../faults';
import { sleep } from '../kernel/world';
import { MINUTE, SECOND, scenario, until } from '../scenario';

scenario('a drain stops a VM that cannot leave, and reports a guest that ignores the shutdown', async () => {
  const cluster = await startVmCluster({ replicas: 1 });
  const { api } = cluster;
  const guest = await createVm(cluster, 'web');
  const drain = () => api.nodes.drain.mutate({ name: cluster.host(0).name, allowDowntime: true });
  guest.ignoresPowerButton = true;
  const { failure } = await untilTask(cluster, { id: (await drain()).id, state: 'failed' }, 10 * MINUTE);
  assert.match(failure?.message ?? '', /web .*still running/);
  guest.ignoresPowerButton = false;
  const { startedBy } = await untilTask(cluster, { id: (await drain()).id, state: 'succeeded' });
  assert.equal(guest.process, null);
  const stops = (await api.tasks.list.query({ succeededJobs: true })).items.filter(({ kind }) => kind === 'vm.stop');
  assert.deepEqual(
    stops.map((task) => [task.type, task.startedBy, task.startedAt !== null]),
    [['vm-change', startedBy, true]],
  );
});

scenario('a reboot boots an HA VM once if a replica crashes, and the VM fails over if its host dies', async () => {
  const cluster = await startVmCluster();
  const guest = await createVm(cluster, 'web', { ha: true });
  const reboot = () => cluster.api.vms.reboot.mutate({ name: 'web' });
  for (const point of ['reboot.stopped', 'reboot.started']) {
    const { bootCount } = guest;
    const crash = atFailpoint(cluster.replicas, point);
    const { jobId } = await until('the reboot is accepted', reboot);
    await until('it ends', async () => (await cluster.api.jobs.show.query({ id: jobId })).phase === 'succeeded');
    assert.deepEqual([crash.hasFired(), guest.bootCount], [true, bootCount + 1]);
    await cluster.untilHealthy();
  }
  assert.ok(!(await listEventTypes(cluster.api, 'web')).includes('vm.restarted'));

  guest.ignoresPowerButton = true;
  await reboot();
  await sleep(5 * SECOND);
  const host = guest.process?.host as Server;
  cutPower(host);
  assert.notEqual(await untilRunning(cluster, 'web', MINUTE), host);
  await untilNoLeftovers(cluster);
});
