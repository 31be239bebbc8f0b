/**
 * A page whose replica is cut off, not killed: from everybody, so that packets vanish and nobody is told; and from the other replicas alone, so that
 * it still answers the browser and cannot serve. And the way back to it, which only the operator takes.
 */
import type { Page } from '@playwright/test';
import { afterAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { hasNamespaces } from '../harness/namespaces';
import { chromiumOnOperatorHost } from '../harness/operator-host';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { createSurvivingPage, type SurvivingPage } from '../pages/surviving-page';

const TOLD_WITHIN_MS = 15_000;
/** A replica that is cut off from the others knows after an election timeout or two; then the page looks for another. */
const LEFT_WITHIN_MS = 12_000;
const executablePath = chromiumPath();
const isolated = await hasNamespaces();
const how = isolated ? 'cut by dropping its packets' : 'frozen: cutting needs root and ip';

describe.runIf(executablePath !== null)(`a page whose replica is cut off (${how})`, () => {
  const present = useCluster('survival-partition', { count: 3, founders: 3, block: 43, isolated, story: true });
  let browser: Browser;
  let page: Page;
  let dashboard: DashboardPage;
  let surviving: SurvivingPage;

  afterAll(() => browser?.close(), 30_000);

  const cut = (index: number) => present().namespaces?.cut(index) ?? present().replica(index).pause();
  const heal = (index: number) => present().namespaces?.heal(index) ?? present().replica(index).resume();
  const again = (name: string) => page.getByRole('button', { name: `Use ${name} again` });

  it('is signed in at the first of three', { timeout: 120_000 }, async () => {
    const cluster = present();
    browser = await launchBrowser(chromiumOnOperatorHost(cluster, executablePath ?? ''));
    ({ page } = await browser.openPage());
    dashboard = createDashboardPage(page);
    surviving = createSurvivingPage(page, present);
    const first = await cluster.found();
    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
    await expectPage(dashboard.stream).toContainText('Live');
    await dashboard.expectFetchedAhead();
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
  });

  it('moves when its replica goes silent, signed in, and can change things there', { timeout: 60_000 }, async () => {
    const first = present().replica(0);
    await surviving.leave(first, { what: 'cut off from everybody', harm: () => cut(0) });
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: TOLD_WITHIN_MS,
    });
    await takePicture(page, 'partition-light');
    await dashboard.createToken({ note: 'during the partition', uses: 1 });
    await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
    await expectPage(again(first.name)).toHaveCount(0);
  });

  it('offers the way back when its home replica answers again, and goes there only when asked', {
    timeout: 60_000,
  }, async () => {
    const first = present().replica(0);
    await heal(0);
    await expectPage(again(first.name)).toBeVisible({ timeout: TOLD_WITHIN_MS });
    expect(await surviving.serving()).not.toBe(first);
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: TOLD_WITHIN_MS });
    expect(await surviving.serving()).not.toBe(first);
    await takePicture(page, 'way-back-light');
    await again(first.name).click();
    await expectPage(surviving.banner).toContainText(`Served by ${first.name} again because you switched replicas`);
    await expectPage(dashboard.stream).toContainText('Live');
    expect(await surviving.serving()).toBe(first);
    await expectPage(again(first.name)).toHaveCount(0);
  });

  it.runIf(isolated)(
    'leaves a replica that answers but is cut off from the others, and says that it had no quorum',
    { timeout: 90_000 },
    async () => {
      const cluster = present();
      const first = cluster.replica(0);
      const second = cluster.replica(1);
      await surviving.leave(first, {
        what: 'cut off from the other replicas',
        harm: () => cluster.namespaces?.cutFromOthers(0),
        withinMs: LEFT_WITHIN_MS,
      });
      await expectPage(surviving.banner).toContainText(`${first.name} had no quorum`);
      expect((await first.call({ path: '/healthz' })).status).toBe(200);
      await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
        timeout: TOLD_WITHIN_MS,
      });
      await expectPage(again(first.name)).toHaveCount(0);
      await dashboard.createToken({ note: 'by the majority', uses: 1 });
      await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
      expect((await cluster.tokens(second)).map((token) => token.name)).toContain('by the majority');
      await cluster.namespaces?.healFromOthers(0);
      await waitFor(async () => (await first.call({ path: '/readyz' })).status === 200, {
        timeoutMs: 20_000,
        what: `${first.name} to be ready again`,
      });
      await expectPage(again(first.name)).toBeVisible({ timeout: TOLD_WITHIN_MS });
      expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    },
  );
});
