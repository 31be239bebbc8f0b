/**
 * Tests dashboard failover in Chromium against a real cluster. When the serving replica is killed or frozen, the
 * dashboard must switch to another replica, stay signed in and apply each write exactly once. A sign-out must take
 * effect on all replicas. Each test builds on the previous one.
 */

import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage } from '../pages/dashboard-page';
import { createFailoverPage, FAILOVER_TIMEOUT_MS } from '../pages/failover-page';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

/** The time for the page to show a change in the status of the replicas. */
const UPDATE_TIMEOUT_MS = 15_000;
/** The time for an idle page to notice a sign-out on another replica. */
const SIGN_OUT_TIMEOUT_MS = 10_000;

test.use({ clusterOptions: { name: 'survival', count: 3, founders: 3, block: 34 } });

test.describe('dashboard failover', () => {
  test.describe.configure({ mode: 'serial' });

  const administrator = (cluster: Cluster) => ({ name: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });

  test('signs in with a password, and stays signed in after a reload', async ({
    page,
    dashboard,
    signInPage,
    cluster,
  }) => {
    const first = await cluster.bootstrap();
    await signInPage.signIn(first.publicUrl, administrator(cluster));
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.reload();
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
  });

  test('moves API calls and the event stream to another replica when the serving replica is killed', async ({
    page,
    dashboard,
    failover,
  }) => {
    const servingReplica = await failover.getServingReplica();
    await failover.failOver(servingReplica, { label: 'killed', inject: servingReplica.killAll });
    await expect(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'moved-light');
  });

  test('reloads while the origin replica is down, and stays signed in on another replica', async ({
    page,
    dashboard,
    failover,
    cluster,
  }) => {
    const dead = cluster.replica(0);
    expect(dead.isRunning()).toBe(false);
    await page.reload();
    await expect(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await failover.expectFailoverFrom(dead);
    dead.start();
    await dead.waitReady();
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
  });

  test('fails over from a frozen replica whose connections stay open', async ({ dashboard, failover }) => {
    const frozen = await failover.getServingReplica();
    try {
      await failover.failOver(frozen, { label: 'frozen', inject: frozen.pause });
    } finally {
      frozen.resume();
    }
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
  });

  test('creates exactly one token when the replica crashes between the write and the response', async ({
    openPage,
    cluster,
  }) => {
    const failingReplica = cluster.replica(1);
    await failingReplica.stop();
    // This failpoint crashes the replica after its first write, which is the token that the page creates.
    failingReplica.start({ env: { QUORATE_FAILPOINT: 'mutation:ran' } });
    await failingReplica.waitReady();
    const session = await openPage();
    const secondDashboard = createDashboardPage(session.page);
    await secondDashboard.open(failingReplica.publicUrl, cluster.adminToken());
    await expect(secondDashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
    const { invitation } = await secondDashboard.createToken({ note: 'only one', uses: 1 });
    expect(invitation).toMatch(/^qri_/);
    expect(failingReplica.isRunning()).toBe(false);
    const createdTokens = (await cluster.tokens(cluster.replica(0))).filter((token) => token.name === 'only one');
    expect(createdTokens).toHaveLength(1);
    await createFailoverPage(session.page, cluster).expectFailoverFrom(failingReplica);
    failingReplica.start();
    await failingReplica.waitReady();
  });

  test('reports that no replica is responding, and reconnects automatically', async ({ page, dashboard, cluster }) => {
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    await expect(page.getByRole('alert').filter({ hasText: 'No host is responding' })).toBeVisible({
      timeout: FAILOVER_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'no-replica-light');
    await page.goto(cluster.replica(0).publicUrl);
    await expect(page.getByRole('heading', { name: 'No host is responding' })).toBeVisible({
      timeout: FAILOVER_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'no-replica-reloaded-light');
    for (const replica of cluster.replicas) replica.start();
    for (const replica of cluster.replicas) await replica.waitReady();
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
  });

  test('signs out another tab of the same session that a different replica serves', async ({
    page,
    dashboard,
    signInPage,
    failover,
    cluster,
  }) => {
    const origin = cluster.replica(0);
    const secondTab = await page.context().newPage();
    // After the second tab has loaded, block the serving replica for that tab only, so that the two tabs use different
    // replicas. A route does not cut an open WebSocket, so the tab gets none to that replica, as behind a strict proxy.
    const servingReplica = await failover.getServingReplica();
    await secondTab.routeWebSocket(`${servingReplica.publicUrl.replace('http', 'ws')}/**`, (socket) => socket.close());
    await secondTab.goto(origin.publicUrl);
    await expect(createDashboardPage(secondTab).tolerance).toContainText('Survives 1 more failure');
    const secondTabFailover = createFailoverPage(secondTab, cluster);
    if ((await secondTabFailover.getServingReplica()) === servingReplica)
      await secondTabFailover.failOver(servingReplica, {
        label: 'unreachable',
        inject: () => secondTab.route(`${servingReplica.publicUrl}/**`, (route) => route.abort()),
        timeoutMs: 60_000,
      });
    expect(await secondTabFailover.getServingReplica()).not.toBe(servingReplica);
    await signInPage.signOut();
    const startMs = performance.now();
    await expect(createSignInPage(secondTab).heading).toBeVisible({ timeout: SIGN_OUT_TIMEOUT_MS });
    process.stdout.write(`sign-out reached the other page after ${Math.round(performance.now() - startMs)} ms\n`);
    await expect(signInPage.heading).toBeVisible();
    await secondTab.close();
    await signInPage.signIn(origin.publicUrl, administrator(cluster));
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
  });

  test('revokes all sessions on all replicas with "Sign out everywhere"', async ({
    page,
    signInPage,
    openPage,
    cluster,
  }) => {
    const authenticatedRequest = page.waitForRequest((request) => request.headers()['authorization'] !== undefined);
    await page
      .getByRole('link', { name: 'Account settings' })
      .or(page.getByRole('button', { name: 'Account:' }))
      .first()
      .click();
    await page.getByRole('link', { name: 'Account settings' }).click();
    const token = ((await authenticatedRequest).headers()['authorization'] ?? '').replace('Bearer ', '');
    const otherSession = await openPage();
    await createSignInPage(otherSession.page).signIn(cluster.replica(2).publicUrl, administrator(cluster));
    await expect(createDashboardPage(otherSession.page).tolerance).toContainText('Survives 1 more failure');
    await page.getByRole('button', { name: 'Sign out everywhere' }).click();
    await expect(signInPage.heading).toBeVisible();
    await expect(createSignInPage(otherSession.page).heading).toBeVisible({ timeout: SIGN_OUT_TIMEOUT_MS });
    for (const replica of cluster.replicas) {
      await waitFor(async () => (await replica.call({ path: '/v1/session', token })).status === 401, {
        timeoutMs: 5_000,
        description: `${replica.name} to reject the token`,
      });
    }
    await page.reload();
    await expect(signInPage.heading).toBeVisible();
  });
});
