/**
 * Tests token sign-in and the Overview page in Chromium against a fake replica, for a single replica and for a cluster
 * with slow or unreachable replicas.
 */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

describe.runIf(hasBrowser)('the dashboard of a single replica', () => {
  const fake = useFakeReplica({ voters: 1, hasSampleData: false });

  it('rejects an invalid API token, and signs in with a valid one', async () => {
    const { url, apiToken } = fake.replica();
    const { page } = await fake.browser().openPage({ colorScheme: 'dark' });
    await page.goto(`${url}/#token=qrt_api_false`);
    await expectPage(page.getByRole('heading', { name: 'Sign in to Quorate' })).toBeVisible();
    await expectPage(page.getByRole('status').filter({ hasText: 'UNAUTHENTICATED' })).toBeVisible();
    await saveScreenshot(page, 'sign-in-dark');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Use an API token' }).click();
    await expectAccessible(page);
    await page.getByLabel('API token').fill(apiToken);
    await page.getByRole('button', { name: 'Sign in' }).click();
    await expectPage(createDashboardPage(page).tolerance).toContainText('no redundancy');
  });

  it('signs in with a token link, removes the token from the URL and suggests adding replicas', async () => {
    const { page, problems } = await fake.browser().openPage();
    const dashboard = createDashboardPage(page);
    await dashboard.open(fake.replica().url, fake.replica().apiToken);
    await expectPage(dashboard.tolerance).toContainText('no redundancy');
    await expectPage(dashboard.streamStatus).toContainText('Live');
    expect(page.url()).not.toContain('qrt_');
    await expectPage(page.getByRole('heading', { name: 'Add replicas for high availability' })).toBeVisible();
    await saveScreenshot(page, 'alone-light');
    await expectAccessible(page);
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    await saveScreenshot(page, 'token-light');
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });
});

describe.runIf(hasBrowser)('the dashboard of three replicas', () => {
  const fake = useFakeReplica({ hasSampleData: false });
  let page: Page;
  let dashboard: DashboardPage;

  beforeAll(async () => {
    ({ page } = await fake.signIn());
    dashboard = createDashboardPage(page);
  });

  it('reports slow replicas, and keeps actions enabled', async () => {
    fake.replica().setSlow('quorate-1', 'quorate-2');
    await expectPage(
      page
        .getByRole('status')
        .filter({ hasText: /Several replicas are responding slowly: quorate-1(,| and) quorate-2/ }),
    ).toBeVisible();
    await expectPage(dashboard.replicaRow('quorate-2')).toContainText('Slow');
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await expectPage(page.getByRole('button', { name: 'Add replica' }).first()).toBeEnabled();
    await saveScreenshot(page, 'slow-light');
    await expectAccessible(page);
    fake.replica().setSlow();
  });

  it('shows an unreachable replica, dismisses a health check, and reports lost quorum after a second failure', async () => {
    fake.replica().setUnreachable('quorate-2');
    await expectPage(dashboard.replicaRow('quorate-2')).toContainText('Unreachable');
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure');
    await saveScreenshot(page, 'degraded-light');
    await expectAccessible(page);
    const dismiss = page.getByRole('button', { name: 'Dismiss: ' });
    const healthChecks = page.getByRole('list', { name: 'Health checks' }).getByRole('listitem');
    const initialCounts = [await dismiss.count(), await healthChecks.count()] as const;
    expect(initialCounts[0]).toBeGreaterThan(0);
    await dismiss.first().click();
    await expectPage(healthChecks).toHaveCount(initialCounts[1] - 1);
    await saveScreenshot(page, 'dismissed-light');
    await page.getByRole('button', { name: 'Show again' }).click();
    await expectPage(healthChecks).toHaveCount(initialCounts[1]);
    fake.replica().setUnreachable('quorate-1', 'quorate-2');
    await expectPage(page.getByRole('alert').filter({ hasText: 'Quorum lost' })).toBeVisible();
    await saveScreenshot(page, 'no-quorum-light');
    await expectAccessible(page);
    fake.replica().setUnreachable();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
  });
});
