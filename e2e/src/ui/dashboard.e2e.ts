/**
 * Tests the dashboard in Chromium while a real cluster grows from one replica to three and then loses replicas. The
 * tests share one page, and each test builds on the previous one.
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
import { createEventsPage } from '../pages/events-page';
import { createSignInPage } from '../pages/sign-in-page';

/** The time within which the dashboard must show a change in the cluster's state. */
const UPDATE_TIMEOUT_MS = 5_000;
/** The time for the dashboard to fail over, and for the remaining replica to detect the loss of quorum. */
const FAILOVER_TIMEOUT_MS = 20_000;
/** The time for a join to finish on a busy host. */
const JOIN_TIMEOUT_MS = 45_000;
const executablePath = chromiumPath();

const browserLabel = executablePath ?? 'no browser: install Chromium or set CHROME_PATH';

describe.runIf(executablePath !== null)(`the dashboard (using ${browserLabel})`, () => {
  const getCluster = useCluster('dashboard', { count: 3, block: 36, story: true });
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

  it('downloads a recovery kit that `quorated` can decrypt with the passphrase', { timeout: 90_000 }, async () => {
    const first = await getCluster().bootstrap();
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
    const openResult = await first.quorated(
      ['recovery-kit', 'open', await download.path(), '--passphrase-stdin', '--json'],
      { stdin: `${passphrase}\n` },
    );
    expect(JSON.parse(openResult.stdout)).toMatchObject({ createdBy: ADMINISTRATOR, replicas: [{ name: first.name }] });
    await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
    await expectPage(page.getByRole('region', { name: 'Recovery kit' })).toContainText('Up to date');
    await goTo(page, '/');
  });

  it('creates a join token for two replicas, and shows them joining without a reload', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    for (const joiner of [cluster.replica(1), cluster.replica(2)]) {
      expectSuccess('quorated join --invite', await cluster.join(joiner, { invitation }));
      joiner.start();
      await expectPage(dashboard.dialog.getByRole('region', { name: 'Replicas that used this token' })).toContainText(
        joiner.name,
        {
          timeout: JOIN_TIMEOUT_MS,
        },
      );
      await joiner.waitReady();
    }
    await dashboard.dialog.getByRole('button', { name: 'Done' }).click();
    for (const name of ['quorate-0', 'quorate-1', 'quorate-2'])
      await expectPage(dashboard.replicaRow(name)).toContainText('Voter', { timeout: UPDATE_TIMEOUT_MS });
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    expect(problems).toEqual([]);
  });

  it('shows events from every replica live, and serves Prometheus metrics', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const eventsPage = createEventsPage(page);
    await goTo(page, '/events');
    await expectPage(eventsPage.eventStream).toContainText('Live');
    const latenciesMs: number[] = [];
    for (const replica of cluster.replicas) {
      const created = await cluster.createJoinToken(replica);
      const startMs = performance.now();
      await expectPage(eventsPage.events.getByRole('listitem').filter({ hasText: created.token.id })).toBeVisible();
      latenciesMs.push(Math.round(performance.now() - startMs));
    }
    process.stdout.write(`events appeared on the page after ${latenciesMs.join(', ')} ms\n`);
    const metrics = await cluster.replica(1).call({ path: '/metrics', token: cluster.adminToken() });
    expect([metrics.status, metrics.text]).toEqual([200, expect.stringContaining('quorate_voters 3')]);
    await goTo(page, '/');
  });

  it('shows a killed replica within five seconds, notes its missing certificates and shows its recovery', {
    timeout: 60_000,
  }, async () => {
    const victim = getCluster().replica(2);
    await victim.killAll();
    await expectPage(dashboard.replicaRow(victim.name)).toContainText('Unreachable', { timeout: UPDATE_TIMEOUT_MS });
    await expectPage(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await goTo(page, '/certificates');
    await expectPage(
      page.getByRole('table', { name: 'Certificates' }).getByRole('row', { name: 'Server of quorate-1' }),
    ).toContainText(/9\d days/);
    await expectPage(page.getByText(`${victim.name} did not respond`)).toBeVisible();
    await goTo(page, '/');
    victim.start();
    await victim.waitReady();
    await expectPage(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
  });

  it('fails over to the last running replica, and reports the loss and return of the quorum', {
    timeout: 60_000,
  }, async () => {
    const killedReplicas = [getCluster().replica(0), getCluster().replica(1)];
    await Promise.all(killedReplicas.map((replica) => replica.killAll()));
    const noQuorum = page.getByRole('alert').filter({ hasText: 'Quorum lost' });
    await expectPage(noQuorum).toBeVisible({ timeout: FAILOVER_TIMEOUT_MS });
    await expectPage(dashboard.streamStatus).toContainText('Live', { timeout: FAILOVER_TIMEOUT_MS });
    for (const replica of killedReplicas) replica.start();
    for (const replica of killedReplicas) await replica.waitReady();
    await expectPage(noQuorum).toHaveCount(0, { timeout: FAILOVER_TIMEOUT_MS });
  });
});
