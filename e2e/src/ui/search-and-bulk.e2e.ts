/**
 * Tests list search, bulk actions and restoring a deleted user in Chromium against a real replica. Each test builds on
 * the previous one.
 */
import type { Page } from '@playwright/test';
import { CreateUserOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';

const executablePath = chromiumPath();
const slow = { timeout: 90_000 };
const PASSWORD = 'nine lamps along the quay';

describe.runIf(executablePath !== null)('search and bulk actions', () => {
  const getCluster = useCluster('find-and-bulk', {
    count: 1,
    block: 157,
    story: true,
    config: { workers: { backup: { enabled: false } } },
  });
  let browser: Browser;
  let page: Page;
  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);
  beforeEach(() => {
    getCluster();
  });

  const replica = () => getCluster().replica(0);
  const call = async (
    endpoint: `${'GET' | 'PUT' | 'POST' | 'DELETE'} ${string}`,
    status = 200,
    body?: Readonly<Record<string, unknown>>,
  ) => {
    const [method, path] = endpoint.split(' ') as ['GET', string];
    return expectStatus(
      endpoint,
      await replica().call({ method, path, token: getCluster().adminToken(), ...(body ? { body } : {}) }),
      status,
    );
  };
  const listJobs = async (query: string) =>
    ListJobsOutputSchema.parse(await call(`GET /v1/jobs?limit=200&${query}`)).jobs;
  const press = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const createBackup = async () =>
    expectSuccess('quorate backup create', await replica().quorate(['backup', 'create', '--wait']));
  let graceId = '';

  it('searches jobs, schedules, keys, tokens and users, but does not match secrets', slow, async () => {
    await getCluster().bootstrap();
    const reports = Array.from({ length: 100 }, (_, index) => ({
      kind: 'report.make',
      payload: { for: `customer-${index}`, password: 'xyzzy' },
    }));
    await call('POST /v1/jobs/bulk', 202, { jobs: [...reports, { kind: 'report.make', delay: '1h' }] });
    for (const name of ['one', 'two', 'three']) {
      const job = {
        kind: 'mail.send',
        payload: { to: `${name}@${name === 'one' ? 'here' : 'there'}`, password: 'xyzzy' },
      };
      await call(`PUT /v1/schedules/${name}`, 200, { timing: { every: '1h' }, job, isPaused: true });
      await call(`PUT /v1/kv/keys/db/${name}`, 200, { value: job.payload.to });
      await call('POST /v1/api-tokens', 201, { name: `script ${name}`, role: 'viewer' });
    }
    graceId = CreateUserOutputSchema.parse(
      await call('POST /v1/users', 201, { userName: 'grace', role: 'operator', password: PASSWORD }),
    ).user.id;
    expect(await listJobs('search=customer-77')).toMatchObject([{ payload: { for: 'customer-77' } }]);
    expect([await listJobs('search=xyzzy'), await call('GET /v1/schedules?search=xyzzy')]).toMatchObject([
      [],
      { total: 0 },
    ]);
    expect(await call('GET /v1/schedules?search=there&limit=1')).toMatchObject({
      schedules: [{ name: 'three' }],
      total: 2,
      nextCursor: 'three',
    });
    expect(await call('GET /v1/schedules?search=there&cursor=three')).toMatchObject({
      schedules: [{ name: 'two' }],
      total: 2,
      nextCursor: null,
    });
    expect(await call('GET /v1/schedules?limit=1')).toMatchObject({ total: 3 });
    expect(await call('GET /v1/kv/keys?search=there&limit=1')).toMatchObject({
      entries: [{ key: 'db/three' }],
      count: 2,
      nextCursor: 'db/three',
    });
    expect(await call('GET /v1/kv/keys?search=there&cursor=db/three')).toMatchObject({
      entries: [{ key: 'db/two' }],
      nextCursor: null,
    });
    expect(await call('GET /v1/api-tokens?search=two+script')).toMatchObject({ total: 1 });
    expect((await replica().quorate(['user', 'list', '--search', 'nobody'])).stdout).toBe('No results match nobody.\n');
    await createDashboardPage(page).open(replica().publicUrl, getCluster().adminToken());
    await expectPage(createDashboardPage(page).streamStatus).toContainText('Live');
  });

  it('revokes the sessions and tokens that a search found', slow, async () => {
    for (const _ of [1, 2])
      expectStatus(
        'signing in',
        await replica().call({ method: 'POST', path: '/v1/session', body: { userName: 'grace', password: PASSWORD } }),
        201,
      );
    await resetAndGoTo(page, '/access?tab=sessions&search=grace');
    await press('Revoke 2 sessions…');
    await press('Revoke 2 sessions');
    await expectPage(page.getByRole('alert')).toHaveText('2 of 2 sessions revoked');
    expect(await call('GET /v1/sessions?all=true&search=grace')).toMatchObject({ total: 0 });
    await resetAndGoTo(page, '/access?tab=tokens&search=script');
    await page.getByLabel('Select script two').check();
    await saveScreenshot(page, 'bulk-tokens');
    await press('Revoke 1 token…');
    await page.getByLabel(/to confirm/).fill('revoke');
    await press('Revoke 1 token');
    await expectPage(page.getByRole('alert')).toHaveText('1 of 1 token revoked');
    expect(await call('GET /v1/api-tokens?search=revoked')).toMatchObject({ tokens: [{ name: 'script two' }] });
  });

  it('restores a deleted user from an older backup in three clicks, without showing the user ID', slow, async () => {
    await createBackup();
    await call(`DELETE /v1/users/${graceId}`);
    await createBackup();
    await resetAndGoTo(page, '/access');
    await press('Restore deleted user…');
    await page.getByRole('button', { name: 'Restore grace…' }).waitFor(slow);
    await saveScreenshot(page, 'removed-users');
    await expectAccessible(page);
    await expectPage(page.locator('body')).not.toContainText(graceId);
    await press('Restore grace…');
    await expectPage(page.getByRole('alertdialog')).toContainText('with the operator role');
    await expectPage(page.locator('body')).not.toContainText(graceId);
    await press('Restore');
    await expectPage(page.getByRole('row', { name: 'grace' })).toContainText('Operator');
    expectStatus(
      'signing in',
      await replica().call({ method: 'POST', path: '/v1/session', body: { userName: 'grace', password: PASSWORD } }),
      201,
    );
  });

  it('deletes backups in bulk, but keeps the latest verified backup and explains why', slow, async () => {
    const listBackupStates = async () =>
      ListSnapshotsOutputSchema.parse(await call('GET /v1/backups?search=on-demand')).snapshots.map(
        ({ state }) => state,
      );
    await expect.poll(listBackupStates, slow).toEqual(['verified', 'verified']);
    await resetAndGoTo(page, '/backups?search=on-demand');
    await press('Delete 2 backups…');
    await page.getByLabel(/to confirm/).fill('delete');
    await press('Delete 2 backups');
    await expectPage(page.getByRole('alert')).toHaveText('1 of 2 backups deleted');
    await expectPage(page.getByRole('list', { name: 'Failed' })).toContainText('is the latest verified backup');
    await saveScreenshot(page, 'bulk-snapshots');
    await expectAccessible(page);
    expect(await listBackupStates()).toEqual(['verified']);
  });

  it('lists 100 jobs that have no worker, and cancels them in two clicks', slow, async () => {
    await expect.poll(() => listJobs('stranded=true'), slow).toHaveLength(100);
    await resetAndGoTo(page, '/jobs');
    await page.getByLabel('Status', { exact: true }).selectOption('No worker');
    await expectPage(page.getByRole('list', { name: 'Jobs', exact: true }).getByRole('listitem').first()).toContainText(
      'No worker',
    );
    await saveScreenshot(page, 'bulk-jobs');
    await press('Cancel 100 jobs…');
    await saveScreenshot(page, 'bulk-jobs-asked');
    await press('Cancel 100 jobs');
    await expectPage(page.getByRole('alert')).toHaveText('100 of 100 jobs canceled', slow);
    expect([(await listJobs('phase=cancelled')).length, (await listJobs('phase=scheduled')).length]).toEqual([100, 1]);
  });
});
