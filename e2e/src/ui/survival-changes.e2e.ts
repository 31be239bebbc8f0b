/**
 * What an operator is at while replicas die: a learner is evicted once although the replica dies between doing and answering, a join is watched on
 * without a gap, and without a quorum the page is read-only, says why, and heals by itself.
 */

import type { Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dieAt, expectKilled } from '../drills/crash-and-repeat';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { openAction } from '../pages/action-menu';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { createSurvivingPage } from '../pages/surviving-page';

const TOLD_WITHIN_MS = 20_000;
const JOINED_WITHIN_MS = 45_000;
/** What buttons that change something begin with; all pages use the same verbs. */
const CHANGES =
  /^(Add|Adopt|Change|Create|Delete|Demote|Disable|Enable|Evict|Invite|Issue|Make|Mint|New|Promote|Pull|Remove|Renew|Replace|Reset|Revoke|Rotate|Save|Set|Unlock)\b/;
const PAGES = ['Overview', 'Replicas', 'Add replica', 'Access control', 'Certificates', 'Settings'];
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('work at the dashboard that replicas die under', () => {
  const present = useCluster('survival-changes', { count: 4, founders: 3, block: 43, story: true });
  let browser: Browser;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const open = async (url: string) => {
    const { page } = await browser.openPage({ width: 1500 });
    await page.goto(url);
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    return { page, dashboard: createDashboardPage(page), surviving: createSurvivingPage(page, present) };
  };
  const asAdmin = () => `#token=${present().adminToken()}`;
  const restart = async (replica: Replica) => {
    replica.start();
    await replica.waitReady();
  };
  const audited = async (via: Replica, action: string) => {
    const answer = await via.call({ path: '/v1/audit?limit=200', token: present().adminToken() });
    return ListAuditOutputSchema.parse(expectStatus('reading the audit log', answer, 200)).entries.filter(
      (entry) => entry.action === action,
    );
  };

  it('evicts a learner exactly once when the replica dies after it was done and before it was answered', {
    timeout: 180_000,
  }, async () => {
    const cluster = present();
    const first = await cluster.found();
    const dying = cluster.replica(1);
    const learner = cluster.replica(3);
    expectSuccess('quorated join of quorate-3', await cluster.join(learner));
    learner.start(dieAt('joiner:installed'));
    await expectKilled(learner);
    // It dies at its first change, which is the one that the page asks for.
    await dying.stop();
    dying.start(dieAt('once:ran'));
    await dying.waitReady();
    const { page, dashboard, surviving } = await open(`${dying.publicUrl}/replicas${asAdmin()}`);
    await page.getByRole('button', { name: 'Evict quorate-3…' }).click({ timeout: TOLD_WITHIN_MS });
    await dashboard.dialog.getByRole('textbox').fill('quorate-3');
    await dashboard.dialog.getByRole('button', { name: 'Evict quorate-3' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'quorate-3 was evicted.' })).toBeVisible({
      timeout: TOLD_WITHIN_MS,
    });
    await expectPage(dashboard.dialog).toHaveCount(0);
    await expectPage(dashboard.member('quorate-3')).toHaveCount(0, { timeout: TOLD_WITHIN_MS });
    expect(dying.isRunning()).toBe(false);
    await surviving.expectMovedFrom(dying);
    await takePicture(page, 'evicted-over-a-death-light');
    const ended = (await cluster.events(first)).filter(
      ({ type }) => type === 'learner.evicted' || type === 'member.removed',
    );
    expect(ended).toHaveLength(1);
    expect((await audited(first, 'cluster.removeMember')).map(({ result }) => result)).toEqual(['done']);
    learner.wipe();
    await restart(dying);
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2'], TOLD_WITHIN_MS);
    await page.close();
  });

  it('is read-only without a quorum, says why, and heals without being loaded again', {
    timeout: 180_000,
  }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const lost = [cluster.replica(1), cluster.replica(2)];
    const { page, dashboard, surviving } = await open('about:blank');
    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    await page.getByRole('button', { name: 'Add replica' }).first().click();
    await dashboard.dialog.getByLabel('Description').fill('in flight');
    const create = dashboard.dialog.getByRole('button', { name: 'Create token' });
    const killed = Promise.all(lost.map((replica) => replica.killAll()));
    // Behind the dialog it has no role.
    const told = expectPage(page.getByText('Quorum lost: the cluster is read-only', { exact: true })).toBeVisible({
      timeout: TOLD_WITHIN_MS,
    });
    await create.click();
    await expectPage(dashboard.dialog.getByRole('alert')).toContainText('NO_QUORUM', { timeout: TOLD_WITHIN_MS });
    await takePicture(page, 'click-without-quorum-light');
    await Promise.all([killed, told]);
    await expectPage(create).toBeDisabled();
    await expectPage(create).toHaveAccessibleDescription(/lost quorum/);
    await dashboard.dialog.getByRole('button', { name: 'Cancel' }).click();
    for (const name of PAGES) {
      await goTo(page, name);
      await expectPage(surviving.noQuorum).toBeVisible();
      expect(await enabledChanges(page), `enabled on ${name}`).toEqual([]);
    }
    await takePicture(page, 'read-only-light');
    await goTo(page, 'Replicas');
    await expectPage(await openAction(page, 'quorate-1', 'Drain…')).toBeDisabled();
    await expectPage(page.getByRole('menuitem', { disabled: false })).toHaveCount(0);
    await page.keyboard.press('Escape');
    await goTo(page, 'Settings');
    for (const replica of lost) replica.start();
    for (const replica of lost) await replica.waitReady();
    await goTo(page, 'Overview');
    await expectPage(surviving.noQuorum).toHaveCount(0, { timeout: TOLD_WITHIN_MS });
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: TOLD_WITHIN_MS });
    await dashboard.createToken({ note: 'afterwards', uses: 1 });
    await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    await page.close();
  });

  it('watches a join to its end at another replica when the serving one dies, without a gap', {
    timeout: 180_000,
  }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const dying = cluster.replica(1);
    const joiner = cluster.replica(3);
    const { page, surviving } = await open(`${dying.publicUrl}/join${asAdmin()}`);
    await page.getByLabel('Description').fill('watched');
    await page.getByRole('button', { name: 'Create invitation' }).click();
    const command = page.getByRole('group', { name: 'Join command', exact: true }).locator('code');
    const invitation = /qri_\S+/.exec((await command.textContent()) ?? '')?.[0] ?? '';
    expectSuccess('quorated join --invite', await cluster.join(joiner, { invitation, via: dying }));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    const arrival = page
      .getByRole('list', { name: 'Hosts that used this invitation' })
      .getByRole('listitem', { name: joiner.name, exact: true });
    await expectPage(arrival).toContainText('Joining', { timeout: TOLD_WITHIN_MS });
    await watchForGaps(page, joiner.name);
    await surviving.leave(dying, { what: 'killed while a join was watched', harm: dying.killAll });
    await expectPage(arrival).toContainText('Joining');
    await takePicture(page, 'join-over-a-death-light');
    joiner.start();
    await expectPage(arrival).toContainText('Joined', { timeout: JOINED_WITHIN_MS });
    expect(await page.evaluate(() => 'hadGap' in window), 'the join was off the page for a moment').toBe(false);
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    await joiner.waitReady();
    await restart(dying);
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2', 'quorate-3'], JOINED_WITHIN_MS);
  });
});

const goTo = async (page: Page, name: string): Promise<void> => {
  await page.getByRole('navigation').getByRole('link', { name, exact: true }).first().click();
  await page.getByRole('main').getByRole('heading', { level: 1 }).waitFor();
};

/** Buttons of the page that would change something and can be pressed. */
const enabledChanges = async (page: Page): Promise<readonly string[]> => {
  const buttons = await page.getByRole('main').getByRole('button', { name: CHANGES, disabled: false }).all();
  return Promise.all(
    buttons.map(async (button) => (await button.getAttribute('aria-label')) ?? (await button.textContent()) ?? ''),
  );
};

/** Notes whether the host is ever missing from the list from now on. */
const watchForGaps = (page: Page, name: string): Promise<void> =>
  page.evaluate((label) => {
    new MutationObserver(() => {
      if (document.querySelector(`li[aria-label="${label}"]`) === null) Object.assign(window, { hadGap: true });
    }).observe(document.body, { childList: true, subtree: true });
  }, name);
