/**
 * Tests dashboard failover during network partitions, in Chromium against a real cluster. The serving replica is first
 * partitioned from all hosts, and later only from the other replicas, so that the browser can still reach it. The
 * dashboard switches back only when the user asks. Each test builds on the previous one.
 */
import type { Page } from '@playwright/test';
import { afterAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { hasNamespaces } from '../harness/namespaces';
import { chromiumOnOperatorHost } from '../harness/operator-host';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createFailoverPage, type FailoverPage } from '../pages/failover-page';
import { createSignInPage } from '../pages/sign-in-page';

const UPDATE_TIMEOUT_MS = 15_000;
/**
 * The time for a partitioned replica to detect the loss of quorum (one or two election timeouts), and for the dashboard
 * to find another replica.
 */
const PARTITION_FAILOVER_TIMEOUT_MS = 12_000;
const executablePath = chromiumPath();
const isolated = await hasNamespaces();
const partitionMethod = isolated ? 'by dropping packets' : 'simulated by freezing; a real partition needs root and ip';

describe.runIf(executablePath !== null)(
  `dashboard failover when the replica is partitioned (${partitionMethod})`,
  () => {
    const getCluster = useCluster('survival-partition', { count: 3, founders: 3, block: 47, isolated, story: true });
    let browser: Browser;
    let page: Page;
    let dashboard: DashboardPage;
    let failover: FailoverPage;

    afterAll(() => browser?.close(), 30_000);

    const partition = (index: number) =>
      getCluster().namespaces?.partition(index) ?? getCluster().replica(index).pause();
    const heal = (index: number) => getCluster().namespaces?.heal(index) ?? getCluster().replica(index).resume();
    const switchBackButton = (name: string) => page.getByRole('button', { name: `Switch back to ${name}` });

    it('signs in on the first of three replicas', { timeout: 120_000 }, async () => {
      const cluster = getCluster();
      browser = await launchBrowser(chromiumOnOperatorHost(cluster, executablePath ?? ''));
      ({ page } = await browser.openPage());
      dashboard = createDashboardPage(page);
      failover = createFailoverPage(page, getCluster);
      const first = await cluster.bootstrap();
      await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
      await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure');
      await expectPage(dashboard.streamStatus).toContainText('Live');
      await dashboard.waitForDialogCode();
      await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    });

    it('fails over when its replica stops responding, stays signed in and can write', { timeout: 60_000 }, async () => {
      const first = getCluster().replica(0);
      await failover.failOver(first, { label: 'fully partitioned', inject: () => partition(0) });
      await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
        timeout: UPDATE_TIMEOUT_MS,
      });
      await saveScreenshot(page, 'partition-light');
      await dashboard.createToken({ note: 'during the partition', uses: 1 });
      await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
      await expectPage(switchBackButton(first.name)).toHaveCount(0);
    });

    it('offers to switch back when the original replica returns, but does not switch automatically', {
      timeout: 60_000,
    }, async () => {
      const first = getCluster().replica(0);
      await heal(0);
      await expectPage(switchBackButton(first.name)).toBeVisible({ timeout: UPDATE_TIMEOUT_MS });
      expect(await failover.getServingReplica()).not.toBe(first);
      await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
      expect(await failover.getServingReplica()).not.toBe(first);
      await saveScreenshot(page, 'way-back-light');
      await switchBackButton(first.name).click();
      await expectPage(failover.banner).toContainText(`Served by ${first.name} again because you switched replicas`);
      await expectPage(dashboard.streamStatus).toContainText('Live');
      expect(await failover.getServingReplica()).toBe(first);
      await expectPage(switchBackButton(first.name)).toHaveCount(0);
    });

    it.runIf(isolated)(
      'fails over from a reachable replica that is partitioned from its peers, and gives the reason',
      { timeout: 90_000 },
      async () => {
        const cluster = getCluster();
        const first = cluster.replica(0);
        const second = cluster.replica(1);
        await failover.failOver(first, {
          label: 'partitioned from the other replicas',
          inject: () => cluster.namespaces?.partitionFromPeers(0),
          timeoutMs: PARTITION_FAILOVER_TIMEOUT_MS,
        });
        await expectPage(failover.banner).toContainText(`${first.name} had no quorum`);
        expect((await first.call({ path: '/healthz' })).status).toBe(200);
        await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
          timeout: UPDATE_TIMEOUT_MS,
        });
        await expectPage(switchBackButton(first.name)).toHaveCount(0);
        await dashboard.createToken({ note: 'by the majority', uses: 1 });
        await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
        expect((await cluster.tokens(second)).map((token) => token.name)).toContain('by the majority');
        await cluster.namespaces?.healPeerPartition(0);
        await waitFor(async () => (await first.call({ path: '/readyz' })).status === 200, {
          timeoutMs: 20_000,
          description: `${first.name} to be ready again`,
        });
        await expectPage(switchBackButton(first.name)).toBeVisible({ timeout: UPDATE_TIMEOUT_MS });
        expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
      },
    );
  },
);
