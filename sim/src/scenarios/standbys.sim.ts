import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { listEventTypes, runOn } from '../cluster/api';
import { type Cluster, startCluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { cutPower } from '../faults';
import { world } from '../kernel/world';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { createBackup } from '../workloads/restore';
import { areRotationsDone, startCaRotation } from '../workloads/rotation';

/** Waits until all hosts are ready, and `standby` is the only one without a vote. */
const untilStandby = async ({ hosts }: Cluster, standby: Server): Promise<void> => {
  const listRoles = async () =>
    (await standby.admin.cluster.members.query()).members
      .map(({ name, role, phase }) => `${name} ${role} ${phase}`)
      .sort();
  await untilEqual(
    listRoles,
    hosts.map((host) => `${host.name} ${host === standby ? 'standby' : 'voter'} ready`),
  );
};

const startWithStandby = async () => {
  const cluster = await startCluster();
  const standby = await cluster.startReplica({ standby: true });
  await untilStandby(cluster, standby);
  return { cluster, standby };
};

scenario('a standby survives a restart and replaces a dead leader, which returns as a standby', async () => {
  const { cluster, standby } = await startWithStandby();
  const { admin } = standby;
  const { servedBy } = await admin.cluster.status.query();
  await admin.cluster.setMember.mutate({ id: servedBy.memberId, replacesAfter: '30s' });
  cutPower(standby)();
  await untilStandby(cluster, standby);
  const dead = await until('there is a leader', () => cluster.leader);
  const diedAtMs = world.nowMs;
  const repair = cutPower(dead);
  await until('a key is written', () => admin.kv.put.mutate({ key: 'later', value: '' }));
  const listRoles = async () => (await admin.cluster.members.query()).members.map(({ role }) => role);
  await untilEqual(listRoles, ['voter', 'voter', 'voter'], MINUTE);
  assert.ok(world.nowMs - diedAtMs >= 30 * SECOND);
  repair();
  await untilStandby(cluster, dead);
  await dead.admin.kv.get.query({ key: 'later' });
  const events = (await listEventTypes(admin, standby.name)).filter((type) => /standby-ready|promoted/.test(type));
  assert.deepEqual(events, ['member.standby-ready', 'member.promoted']);
});

scenario('a standby follows both key rotations, and returns as a standby after a restore and an approval', async () => {
  const { cluster, standby } = await startWithStandby();
  const { api } = cluster;
  const readKeys = (server: Server) =>
    runOn(server, () =>
      ['cluster-ca.key', 'cluster.key'].map((name) => readFileSync(`/var/lib/quorate/ca/${name}`, 'utf8')),
    );
  const oldKeys = await readKeys(standby);
  await startCaRotation(cluster);
  await until('the CA is rotated', () => areRotationsDone(cluster));
  await untilStandby(cluster, standby);
  await standby.admin.tasks.start.mutate({ kind: 'cluster-key.rotate' });
  await until('the cluster key is rotated', () => areRotationsDone(cluster));
  const keys = await readKeys(cluster.host(0));
  assert.ok(keys.every((key) => !oldKeys.includes(key)));
  for (const server of cluster.hosts) await untilEqual(() => readKeys(server), keys);

  await standby.admin.kv.put.mutate({ key: 'key', value: 'kept' });
  const name = await createBackup(cluster);
  await api.kv.put.mutate({ key: 'key', value: 'lost' });
  const { admin } = cluster.host(0);
  await admin.restore.start.mutate({ name, confirm: name });
  await until('the rejoin is approved', () => admin.cluster.approveRejoin.mutate({ name: standby.name }));
  await untilStandby(cluster, standby);
  assert.equal((await standby.admin.kv.get.query({ key: 'key' })).value, 'kept');
});
