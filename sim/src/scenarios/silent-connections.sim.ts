import assert from 'node:assert/strict';
import { runWorker } from '@quorate/client/worker';
import { createApi } from '../cluster/api';
import { startCluster } from '../cluster/cluster';
import { silenceConnections } from '../faults';
import { getCurrentProcess } from '../kernel/host';
import { sleep, world } from '../kernel/world';
import { SECOND, scenario, until } from '../scenario';

scenario('a worker and a caller continue within ten seconds after their connections die silently', async () => {
  const cluster = await startCluster({ replicas: 1 });
  const { admin } = cluster.host(0);
  const workstation = getCurrentProcess().host;
  for (const usesWebSocket of [true, false]) {
    const api = createApi(cluster.replicas, cluster.token, usesWebSocket);
    const stop = new AbortController();
    const attempts: number[] = [];
    const kinds = { 'sim.silent': (_payload: unknown, run: { attempt: number }) => void attempts.push(run.attempt) };
    const worker = runWorker({ client: { api }, name: 'worker', kinds, signal: stop.signal });
    for (const idleSeconds of [3, 0, 0, 25]) {
      await sleep(idleSeconds * SECOND);
      silenceConnections(workstation);
      const silentSinceMs = world.nowMs;
      const { job } = await admin.jobs.enqueue.mutate({ kind: 'sim.silent' });
      await api.kv.put.mutate({ key: job.id, value: '' });
      await until('the job succeeds', async () => (await admin.jobs.show.query({ id: job.id })).phase === 'succeeded');
      assert.ok(world.nowMs - silentSinceMs <= 10 * SECOND, `it took ${Math.round(world.nowMs - silentSinceMs)} ms`);
    }
    assert.deepEqual(attempts, [1, 1, 1, 1]);
    stop.abort();
    await worker;
  }
});
