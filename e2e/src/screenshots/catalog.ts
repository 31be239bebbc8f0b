/**
 * Lists the screenshots in docs/images. To add a screenshot, list it here, run `npm run screenshots -- NAME`, and embed
 * the image in a documentation page.
 */
import type { Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import type { DemoCluster } from './demo-cluster';

export type Screenshot = {
  /** The file name in docs/images, without the extension. */
  readonly name: string;
  /** The dashboard URL to open, relative to the replica. */
  readonly path: string | ((demo: DemoCluster) => string);
  /** The height of the browser window in pixels, if the default does not suit the content. */
  readonly height?: number;
  /** The accessible name of the only region that the image shows. The region must fit into the window. */
  readonly region?: string;
  /** Shows the page as a developer of a project sees it. The default is the administrator's view. */
  readonly isDeveloper?: boolean;
  /** Runs after the page has loaded, for example to open a dialog. */
  readonly prepare?: (page: Page, demo: DemoCluster) => Promise<void>;
};

const SHORT = 600;
const TALL = 1_800;
const SLOW = { timeout: 120_000 };
/** The demo cluster is only a few minutes old, so its data would fill little of the shortest preset period. */
const CHART_PERIOD_MS = 10 * 60_000;

const clickButton = (name: RegExp) => (page: Page) => page.getByRole('button', { name }).first().click();

const signInToSerialConsole = async (page: Page): Promise<void> => {
  const waitForOutput = (text: string) => page.locator('.xterm-rows', { hasText: text }).waitFor(SLOW);
  await waitForOutput('login:');
  await page.locator('.xterm-screen').click();
  await page.keyboard.type('demo\n');
  await waitForOutput('$ ');
  await page.keyboard.type('clear; uname -sr; free -m; ip -4 address show eth0\n');
  await waitForOutput('inet ');
};

const fillInNewVm = async (page: Page): Promise<void> => {
  await clickButton(/^Create VM/)(page);
  await page.getByLabel('Name', { exact: true }).fill('web-3');
  await page.getByRole('radio', { name: 'Debian', exact: true }).check();
  await page.evaluate(() => window.scrollTo(0, 0));
};

/** Fills in the form without saving it. */
const enableContinuousBackup = async (page: Page): Promise<void> => {
  await clickButton(/^Edit policy/)(page);
  await page.getByLabel('Endpoint URL').fill('https://s3.example.com');
  await page.getByLabel('Bucket').fill('quorate-backups');
  await page.getByLabel('Access key ID').fill('EXAMPLEKEYID');
  await page.getByLabel('Secret access key').fill('example-secret');
  await page.getByRole('switch', { name: /^Continuous backup/ }).click();
};

const searchInPalette = async (page: Page): Promise<void> => {
  await clickButton(/^Search/)(page);
  await page.getByRole('dialog').getByRole('combobox').fill('backup');
};

const withRecentPeriod = (path: string) => (): string => {
  const nowMs = Date.now();
  return `${path}&from=${new Date(nowMs - CHART_PERIOD_MS).toISOString()}&to=${new Date(nowMs).toISOString()}`;
};

const waitForCharts = (page: Page): Promise<void> => page.locator('main figure canvas').first().waitFor(SLOW);

const loseQuorum = async (page: Page, { cluster }: DemoCluster): Promise<void> => {
  await Promise.all([cluster.replica(1).killAll(), cluster.replica(2).killAll()]);
  await page.getByRole('main').getByRole('textbox').waitFor(SLOW);
};

/** Screenshots are captured in this order. */
export const SCREENSHOTS: readonly Screenshot[] = [
  { name: 'images', path: '/images', height: SHORT },
  { name: 'storage', path: '/storage', height: SHORT },
  { name: 'networks', path: '/networks', height: 1_100 },
  { name: 'load-balancer', path: '/networks?tab=load-balancers&name=shop', height: SHORT },
  { name: 'connection-check', path: '/networks?check=1&from=ci-runner&to=web-1&port=22' },
  { name: 'nodes', path: '/hosts', height: SHORT },
  { name: 'vm-backups', path: '/backups', height: SHORT },
  { name: 'jobs', path: '/jobs' },
  { name: 'key-value-store', path: '/keys', height: SHORT },
  { name: 'files', path: '/files', height: SHORT },
  { name: 'command-palette', path: '/vms', prepare: searchInPalette },
  { name: 'settings', path: '/settings' },
  { name: 'replicas', path: '/control-plane' },
  { name: 'replica-details', path: ({ memberId }) => `/control-plane?id=${memberId}`, height: TALL },
  { name: 'drain-replica', path: ({ memberId }) => `/control-plane?do=drain&of=${memberId}` },
  { name: 'restart-replica', path: ({ memberId }) => `/control-plane?do=restart&of=${memberId}` },
  { name: 'add-replica', path: '/add-host' },
  { name: 'cluster-backups', path: '/backups', height: 1_000 },
  { name: 'backup-policy', path: '/backups?tab=policies', prepare: enableContinuousBackup, height: TALL },
  { name: 'compare-backup', path: ({ backupName }) => `/backups?browse=${backupName}&view=compare` },
  { name: 'restore-cluster', path: ({ backupName }) => `/backups?restore=${backupName}`, height: TALL },
  { name: 'certificates', path: '/certificates' },
  { name: 'rotate-ca', path: '/certificates', prepare: clickButton(/^Rotate CA/) },
  { name: 'recovery-kit', path: '/recovery?kit=new' },
  { name: 'access-control', path: '/access' },
  { name: 'events', path: '/events' },
  { name: 'diagnostics', path: '/control-plane?show=diagnostics' },
  { name: 'projects', path: '/projects', height: SHORT },
  { name: 'developer-view', path: '/', isDeveloper: true },
  {
    name: 'yaml-view',
    path: '/networks?tab=load-balancers',
    prepare: (page) => selectAction(page, 'shop', 'View as YAML'),
    height: TALL,
  },
  { name: 'vm-console', path: '/vms?name=web-2&tab=console', prepare: signInToSerialConsole },
  { name: 'vm-summary', path: '/vms?name=web-1' },
  {
    name: 'vm-charts',
    path: withRecentPeriod('/vms?name=web-1'),
    region: 'Metrics',
    prepare: waitForCharts,
    height: TALL,
  },
  { name: 'host', path: withRecentPeriod('/hosts?name=quorate-0'), prepare: waitForCharts, height: 1_100 },
  { name: 'pool', path: '/storage?name=shared', height: SHORT },
  { name: 'create-vm', path: '/vms', prepare: fillInNewVm },
  { name: 'vms', path: '/vms' },
  { name: 'overview', path: '/' },
  // This screenshot must be last, because it kills two replicas.
  { name: 'quorum-recovery', path: '/recovery', prepare: loseQuorum },
];
