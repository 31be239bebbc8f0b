/** A stopped process of Quorate is restarted before a failover would begin, with the default settings. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { createVm, startVmCluster } from '../cluster/vms';
import { freezeProcess, isolate, stopProcess } from '../faults';
import type { Process } from '../kernel/host';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';

/** The processes by their name in the event. */
const PROCESSES = {
  'the node agent': ({ agent }) => agent.process,
  quorated: ({ daemon }) => daemon.process,
  etcd: ({ etcdProcess }) => etcdProcess,
  'the watchdog of an HA VM': (host) => host.findProcesses('sh').find(({ argv }) => argv.includes('quorate-guard')),
  'the Ceph heartbeat': (host) => host.findProcesses('python3').find(({ argv }) => argv.includes('quorate-heartbeat')),
  'the host service': (host) => host.findProcesses('quorate-host')[0],
} satisfies Record<string, (host: Server) => Process | null | undefined>;
type Name = keyof typeof PROCESSES;

const listRestarts = async ({ api }: Cluster): Promise<string[]> =>
  (await api.events.list.query({ type: 'host.service-restarted' })).events
    .map(({ subject, detail }) => `On ${subject}, ${detail}.`)
    .reverse();

/** Stops each process in turn and never continues it. */
const expectRestarts = async (cluster: Cluster, guest: Guest, names: readonly Name[]): Promise<void> => {
  const qemu = guest.process ?? assert.fail('the guest does not run');
  const host = qemu.host as Server;
  const expected = await listRestarts(cluster);
  for (const name of names) {
    // The freeze can begin at any point between two renewals.
    await sleep(world.random.between(0, 5 * SECOND));
    const stopped = await until(`${name} runs`, () => PROCESSES[name](host));
    stopProcess(stopped);
    await until(`${name} runs again`, () => (PROCESSES[name](host) ?? stopped) !== stopped, 12 * SECOND);
    await sleep(50 * SECOND);
    assert.ok(guest.process === qemu && guest.pauseCount === 0, `the guest has noticed the freeze of ${name}`);
    expected.push(`On ${host.name}, ${name} was restarted, because it was frozen.`);
    await untilEqual(() => listRestarts(cluster), expected, 30 * SECOND);
  }
};

scenario('a frozen process is restarted, and an HA VM in Ceph keeps running', async () => {
  const cluster = await startCephVmCluster();
  const guest = await createVm(cluster, 'vm', { ha: true, pool: DEFAULT_STORAGE_POOL });
  await expectRestarts(cluster, guest, Object.keys(PROCESSES) as Name[]);
});

scenario('a frozen process is restarted before a self-fencing VM is killed, also on the only replica', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const onNode = await createVm(cluster, 'on-node', { ha: true, node: cluster.host(1).name });
  const onReplica = await createVm(cluster, 'on-replica', { ha: true, node: cluster.host(0).name });
  await expectRestarts(cluster, onReplica, ['the node agent', 'quorated', 'etcd', 'the watchdog of an HA VM']);
  await expectRestarts(cluster, onNode, ['the node agent', 'the watchdog of an HA VM']);
  assert.deepEqual([onNode.bootCount, onReplica.bootCount], [1, 1]);
});

scenario('a frozen process is not restarted if it continues soon, or only waits for the CPU', async () => {
  const cluster = await startVmCluster({ replicas: 1 });
  const host = cluster.host(0);
  const processes = [host.daemon.process, host.etcdProcess, host.agent.process] as Process[];
  for (const [fault, durationMs] of [
    [stopProcess, 3 * SECOND],
    [freezeProcess, MINUTE],
  ] as const) {
    const repairs = processes.map(fault);
    await sleep(durationMs);
    for (const repair of repairs) repair();
    await sleep(30 * SECOND);
  }
  assert.ok(processes.every(({ exit }) => exit === null));
  assert.deepEqual(await listRestarts(cluster), []);
});

scenario('a host whose guest runs is not shown as down', async () => {
  const cluster = await startCephVmCluster();
  const host = cluster.host(2);
  const guest = await createVm(cluster, 'vm', { ha: true, pool: DEFAULT_STORAGE_POOL, node: host.name });
  const { admin } = cluster.host(0);
  const cases = [
    ['control-plane-down', () => freezeProcess(host.etcdProcess as Process)],
    ['agent-down', () => freezeProcess(host.agent.process as Process)],
    ['not-responding', () => isolate(host, 'both', { network: 'management' })],
  ] as const;
  for (const [state, inject] of cases) {
    await sleep(40 * SECOND);
    const repair = inject();
    await sleep(25 * SECOND);
    assert.ok(guest.process?.host === host);
    assert.equal((await admin.hosts.list.query()).items.find(({ name }) => name === host.name)?.state, state);
    assert.doesNotMatch(JSON.stringify(await admin.cluster.status.query()), /HOST_DOWN/);
    repair();
  }
});
