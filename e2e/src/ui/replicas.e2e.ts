/**
 * Tests the Control plane page in Chromium against a real cluster: transferring leadership, evicting a learner and removing
 * a voter. Each test builds on the previous one.
 */

import { expect } from '@playwright/test';
import { dieAt, expectKilled } from '../drills/failpoints';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import { expectSuccess } from '../harness/run-command';
import { openAction, selectAction } from '../pages/action-menu';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

/** The timeout for the page to show a change in the cluster. */
const uiWait = { timeout: 20_000 };

test.use({ clusterOptions: { name: 'members', count: 4, founders: 3, block: 35 } });

test.describe('the Control plane page', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ viewport: { width: 1500, height: 900 } });

  test('transfers leadership after showing the consequences', async ({ page, dashboard, cluster }) => {
    const first = await cluster.bootstrap();
    // The replicas start at the same time, so any of them can be the leader.
    const leader = (await cluster.leader(cluster.replicas.slice(0, 3))).name;
    const newLeader = leader === 'quorate-1' ? 'quorate-0' : 'quorate-1';
    await page.goto(`${first.publicUrl}/control-plane#token=${cluster.adminToken()}`);
    const makeLeaderItem = await openAction(page, leader, 'Make leader…');
    await expect(makeLeaderItem).toBeDisabled();
    await expect(makeLeaderItem).toHaveAccessibleDescription('This member is already the leader.');
    await page.keyboard.press('Escape');
    await selectAction(page, newLeader, 'Make leader…');
    await expect(dashboard.dialog.getByRole('list', { name: 'Consequences' })).toContainText(
      `Leadership is transferred from ${leader} to ${newLeader}`,
    );
    await dashboard.dialog.getByRole('button', { name: `Make ${newLeader} the leader` }).click();
    const confirmation = `Leadership was transferred to ${newLeader} in`;
    await expect(page.getByRole('status').filter({ hasText: confirmation })).toBeVisible(uiWait);
    await expect(dashboard.replicaRow(newLeader)).toContainText('Leader', uiWait);
  });

  test("opens a replica's details by URL, with Raft links, actions and events", async ({
    page,
    dashboard,
    cluster,
  }) => {
    await page.getByRole('button', { name: 'quorate-2', exact: true }).click();
    await expect(page).toHaveURL(/\?id=[0-9a-f]+$/);
    await page.reload();
    await expect(dashboard.dialog.getByRole('region', { name: 'Raft links' })).toContainText('quorate-0');
    const { members } = await cluster.status(cluster.replica(0));
    const hasOldEtcd = members.some(({ etcdVersion }) => etcdVersion?.startsWith('3.5.'));
    await expect(dashboard.dialog.getByRole('region', { name: 'Actions' })).toContainText(
      hasOldEtcd ? 'Standby replicas require etcd 3.6 or newer' : 'Demote',
    );
    await expect(dashboard.dialog.getByRole('list', { name: 'Events of quorate-2' })).toContainText(
      'quorate-2 started',
    );
    await page.keyboard.press('Escape');
    await expect(page).toHaveURL(/\/control-plane$/);
  });

  test('explains why a learner that never started cannot be promoted, and evicts it', async ({
    page,
    dashboard,
    cluster,
  }) => {
    const joiner = cluster.replica(3);
    expectSuccess('quorated join of quorate-3', await cluster.join(joiner));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    await expect(dashboard.replicaRow('quorate-3')).toContainText('Not started', uiWait);
    const promote = await openAction(page, 'quorate-3', 'Promote…');
    await expect(promote).toBeDisabled();
    await expect(promote).toHaveAccessibleDescription(/unreachable/);
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Evict quorate-3…' }).click();
    await dashboard.dialog.getByRole('button', { name: 'Evict quorate-3' }).click();
    await expect(dashboard.replicaRow('quorate-3')).toHaveCount(0, uiWait);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'quorate-2']);
  });

  test('removes a voter after confirmation, and fails over a dashboard that the voter served', async ({
    page,
    dashboard,
    openPage,
    cluster,
  }) => {
    const removedReplica = cluster.replica(2);
    const removedReplicaPage = (await openPage()).page;
    const { tolerance } = createDashboardPage(removedReplicaPage);
    await createSignInPage(removedReplicaPage).signIn(removedReplica.publicUrl, {
      name: ADMINISTRATOR,
      password: readPassword(cluster.replica(0)),
    });
    await expect(tolerance).toContainText('Survives 1 more failure', uiWait);
    await selectAction(page, 'quorate-2', 'Remove…');
    const { dialog } = dashboard;
    await expect(dialog.getByRole('group', { name: 'Failure tolerance after the change' })).toContainText(
      '2 of 2 voters up',
    );
    const confirm = dialog.getByRole('button', { name: 'Remove quorate-2' });
    await expect(confirm).toHaveAccessibleDescription(/unsafe/);
    await dialog.getByRole('checkbox').check();
    await expect(confirm).toHaveAccessibleDescription('Type quorate-2 to confirm.');
    await dialog.getByRole('textbox').fill('quorate-2');
    await confirm.click();
    await expect(dashboard.replicaRow('quorate-2')).toHaveCount(0, uiWait);
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1']);
    await expect(
      removedReplicaPage
        .getByRole('status')
        .filter({ hasText: 'quorate-2 was removed from the cluster. The dashboard is now connected to' }),
    ).toBeVisible(uiWait);
    await expect(tolerance).toContainText('Does not survive another failure', uiWait);
    await expect(removedReplicaPage.getByRole('alert').filter({ hasText: 'No host is responding' })).toBeHidden();
    await saveScreenshot(removedReplicaPage, 'removed-host-light');
    await removedReplicaPage.getByRole('link', { name: /^Open the dashboard on/ }).click();
    await removedReplicaPage.waitForURL((url) => url.origin !== removedReplica.publicUrl && url.hash === '');
    await expect(tolerance).toContainText('Does not survive another failure', uiWait);
    await removedReplicaPage.reload();
    await expect(tolerance).toContainText('Does not survive another failure', uiWait);
  });
});
