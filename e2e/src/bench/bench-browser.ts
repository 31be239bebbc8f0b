/** Helpers for the dashboard benchmarks, which use a real Chromium and a three-replica cluster. */
import type { Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { PLAIN_HTTP, withBenchCluster } from './bench-cluster';
import type { BenchContext, ResultRow } from './benchmark';

export type BenchPage = { readonly cluster: Cluster; readonly browser: Browser; readonly executablePath: string };

/**
 * Runs `measure` with three voters and a browser. If Chromium is missing, returns a single "not measured" row with
 * `label`.
 */
export const withBenchPage = async (
  context: BenchContext,
  label: string,
  measure: (environment: BenchPage) => Promise<readonly ResultRow[]>,
): Promise<readonly ResultRow[]> => {
  const executablePath = chromiumPath();
  if (executablePath === null)
    return [{ label, measured: 'not measured', comparison: 'needs Chromium, see CHROME_PATH', verdict: 'informs' }];
  return withBenchCluster(context, { voters: 3, config: PLAIN_HTTP }, async (cluster) => {
    const browser = await launchBrowser(executablePath);
    try {
      return await measure({ cluster, browser, executablePath });
    } finally {
      await browser.close();
    }
  });
};

/** Signs in as the administrator at the URL `at`, and waits for the Overview page. */
export const signIn = async (
  page: Page,
  { cluster, at }: { readonly cluster: Cluster; readonly at: string },
): Promise<void> => {
  await createSignInPage(page).signIn(at, { name: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });
  await waitForOverview(page);
};

/** Waits until the Overview page has rendered its hosts and its recent events. */
export const waitForOverview = async (page: Page): Promise<void> => {
  await createDashboardPage(page).tolerance.waitFor();
  await page.getByRole('list', { name: 'Recent events' }).waitFor();
};

/** Returns the replica that the page is connected to. */
export const findServingReplica = async (page: Page, cluster: Cluster): Promise<Replica> => {
  const text = (await page.getByRole('status', { name: 'Live updates' }).getAttribute('title')) ?? '';
  const found = cluster.replicas.find((replica) => text.includes(replica.name));
  if (!found) throw new Error(`the dashboard does not name a serving replica: ${text}`);
  return found;
};
