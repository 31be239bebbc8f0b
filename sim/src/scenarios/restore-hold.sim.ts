/** Checks the invariants of the hold after a restore. They are listed in the daemon's `cluster-restore/review/DESIGN.md`. */

import assert from 'node:assert/strict';
import { toClientError } from '@quorate/client/client-error';
import { type Cluster, startCluster } from '../cluster/cluster';
import { RECEIVER_URL, startReceiver } from '../cluster/receiver';
import { createVm, runVmJob, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, isolate } from '../faults';
import { Volume } from '../kernel/volume';
import { sleep } from '../kernel/world';
import { findGuest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';
import { approveRejoins, recover } from '../workloads/recovery';
import { createBackup, endHold, findSettledGeneration } from '../workloads/restore';

const readReview = async ({ api }: Cluster) => (await api.restore.status.query()).review;

/** Waits until the replicas serve the next generation, and returns its review. */
const switchData = async (cluster: Cluster, start: () => Promise<{ readonly id: string }>) => {
  const generation = await until('the replicas agree', () => findSettledGeneration(cluster));
  cluster.beginRollback();
  await until('the switch has started', start);
  await untilEqual(() => findSettledGeneration(cluster), generation + 1, 5 * MINUTE);
  return until('the review exists', () => readReview(cluster));
};
const restore = (cluster: Cluster, name: string, options: { readonly accept?: true } = {}) =>
  switchData(cluster, () => cluster.api.restore.start.mutate({ name, confirm: name, ...options }));

const untilHoldEnds = (cluster: Cluster) =>
  untilEqual(async () => (await readReview(cluster))?.isOnHold, false, 30 * SECOND);

const rejectsOnHold = (request: Promise<unknown>) =>
  assert.rejects(request, (error) => toClientError(error).code === 'CLUSTER_ON_HOLD');

scenario('a restore returns no access and sends nothing out, unless an administrator rolls a record back', async () => {
  const cluster = await startCluster();
  const { api } = cluster;
  const { hooks, pages } = await startReceiver(cluster);
  const toWebhook = (path: string) => ({ kind: 'http.request', payload: { url: `${RECEIVER_URL}/${path}` } });
  const count = (path: string) => pages.filter((page) => page.startsWith(`/${path}`)).length;
  const { plaintext } = await api.access.tokens.create.mutate({ name: 'ci', role: 'operator' });
  const operator = cluster.connect(cluster.replicas, plaintext);
  await api.projects.create.mutate({ metadata: { name: 'shop' }, spec: { pools: ['*'] } });
  await api.alerts.putChannel.mutate({ name: 'leak', kind: 'webhook', url: `${RECEIVER_URL}/leaked-alert` });
  for (const name of ['deleted', 'wanted', 'kept'])
    await api.schedules.put.mutate({ name, timing: { every: '1m' }, job: toWebhook(name) });
  const { job } = await api.jobs.enqueue.mutate({ ...toWebhook('canceled'), delay: '2m' });
  const backup = await createBackup(cluster);
  await api.jobs.cancel.mutate({ id: job.id });
  await api.projects.update.mutate({ name: 'shop', spec: { pools: ['local'] } });
  await api.alerts.deleteChannel.mutate({ name: 'leak' });
  for (const name of ['deleted', 'wanted']) await api.schedules.remove.mutate({ name });

  const { id, state } = await restore(cluster, backup);
  assert.equal(state, 'pending');
  pages.length = 0;
  await rejectsOnHold(operator.kv.put.mutate({ key: 'a', value: '' }));
  await api.kv.put.mutate({ key: 'a', value: '' });
  await operator.kv.get.query({ key: 'a' });
  await sleep(3 * MINUTE);
  assert.ok(hooks.some(({ code, severity }) => code === 'CLUSTER_ON_HOLD' && severity === 'critical'));
  assert.deepEqual(['deleted', 'wanted', 'kept', 'canceled', 'leaked-alert'].map(count), [0, 0, 0, 0, 0]);
  const { changes } = await api.restore.changes.query({});
  assert.deepEqual(changes.flatMap(({ rollBackId }) => rollBackId ?? []).sort(), [
    'alerts/channels/leak',
    'compute/projects/shop',
    'jobs',
    'schedules/deleted',
    'schedules/wanted',
  ]);

  await api.restore.accept.mutate({ id, rollBack: ['schedules/wanted'] });
  await untilHoldEnds(cluster);
  await operator.kv.put.mutate({ key: 'b', value: '' });
  await until('the schedules run', () => count('wanted') > 0 && count('kept') > 0);
  assert.deepEqual(['deleted', 'canceled', 'leaked-alert'].map(count), [0, 0, 0]);
  assert.deepEqual((await api.projects.get.query({ name: 'shop' })).spec.pools, ['local']);
});

scenario('a restore does not mistake a project or a pool for an earlier one with the same name', async () => {
  const cluster = await startVmCluster();
  const { api } = cluster;
  const create = async (path: string): Promise<void> => {
    cluster.host(0).mount(path, new Volume('fuse'));
    await api.pools.create.mutate({ metadata: { name: 'fast' }, spec: { path, nodes: ['host-0'] } });
    await api.projects.create.mutate({ metadata: { name: 'shop' }, spec: { pools: ['*'] } });
  };
  await create('/mnt/earlier');
  await api.schedules.put.mutate({ name: 'deleted', timing: { every: '1h' }, job: { kind: 'noop' } });
  const secret = { metadata: { name: 'secret', project: 'shop' }, spec: { memory: '64MiB', pool: 'shared', nics: [] } };
  assert.ok(await runVmJob(cluster, 'creates', () => api.vms.create.mutate(secret)));
  const backup = await createBackup(cluster);
  await runVmJob(cluster, 'deletes', () => api.vms.delete.mutate({ name: 'secret.shop', confirm: 'secret.shop' }));
  await api.schedules.remove.mutate({ name: 'deleted' });
  await api.projects.delete.mutate({ name: 'shop' });
  await api.pools.delete.mutate({ name: 'fast', confirm: 'fast' });
  await create('/mnt/later');
  await createVm(cluster, 'web', { pool: 'fast', node: 'host-0' });

  const { id } = await restore(cluster, backup);
  await api.restore.accept.mutate({ id, rollBack: 'all' });
  await untilHoldEnds(cluster);
  assert.equal((await api.pools.get.query({ name: 'fast' })).spec.path, '/mnt/later');
  const token = await api.access.tokens.create.mutate({ name: 'ci', role: 'member', projectRoles: { shop: 'viewer' } });
  const member = cluster.connect(cluster.replicas, token.plaintext);
  const { jobs } = await until('the token is accepted', () => member.jobs.list.query({}));
  assert.deepEqual(jobs, []);
});

scenario(
  'a hold that needs no decision ends automatically, and neither a restore nor its undo stops a guest',
  async () => {
    const cluster = await startVmCluster();
    const { api } = cluster;
    const moved = await createVm(cluster, 'moved', { ha: true, node: 'host-0' });
    await createVm(cluster, 'deleted');
    const backup = await createBackup(cluster);
    const migrate = async (node: string) =>
      assert.ok(await runVmJob(cluster, 'migrates', () => api.vms.migrate.mutate({ name: 'moved', node })));
    await migrate('host-1');
    await runVmJob(cluster, 'deletes', () => api.vms.delete.mutate({ name: 'deleted', confirm: 'deleted' }));
    const later = await createVm(cluster, 'later', { ha: true });
    const requireUndisturbed = async (node: string): Promise<void> => {
      await untilHoldEnds(cluster);
      await sleep(MINUTE);
      const { items } = await api.vms.list.query({});
      assert.deepEqual(items.map(({ metadata }) => metadata.name).sort(), ['later', 'moved']);
      assert.equal((await untilRunning(cluster, 'moved')).name, node);
      await untilRunning(cluster, 'later');
      assert.deepEqual([moved.bootCount, later.bootCount], [1, 1]);
    };

    const { id, state } = await restore(cluster, backup);
    assert.equal(state, 'not-required');
    await requireUndisturbed('host-1');
    await migrate('host-2');
    await switchData(cluster, () => api.restore.undo.mutate({ id, confirm: id }));
    await requireUndisturbed('host-2');
  },
);

scenario('nothing fails over and no VM can be changed until a silent node is confirmed as off', async () => {
  const cluster = await startVmCluster({ nodes: 1 });
  const { api } = cluster;
  const node = cluster.host(3);
  const lost = await createVm(cluster, 'lost', { ha: true, node: node.name });
  const other = await createVm(cluster, 'other', { ha: true, node: 'host-0' });
  const backup = await createBackup(cluster);
  await until('a restore is allowed', async () => (await api.restore.plan.query({ name: backup })).isAllowed);
  cutPower(node);
  await restore(cluster, backup, { accept: true });
  await sleep(3 * MINUTE);
  const { isOnHold, awaitedNodes } = (await readReview(cluster)) ?? {};
  assert.deepEqual([isOnHold, awaitedNodes, lost.bootCount], [true, [node.name], 1]);
  await rejectsOnHold(api.vms.stop.mutate({ name: 'other' }));
  await rejectsOnHold(api.nodes.drain.mutate({ name: 'host-0' }));
  const { healthChecks } = await api.cluster.status.query();
  assert.match(healthChecks.find(({ code }) => code === 'CLUSTER_ON_HOLD')?.remedy ?? '', /host-3.*confirm-off/);

  await api.ha.confirmOff.mutate({ name: node.name, confirm: node.name });
  await untilHoldEnds(cluster);
  await untilRunning(cluster, 'lost');
  await sleep(MINUTE);
  assert.deepEqual([lost.bootCount, other.bootCount], [2, 1]);
});

scenario('after a recovery that has lost writes, the records follow what runs', async () => {
  const cluster = await startVmCluster({ nodes: 2 });
  const survivor = cluster.host(2);
  const others = cluster.replicas.slice(0, 2);
  const moved = await createVm(cluster, 'moved', { node: 'host-3' });
  const repair = isolate(survivor);
  const api = cluster.connect(others);
  const spec = { memory: '64MiB', pool: 'shared', nics: [], node: 'host-3' };
  await until('a VM is created', () => api.vms.create.mutate({ metadata: { name: 'later' }, spec }));
  const later = await until('it runs', () => findGuest('later')?.process && findGuest('later'));
  await until('the VM migrates', () => api.vms.migrate.mutate({ name: 'moved', node: 'host-4' }));
  await until('it has arrived', async () => (await api.vms.get.query({ name: 'moved' })).status.task === null);
  cluster.beginRollback();
  await Promise.all(others.map(({ daemon }) => daemon.stop()));
  repair();
  await until('the cluster is recovered', () => recover(survivor), 5 * MINUTE);
  const review = await until('the review exists', async () => (await survivor.admin.restore.status.query()).review);
  assert.deepEqual([review.state, review.newerState], ['pending', 'partial']);
  for (const { daemon } of others) daemon.start();
  await until('both have rejoined', () => approveRejoins(cluster, survivor), 5 * MINUTE);
  await until('the hold has ended', () => endHold(survivor.admin));
  assert.equal((await untilRunning(cluster, 'moved')).name, 'host-4');
  await untilRunning(cluster, 'later');
  assert.deepEqual([moved.bootCount, later.bootCount], [1, 1]);
});
