/**
 * Tests dashboard operations that are interrupted by replica failures, in Chromium against a real cluster: evicting a
 * learner, creating a token while the quorum is lost, and watching a join. The first test starts the cluster.
 */

import { expect, type Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { dieAt, expectKilled } from '../drills/failpoints';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { openAction } from '../pages/action-menu';
import { clickThrough } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { createFailoverPage } from '../pages/failover-page';
import { createSignInPage } from '../pages/sign-in-page';
import type { OpenPage } from './testing/browser-fixtures';
import { test } from './testing/drill-fixtures';

const UPDATE_TIMEOUT_MS = 20_000;
const JOIN_TIMEOUT_MS = 45_000;
/** Matches the labels of buttons that start a write. All pages use the same verbs. */
const WRITE_BUTTON_LABEL =
  /^(Add|Adopt|Change|Create|Delete|Demote|Disable|Enable|Evict|Invite|Issue|Make|Mint|New|Promote|Pull|Remove|Renew|Replace|Reset|Revoke|Rotate|Save|Set|Unlock)\b/;
const PAGES: readonly (readonly [entry: string, tab?: string])[] = [
  ['Overview'],
  ['Hosts'],
  ['Hosts', 'Control plane'],
  ['Access', 'Users'],
  ['Settings', 'Certificates'],
  ['Settings'],
];

test.use({ clusterOptions: { name: 'survival-changes', count: 4, founders: 3, block: 43 } });

test.describe('dashboard operations during replica failures', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ viewport: { width: 1500, height: 900 } });

  const openDashboard = async (openPage: OpenPage, cluster: Cluster, url: string) => {
    const { page } = await openPage();
    await page.goto(url);
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    return { page, dashboard: createDashboardPage(page), failover: createFailoverPage(page, cluster) };
  };
  const adminTokenFragment = (cluster: Cluster) => `#token=${cluster.adminToken()}`;
  const restart = async (replica: Replica) => {
    replica.start();
    await replica.waitReady();
  };
  const listAuditEntries = async (cluster: Cluster, via: Replica, action: string) => {
    const response = await via.call({ path: '/v1/audit?limit=200', token: cluster.adminToken() });
    return ListAuditOutputSchema.parse(expectStatus('reading the audit log', response, 200)).entries.filter(
      (entry) => entry.action === action,
    );
  };

  test('evicts a learner exactly once when the replica crashes between the write and the response', async ({
    openPage,
    cluster,
  }) => {
    const first = await cluster.bootstrap();
    const failingReplica = cluster.replica(1);
    const learner = cluster.replica(3);
    expectSuccess('quorated join of quorate-3', await cluster.join(learner));
    learner.start(dieAt('joiner:installed'));
    await expectKilled(learner);
    // This failpoint crashes the replica after its first write, which is the eviction that the page requests.
    await failingReplica.stop();
    failingReplica.start(dieAt('mutation:ran'));
    await failingReplica.waitReady();
    const { page, dashboard, failover } = await openDashboard(
      openPage,
      cluster,
      `${failingReplica.publicUrl}/control-plane${adminTokenFragment(cluster)}`,
    );
    await page.getByRole('button', { name: 'Evict quorate-3…' }).click({ timeout: UPDATE_TIMEOUT_MS });
    await dashboard.dialog.getByRole('button', { name: 'Evict quorate-3' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'quorate-3 was evicted.' })).toBeVisible({
      timeout: UPDATE_TIMEOUT_MS,
    });
    await expect(dashboard.dialog).toHaveCount(0);
    await expect(dashboard.replicaRow('quorate-3')).toHaveCount(0, { timeout: UPDATE_TIMEOUT_MS });
    expect(failingReplica.isRunning()).toBe(false);
    await failover.expectFailoverFrom(failingReplica);
    await saveScreenshot(page, 'evicted-over-a-death-light');
    const removalEvents = (await cluster.events(first)).filter(
      ({ type }) => type === 'learner.evicted' || type === 'member.removed',
    );
    expect(removalEvents).toHaveLength(1);
    expect((await listAuditEntries(cluster, first, 'cluster.removeMember')).map(({ result }) => result)).toEqual([
      'done',
    ]);
    learner.wipe();
    await restart(failingReplica);
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2'], UPDATE_TIMEOUT_MS);
  });

  test('is read-only without a quorum, explains why, and recovers without a reload', async ({ openPage, cluster }) => {
    const first = cluster.replica(0);
    const lostReplicas = [cluster.replica(1), cluster.replica(2)];
    const { page, dashboard, failover } = await openDashboard(openPage, cluster, 'about:blank');
    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    await goTo(page, 'Hosts');
    await page.getByRole('button', { name: 'Add host' }).click();
    await page.getByLabel('Description').fill('in flight');
    const create = page.getByRole('button', { name: 'Create invitation' });
    const killed = Promise.all(lostReplicas.map((replica) => replica.killAll()));
    const bannerVisible = expect(
      page.getByText('No quorum: this host cannot reach the other hosts', { exact: true }),
    ).toBeVisible({
      timeout: UPDATE_TIMEOUT_MS,
    });
    await create.click();
    await expect(page.getByRole('alert').filter({ hasText: 'NO_QUORUM' })).toBeVisible({ timeout: UPDATE_TIMEOUT_MS });
    await saveScreenshot(page, 'click-without-quorum-light');
    await Promise.all([killed, bannerVisible]);
    await expect(create).toBeDisabled();
    await expect(create).toHaveAccessibleDescription(/has no quorum/);
    for (const [entry, tab] of PAGES) {
      await goTo(page, entry, tab);
      await expect(failover.noQuorum).toBeVisible();
      expect(await listEnabledWriteButtons(page), `enabled on ${tab ?? entry}`).toEqual([]);
    }
    await saveScreenshot(page, 'read-only-light');
    await goTo(page, 'Hosts', 'Control plane');
    await expect(await openAction(page, 'quorate-1', 'Drain…')).toBeDisabled();
    await expect(page.getByRole('menuitem', { disabled: false })).toHaveCount(0);
    await page.keyboard.press('Escape');
    await goTo(page, 'Settings');
    for (const replica of lostReplicas) replica.start();
    for (const replica of lostReplicas) await replica.waitReady();
    await goTo(page, 'Overview');
    await expect(failover.noQuorum).toHaveCount(0, { timeout: UPDATE_TIMEOUT_MS });
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
    await dashboard.createToken({ note: 'afterwards', uses: 1 });
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
  });

  test('tracks a join without interruption when the serving replica fails', async ({ openPage, cluster }) => {
    const first = cluster.replica(0);
    const failingReplica = cluster.replica(1);
    const joiner = cluster.replica(3);
    const { page, failover } = await openDashboard(
      openPage,
      cluster,
      `${failingReplica.publicUrl}/add-host${adminTokenFragment(cluster)}`,
    );
    await page.getByLabel('Role').selectOption('Control plane and VMs');
    await page.getByLabel('Description').fill('watched');
    await page.getByRole('button', { name: 'Create invitation' }).click();
    const command = page.getByRole('group', { name: 'Join command', exact: true }).locator('code');
    const invitation = /qri_\S+/.exec((await command.textContent()) ?? '')?.[0] ?? '';
    expectSuccess('quorated join --invite', await cluster.join(joiner, { invitation, via: failingReplica }));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    const joiningHost = page
      .getByRole('list', { name: 'Hosts that used this invitation' })
      .getByRole('listitem', { name: joiner.name, exact: true });
    await expect(joiningHost).toContainText('Joining', { timeout: UPDATE_TIMEOUT_MS });
    await watchForGaps(page, joiner.name);
    await failover.failOver(failingReplica, {
      label: 'killed during a join',
      inject: failingReplica.killAll,
    });
    await expect(joiningHost).toContainText('Joining');
    await saveScreenshot(page, 'join-over-a-death-light');
    joiner.start();
    await expect(joiningHost).toContainText('Joined', { timeout: JOIN_TIMEOUT_MS });
    expect(await page.evaluate(() => 'hadGap' in window), 'the joining host briefly disappeared from the list').toBe(
      false,
    );
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    await joiner.waitReady();
    await restart(failingReplica);
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2', 'quorate-3'], JOIN_TIMEOUT_MS);
  });
});

const goTo = async (page: Page, entry: string, tab?: string): Promise<void> => {
  await clickThrough(page, entry, tab);
  await page.getByRole('heading', { level: 1, name: tab ?? entry }).waitFor();
};

/** Returns the labels of the enabled buttons that start a write. */
const listEnabledWriteButtons = async (page: Page): Promise<readonly string[]> => {
  const buttons = await page.getByRole('main').getByRole('button', { name: WRITE_BUTTON_LABEL, disabled: false }).all();
  return Promise.all(
    buttons.map(async (button) => (await button.getAttribute('aria-label')) ?? (await button.textContent()) ?? ''),
  );
};

/** Sets `window.hadGap` if the host is ever missing from the list from now on. */
const watchForGaps = (page: Page, name: string): Promise<void> =>
  page.evaluate((label) => {
    new MutationObserver(() => {
      if (document.querySelector(`li[aria-label="${label}"]`) === null) Object.assign(window, { hadGap: true });
    }).observe(document.body, { childList: true, subtree: true });
  }, name);
