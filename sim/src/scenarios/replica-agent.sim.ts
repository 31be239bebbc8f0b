/** Checks that the agent of a replica does not depend on its daemon. See the daemon's `modules/nodes/DESIGN.md`. */
import assert from 'node:assert/strict';
import { AppError } from '@quorate/core/errors/app-error';
import { AGENT_SOCKET_PATH, localVmCalls } from '@quorate/core/vms/local-calls';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { openWire } from '@quorate/kit/wire';
import { connectSocket } from '@quorate/qemu/sockets';
import { runOn } from '../cluster/api';
import { createVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, freezeProcess } from '../faults';
import type { Process } from '../kernel/host';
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

scenario('a VM that root stops without quorum stays off when quorum returns, and the stop is recorded', async () => {
  const cluster = await startVmCluster({ replicas: 2 });
  const host = cluster.host(0);
  const create = (name: string, ha: boolean) => createVm(cluster, name, { ha, node: host.name });
  const guests = [await create('graceful', true), await create('fenced', true), await create('plain', false)];
  const untouched = await create('untouched', true);
  const call = (name: string, input: object) =>
    runOn(host, async () => {
      const wire = openWire(await connectSocket(`/var/lib/quorate/${AGENT_SOCKET_PATH}`), {
        isInitiator: true,
        serve: async () => undefined,
        toConnectionError: () => new AppError('NODE_UNREACHABLE', { message: 'the agent has disconnected' }),
      });
      return wire.request({ name, input }, { signal: new AbortController().signal }).finally(wire.close);
    });
  const stop = async (name: string, options: object) => {
    const { vms } = localVmCalls.list.output.parse(await call(localVmCalls.list.name, {}));
    await call(localVmCalls.stop.name, { id: vms.find((vm) => vm.name === name)?.id, ...options });
  };
  const repair = cutPower(cluster.host(1));
  await sleep(5 * SECOND);
  await assert.rejects(call(vmCalls.specs.name, {}), { code: 'FORBIDDEN' });
  await stop('graceful', { waitMs: MINUTE, isForced: false });
  await stop('plain', { waitMs: 0, isForced: true });
  await until('the watchdog kills the other HA VMs', () => untouched.process === null);
  await stop('fenced', { waitMs: MINUTE, isForced: false });
  host.agent.process?.kill();
  await sleep(MINUTE);
  repair();
  await untilRunning(cluster, 'untouched');
  await sleep(MINUTE);
  for (const { name, process, bootCount } of guests) {
    const { events } = await cluster.api.events.list.query({ subject: name });
    assert.deepEqual([name, process, bootCount], [name, null, 1]);
    assert.match(events[0]?.detail ?? '', /was powered off: root stopped the VM on its host/);
  }
});
