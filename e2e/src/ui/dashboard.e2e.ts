/**
 * Tests the dashboard in Chromium while a real cluster grows from one replica to three and then loses replicas. The
 * tests share one page, and each test builds on the previous one.
 */

import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { expectSuccess } from '../harness/run-command';
import { goTo } from '../pages/all-pages';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

/** The time within which the dashboard must show a change in the cluster's state. */
const UPDATE_TIMEOUT_MS = 5_000;
/** The time for the dashboard to fail over, and for the remaining replica to detect the loss of quorum. */
const FAILOVER_TIMEOUT_MS = 20_000;
/** The time for a join to finish on a busy host. */
const JOIN_TIMEOUT_MS = 45_000;

test.use({ clusterOptions: { name: 'dashboard', count: 3, block: 36 } });

test.describe('the dashboard', () => {
  test.describe.configure({ mode: 'serial' });

  test('downloads a recovery kit that `quorated` can decrypt with the passphrase', async ({
    page,
    dashboard,
    cluster,
  }) => {
    const first = await cluster.bootstrap();
    const passphrase = 'five grey herons and a cat';
    await createSignInPage(page).signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expect(dashboard.tolerance).toContainText('no redundancy');
    await goTo(page, '/recovery');
    await page
      .getByRole('region', { name: 'Recovery kit' })
      .getByRole('button', { name: 'Create recovery kit' })
      .click();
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
    await expect(page.getByRole('region', { name: 'Recovery kit' })).toContainText('Up to date');
    await goTo(page, '/');
  });

  test('creates a join token for two replicas, and shows them joining without a reload', async ({
    page,
    dashboard,
    cluster,
    problems,
  }) => {
    await page.evaluate(() => Object.assign(window, { notReloaded: true }));
    const { invitation, command } = await dashboard.createToken({ note: 'two more', uses: 2 });
    expect(command).toContain(`quorated join --invite ${invitation}`);
    for (const joiner of [cluster.replica(1), cluster.replica(2)]) {
      expectSuccess('quorated join --invite', await cluster.join(joiner, { invitation }));
      joiner.start();
      await expect(dashboard.replicaRow(joiner.name)).toBeVisible({ timeout: JOIN_TIMEOUT_MS });
      await joiner.waitReady();
    }
    for (const name of ['quorate-0', 'quorate-1', 'quorate-2'])
      await expect(dashboard.replicaRow(name)).toContainText('Voter', { timeout: UPDATE_TIMEOUT_MS });
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
    expect(await page.evaluate(() => 'notReloaded' in window)).toBe(true);
    expect(problems).toEqual([]);
  });

  test('shows events from every replica live, and serves Prometheus metrics', async ({ page, eventsPage, cluster }) => {
    await goTo(page, '/events?only=events');
    await expect(eventsPage.eventStream).toContainText('Live');
    const latenciesMs: number[] = [];
    for (const replica of cluster.replicas) {
      const created = await cluster.createJoinToken(replica);
      const startMs = performance.now();
      await expect(eventsPage.events.getByRole('listitem').filter({ hasText: created.token.id })).toBeVisible();
      latenciesMs.push(Math.round(performance.now() - startMs));
    }
    process.stdout.write(`events appeared on the page after ${latenciesMs.join(', ')} ms\n`);
    const metrics = await cluster.replica(1).call({ path: '/metrics', token: cluster.adminToken() });
    expect([metrics.status, metrics.text]).toEqual([200, expect.stringContaining('quorate_voters 3')]);
    await goTo(page, '/');
  });

  test('shows a killed replica within five seconds, notes its missing certificates and shows its recovery', async ({
    page,
    dashboard,
    cluster,
  }) => {
    const victim = cluster.replica(2);
    await victim.killAll();
    await expect(dashboard.replicaRow(victim.name)).toContainText(/Down|Control plane down/, {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await expect(dashboard.tolerance).toContainText('Does not survive another failure', {
      timeout: UPDATE_TIMEOUT_MS,
    });
    await goTo(page, '/certificates');
    await expect(
      page.getByRole('table', { name: 'Certificates' }).getByRole('row', { name: 'Server of quorate-1' }),
    ).toContainText(/9\d days/);
    await expect(page.getByText(`${victim.name} did not respond`)).toBeVisible();
    await goTo(page, '/');
    victim.start();
    await victim.waitReady();
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', { timeout: UPDATE_TIMEOUT_MS });
  });

  test('fails over to the last running replica, and reports the loss and return of the quorum', async ({
    page,
    dashboard,
    cluster,
  }) => {
    const killedReplicas = [cluster.replica(0), cluster.replica(1)];
    await Promise.all(killedReplicas.map((replica) => replica.killAll()));
    const noQuorum = page.getByRole('alert').filter({ hasText: 'No quorum: this host' });
    await expect(noQuorum).toBeVisible({ timeout: FAILOVER_TIMEOUT_MS });
    await expect(dashboard.streamStatus).toContainText('Live', { timeout: FAILOVER_TIMEOUT_MS });
    for (const replica of killedReplicas) replica.start();
    for (const replica of killedReplicas) await replica.waitReady();
    await expect(noQuorum).toHaveCount(0, { timeout: FAILOVER_TIMEOUT_MS });
  });
});
