/** Automatic power cycles through a host's BMC, with the times of docs/guides/vm-high-availability.md. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { addBmcs } from '../cluster/bmcs';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { untilTask } from '../cluster/tasks';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, freezeHost, killProcess } from '../faults';
import type { Process } from '../kernel/host';
import { sleep, world } from '../kernel/world';
import { getBmc } from '../models/bmc';
import { installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { note } from '../timeline';
import { untilStorageIsHealthy } from '../workloads/storage';

const listCommands = ({ hosts }: Cluster): string[] =>
  hosts.flatMap((host) => getBmc(host).commands.map(({ action }) => `${host.name} ${action}`));

const untilResponse = ({ api }: Cluster, pattern: RegExp) =>
  until(`an incident reports ${pattern}`, async () =>
    (await api.cluster.status.query()).incidents.some(({ response }) => pattern.test(response)),
  );

scenario(
  'a frozen host is power-cycled after five minutes and once an hour, although the leader fails halfway',
  async () => {
    const cluster = await startCephVmCluster();
    await addBmcs(cluster, { autoPowerCycle: true });
    const host = cluster.leader as Server;
    const guest = await createVm(cluster, 'web', { ha: true, pool: DEFAULT_STORAGE_POOL, node: host.name });
    const sinceMs = world.nowMs;
    freezeHost(host);
    await until('the guest fails over', () => guest.bootCount === 2, 15 * SECOND);
    await until('the host is off', () => !host.isOn, 6 * MINUTE);
    note(`is powered off after ${Math.round(world.nowMs - sinceMs)} ms`, host.name);
    assert.ok(world.nowMs - sinceMs >= 5 * MINUTE);
    killProcess(cluster.leader?.daemon.process as Process);
    await untilTask(cluster, { id: 'host.fence', state: 'succeeded' });
    await cluster.untilHealthy();
    await untilStorageIsHealthy(cluster);
    const { incidents } = await cluster.api.incidents.list.query();
    assert.match(incidents.map(({ response }) => response).join(), /powered host-\d off through its BMC/);

    freezeHost(host);
    await sleep(7 * MINUTE);
    assert.deepEqual(listCommands(cluster), [`${host.name} off`, `${host.name} on`]);
    assert.equal(guest.bootCount, 2);
  },
);

scenario('a BMC that says "off" replaces the confirmation, and a faulty BMC delays no failover', async () => {
  const cluster = await startVmCluster({ install: [installHostService] });
  const { ha } = cluster.api;
  await addBmcs(cluster, { autoPowerCycle: true });
  const guest = await createVm(cluster, 'web', { ha: true, node: 'host-1' });
  await ha.suspend.mutate({ reason: 'cabling' });
  await untilEqual(async () => (await ha.status.query()).state, 'suspended');
  const repair = cutPower(cluster.host(1));
  await until('the guest fails over', () => guest.bootCount === 2, 90 * SECOND);
  await ha.resume.mutate({});
  await sleep(6 * MINUTE);
  assert.deepEqual(listCommands(cluster), []);
  repair();
  await cluster.untilHealthy();
  await untilEqual(async () => (await ha.status.query()).state, 'armed');

  const host = await untilRunning(cluster, 'web');
  getBmc(host).behavior = 'silent';
  freezeHost(host);
  await until('the guest fails over again', () => guest.bootCount === 3, 40 * SECOND);
  await untilResponse(cluster, /cannot power-cycle .* does not report the power state/);
  getBmc(host).behavior = 'ignores';
  await untilTask(cluster, { id: 'host.fence', state: 'failed' }, 9 * MINUTE);
  await untilResponse(cluster, /did not power it off/);
});
