/**
 * Tests token sign-in and the Overview page in Chromium against a fake replica, for a single replica and for a cluster
 * with slow or unreachable replicas.
 */

import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

test.describe('the dashboard of a single replica', () => {
  test.use({ replicaOptions: { voters: 1, hasSampleData: false } });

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

  test('signs in with a token link, removes the token from the URL and suggests adding replicas', async ({
    openPage,
    replica,
  }) => {
    const { page, problems } = await openPage();
    const dashboard = createDashboardPage(page);
    await dashboard.open(replica.url, replica.apiToken);
    await expect(dashboard.tolerance).toContainText('no redundancy');
    await expect(dashboard.streamStatus).toContainText('Live');
    expect(page.url()).not.toContain('qrt_');
    await expect(page.getByRole('heading', { name: 'Add replicas for high availability' })).toBeVisible();
    await saveScreenshot(page, 'alone-light');
    const dismiss = page.getByRole('button', { name: 'Dismiss: ' });
    const adviceCount = await dismiss.count();
    await dismiss.first().click();
    await expect(dismiss).toHaveCount(adviceCount - 1);
    await page.getByRole('button', { name: 'Show 1 dismissed' }).click();
    await expect(dismiss).toHaveCount(adviceCount);
    await expectAccessible(page);
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    await saveScreenshot(page, 'token-light');
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });
});

test.describe('the dashboard of three replicas', () => {
  test.use({ replicaOptions: { hasSampleData: false } });

  test('reports slow replicas, and keeps actions enabled', async ({ page, dashboard, replica }) => {
    replica.setSlow('quorate-1', 'quorate-2');
    await page.getByText('Failing health checks').click();
    await expect(page.getByText(/Several hosts are responding slowly: quorate-1(,| and) quorate-2/)).toBeVisible();
    await expect(dashboard.replicaRow('quorate-2')).toContainText('Slow');
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
    await expect(page.getByRole('button', { name: 'Add replica' }).first()).toBeEnabled();
    await saveScreenshot(page, 'slow-light');
    await expectAccessible(page);
    replica.setSlow();
  });

  test('shows an unreachable replica, and reports lost quorum after a second failure', async ({
    page,
    dashboard,
    replica,
  }) => {
    replica.setUnreachable('quorate-2');
    await expect(dashboard.replicaRow('quorate-2')).toContainText('Unreachable');
    await expect(dashboard.tolerance).toContainText('Does not survive another failure');
    await expect(page).toHaveTitle(/ · Quorum degraded · Quorate$/);
    await saveScreenshot(page, 'degraded-light');
    await expectAccessible(page);
    replica.setUnreachable('quorate-1', 'quorate-2');
    await expect(page.getByRole('alert').filter({ hasText: 'No quorum: this host' })).toBeVisible();
    await expect(page).toHaveTitle(/ · No quorum · Quorate$/);
    await saveScreenshot(page, 'no-quorum-light');
    await expectAccessible(page);
    replica.setUnreachable();
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
  });
});
