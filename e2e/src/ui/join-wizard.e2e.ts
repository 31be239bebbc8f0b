/**
 * Tests the "Add host" page in Chromium against real replicas: creating an invitation, watching a host fail its
 * preflight checks and then join, adopting a running host and revoking a token. Each test builds on the previous one.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, type Locator, type Page } from '@playwright/test';
import { createAdministrator, readApiToken } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/drill-fixtures';

/** The time for the page to show a change in the cluster. */
const UPDATE_TIMEOUT_MS = 15_000;
/** The time for a host to restart, join and become a voter on a busy test host. */
const JOIN_TIMEOUT_MS = 60_000;
/** A token description that creates an `<img>` element if the dashboard does not escape it. */
const NOTE = '<img src=x onerror=alert(1)> Gäste 雪';

test.use({ clusterOptions: { name: 'join-wizard', count: 3, block: 37, first: 41 } });

test.describe('the Add host page', () => {
  test.describe.configure({ mode: 'serial' });
  let invitation = '';

  const joiningHost = (page: Page, name: string): Locator =>
    page.getByRole('list', { name: 'Hosts that used this invitation' }).getByRole('listitem', { name, exact: true });
  const readCodeBlock = async (page: Page, label: string): Promise<string> =>
    (await page.getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  const tokenRow = (page: Page, name: string): Locator =>
    page.getByRole('table', { name: 'Join tokens' }).getByRole('row', { name });
  const formatOption = (page: Page, name: RegExp): Locator => page.getByRole('radio', { name });

  test('creates an invitation, and shows it once as a command, as cloud-init data and as a QR code', async ({
    page,
    cluster,
  }) => {
    const first = await cluster.bootstrap();
    await page.goto(`${first.publicUrl}/add-host#token=${cluster.adminToken()}`);
    await expect(page.getByRole('heading', { level: 1, name: 'Add host' })).toBeVisible();
    await page.getByLabel('Description').fill(NOTE);
    await page.getByLabel('Number of hosts').fill('1');
    await page.getByRole('button', { name: 'Create invitation' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'Shown only once' })).toBeVisible();
    const command = await readCodeBlock(page, 'Join command');
    expect(command).toContain('quorated join --invite qri_');
    await formatOption(page, /^cloud-init$/).check({ force: true });
    const cloudInit = await readCodeBlock(page, 'cloud-init user-data');
    expect(cloudInit).toContain("permissions: '0600'");
    expect(cloudInit.slice(cloudInit.indexOf('runcmd'))).not.toContain('qrt_');
    await saveScreenshot(page, 'join-cloud-init-light');
    await formatOption(page, /^QR code$/).check({ force: true });
    await expect(page.getByRole('img', { name: /QR code: the invitation/ })).toBeVisible();
    invitation = await readCodeBlock(page, 'Invitation');
    expect(command).toContain(invitation);
    await expect(page.getByText('0 of 1 use')).toBeVisible();
    expect(await page.locator('img').count()).toBe(0);
    expect(page.url()).not.toContain('qri_');
    expect(page.url()).not.toContain('qrt_');
  });

  test('shows why a host failed its preflight checks and how to fix it, without using up the token', async ({
    page,
    cluster,
  }) => {
    const failed = await cluster.join(cluster.replica(1), { invitation, name: 'quorate-0' });
    expect(failed.code).not.toBe(0);
    await expect(joiningHost(page, 'quorate-0')).toContainText('Checks failed', { timeout: UPDATE_TIMEOUT_MS });
    await expect(
      joiningHost(page, 'quorate-0').getByRole('list', { name: 'Preflight checks for quorate-0' }),
    ).toContainText('Choose a different --name');
    await expect(joiningHost(page, 'quorate-0')).toContainText('the invitation is still valid');
    await expect(page.getByText('0 of 1 use')).toBeVisible();
    await saveScreenshot(page, 'join-refused-light');
    await expectAccessible(page);
  });

  test('keeps tracking the invitation after a reload, and shows the host becoming a voter', async ({
    page,
    cluster,
    problems,
  }) => {
    await page.reload();
    await expect(page.getByText('The invitation cannot be displayed again')).toBeVisible({
      timeout: UPDATE_TIMEOUT_MS,
    });
    await expect.poll(() => page.content()).not.toContain(invitation);
    const joiner = cluster.replica(1);
    expectSuccess('quorated join', await cluster.join(joiner, { invitation }));
    await expect(joiningHost(page, 'quorate-1')).toContainText('Joining', { timeout: JOIN_TIMEOUT_MS });
    await saveScreenshot(page, 'join-under-way-light');
    joiner.start();
    // The new attempt replaces the failed attempt that the same host made under a duplicate name.
    await expect(joiningHost(page, 'quorate-0')).toHaveCount(0);
    await expect(joiningHost(page, 'quorate-1')).toContainText('Joined', { timeout: JOIN_TIMEOUT_MS });
    await joiner.waitReady();
    await expect(page.getByText('Used up')).toBeVisible({ timeout: UPDATE_TIMEOUT_MS });
    await saveScreenshot(page, 'join-joined-light');
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });

  test('shows why a host cannot be adopted, and keeps the form values', async ({ page, cluster }) => {
    const host = cluster.replica(2);
    await startStandalone(host);
    await page.getByRole('radio', { name: /Adopt a running host/ }).click();
    await expect(page.getByRole('radio', { name: /Adopt a running host/ })).toBeChecked();
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expect(page.getByLabel('Host URL')).toHaveAccessibleDescription(/Enter a URL without a path/);
    await page.getByLabel('Host URL').fill(secureUrl(host));
    await page.getByLabel('Host CA fingerprint').fill(`sha256:${'5a'.repeat(32)}`);
    await page.getByLabel('Host administrator API token').fill(readApiToken(host));
    await page.getByLabel('Host name').fill('quorate-0');
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expect(page.getByRole('alert').filter({ hasText: 'HOST_FINGERPRINT_MISMATCH' })).toBeVisible({
      timeout: UPDATE_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'pull-mismatch-light');
    await page.getByLabel('Host CA fingerprint').fill(await readCaFingerprint(host));
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expect(
      page
        .getByText('JOIN_NAME_TAKEN')
        .or(page.getByRole('list', { name: /^(Preflight|Failed) checks/ }))
        .first(),
    ).toBeVisible({ timeout: 40_000 });
    await saveScreenshot(page, 'pull-taken-light');
    await expectAccessible(page);
    expect(page.url()).toContain('name=quorate-0');
    expect(page.url()).not.toContain(readApiToken(host));
    await expect(page.getByLabel('Host administrator API token')).toHaveValue(readApiToken(host));
  });

  test('runs the preflight checks, and then adopts the host and shows the progress', async ({ page, cluster }) => {
    await page.getByLabel('Host name').fill('third');
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'third can join' })).toBeVisible({ timeout: 40_000 });
    await expect(page.getByRole('list', { name: 'Preflight checks' })).toContainText('checked by the host');
    await saveScreenshot(page, 'pull-checked-light');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Adopt third' }).click();
    await expect(page.getByRole('list', { name: 'Join steps for third' })).toBeVisible({ timeout: 40_000 });
    await saveScreenshot(page, 'pull-under-way-light');
    await page.reload();
    await expect(page.getByText('is now a voter in this cluster')).toBeVisible({ timeout: JOIN_TIMEOUT_MS });
    await saveScreenshot(page, 'pull-done-light');
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'third'], 40_000);
  });

  test('revokes a token after showing the consequences', async ({ page, cluster }) => {
    await cluster.createJoinToken(cluster.replica(0), { name: 'to be revoked', maxUses: 3 });
    await page.goto(`${cluster.replica(0).publicUrl}/control-plane#token=${cluster.adminToken()}`);
    await page.getByRole('button', { name: 'Revoke to be revoked…' }).click();
    await expect(page.getByRole('alertdialog')).toContainText('has 3 remaining uses and will be revoked');
    await page.getByRole('button', { name: 'Revoke token' }).click();
    await expect(tokenRow(page, 'to be revoked')).toContainText('Revoked', { timeout: UPDATE_TIMEOUT_MS });
  });

  test('disables creating an invitation without a quorum, and explains why', async ({ page, cluster }) => {
    await Promise.all([cluster.replica(1), cluster.replica(2)].map((replica) => replica.killAll()));
    await page.goto(`${cluster.replica(0).publicUrl}/add-host#token=${cluster.adminToken()}`);
    const createButton = page.getByRole('button', { name: 'Create invitation' });
    await expect(createButton).toHaveAccessibleDescription(/has no quorum/, { timeout: 30_000 });
    await expect(createButton).toBeDisabled();
    await saveScreenshot(page, 'join-no-quorum-light');
  });
});

/** Starts a host as its own single-replica cluster, with TLS on the public listener. */
const startStandalone = async (host: Replica): Promise<void> => {
  host.ensureConfig();
  writeFileSync(host.configFile, readFileSync(host.configFile, 'utf8').replace('tls: "off"', 'tls: "auto"'));
  host.start();
  await waitFor(() => host.log().some((line) => line.msg === 'ready'), {
    timeoutMs: 30_000,
    description: `${host.name} to serve requests`,
  });
  await createAdministrator(host);
};

const secureUrl = (host: Replica): string => `https://${host.address.host}:${host.address.publicPort}`;
const readCaFingerprint = async (host: Replica): Promise<string> =>
  expectSuccess(
    'quorated ca fingerprint',
    await host.quorated(['ca', 'fingerprint', '--config', host.configFile]),
  ).stdout.trim();
