/** The door and the overview: a link with a token, a token that is false, one replica alone, one that is gone, and the dialogs over them. */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

describe.runIf(hasBrowser)('the dashboard of one replica', () => {
  const played = usePlayedReplica({ voters: 1, hasPast: false });

  it('asks a stranger who they are, and lets nobody in by a false token', async () => {
    const { url, apiToken } = played.replica();
    const { page } = await played.browser().openPage({ colorScheme: 'dark' });
    await page.goto(`${url}/#token=qrt_api_false`);
    await expectPage(page.getByRole('heading', { name: 'Sign in to Quorate' })).toBeVisible();
    await expectPage(page.getByRole('status').filter({ hasText: 'UNAUTHENTICATED' })).toBeVisible();
    await takePicture(page, 'sign-in-dark');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Use an API token' }).click();
    await expectAccessible(page);
    await page.getByLabel('API token').fill(apiToken);
    await page.getByRole('button', { name: 'Sign in' }).click();
    await expectPage(createDashboardPage(page).tolerance).toContainText('no redundancy');
  });

  it('signs in by the link, forgets the token in the address, and teaches how to grow', async () => {
    const { page, problems } = await played.browser().openPage();
    const dashboard = createDashboardPage(page);
    await dashboard.open(played.replica().url, played.replica().apiToken);
    await expectPage(dashboard.tolerance).toContainText('no redundancy');
    await expectPage(dashboard.stream).toContainText('Live');
    expect(page.url()).not.toContain('qrt_');
    await expectPage(page.getByRole('heading', { name: 'Add replicas for high availability' })).toBeVisible();
    await takePicture(page, 'alone-light');
    await expectAccessible(page);
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    await takePicture(page, 'token-light');
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });
});

describe.runIf(hasBrowser)('the dashboard of three replicas', () => {
  const played = usePlayedReplica({ hasPast: false });
  let page: Page;
  let dashboard: DashboardPage;

  beforeAll(async () => {
    ({ page } = await played.signIn());
    dashboard = createDashboardPage(page);
  });

  it('says that replicas are slow, and keeps its actions enabled', async () => {
    played.replica().setSlow('quorate-1', 'quorate-2');
    await expectPage(
      page
        .getByRole('status')
        .filter({ hasText: /Several replicas are responding slowly: quorate-1(,| and) quorate-2/ }),
    ).toBeVisible();
    await expectPage(dashboard.member('quorate-2')).toContainText('Slow');
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await expectPage(page.getByRole('button', { name: 'Add replica' }).first()).toBeEnabled();
    await takePicture(page, 'slow-light');
    await expectAccessible(page);
    played.replica().setSlow();
  });

  it('shows a replica that does not answer, and no quorum without another', async () => {
    played.replica().setAway('quorate-2');
    await expectPage(dashboard.member('quorate-2')).toContainText('Unreachable');
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure');
    await takePicture(page, 'degraded-light');
    await expectAccessible(page);
    const dismiss = page.getByRole('button', { name: 'Dismiss: ' });
    const findings = page.getByRole('list', { name: 'Health checks' }).getByRole('listitem');
    const before = [await dismiss.count(), await findings.count()] as const;
    expect(before[0]).toBeGreaterThan(0);
    await dismiss.first().click();
    await expectPage(findings).toHaveCount(before[1] - 1);
    await takePicture(page, 'dismissed-light');
    await page.getByRole('button', { name: 'Show again' }).click();
    await expectPage(findings).toHaveCount(before[1]);
    played.replica().setAway('quorate-1', 'quorate-2');
    await expectPage(page.getByRole('alert').filter({ hasText: 'Quorum lost' })).toBeVisible();
    await takePicture(page, 'no-quorum-light');
    await expectAccessible(page);
    played.replica().setAway();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
  });
});
