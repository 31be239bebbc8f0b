/**
 * Tests dashboard failover during network partitions, in Chromium against a real cluster. The serving replica is first
 * partitioned from all hosts, and later only from the other replicas, so that the browser can still reach it. The
 * dashboard switches back only when the user asks. Each test builds on the previous one.
 */

import { expect, type Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { hasNamespaces } from '../harness/namespaces';
import { chromiumOnOperatorHost } from '../harness/operator-host';
import { waitFor } from '../harness/wait-for';
import { createSignInPage } from '../pages/sign-in-page';
import { test as base } from './testing/drill-fixtures';

const UPDATE_TIMEOUT_MS = 15_000;
/** After an outage or a slow response, a silent replica counts as slow for up to 30 seconds before it is down. See `probe.ts`. */
const OUTAGE_TIMEOUT_MS = 30_000 + UPDATE_TIMEOUT_MS;
const isolated = await hasNamespaces();
const partitionMethod = isolated ? 'by dropping packets' : 'simulated by freezing; a real partition needs root and ip';

const test = base.extend({
  launchOptions: ({ launchOptions, cluster }, use) =>
    use({ ...launchOptions, executablePath: chromiumOnOperatorHost(cluster, launchOptions.executablePath ?? '') }),
});

test.use({ clusterOptions: { name: 'survival-partition', count: 3, founders: 3, block: 47, isolated } });

test.describe(`dashboard failover when the replica is partitioned (${partitionMethod})`, () => {
  test.describe.configure({ mode: 'serial' });

  const partition = (cluster: Cluster, index: number) =>
    cluster.namespaces?.partition(index) ?? cluster.replica(index).pause();
  const heal = (cluster: Cluster, index: number) => cluster.namespaces?.heal(index) ?? cluster.replica(index).resume();
  const switchBackButton = (page: Page, name: string) => page.getByRole('button', { name: `Switch back to ${name}` });

  test('signs in on the first of three replicas', async ({ page, dashboard, cluster }) => {
    const first = await cluster.bootstrap();
    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure');
    await expect(dashboard.streamStatus).toContainText('Live');
    await dashboard.waitForDialogCode();
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
  });

  test('fails over when its replica stops responding, stays signed in and can write', async ({
    page,
    dashboard,
    failover,
    cluster,
  }) => {
    const first = cluster.replica(0);
    await failover.failOver(first, { label: 'fully partitioned', inject: () => partition(cluster, 0) });
    await expect(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: OUTAGE_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'partition-light');
    await dashboard.createToken({ note: 'during the partition', uses: 1 });
    await expect(switchBackButton(page, first.name)).toHaveCount(0);
  });

  test('offers to switch back when the original replica returns, but does not switch automatically', async ({
    page,
    dashboard,
    failover,
    cluster,
  }) => {
    const first = cluster.replica(0);
    await heal(cluster, 0);
    await expect(switchBackButton(page, first.name)).toBeVisible({ timeout: UPDATE_TIMEOUT_MS });
    expect(await failover.getServingReplica()).not.toBe(first);
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
    expect(await failover.getServingReplica()).not.toBe(first);
    await saveScreenshot(page, 'way-back-light');
    await switchBackButton(page, first.name).click();
    await expect(failover.banner).toContainText(`Connected to ${first.name} again because you switched hosts`);
    await expect(dashboard.streamStatus).toContainText('Live');
    expect(await failover.getServingReplica()).toBe(first);
    await expect(switchBackButton(page, first.name)).toHaveCount(0);
  });

  test('fails over from a reachable replica that is partitioned from its peers, and gives the reason', async ({
    page,
    dashboard,
    failover,
    cluster,
  }) => {
    // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
    test.skip(!isolated, 'A partial partition requires root and network namespaces.');
    const first = cluster.replica(0);
    const second = cluster.replica(1);
    await failover.failOver(first, {
      label: 'partitioned from the other replicas',
      inject: () => cluster.namespaces?.partitionFromPeers(0),
    });
    await expect(failover.banner).toContainText(`${first.name} had no quorum`);
    expect((await first.call({ path: '/healthz' })).status).toBe(200);
    await expect(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: OUTAGE_TIMEOUT_MS,
    });
    await expect(switchBackButton(page, first.name)).toHaveCount(0);
    await dashboard.createToken({ note: 'by the majority', uses: 1 });
    expect((await cluster.tokens(second)).map((token) => token.name)).toContain('by the majority');
    await cluster.namespaces?.healPeerPartition(0);
    await waitFor(async () => (await first.call({ path: '/readyz' })).status === 200, {
      timeoutMs: 20_000,
      description: `${first.name} to be ready again`,
    });
    await expect(switchBackButton(page, first.name)).toBeVisible({ timeout: UPDATE_TIMEOUT_MS });
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
  });
});
