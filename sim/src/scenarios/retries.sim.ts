import assert from 'node:assert/strict';
import type { Api } from '../cluster/api';
import { type Cluster, startCluster } from '../cluster/cluster';
import { createVm, startVmCluster, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { atFailpoint, cutPower } from '../faults';
import { sleep } from '../kernel/world';
import { SECOND, scenario, until } from '../scenario';

type RequestOptions = { readonly context: { readonly idempotencyKey: string }; readonly signal?: AbortSignal };

/** Kills a replica after it has applied a request, before it stores the response. Returns the client's late retry. */
const loseResponse = async <T>(cluster: Cluster, request: (api: Api, options: RequestOptions) => Promise<T>) => {
  const context = { idempotencyKey: 'lost-response' };
  const crash = atFailpoint([cluster.host(0)], 'mutation:ran');
  await assert.rejects(request(cluster.connect([cluster.host(0)]), { context, signal: AbortSignal.timeout(SECOND) }));
  assert.ok(crash.hasFired());
  await cluster.untilHealthy();
  return () => request(cluster.api, { context });
};

scenario('a late retry of a deletion does not delete a new VM of the same name', async () => {
  const cluster = await startVmCluster({ replicas: 1 });
  const { name } = await createVm(cluster, 'vm');
  const retry = await loseResponse(cluster, ({ vms }, options) => vms.delete.mutate({ name, confirm: name }, options));
  await until('the VM is deleted', async () => (await cluster.api.vms.list.query({})).items.length === 0);
  await createVm(cluster, name);
  await retry();
  await untilNoLeftovers(cluster);
  await untilRunning(cluster, name, SECOND);
});

scenario('a retry of a cluster backup returns the first job, although the replica of that job has failed', async () => {
  const cluster = await startCluster();
  const retry = await loseResponse(cluster, ({ backups }, options) => backups.create.mutate({}, options));
  const [job] = (await cluster.api.jobs.list.query({ kind: 'backup.snapshot' })).jobs;
  cutPower(...cluster.hosts.filter(({ name }) => name === job?.replica));
  await sleep(10 * SECOND);
  assert.equal((await retry()).jobId, job?.id);
});
