import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { atFailpoint, freezeProcess, killProcess } from '../faults';
import { sleep } from '../kernel/world';
import { MINUTE, SECOND, scenario, until } from '../scenario';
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
