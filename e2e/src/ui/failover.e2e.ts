/**
 * Tests dashboard failover in Chromium against a real cluster. When the serving replica is killed or frozen, the
 * dashboard must switch to another replica, stay signed in and apply each write exactly once. A sign-out must take
 * effect on all replicas. Each test builds on the previous one.
 */
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createFailoverPage, FAILOVER_TIMEOUT_MS, type FailoverPage } from '../pages/failover-page';
import { createSignInPage, type SignInPage } from '../pages/sign-in-page';

/** The time for the page to show a change in the status of the replicas. */
const UPDATE_TIMEOUT_MS = 15_000;
/** The time for an idle page to notice a sign-out on another replica. */
const SIGN_OUT_TIMEOUT_MS = 10_000;
const executablePath = chromiumPath();
const browserLabel = executablePath ?? 'no browser: install Chromium or set CHROME_PATH';

describe.runIf(executablePath !== null)(`dashboard failover (using ${browserLabel})`, () => {
  const getCluster = useCluster('survival', { count: 3, founders: 3, block: 34, story: true });
  let browser: Browser;
  let page: Page;
  let dashboard: DashboardPage;
  let signInPage: SignInPage;
  let failover: FailoverPage;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
    dashboard = createDashboardPage(page);
    signInPage = createSignInPage(page);
    failover = createFailoverPage(page, getCluster);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const administrator = () => ({ name: ADMINISTRATOR, password: readPassword(getCluster().replica(0)) });

  it('signs in with a password, and stays signed in after a reload', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const first = await cluster.bootstrap();
    await signInPage.signIn(first.publicUrl, administrator());
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.reload();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
  });

  it('moves API calls and the event stream to another replica when the serving replica is killed', {
    timeout: 60_000,
  }, async () => {
    const servingReplica = await failover.getServingReplica();
    await failover.failOver(servingReplica, { label: 'killed', inject: servingReplica.killAll });
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'moved-light');
  });

  it('reloads while the origin replica is down, and stays signed in on another replica', {
    timeout: 60_000,
  }, async () => {
    const dead = getCluster().replica(0);
    expect(dead.isRunning()).toBe(false);
    await page.reload();
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await failover.expectFailoverFrom(dead);
    dead.start();
    await dead.waitReady();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
  });

  it('fails over from a frozen replica whose connections stay open', { timeout: 60_000 }, async () => {
    const frozen = await failover.getServingReplica();
    try {
      await failover.failOver(frozen, { label: 'frozen', inject: frozen.pause });
    } finally {
      frozen.resume();
    }
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
  });

  it('creates exactly one token when the replica crashes between the write and the response', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const failingReplica = cluster.replica(1);
    await failingReplica.stop();
    // This failpoint crashes the replica after its first write, which is the token that the page creates.
    failingReplica.start({ env: { QUORATE_FAILPOINT: 'once:ran' } });
    await failingReplica.waitReady();
    const session = await browser.openPage();
    const secondDashboard = createDashboardPage(session.page);
    await secondDashboard.open(failingReplica.publicUrl, cluster.adminToken());
    await expectPage(secondDashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
    const { invitation } = await secondDashboard.createToken({ note: 'only one', uses: 1 });
    expect(invitation).toMatch(/^qri_/);
    expect(failingReplica.isRunning()).toBe(false);
    const createdTokens = (await cluster.tokens(cluster.replica(0))).filter((token) => token.name === 'only one');
    expect(createdTokens).toHaveLength(1);
    await secondDashboard.dialog.getByRole('button', { name: 'Done' }).click();
    await createFailoverPage(session.page, getCluster).expectFailoverFrom(failingReplica);
    failingReplica.start();
    await failingReplica.waitReady();
  });

  it('reports that no replica is responding, and reconnects automatically', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    await expectPage(page.getByRole('alert').filter({ hasText: 'No replica is responding' })).toBeVisible({
      timeout: FAILOVER_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'no-replica-light');
    await page.goto(cluster.replica(0).publicUrl);
    await expectPage(page.getByRole('heading', { name: 'No replica is responding' })).toBeVisible({
      timeout: FAILOVER_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'no-replica-reloaded-light');
    for (const replica of cluster.replicas) replica.start();
    for (const replica of cluster.replicas) await replica.waitReady();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
  });

  it('signs out another tab of the same session that a different replica serves', {
    timeout: 60_000,
  }, async () => {
    const origin = getCluster().replica(0);
    const secondTab = await page.context().newPage();
    // After the second tab has loaded, block the serving replica for that tab only, so that the two tabs use different
    // replicas.
    await secondTab.goto(origin.publicUrl);
    await expectPage(createDashboardPage(secondTab).tolerance).toContainText('Survives 1 more failure');
    const secondTabFailover = createFailoverPage(secondTab, getCluster);
    const servingReplica = await failover.getServingReplica();
    if ((await secondTabFailover.getServingReplica()) === servingReplica)
      await secondTabFailover.failOver(servingReplica, {
        label: 'unreachable',
        inject: () => secondTab.route(`${servingReplica.publicUrl}/**`, (route) => route.abort()),
        timeoutMs: 60_000,
      });
    expect(await secondTabFailover.getServingReplica()).not.toBe(servingReplica);
    await signInPage.signOut();
    const startMs = performance.now();
    await expectPage(createSignInPage(secondTab).heading).toBeVisible({ timeout: SIGN_OUT_TIMEOUT_MS });
    process.stdout.write(`sign-out reached the other page after ${Math.round(performance.now() - startMs)} ms\n`);
    await expectPage(signInPage.heading).toBeVisible();
    await secondTab.close();
    await signInPage.signIn(origin.publicUrl, administrator());
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
  });

  it('revokes all sessions on all replicas with "Sign out everywhere"', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const authenticatedRequest = page.waitForRequest((request) => request.headers()['authorization'] !== undefined);
    await page
      .getByRole('link', { name: 'Account settings' })
      .or(page.getByRole('button', { name: 'Account:' }))
      .first()
      .click();
    await page.getByRole('link', { name: 'Account settings' }).click();
    const token = ((await authenticatedRequest).headers()['authorization'] ?? '').replace('Bearer ', '');
    const otherSession = await browser.openPage();
    await createSignInPage(otherSession.page).signIn(cluster.replica(2).publicUrl, administrator());
    await expectPage(createDashboardPage(otherSession.page).tolerance).toContainText('Survives 1 more failure');
    await page.getByRole('button', { name: 'Sign out everywhere' }).click();
    await expectPage(signInPage.heading).toBeVisible();
    await expectPage(createSignInPage(otherSession.page).heading).toBeVisible({ timeout: SIGN_OUT_TIMEOUT_MS });
    for (const replica of cluster.replicas) {
      await waitFor(async () => (await replica.call({ path: '/v1/session', token })).status === 401, {
        timeoutMs: 5_000,
        description: `${replica.name} to reject the token`,
      });
    }
    await page.reload();
    await expectPage(signInPage.heading).toBeVisible();
  });
});
