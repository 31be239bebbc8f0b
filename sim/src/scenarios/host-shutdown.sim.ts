/** A host that is shut down outside Quorate, with `systemctl` or its power button. */
import assert from 'node:assert/strict';
import type { Server } from '../cluster/server';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, freezeProcess } from '../faults';
import { getOperatingSystem, installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, scenario, until } from '../scenario';
import { untilInService } from '../workloads/host-updates';

const install = [installHostService];

/** Shuts the hosts down together, and waits until each of them has been off. */
const shutDown = (hosts: readonly Server[], action: 'reboot' | 'poweroff', withinMs: number) =>
  Promise.all(
    hosts.map((host) => {
      getOperatingSystem(host).systemd.shutDown(action);
      return until(`${host.name} is off`, () => !host.isOn, withinMs);
    }),
  );

scenario('a rebooted replica or node migrates its VMs live, and accepts VMs again after its boot', async () => {
  const cluster = await startVmCluster({ nodes: 1, install });
  const { api } = cluster;
  const guests = [await createVm(cluster, 'web', { ha: true }), await createVm(cluster, 'db')];
  for (const host of [cluster.leader, cluster.hosts.at(-1)] as Server[]) {
    for (const { name } of guests) {
      if ((await untilRunning(cluster, name)) !== host) await api.vms.migrate.mutate({ name, node: host.name });
      await until(`VM ${name} has arrived`, async () => (await untilRunning(cluster, name)) === host);
    }
    await shutDown([host], 'reboot', MINUTE);
    for (const { name } of guests) assert.notEqual(await untilRunning(cluster, name, 5 * SECOND), host);
    await until(`${host.name} boots`, () => host.isOn);
    await cluster.untilHealthy();
    await untilInService(cluster);
    await api.vms.migrate.mutate({ name: 'web', node: host.name });
    await until('the VM has returned', async () => (await untilRunning(cluster, 'web')) === host);
  }
  for (const { bootCount } of guests) assert.equal(bootCount, 1);
});

scenario('an evacuation chooses another node if its target shuts down too', async () => {
  const cluster = await startVmCluster({ nodes: 2, install });
  const [source, target] = cluster.hosts.slice(-2) as [Server, Server];
  const guest = await createVm(cluster, 'web', { node: source.name });
  for (const { name } of cluster.replicas) await cluster.api.nodes.cordon.mutate({ name });
  const off = shutDown([source], 'poweroff', MINUTE);
  // The frozen agent keeps the migration from finishing, and lets its host shut down without a notice.
  const isMigrating = async () => (await cluster.api.vms.get.query({ name: 'web' })).status.task !== null;
  freezeProcess(target.agent.process ?? assert.fail('the target has no agent'));
  await until('the migration starts', isMigrating);
  for (const { name } of cluster.replicas) await cluster.api.nodes.uncordon.mutate({ name });
  await Promise.all([off, shutDown([target], 'poweroff', 2 * MINUTE)]);
  assert.ok((await untilRunning(cluster, 'web', 5 * SECOND)).isReplica);
  assert.equal(guest.bootCount, 1);
});

scenario('hosts that are rebooted together do not wait for each other, and their VMs start again', async () => {
  const cluster = await startVmCluster({ install });
  for (const { name } of cluster.hosts) await createVm(cluster, `on-${name}`, { node: name, ha: name !== 'host-0' });
  await shutDown(cluster.hosts, 'reboot', 30 * SECOND);
  await until('all hosts boot', () => cluster.hosts.every(({ isOn }) => isOn));
  await cluster.untilHealthy();
  await untilInService(cluster);
  for (const { name } of cluster.hosts) await untilRunning(cluster, `on-${name}`);
});

scenario('a host without quorum gives up its evacuation within seconds', async () => {
  const cluster = await startVmCluster({ nodes: 1, install });
  const node = cluster.hosts.at(-1) as Server;
  await createVm(cluster, 'web', { node: node.name });
  cutPower(...cluster.replicas.slice(1));
  await shutDown([node], 'poweroff', 12 * SECOND);
});
