import assert from 'node:assert/strict';
import { listEventTypes } from '../cluster/api';
import { type Cluster, startCluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { installVms } from '../cluster/vms';
import { atFailpoint, cutPower, freezeProcess, type Repair } from '../faults';
import { getCurrentProcess, type Process, runForever } from '../kernel/host';
import { sleep, world } from '../kernel/world';
import { runEtcd } from '../models/etcd/programs';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { record } from '../timeline';
import { removeMember } from '../workloads/membership';

const SHARED_STEPS = ['checked', 'learner-added', 'started', 'catching-up', 'promoted'];

/** Cuts the power, and restores it immediately. */
const reset = ({ host }: Process): Repair => {
  cutPower(host)();
  return () => undefined;
};

/** Expects that a host becomes a voter with one use of its token, and then removes it again. */
const expectJoinedOnce = async (cluster: Cluster, server: Server): Promise<void> => {
  await cluster.untilHealthy();
  await until('no join is pending', async () => (await cluster.api.cluster.status.query()).joins.length === 0);
  const { tokens } = await cluster.api.joinTokens.list.query({});
  assert.equal(tokens.flatMap(({ uses }) => uses).filter(({ memberName }) => memberName === server.name).length, 1);
  await until('the host is removed', () => removeMember(cluster, server));
  cluster.retire(server);
};

scenario('a join finishes after a power cut of the joining host at any step', async () => {
  const cluster = await startCluster({ replicas: 1 });
  for (const step of [...SHARED_STEPS, 'reserved', 'cleared', 'installed']) {
    const server = await cluster.startReplica();
    await until(`the host has reached ${step}`, atFailpoint([server], `joiner:${step}`, reset).hasFired);
    await expectJoinedOnce(cluster, server);
  }
});

scenario('a join finishes after a power cut of the admitting host at any step', async () => {
  const cluster = await startCluster({ replicas: 1 });
  for (const step of [...SHARED_STEPS, 'admitted', 'promote-sent']) {
    const { hasFired } = atFailpoint([cluster.host(0)], `admit:${step}`, reset);
    const server = await cluster.startReplica();
    await until(`the cluster has reached ${step}`, hasFired);
    await expectJoinedOnce(cluster, server);
  }
});

/** Returns an array that receives the later log lines of a host. */
const collectLog = (server: Server): string[] => {
  const lines: string[] = [];
  record.onLog = (line) => void (getCurrentProcess().host === server && lines.push(line));
  return lines;
};

scenario('a join waits for its only voter, and another voter finishes it if the admitting one is lost', async () => {
  const cluster = await startCluster({ replicas: 1 });
  const second = await cluster.startReplica();
  const log = collectLog(second);
  const outage = atFailpoint([second], 'joiner:installed', ({ host }) => {
    cutPower(host)();
    return cutPower(cluster.host(0));
  });
  await until('the host reports why it waits', () =>
    log.some((line) => line.includes('ETCD_START_FAILED') && line.includes('"waiting"')),
  );
  outage.repair();
  await cluster.untilHealthy();
  await cluster.startReplica();
  await cluster.untilHealthy();

  const loss = atFailpoint(cluster.replicas, 'admit:learner-added', ({ host }) => cutPower(host));
  const fourth = await cluster.startReplica();
  await until('the host is a voter', () => cluster.leader?.etcd?.state.voters.some(({ name }) => name === fourth.name));
  assert.ok(loss.hasFired());
  loss.repair();
  await expectJoinedOnce(cluster, fourth);
});

scenario(
  'a stalled join is rolled back after five minutes, leaves no node, and succeeds with the same token',
  async () => {
    const cluster = await startCluster({ replicas: 1, install: [installVms] });
    const { admin } = cluster.host(0);
    const listNodes = async () => (await admin.nodes.list.query({})).items.map(({ metadata }) => metadata.name);
    const server = await cluster.startReplica();
    const log = collectLog(server);
    // Without its etcd the learner cannot be promoted, while its agent connects to the cluster as usual.
    const stalledAtMs = world.nowMs;
    server.installProgram('/usr/bin/etcd', (self) => (self.argv.includes('--version') ? runEtcd(self) : runForever()));
    await sleep(20 * SECOND);
    const repair = cutPower(server);
    const isRolledBack = async () => (await listEventTypes(admin, server.name)).includes('join.rolled-back');
    await until('the join is rolled back', isRolledBack, 6 * MINUTE);
    assert.ok(world.nowMs - stalledAtMs >= 5 * MINUTE);
    assert.deepEqual(
      (await admin.joinTokens.list.query({})).tokens.flatMap(({ uses }) => uses),
      [],
    );
    assert.deepEqual(await listNodes(), ['host-0']);

    // The only daemon that could promote the learner freezes, so the learner starts its services without a vote.
    const delay = atFailpoint([cluster.host(0)], 'admit:catching-up', freezeProcess);
    server.installProgram('/usr/bin/etcd', runEtcd);
    log.length = 0;
    repair();
    await until('the host is a learner', delay.hasFired);
    await sleep(10 * SECOND).then(delay.repair);
    await untilEqual(listNodes, ['host-0', server.name]);
    assert.ok(log.some((line) => /rolled back this join: .*; restarting the join/.test(line)));
    assert.deepEqual(
      log.filter((line) => /LEARNER_READ_ONLY|background task failed/.test(line)),
      [],
    );
    await expectJoinedOnce(cluster, server);
    await untilEqual(listNodes, ['host-0']);
    assert.ok((await listEventTypes(admin, server.name)).includes('node.removed'));
  },
);
