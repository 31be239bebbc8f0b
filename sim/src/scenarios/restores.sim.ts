import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { type Cluster, startCluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { atFailpoint, freezeProcess, killProcess } from '../faults';
import { sleep } from '../kernel/world';
import { runEtcd } from '../models/etcd/programs';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { createBackup, findSettledGeneration } from '../workloads/restore';
import { attempt } from '../workloads/workload';

const CASES = [
  { step: 'requested', victim: 0, fault: killProcess, isRestored: false },
  { step: 'prepared', victim: 0, fault: killProcess, isRestored: false },
  { step: 'prepared', victim: 0, fault: freezeProcess, isRestored: false },
  { step: 'received', victim: 1, fault: killProcess, isRestored: false },
  { step: 'decided', victim: 0, fault: freezeProcess, isRestored: true },
  { step: 'decided', victim: 0, fault: killProcess, isRestored: true },
  { step: 'aside', victim: 0, fault: killProcess, isRestored: true },
  { step: 'identity', victim: 0, fault: freezeProcess, isRestored: true },
  { step: 'committed', victim: 1, fault: killProcess, isRestored: true },
  { step: 'switched', victim: 1, fault: killProcess, isRestored: true },
];

scenario('a restore has one outcome on all replicas after a crash or freeze at any step', async () => {
  const cluster = await startCluster();
  const name = await createBackup(cluster);
  const { admin } = cluster.host(0);
  for (const [index, { step, victim, fault, isRestored }] of CASES.entries()) {
    await admin.kv.put.mutate({ key: `after/${index}`, value: '' });
    await until('a restore is allowed', async () => (await admin.restore.plan.query({ name })).isAllowed);
    const { hasFired, repair } = atFailpoint([cluster.host(victim)], `restore:${step}`, fault);
    // The client must not retry after the crash, because that would start a second restore.
    const start = () => admin.restore.start.mutate({ name, confirm: name }, { signal: AbortSignal.timeout(SECOND) });
    await until(
      `the restore has reached ${step}`,
      () => hasFired() || attempt('starts a restore', start).then(hasFired),
    );
    if (fault === freezeProcess) await sleep(MINUTE).then(repair);
    await until('the restore has ended', () => findSettledGeneration(cluster));
    await cluster.untilHealthy();
    assert.equal((await cluster.api.kv.list.query({ prefix: `after/${index}` })).count, isRestored ? 0 : 1);
  }
});

/** Waits until these replicas report the outcome of a restore, and are ready for the next one. */
const untilOutcome = async (replicas: readonly Server[], id: string, phase: 'done' | 'aborted'): Promise<void> => {
  for (const { admin } of replicas) {
    const read = async () => {
      const { restore } = await admin.restore.status.query();
      return [restore?.id, restore?.phase];
    };
    await untilEqual(read, [id, phase], 5 * MINUTE);
  }
};

const startRestore = async ({ api }: Cluster, name: string): Promise<string> => {
  await until('a restore is allowed', async () => (await api.restore.plan.query({ name })).isAllowed);
  return (await api.restore.start.mutate({ name, confirm: name })).id;
};

scenario('a restore finishes once without its coordinator, which catches up despite further crashes', async () => {
  const cluster = await startCluster();
  const name = await createBackup(cluster);
  await cluster.api.kv.put.mutate({ key: 'after', value: '' });
  const coordinator = cluster.host(0);
  const crash = atFailpoint([coordinator], 'restore:decided');
  const starting = startRestore(cluster, name);
  await until('the coordinator has crashed', crash.hasFired);
  await coordinator.daemon.stop();
  const id = await starting;
  await untilOutcome(cluster.replicas.slice(1), id, 'done');
  const crashes = ['aside', 'identity'].map((step) => atFailpoint([coordinator], `restore:${step}`));
  coordinator.daemon.start();
  await untilOutcome([coordinator], id, 'done');
  await cluster.untilHealthy();
  assert.ok(crashes.every(({ hasFired }) => hasFired()));
  assert.equal(await findSettledGeneration(cluster), 2);
  assert.equal((await coordinator.admin.kv.list.query({ prefix: 'after' })).count, 0);
});

scenario(
  'a restore is rolled back if no majority can serve its data, and later restores reuse no revision',
  async () => {
    const cluster = await startCluster();
    const name = await createBackup(cluster);
    await cluster.api.kv.put.mutate({ key: 'after', value: '' });
    const isRestoredData = () => JSON.parse(readFileSync('/var/lib/quorate/identity.json', 'utf8')).generation > 1;
    for (const server of cluster.hosts.slice(0, 2))
      server.installProgram('/usr/bin/etcd', (self) =>
        self.argv.includes('--data-dir=/var/lib/quorate/etcd') && isRestoredData() ? 1 : runEtcd(self),
      );
    await untilOutcome(cluster.replicas, await startRestore(cluster, name), 'aborted');
    await cluster.untilHealthy();
    assert.match(JSON.stringify(await cluster.api.restore.status.query()), /failed to start with the restored data/);
    assert.equal(await findSettledGeneration(cluster), 1);
    for (const { admin } of cluster.replicas) await admin.kv.get.query({ key: 'after' });
    assert.equal((await cluster.api.audit.verify.mutate()).ok, true);

    for (const server of cluster.hosts) server.installProgram('/usr/bin/etcd', runEtcd);
    const getRevisions = () => cluster.replicas.map(({ etcd }) => etcd?.state.store.revision ?? 0);
    for (let count = 0; count < 2; count += 1) {
      const highest = Math.max(...getRevisions());
      await untilOutcome(cluster.replicas, await startRestore(cluster, name), 'done');
      await cluster.untilHealthy();
      assert.ok(Math.min(...getRevisions()) > highest + 900_000_000);
    }
  },
);
