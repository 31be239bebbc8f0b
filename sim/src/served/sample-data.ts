/** The content of a sample cluster, which an administrator creates through the API. This file runs in the simulator. */
import type { Cluster } from '../cluster/cluster';
import { runVmJob, SHARED_POOL, untilRunning } from '../cluster/vms';
import { cutPower } from '../faults';
import { until } from '../scenario';

type NewVm = Parameters<Cluster['api']['vms']['create']['mutate']>[0];

const LONG_NAME = 'customer-portal-staging-eu-central-blue7';
const MANY_LABELS = {
  app: 'customer-portal',
  environment: 'staging',
  team: 'payments-and-subscriptions',
  'cost-center': '4711-0815',
  region: 'eu-central',
  tier: 'frontend',
  owner: 'alexandra.konstantinopoulou',
};

const createVms = async (cluster: Cluster, vms: readonly NewVm[]): Promise<void> => {
  const create = async ({ metadata, spec }: NewVm): Promise<void> => {
    await cluster.api.vms.create.mutate({ metadata, spec: { memory: '512MiB', ...spec } });
    await untilRunning(cluster, metadata.name);
  };
  await Promise.all(vms.map(create));
};

/**
 * Creates the HA VM `web1` on `host-0`, `db1` with a local disk and a snapshot on `host-1`, the stopped VM `build1`, and
 * one of most other resources.
 */
export const addSampleData = async (cluster: Cluster): Promise<void> => {
  const { api } = cluster;
  await createVms(cluster, [
    { metadata: { name: 'web1', labels: { app: 'web' } }, spec: { node: 'host-0', pool: SHARED_POOL, ha: true } },
    { metadata: { name: 'db1', labels: { app: 'db' } }, spec: { node: 'host-1', pool: 'local', cpus: 2 } },
    { metadata: { name: 'build1' }, spec: { node: 'host-2', pool: 'local' } },
  ]);
  await api.vms.stop.mutate({ name: 'build1' });
  await runVmJob(cluster, 'snapshot', () => api.vms.snapshot.mutate({ name: 'db1', snapshot: 'before-upgrade' }));
  await api.projects.create.mutate({ metadata: { name: 'analytics', description: 'Reports and data pipelines' } });
  await api.access.users.create.mutate({ userName: 'vera', displayName: 'Vera', role: 'viewer' });
  await api.joinTokens.create.mutate({ kind: 'cluster', name: 'second rack' });
  await api.kv.put.mutate({ key: 'releases/web/current', value: '2.4.1' });
  await api.jobs.enqueue.mutate({ kind: 'mail.send', queue: 'mail', payload: { to: 'ops@example.com' } });
  await until(
    'build1 is stopped',
    async () => (await api.vms.get.query({ name: 'build1' })).status.state === 'stopped',
  );
};

/** Adds 19 VMs and a pending change of `db1`. `host-3` then dies with two VMs, of which `mail1` fails over. */
export const addUntidyData = async (cluster: Cluster): Promise<void> => {
  const { api } = cluster;
  const description = 'Serves the customer portal during the migration to the new billing system. '.repeat(3).trim();
  await createVms(cluster, [
    { metadata: { name: LONG_NAME, labels: MANY_LABELS, description }, spec: { pool: SHARED_POOL } },
    { metadata: { name: 'mail1' }, spec: { node: 'host-3', pool: SHARED_POOL, ha: true } },
    { metadata: { name: 'legacy-erp', labels: MANY_LABELS }, spec: { node: 'host-3', pool: 'local' } },
    ...Array.from({ length: 16 }, (_, index) => ({
      metadata: { name: `worker-${index + 1}`, labels: { app: 'worker', environment: 'production' } },
      spec: { node: `host-${index % 3}` },
    })),
  ]);
  await api.vms.update.mutate({ name: 'db1', spec: { cpus: 4, memory: '1GiB' } });
  cutPower(cluster.host(3));
  await until('mail1 fails over', async () => (await api.vms.get.query({ name: 'mail1' })).status.node !== 'host-3');
  await untilRunning(cluster, 'mail1');
};
