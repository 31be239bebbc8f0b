// Guards the invariants of the engine for long operations (apps/daemon/src/platform/operations/DESIGN.md).
import assert from 'node:assert/strict';
import { type Cluster, startCluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { createVm, startVmCluster } from '../cluster/vms';
import { killProcess } from '../faults';
import { sleep } from '../kernel/world';
import { installHostService } from '../models/host-service/install';
import { MINUTE, scenario, until, untilEqual } from '../scenario';
import { getShutdown } from '../workloads/cluster-shutdown';
import { watchHostSafety } from '../workloads/host-safety';
import { untilInService } from '../workloads/host-updates';
import { createBackup } from '../workloads/restore';
import { startCaRotation } from '../workloads/rotation';

const install = [installHostService];

const findLeader = async (cluster: Cluster) => {
  const { members } = await cluster.api.cluster.status.query();
  return (
    cluster.replicas.find(({ name }) => name === members.find(({ isLeader }) => isLeader)?.name) ??
    assert.fail('no leader')
  );
};

scenario('a long operation continues without a client after its leader is killed', async () => {
  const cluster = await startVmCluster({ nodes: 1 });
  const { api } = cluster;
  const guests = [
    await createVm(cluster, 'web', { node: 'host-3' }),
    await createVm(cluster, 'db', { node: 'host-3' }),
  ];
  const starts = [
    () => api.nodes.drain.mutate({ name: 'host-3' }),
    () => api.database.defragment.mutate(),
    () => api.tasks.start.mutate({ kind: 'cluster-key.rotate' }),
  ];
  for (const start of starts) {
    const leader = await findLeader(cluster);
    const { id } = await start();
    killProcess(leader.daemon.process ?? assert.fail('the daemon is not running'));
    await untilTask(cluster, { id, state: 'succeeded' }, 15 * MINUTE);
    await cluster.untilHealthy();
  }
  for (const { process, bootCount } of guests)
    assert.ok(bootCount === 1 && process !== null && process.host.name !== 'host-3');
});

scenario('long operations exclude each other and a restore, but not an emergency shutdown', async () => {
  const cluster = await startVmCluster({ nodes: 1, install });
  const { api, hosts } = cluster;
  watchHostSafety(cluster);
  const name = await createBackup(cluster);
  const { id } = await api.hostOperations.start.mutate({ kind: 'maintenance', name: 'host-3' });
  await untilTask(cluster, { id, state: 'paused' });
  const excluded = [
    () => startCaRotation(cluster),
    () => api.database.defragment.mutate(),
    () => api.hostOperations.start.mutate({ kind: 'reboot', name: 'host-1' }),
    () => api.clusterShutdown.start.mutate({}),
    () => api.restore.start.mutate({ name, confirm: name }),
  ];
  for (const start of excluded) await assert.rejects(start, /started the maintenance of host-3/);

  await api.clusterShutdown.start.mutate({ isEmergency: true });
  await api.tasks.resume.mutate({ id });
  await until('all hosts are off', () => hosts.every(({ isOn }) => !isOn), MINUTE);
  await sleep(20 * MINUTE);
  for (const server of cluster.replicas) server.powerOn();
  await untilEqual(async () => (await getShutdown(cluster))?.awaitedNodes, ['host-3']);
  assert.match((await api.tasks.get.query({ id })).detail ?? '', /suspended/);
  cluster.host(3).powerOn();
  await untilTask(cluster, { id, state: 'succeeded' }, 2 * MINUTE);
  await untilInService(cluster);
});

scenario('a long operation in restored data is interrupted, and never runs again', async () => {
  const cluster = await startCluster();
  const { api } = cluster;
  const { caFingerprint } = await api.cluster.status.query();
  const { id } = await api.ca.start.mutate({ confirm: caFingerprint, hold: true });
  await untilTask(cluster, { id, state: 'paused' }, 3 * MINUTE);
  const name = await createBackup(cluster);
  await api.tasks.cancel.mutate({ id });
  await untilTask(cluster, { id, state: 'canceled' }, 3 * MINUTE);
  cluster.beginRollback();
  const restore = await api.restore.start.mutate({ name, confirm: name });
  await assert.rejects(api.database.defragment.mutate(), /started the cluster restore/);
  await untilTask(cluster, { id: restore.id, state: 'succeeded' }, 3 * MINUTE);
  await until('the end is recorded', async () => (await untilTask(cluster, { id, state: 'interrupted' })).endedAt);
  await assert.rejects(api.tasks.resume.mutate({ id }), /interrupted/);
  assert.deepEqual(
    (await api.ca.trusted.query()).certificates.map(({ fingerprint }) => fingerprint),
    [caFingerprint],
  );
  await cluster.untilHealthy();
  await untilTask(cluster, { id: (await api.database.defragment.mutate()).id, state: 'succeeded' });
});
