/**
 * Tests the Replicas page in Chromium against a real cluster: transferring leadership, evicting a learner and removing
 * a voter. Each test builds on the previous one.
 */
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { dieAt, expectKilled } from '../drills/failpoints';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { openAction, selectAction } from '../pages/action-menu';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';

/** The timeout for the page to show a change in the cluster. */
const uiWait = { timeout: 20_000 };
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('the Replicas page', () => {
  const getCluster = useCluster('members', { count: 4, founders: 3, block: 35, story: true });
  let browser: Browser;
  let page: Page;
  let dashboard: DashboardPage;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage({ width: 1500 }));
    dashboard = createDashboardPage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  it('transfers leadership after showing the consequences', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const first = await cluster.bootstrap();
    // The replicas start at the same time, so any of them can be the leader.
    const leader = (await cluster.leader(cluster.replicas.slice(0, 3))).name;
    const newLeader = leader === 'quorate-1' ? 'quorate-0' : 'quorate-1';
    await page.goto(`${first.publicUrl}/replicas#token=${cluster.adminToken()}`);
    const makeLeaderItem = await openAction(page, leader, 'Make leader…');
    await expectPage(makeLeaderItem).toBeDisabled();
    await expectPage(makeLeaderItem).toHaveAccessibleDescription('This member is already the leader.');
    await page.keyboard.press('Escape');
    await selectAction(page, newLeader, 'Make leader…');
    await expectPage(dashboard.dialog.getByRole('list', { name: 'Consequences' })).toContainText(
      `Leadership is transferred from ${leader} to ${newLeader}`,
    );
    await dashboard.dialog.getByRole('button', { name: `Make ${newLeader} the leader` }).click();
    // The announcement for screen readers is also a status, and starts with the same sentence.
    const confirmation = `${newLeader} is now the leader. The transfer took`;
    await expectPage(page.getByRole('status').filter({ hasText: confirmation })).toBeVisible(uiWait);
    await expectPage(dashboard.replicaRow(newLeader)).toContainText('Leader', uiWait);
  });

  it("opens a replica's details by URL, with Raft links, actions and events", {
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

  it('explains why a learner that never started cannot be promoted, and evicts it', { timeout: 90_000 }, async () => {
    const cluster = getCluster();
    const joiner = cluster.replica(3);
    expectSuccess('quorated join of quorate-3', await cluster.join(joiner));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    await expectPage(dashboard.replicaRow('quorate-3')).toContainText('Not started', uiWait);
    const promote = await openAction(page, 'quorate-3', 'Promote…');
    await expectPage(promote).toBeDisabled();
    await expectPage(promote).toHaveAccessibleDescription(/unreachable/);
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Evict quorate-3…' }).click();
    await dashboard.dialog.getByRole('textbox').fill('quorate-3');
    await dashboard.dialog.getByRole('button', { name: 'Evict quorate-3' }).click();
    await expectPage(dashboard.replicaRow('quorate-3')).toHaveCount(0, uiWait);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'quorate-2']);
  });

  it('removes a voter after confirmation, and fails over a dashboard that the voter served', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const removedReplica = cluster.replica(2);
    const removedReplicaPage = (await browser.openPage()).page;
    const { tolerance } = createDashboardPage(removedReplicaPage);
    await createSignInPage(removedReplicaPage).signIn(removedReplica.publicUrl, {
      name: ADMINISTRATOR,
      password: readPassword(cluster.replica(0)),
    });
    await expectPage(tolerance).toContainText('Survives 1 more failure', uiWait);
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
    await expectPage(dashboard.replicaRow('quorate-2')).toHaveCount(0, uiWait);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1']);
    await expectPage(
      removedReplicaPage
        .getByRole('status')
        .filter({ hasText: 'quorate-2 was removed from the cluster. The dashboard is now served by' }),
    ).toBeVisible(uiWait);
    await expectPage(tolerance).toContainText('Does not survive another failure', uiWait);
    await expectPage(
      removedReplicaPage.getByRole('alert').filter({ hasText: 'No replica is responding' }),
    ).toBeHidden();
    await saveScreenshot(removedReplicaPage, 'removed-host-light');
    await removedReplicaPage.getByRole('link', { name: /^Open the dashboard on/ }).click();
    await removedReplicaPage.waitForURL((url) => url.origin !== removedReplica.publicUrl && url.hash === '');
    await expectPage(tolerance).toContainText('Does not survive another failure', uiWait);
    await removedReplicaPage.reload();
    await expectPage(tolerance).toContainText('Does not survive another failure', uiWait);
  });
});
