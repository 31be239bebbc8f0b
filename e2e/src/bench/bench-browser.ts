/** A signed-in page in a real Chromium over a cluster of three, for the figures of the dashboard. */
import type { Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { withBenchCluster } from './bench-cluster';
import type { BenchContext, Figure } from './part';

export type BenchPage = { readonly cluster: Cluster; readonly browser: Browser; readonly executablePath: string };

/** Runs `measure` with three voters and a browser; without a Chromium the one row says so. */
export const withBenchPage = async (
  context: BenchContext,
  what: string,
  measure: (given: BenchPage) => Promise<readonly Figure[]>,
): Promise<readonly Figure[]> => {
  const executablePath = chromiumPath();
  if (executablePath === null)
    return [{ what, measured: 'not measured', against: 'needs Chromium, see CHROME_PATH', verdict: 'informs' }];
  return withBenchCluster(context, { voters: 3 }, async (cluster) => {
    const browser = await launchBrowser(executablePath);
    try {
      return await measure({ cluster, browser, executablePath });
    } finally {
      await browser.close();
    }
  });
};

/** Signs the administrator in on a replica's page and waits for the overview. */
export const signIn = async (
  page: Page,
  { cluster, at }: { readonly cluster: Cluster; readonly at: string },
): Promise<void> => {
  await createSignInPage(page).signIn(at, { name: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });
  await overviewStands(page);
};

/** Resolves when everything that the overview shows is there but the charts, which are fetched once it stands. */
export const overviewStands = async (page: Page): Promise<void> => {
  await createDashboardPage(page).tolerance.waitFor();
  await page.getByRole('list', { name: 'Recent events' }).waitFor();
};

/** The replica that the page names as the one that serves it. */
export const servingReplica = async (page: Page, cluster: Cluster): Promise<Replica> => {
  const text = (await page.locator('header').getByText('Served by').locator('..').textContent()) ?? '';
  const found = cluster.replicas.find((replica) => text.includes(replica.name));
  if (!found) throw new Error(`the page names no replica: ${text}`);
  return found;
};
