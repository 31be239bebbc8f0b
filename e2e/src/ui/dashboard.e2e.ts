/**
 * A journey through the dashboard of a cluster that grows: a recovery kit that opens, a token whose command joins two replicas before the reader's eyes,
 * events of every replica, one that dies and comes back, and the page that stays while the replica that serves it is gone.
 */
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { goTo } from '../pages/all-pages';
import { createDashboardPage, type DashboardPage } from '../pages/dashboard-page';
import { createRecordsPage } from '../pages/records-page';
import { createSignInPage } from '../pages/sign-in-page';

/** The page tells the truth within this time. */
const TOLD_WITHIN_MS = 5_000;
/** Until the page is with another replica, which has noticed that nobody else is left. */
const MOVED_WITHIN_MS = 20_000;
/** Until a join is over, on a busy machine. */
const JOINED_WITHIN_MS = 45_000;
const executablePath = chromiumPath();

const where = executablePath ?? 'nowhere: no Chromium found, install it or name it in CHROME_PATH';

describe.runIf(executablePath !== null)(`the dashboard, looked at with ${where}`, () => {
  const present = useCluster('dashboard', { count: 3, block: 36, story: true });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let dashboard: DashboardPage;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
    dashboard = createDashboardPage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  it('saves a recovery kit that opens with its passphrase on the host', { timeout: 90_000 }, async () => {
    const first = await present().found();
    const passphrase = 'five grey herons and a cat';
    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expectPage(dashboard.tolerance).toContainText('no redundancy');
    await goTo(page, '/certificates');
    await page.getByRole('button', { name: 'Create recovery kit' }).click();
    await dashboard.dialog.getByLabel('Kit passphrase').fill(passphrase);
    await dashboard.dialog.getByLabel('Confirm passphrase').fill(passphrase);
    await dashboard.dialog.getByLabel('Current password').fill(readPassword(first));
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      dashboard.dialog.getByRole('button', { name: 'Create and download' }).click(),
    ]);
    const opened = await first.quorated(
      ['recovery-kit', 'open', await download.path(), '--passphrase-stdin', '--json'],
      { stdin: `${passphrase}\n` },
    );
    expect(JSON.parse(opened.stdout)).toMatchObject({ createdBy: ADMINISTRATOR, replicas: [{ name: first.name }] });
    await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
    await expectPage(page.getByRole('region', { name: 'Recovery kit' })).toContainText('Up to date');
    await goTo(page, '/');
  });

  it('makes a token whose command joins two replicas, and shows them arrive without a reload', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    for (const joiner of [cluster.replica(1), cluster.replica(2)]) {
      expectSuccess('quorated join --invite', await cluster.join(joiner, { invitation }));
      joiner.start();
      await expectPage(dashboard.dialog.getByRole('region', { name: 'Replicas that used this token' })).toContainText(
        joiner.name,
        {
          timeout: JOINED_WITHIN_MS,
        },
      );
      await joiner.waitReady();
    }
    await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
    for (const name of ['quorate-0', 'quorate-1', 'quorate-2'])
      await expectPage(dashboard.member(name)).toContainText('Voter', { timeout: TOLD_WITHIN_MS });
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: TOLD_WITHIN_MS });
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    expect(problems).toEqual([]);
  });

  it('shows an event of any replica within a moment of its commit, and serves the figures to Prometheus', {
    timeout: 60_000,
  }, async () => {
    const cluster = present();
    const records = createRecordsPage(page);
    await goTo(page, '/events');
    await expectPage(records.eventStream).toContainText('Live');
    const tooks: number[] = [];
    for (const replica of cluster.replicas) {
      const minted = await cluster.mint(replica);
      const from = performance.now();
      await expectPage(records.events.getByRole('listitem').filter({ hasText: minted.token.id })).toBeVisible();
      tooks.push(Math.round(performance.now() - from));
    }
    process.stdout.write(`events were on the page after ${tooks.join(', ')} ms\n`);
    const figures = await cluster.replica(1).call({ path: '/metrics', token: cluster.adminToken() });
    expect([figures.status, figures.text]).toEqual([200, expect.stringContaining('quorate_voters 3')]);
    await goTo(page, '/');
  });

  it('shows within five seconds that a replica died, whose certificates are missing then, and that it is back', {
    timeout: 60_000,
  }, async () => {
    const victim = present().replica(2);
    await victim.killAll();
    await expectPage(dashboard.member(victim.name)).toContainText('Unreachable', { timeout: TOLD_WITHIN_MS });
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: TOLD_WITHIN_MS,
    });
    await goTo(page, '/certificates');
    await expectPage(
      page.getByRole('table', { name: 'Certificates' }).getByRole('row', { name: 'Server of quorate-1' }),
    ).toContainText(/9\d days/);
    await expectPage(page.getByText(`${victim.name} did not respond`)).toBeVisible();
    await goTo(page, '/');
    victim.start();
    await victim.waitReady();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: TOLD_WITHIN_MS });
  });

  it('goes on with the last replica when all others die, says that there is no quorum, and when there is one again', {
    timeout: 60_000,
  }, async () => {
    const gone = [present().replica(0), present().replica(1)];
    await Promise.all(gone.map((replica) => replica.killAll()));
    const noQuorum = page.getByRole('alert').filter({ hasText: 'Quorum lost' });
    await expectPage(noQuorum).toBeVisible({ timeout: MOVED_WITHIN_MS });
    await expectPage(dashboard.stream).toContainText('Live', { timeout: MOVED_WITHIN_MS });
    for (const replica of gone) replica.start();
    for (const replica of gone) await replica.waitReady();
    await expectPage(noQuorum).toHaveCount(0, { timeout: MOVED_WITHIN_MS });
  });
});
