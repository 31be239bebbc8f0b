/** Checks that the agent of a replica does not depend on its daemon. See the daemon's `modules/nodes/DESIGN.md`. */
import assert from 'node:assert/strict';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { freezeProcess } from '../faults';
import type { Process } from '../kernel/process';
import { sleep } from '../kernel/world';
import { MINUTE, SECOND, scenario, until } from '../scenario';

scenario('an HA VM keeps running while the daemon of its host is frozen or stopped', async () => {
  const cluster = await startVmCluster();
  const host = cluster.host(0);
  const guest = await createVm(cluster, 'vm', { ha: true, node: host.name });
  const { process } = guest;
  const agent = host.agent.process;
  const thaw = freezeProcess(host.daemon.process as Process);
  await sleep(MINUTE);
  thaw();
  await host.daemon.stop();
  await sleep(MINUTE);
  assert.ok(host.agent.process === agent);
  // A new agent finds its certificate and the other replicas without the daemon.
  agent?.kill();
  await sleep(MINUTE);
  const other = await createVm(cluster, 'other', { ha: true, node: host.name });
  host.daemon.start();
  await cluster.untilHealthy();
  await sleep(MINUTE);
  assert.ok(guest.process === process);
  assert.equal(other.bootCount, 1);
});

scenario('a restart of the replica applies changed node settings to its agent, and stops a disabled one', async () => {
  const cluster = await startVmCluster({ replicas: 1 });
  const host = cluster.host(0);
  const guest = await createVm(cluster, 'vm', { ha: true });
  const restartWith = async (node: object): Promise<void> => {
    host.configure({ node });
    await host.daemon.stop();
    host.daemon.start();
  };
  await restartWith({ transfer_ports: '62000-62099' });
  const readPorts = async () => (await cluster.api.nodes.get.query({ name: host.name })).status.transferPorts;
  await until('the node reports the new ports', async () => (await readPorts()) === '62000-62099', 2 * MINUTE);
  await sleep(40 * SECOND);
  await untilRunning(cluster, 'vm');
  assert.equal(guest.bootCount, 1);
  await restartWith({ enabled: false });
  await until('the agent has exited', () => host.agent.process === null);
  assert.equal(host.agent.isEnabled, false);
});
