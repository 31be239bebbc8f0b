/**
 * The page outlives its replica: killed, frozen, or killed in the middle of a change, the page goes on at another, signed in, with every click done once.
 * Signed out on one replica is signed out on all.
 */
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createSignInPage, type SignInPage } from '../pages/sign-in-page';
import { createSurvivingPage, MOVED_WITHIN_MS, type SurvivingPage } from '../pages/surviving-page';

/** Until the status that a replica has of the others shows on the page. */
const TOLD_WITHIN_MS = 15_000;
/** Until a sign-out on another replica shows on a page that does nothing. */
const SIGNED_OUT_WITHIN_MS = 10_000;
const executablePath = chromiumPath();
const where = executablePath ?? 'nowhere: no Chromium found, install it or name it in CHROME_PATH';

describe.runIf(executablePath !== null)(`a page that outlives its replica, looked at with ${where}`, () => {
  const present = useCluster('survival', { count: 3, founders: 3, block: 34, story: true });
  let browser: Browser;
  let page: Page;
  let dashboard: DashboardPage;
  let door: SignInPage;
  let surviving: SurvivingPage;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
    dashboard = createDashboardPage(page);
    door = createSignInPage(page);
    surviving = createSurvivingPage(page, present);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const administrator = () => ({ name: ADMINISTRATOR, password: readPassword(present().replica(0)) });

  it('signs in with name and password, and stays signed in when it is loaded again', { timeout: 120_000 }, async () => {
    const cluster = present();
    const first = await cluster.found();
    await door.signIn(first.publicUrl, administrator());
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.reload();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
  });

  it('moves calls and stream when the serving replica is killed, and names the new one', {
    timeout: 60_000,
  }, async () => {
    const left = await surviving.serving();
    await surviving.leave(left, { what: 'killed', harm: left.killAll });
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: TOLD_WITHIN_MS,
    });
    await takePicture(page, 'moved-light');
  });

  it('loads again at the dead origin and goes on elsewhere, signed in', { timeout: 60_000 }, async () => {
    const dead = present().replica(0);
    expect(dead.isRunning()).toBe(false);
    await page.reload();
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: TOLD_WITHIN_MS,
    });
    await surviving.expectMovedFrom(dead);
    dead.start();
    await dead.waitReady();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: TOLD_WITHIN_MS });
  });

  it('leaves a replica that has frozen, although its connections stand', { timeout: 60_000 }, async () => {
    const frozen = await surviving.serving();
    try {
      await surviving.leave(frozen, { what: 'frozen', harm: frozen.pause });
    } finally {
      frozen.resume();
    }
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
  });

  it('mints exactly one token when the replica dies after it was made and before it was answered', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const dying = cluster.replica(1);
    await dying.stop();
    // It dies at its first change, which is the one that the page asks for.
    dying.start({ env: { QUORATE_FAILPOINT: 'once:ran' } });
    await dying.waitReady();
    const opened = await browser.openPage();
    const there = createDashboardPage(opened.page);
    await there.open(dying.publicUrl, cluster.adminToken());
    await expectPage(there.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
    const { invitation } = await there.createToken({ note: 'only one', uses: 1 });
    expect(invitation).toMatch(/^qri_/);
    expect(dying.isRunning()).toBe(false);
    const minted = (await cluster.tokens(cluster.replica(0))).filter((token) => token.name === 'only one');
    expect(minted).toHaveLength(1);
    await there.dialog.getByRole('button', { name: 'Done' }).click();
    await createSurvivingPage(opened.page, present).expectMovedFrom(dying);
    dying.start();
    await dying.waitReady();
  });

  it('says with nobody there that nobody is there, and goes on by itself', { timeout: 120_000 }, async () => {
    const cluster = present();
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    await expectPage(page.getByRole('alert').filter({ hasText: 'No replica is responding' })).toBeVisible({
      timeout: MOVED_WITHIN_MS,
    });
    await takePicture(page, 'nobody-light');
    await page.goto(cluster.replica(0).publicUrl);
    await expectPage(page.getByRole('heading', { name: 'No replica is responding' })).toBeVisible({
      timeout: MOVED_WITHIN_MS,
    });
    await takePicture(page, 'nobody-loaded-again-light');
    for (const replica of cluster.replicas) replica.start();
    for (const replica of cluster.replicas) await replica.waitReady();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: 30_000 });
  });

  it('ends at once on a page of the same session that another replica serves, when it is signed out here', {
    timeout: 60_000,
  }, async () => {
    const home = present().replica(0);
    const away = await page.context().newPage();
    // For this page alone the home replica is out of reach, once it is loaded.
    await away.goto(home.publicUrl);
    await expectPage(createDashboardPage(away).tolerance).toContainText('Survives 1 more failure');
    const awaySurviving = createSurvivingPage(away, present);
    const here = await surviving.serving();
    if ((await awaySurviving.serving()) === here)
      await awaySurviving.leave(here, {
        what: 'out of reach',
        harm: () => away.route(`${here.publicUrl}/**`, (route) => route.abort()),
        withinMs: 60_000,
      });
    expect(await awaySurviving.serving()).not.toBe(here);
    await door.signOut();
    const since = performance.now();
    await expectPage(createSignInPage(away).heading).toBeVisible({ timeout: SIGNED_OUT_WITHIN_MS });
    process.stdout.write(
      `signed out elsewhere: the other page knew after ${Math.round(performance.now() - since)} ms\n`,
    );
    await expectPage(door.heading).toBeVisible();
    await away.close();
    await door.signIn(home.publicUrl, administrator());
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
  });

  it('is signed out everywhere when it signs out anywhere', { timeout: 60_000 }, async () => {
    const cluster = present();
    const requested = page.waitForRequest((request) => request.headers()['authorization'] !== undefined);
    await page
      .getByRole('link', { name: 'Account settings' })
      .or(page.getByRole('button', { name: 'Account:' }))
      .first()
      .click();
    await page.getByRole('link', { name: 'Account settings' }).click();
    const token = ((await requested).headers()['authorization'] ?? '').replace('Bearer ', '');
    const other = await browser.openPage();
    await createSignInPage(other.page).signIn(cluster.replica(2).publicUrl, administrator());
    await expectPage(createDashboardPage(other.page).tolerance).toContainText('Survives 1 more failure');
    await page.getByRole('button', { name: 'Sign out everywhere' }).click();
    await expectPage(door.heading).toBeVisible();
    await expectPage(createSignInPage(other.page).heading).toBeVisible({ timeout: SIGNED_OUT_WITHIN_MS });
    for (const replica of cluster.replicas) {
      await waitFor(async () => (await replica.call({ path: '/v1/session', token })).status === 401, {
        timeoutMs: 5_000,
        what: `${replica.name} to refuse the token`,
      });
    }
    await page.reload();
    await expectPage(door.heading).toBeVisible();
  });
});
