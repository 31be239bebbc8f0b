import assert from 'node:assert/strict';
import { type Cluster, startCluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { atFailpoint, cutPower, type Repair } from '../faults';
import type { Process } from '../kernel/process';
import { scenario, until } from '../scenario';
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
