/**
 * The members page: leadership handed over, a learner that cannot be promoted and is evicted, a voter removed with its name typed. Whoever looks at a page
 * that this very voter serves is told, and handed over to another replica.
 */
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { dieAt, expectKilled } from '../drills/crash-and-repeat';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { openAction, selectAction } from '../pages/action-menu';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';

/** Until the page shows what the cluster has done. */
const shown = { timeout: 20_000 };
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('the members page', () => {
  const present = useCluster('members', { count: 4, founders: 3, block: 35, story: true });
  let browser: Browser;
  let page: Page;
  let dashboard: DashboardPage;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage({ width: 1500 }));
    dashboard = createDashboardPage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  it('hands leadership over after it told what that means', { timeout: 120_000 }, async () => {
    const cluster = present();
    const first = await cluster.found();
    // Those that begin together elect whom they like.
    const leader = (await cluster.leader(cluster.replicas.slice(0, 3))).name;
    const next = leader === 'quorate-1' ? 'quorate-0' : 'quorate-1';
    await page.goto(`${first.publicUrl}/replicas#token=${cluster.adminToken()}`);
    const leads = await openAction(page, leader, 'Make leader…');
    await expectPage(leads).toBeDisabled();
    await expectPage(leads).toHaveAccessibleDescription('This member is already the leader.');
    await page.keyboard.press('Escape');
    await selectAction(page, next, 'Make leader…');
    await expectPage(dashboard.dialog.getByRole('list', { name: 'Consequences' })).toContainText(
      `Leadership is transferred from ${leader} to ${next}`,
    );
    await dashboard.dialog.getByRole('button', { name: `Make ${next} the leader` }).click();
    await expectPage(page.getByRole('status').filter({ hasText: `${next} is now the leader` })).toBeVisible(shown);
    await expectPage(dashboard.member(next)).toContainText('Leader', shown);
  });

  it('opens a member by its address, with figures, links, actions and what happened to it', {
    timeout: 60_000,
  }, async () => {
    await page.getByRole('button', { name: 'quorate-2', exact: true }).click();
    await expectPage(page).toHaveURL(/\?id=[0-9a-f]+$/);
    await page.reload();
    await expectPage(dashboard.dialog.getByRole('region', { name: 'Raft links' })).toContainText('quorate-0');
    await expectPage(dashboard.dialog.getByRole('region', { name: 'Actions' })).toContainText(
      'Standby replicas require etcd 3.6 or newer',
    );
    await expectPage(dashboard.dialog.getByRole('list', { name: 'Events of quorate-2' })).toContainText(
      'quorate-2 started',
    );
    await page.keyboard.press('Escape');
    await expectPage(page).toHaveURL(/\/replicas$/);
  });

  it('refuses to promote a learner that never started, says why, and evicts it', { timeout: 90_000 }, async () => {
    const cluster = present();
    const joiner = cluster.replica(3);
    expectSuccess('quorated join of quorate-3', await cluster.join(joiner));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    await expectPage(dashboard.member('quorate-3')).toContainText('Not started', shown);
    const promote = await openAction(page, 'quorate-3', 'Promote…');
    await expectPage(promote).toBeDisabled();
    await expectPage(promote).toHaveAccessibleDescription(/unreachable/);
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Evict quorate-3…' }).click();
    await dashboard.dialog.getByRole('textbox').fill('quorate-3');
    await dashboard.dialog.getByRole('button', { name: 'Evict quorate-3' }).click();
    await expectPage(dashboard.member('quorate-3')).toHaveCount(0, shown);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'quorate-2']);
  });

  it('removes a voter only with the loss accepted and the name typed; its own page goes on at another replica, signed in', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const leaving = cluster.replica(2);
    const there = (await browser.openPage()).page;
    const { tolerance } = createDashboardPage(there);
    await createSignInPage(there).signIn(leaving.publicUrl, {
      name: ADMINISTRATOR,
      password: readPassword(cluster.replica(0)),
    });
    await expectPage(tolerance).toContainText('Survives 1 more failure', shown);
    await selectAction(page, 'quorate-2', 'Remove…');
    const { dialog } = dashboard;
    await expectPage(dialog.getByRole('group', { name: 'Failure tolerance after the change' })).toContainText(
      '2 of 2 voters up',
    );
    const confirm = dialog.getByRole('button', { name: 'Remove quorate-2' });
    await expectPage(confirm).toHaveAccessibleDescription(/unsafe/);
    await dialog.getByRole('checkbox').check();
    await expectPage(confirm).toHaveAccessibleDescription('Type quorate-2 to confirm.');
    await dialog.getByRole('textbox').fill('quorate-2');
    await confirm.click();
    await expectPage(dashboard.member('quorate-2')).toHaveCount(0, shown);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1']);
    await expectPage(
      there
        .getByRole('status')
        .filter({ hasText: 'quorate-2 was removed from the cluster. The dashboard is now served by' }),
    ).toBeVisible(shown);
    await expectPage(tolerance).toContainText('Does not survive another failure', shown);
    await expectPage(there.getByRole('alert').filter({ hasText: 'No replica is responding' })).toBeHidden();
    await takePicture(there, 'removed-host-light');
    await there.getByRole('link', { name: /^Open the dashboard on/ }).click();
    await there.waitForURL((url) => url.origin !== leaving.publicUrl && url.hash === '');
    await expectPage(tolerance).toContainText('Does not survive another failure', shown);
    await there.reload();
    await expectPage(tolerance).toContainText('Does not survive another failure', shown);
  });
});
