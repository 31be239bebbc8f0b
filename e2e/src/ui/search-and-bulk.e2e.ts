/** Tests list search and bulk actions in Chromium against a real replica. Each test builds on the previous one. */

import { expect, type Page } from '@playwright/test';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import { expectSuccess } from '../harness/run-command';
import { resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/drill-fixtures';

const slow = { timeout: 90_000 };
const PASSWORD = 'nine lamps along the quay';

test.use({
  clusterOptions: { name: 'find-and-bulk', count: 1, block: 157, config: { workers: { backup: { enabled: false } } } },
});

test.describe('search and bulk actions', () => {
  test.describe.configure({ mode: 'serial' });

  const call = async (
    cluster: Cluster,
    endpoint: `${'GET' | 'PUT' | 'POST' | 'DELETE'} ${string}`,
    status = 200,
    body?: Readonly<Record<string, unknown>>,
  ) => {
    const [method, path] = endpoint.split(' ') as ['GET', string];
    return expectStatus(
      endpoint,
      await cluster.replica(0).call({ method, path, token: cluster.adminToken(), ...(body ? { body } : {}) }),
      status,
    );
  };
  const listJobs = async (cluster: Cluster, query: string) =>
    ListJobsOutputSchema.parse(await call(cluster, `GET /v1/jobs?limit=200&${query}`)).jobs;
  const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
  const createBackup = async (cluster: Cluster) =>
    expectSuccess(
      'quorate cluster backup create',
      await cluster.replica(0).quorate(['cluster', 'backup', 'create', '--wait']),
    );

  test('searches jobs, schedules, keys, tokens and users, but does not match secrets', async ({ page, cluster }) => {
    await cluster.bootstrap();
    const reports = Array.from({ length: 100 }, (_, index) => ({
      kind: 'report.make',
      payload: { for: `customer-${index}`, password: 'xyzzy' },
    }));
    await call(cluster, 'POST /v1/jobs/bulk', 202, { jobs: [...reports, { kind: 'report.make', delay: '1h' }] });
    for (const name of ['one', 'two', 'three']) {
      const job = {
        kind: 'mail.send',
        payload: { to: `${name}@${name === 'one' ? 'here' : 'there'}`, password: 'xyzzy' },
      };
      await call(cluster, `PUT /v1/schedules/${name}`, 200, { timing: { every: '1h' }, job, isPaused: true });
      await call(cluster, `PUT /v1/kv/keys/db/${name}`, 200, { value: job.payload.to });
      await call(cluster, 'POST /v1/api-tokens', 201, { name: `script ${name}`, role: 'viewer' });
    }

    await call(cluster, 'POST /v1/users', 201, { userName: 'grace', role: 'operator', password: PASSWORD });
    expect(await listJobs(cluster, 'search=customer-77')).toMatchObject([{ payload: { for: 'customer-77' } }]);
    expect([
      await listJobs(cluster, 'search=xyzzy'),
      await call(cluster, 'GET /v1/schedules?search=xyzzy'),
    ]).toMatchObject([[], { total: 0 }]);
    expect(await call(cluster, 'GET /v1/schedules?search=there&limit=1')).toMatchObject({
      schedules: [{ name: 'three' }],
      total: 2,
      nextCursor: 'three',
    });
    expect(await call(cluster, 'GET /v1/schedules?search=there&cursor=three')).toMatchObject({
      schedules: [{ name: 'two' }],
      total: 2,
      nextCursor: null,
    });
    expect(await call(cluster, 'GET /v1/schedules?limit=1')).toMatchObject({ total: 3 });
    expect(await call(cluster, 'GET /v1/kv/keys?search=there&limit=1')).toMatchObject({
      entries: [{ key: 'db/three' }],
      count: 2,
      nextCursor: 'db/three',
    });
    expect(await call(cluster, 'GET /v1/kv/keys?search=there&cursor=db/three')).toMatchObject({
      entries: [{ key: 'db/two' }],
      nextCursor: null,
    });
    expect(await call(cluster, 'GET /v1/api-tokens?search=two+script')).toMatchObject({ total: 1 });
    expect((await cluster.replica(0).quorate(['user', 'list', '--search', 'nobody'])).stdout).toBe(
      'No results match nobody.\n',
    );
    await createDashboardPage(page).open(cluster.replica(0).publicUrl, cluster.adminToken());
    await expect(createDashboardPage(page).streamStatus).toContainText('Live');
  });

  test('revokes the sessions and tokens that a search found', async ({ page, cluster }) => {
    for (const _ of [1, 2])
      expectStatus(
        'signing in',
        await cluster
          .replica(0)
          .call({ method: 'POST', path: '/v1/session', body: { userName: 'grace', password: PASSWORD } }),
        201,
      );
    await resetAndGoTo(page, '/access?tab=sessions&search=grace');
    await press(page, 'Revoke 2 sessions…');
    await press(page, 'Revoke 2 sessions');
    await expect(page.getByRole('alert')).toHaveText('2 of 2 sessions revoked');
    expect(await call(cluster, 'GET /v1/sessions?all=true&search=grace')).toMatchObject({ total: 0 });
    await resetAndGoTo(page, '/access?tab=tokens&search=script');
    await page.getByLabel('Select script two').check();
    await saveScreenshot(page, 'bulk-tokens');
    await press(page, 'Revoke 1 token…');
    await page.getByLabel(/to confirm/).fill('revoke');
    await press(page, 'Revoke 1 token');
    await expect(page.getByRole('alert')).toHaveText('1 of 1 token revoked');
    expect(await call(cluster, 'GET /v1/api-tokens?search=revoked')).toMatchObject({
      tokens: [{ name: 'script two' }],
    });
  });

  test('deletes backups in bulk, but keeps the latest verified backup and explains why', async ({ page, cluster }) => {
    await createBackup(cluster);
    await createBackup(cluster);
    const listBackupStates = async () =>
      ListSnapshotsOutputSchema.parse(await call(cluster, 'GET /v1/backups?search=on-demand')).snapshots.map(
        ({ state }) => state,
      );
    await expect.poll(listBackupStates, slow).toEqual(['verified', 'verified']);
    await resetAndGoTo(page, '/backups?search=on-demand');
    await press(page, 'Delete 2 backups…');
    await page.getByLabel(/to confirm/).fill('delete');
    await press(page, 'Delete 2 backups');
    await expect(page.getByRole('alert')).toHaveText('1 of 2 backups deleted');
    await expect(page.getByRole('list', { name: 'Failed' })).toContainText('is the latest verified backup');
    await saveScreenshot(page, 'bulk-snapshots');
    await expectAccessible(page);
    expect(await listBackupStates()).toEqual(['verified']);
  });

  test('lists 100 jobs that have no worker, and cancels them in two clicks', async ({ page, cluster }) => {
    await expect.poll(() => listJobs(cluster, 'stranded=true'), slow).toHaveLength(100);
    await resetAndGoTo(page, '/jobs');
    await page.getByLabel('Status', { exact: true }).selectOption('No worker');
    await expect(page.getByRole('list', { name: 'Jobs', exact: true }).getByRole('listitem').first()).toContainText(
      'No worker',
    );
    await saveScreenshot(page, 'bulk-jobs');
    await press(page, 'Cancel 100 jobs…');
    await saveScreenshot(page, 'bulk-jobs-asked');
    await press(page, 'Cancel 100 jobs');
    await expect(page.getByRole('alert')).toHaveText('100 of 100 jobs canceled', slow);
    expect([
      (await listJobs(cluster, 'phase=cancelled')).length,
      (await listJobs(cluster, 'phase=scheduled')).length,
    ]).toEqual([100, 1]);
  });
});
