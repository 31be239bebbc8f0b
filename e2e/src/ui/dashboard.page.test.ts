/**
 * Tests the sign-in with a token, and the state of the quorum in the title of the browser's tab.
 */

import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/simulated-fixtures';

test.describe('the dashboard of a single replica', () => {
  test('rejects an invalid API token, and signs in with a valid one', async ({ openPage, replica }) => {
    const { url, apiToken } = replica;
    const { page } = await openPage({ colorScheme: 'dark' });
    await page.goto(`${url}/#token=qrt_api_false`);
    await expect(page.getByRole('heading', { name: 'Sign in to Quorate' })).toBeVisible();
    await expect(page.getByRole('status').filter({ hasText: 'UNAUTHENTICATED' })).toBeVisible();
    await saveScreenshot(page, 'sign-in-dark');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Use an API token' }).click();
    await expectAccessible(page);
    await page.getByLabel('API token').fill(apiToken);
    await page.getByRole('button', { name: 'Sign in' }).click();
    await expect(createDashboardPage(page).tolerance).toContainText('no redundancy');
  });

  test('signs in with a token link, removes the token from the URL and creates an invitation', async ({
    openPage,
    replica,
  }) => {
    const { page, problems } = await openPage();
    const dashboard = createDashboardPage(page);
    await dashboard.open(replica.url, replica.apiToken);
    await expect(dashboard.tolerance).toContainText('no redundancy');
    await expect(dashboard.streamStatus).toContainText('Live');
    expect(page.url()).not.toContain('qrt_');
    await expectAccessible(page);
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    expect(problems).toEqual([]);
  });
});

test.describe('the dashboard of three replicas', () => {
  test.use({ replicaOptions: { replicas: 3 } });

  test('reports an unreachable host, and then the lost quorum', async ({ page, dashboard, replica }) => {
    const wait = { timeout: 60_000 };
    await replica.hosts.cutPower('host-2');
    await expect(dashboard.tolerance).toContainText('Does not survive another failure', wait);
    await expect(page).toHaveTitle(/ · Quorum degraded · Quorate$/);
    await replica.hosts.cutPower('host-1');
    await expect(page).toHaveTitle(/ · No quorum · Quorate$/, wait);
    await expectAccessible(page);
    await replica.hosts.repair();
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', wait);
  });
});
