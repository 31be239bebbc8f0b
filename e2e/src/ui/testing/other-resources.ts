import { createHash } from 'node:crypto';
import type { TestReplica } from './simulated-fixtures';

const DESCRIPTION = 'Used by the customer portal during the migration to the new billing system, until further notice.';
const LABELS = { app: 'customer-portal', team: 'payments-and-subscriptions', 'cost-center': '4711-0815' };

/**
 * Adds a resource with a long name to each list that the sample data leaves empty, and the schedule `nightly`.
 *
 * @returns The name of a cluster backup.
 */
export const addOtherResources = async ({ api, finish, url, apiToken }: TestReplica): Promise<string> => {
  const name = 'customer-portal-staging-eu-central';
  const metadata = { name, description: DESCRIPTION, labels: LABELS };
  const selector = 'app=customer-portal,environment=staging';
  const job = { kind: 'reports.monthly-billing-export' };
  await api.networks.create.mutate({ metadata, spec: {} });
  await api.securityGroups.create.mutate({ metadata, spec: { selector } });
  await api.loadBalancers.create.mutate({ metadata, spec: { selector, port: 80, network: 'default' } });
  await api.alerts.putChannel.mutate({
    name: 'on-call-payments-and-billing',
    kind: 'webhook',
    url: 'http://192.0.2.1/',
  });
  await api.kv.put.mutate({ key: `releases/${name}/database/connection-pool/maximum`, value: DESCRIPTION });
  await api.access.users.create.mutate({
    userName: 'alexandra.konstantinopoulou',
    displayName: 'Alexandra Konstantinopoulou-Oppenheimer',
    role: 'operator',
  });
  for (const schedule of ['nightly', name])
    await api.schedules.put.mutate({ name: schedule, timing: { cron: '0 3 29 2 *' }, job });
  const sha256 = createHash('sha256').update(DESCRIPTION).digest('hex');
  const headers = { authorization: `Bearer ${apiToken}`, 'content-type': 'application/octet-stream' };
  const upload = await fetch(`${url}/v1/files/${name}.tar.gz/content?sha256=${sha256}`, {
    method: 'PUT',
    headers,
    body: DESCRIPTION,
  });
  if (!upload.ok) throw new Error(`the upload has failed: ${await upload.text()}`);
  await finish(api.backups.create.mutate({}));
  return (await api.backups.list.query({})).snapshots[0]?.name ?? '';
};
