/**
 * Tests the "Add replica" page in Chromium against real replicas: creating an invitation, watching a host fail its
 * preflight checks and then join, adopting a running host and revoking a token. Each test builds on the previous one.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Locator, Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createAdministrator, readApiToken } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { expectAccessible } from '../pages/expect-accessible';

/** The time for the page to show a change in the cluster. */
const UPDATE_TIMEOUT_MS = 15_000;
/** The time for a host to restart, join and become a voter on a busy test host. */
const JOIN_TIMEOUT_MS = 60_000;
/** A token description that creates an `<img>` element if the dashboard does not escape it. */
const NOTE = '<img src=x onerror=alert(1)> Gäste 雪';
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('the Add replica page', () => {
  const getCluster = useCluster('join-wizard', { count: 3, block: 37, first: 41, story: true });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let invitation = '';

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const joiningHost = (name: string): Locator =>
    page.getByRole('list', { name: 'Hosts that used this invitation' }).getByRole('listitem', { name, exact: true });
  const readCodeBlock = async (label: string): Promise<string> =>
    (await page.getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  const tokenRow = (name: string): Locator =>
    page.getByRole('table', { name: 'Join tokens' }).getByRole('row', { name });
  const formatOption = (name: RegExp): Locator => page.getByRole('radio', { name });

  it('creates an invitation, and shows it once as a command, as cloud-init data and as a QR code', {
    timeout: 90_000,
  }, async () => {
    const first = await getCluster().bootstrap();
    await page.goto(`${first.publicUrl}/join#token=${getCluster().adminToken()}`);
    await expectPage(page.getByRole('heading', { level: 1, name: 'Add replica' })).toBeVisible();
    await expectPage(page.getByText('A host needs a join token to join the cluster')).toBeVisible();
    await page.getByLabel('Description').fill(NOTE);
    await page.getByLabel('Maximum uses').fill('1');
    await page.getByRole('button', { name: 'Create invitation' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'Shown only once' })).toBeVisible();
    const command = await readCodeBlock('Join command');
    expect(command).toContain('quorated join --invite qri_');
    await formatOption(/^cloud-init$/).check({ force: true });
    const cloudInit = await readCodeBlock('cloud-init user-data');
    expect(cloudInit).toContain("permissions: '0600'");
    expect(cloudInit.slice(cloudInit.indexOf('runcmd'))).not.toContain('qrt_');
    await saveScreenshot(page, 'join-cloud-init-light');
    await formatOption(/^QR code$/).check({ force: true });
    await expectPage(page.getByRole('img', { name: /QR code: the invitation/ })).toBeVisible();
    invitation = await readCodeBlock('Invitation');
    expect(command).toContain(invitation);
    await expectPage(tokenRow(NOTE)).toContainText('0 of 1');
    expect(await page.locator('img').count()).toBe(0);
    expect(page.url()).not.toContain('qri_');
    expect(page.url()).not.toContain('qrt_');
  });

  it('shows why a host failed its preflight checks and how to fix it, without using up the token', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const failed = await cluster.join(cluster.replica(1), { invitation, name: 'quorate-0' });
    expect(failed.code).not.toBe(0);
    await expectPage(joiningHost('quorate-0')).toContainText('Checks failed', { timeout: UPDATE_TIMEOUT_MS });
    await expectPage(
      joiningHost('quorate-0').getByRole('list', { name: 'Preflight checks for quorate-0' }),
    ).toContainText('Choose a different --name');
    await expectPage(joiningHost('quorate-0')).toContainText('the invitation is still valid');
    await expectPage(tokenRow(NOTE)).toContainText('0 of 1');
    await saveScreenshot(page, 'join-refused-light');
    await expectAccessible(page);
  });

  it('keeps tracking the invitation after a reload, and shows the host becoming a voter', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    await page.reload();
    await expectPage(page.getByText('The invitation cannot be displayed again')).toBeVisible({
      timeout: UPDATE_TIMEOUT_MS,
    });
    await expect.poll(() => page.content()).not.toContain(invitation);
    const joiner = cluster.replica(1);
    expectSuccess('quorated join', await cluster.join(joiner, { invitation }));
    await expectPage(joiningHost('quorate-1')).toContainText('Joining', { timeout: JOIN_TIMEOUT_MS });
    await saveScreenshot(page, 'join-under-way-light');
    joiner.start();
    // The new attempt replaces the failed attempt that the same host made under a duplicate name.
    await expectPage(joiningHost('quorate-0')).toHaveCount(0);
    await expectPage(joiningHost('quorate-1')).toContainText('Joined', { timeout: JOIN_TIMEOUT_MS });
    await joiner.waitReady();
    await expectPage(tokenRow(NOTE)).toContainText('Used up', { timeout: UPDATE_TIMEOUT_MS });
    await expectPage(tokenRow(NOTE)).toContainText('quorate-1');
    await saveScreenshot(page, 'join-joined-light');
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });

  it('shows why a host cannot be adopted, and keeps the form values', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const host = cluster.replica(2);
    await startStandalone(host);
    await page.getByRole('radio', { name: /Adopt a running host/ }).click();
    await expectPage(page.getByRole('radio', { name: /Adopt a running host/ })).toBeChecked();
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expectPage(page.getByLabel('Host URL')).toHaveAccessibleDescription(/Enter a URL without a path/);
    await page.getByLabel('Host URL').fill(secureUrl(host));
    await page.getByLabel('Host CA fingerprint').fill(`sha256:${'5a'.repeat(32)}`);
    await page.getByLabel('Host administrator API token').fill(readApiToken(host));
    await page.getByLabel('Replica name').fill('quorate-0');
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expectPage(page.getByRole('alert').filter({ hasText: 'HOST_FINGERPRINT_MISMATCH' })).toBeVisible({
      timeout: UPDATE_TIMEOUT_MS,
    });
    await saveScreenshot(page, 'pull-mismatch-light');
    await page.getByLabel('Host CA fingerprint').fill(await readCaFingerprint(host));
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expectPage(
      page
        .getByText('JOIN_NAME_TAKEN')
        .or(page.getByRole('list', { name: /^(Preflight|Failed) checks/ }))
        .first(),
    ).toBeVisible({ timeout: 40_000 });
    await saveScreenshot(page, 'pull-taken-light');
    await expectAccessible(page);
    expect(page.url()).toContain('name=quorate-0');
    expect(page.url()).not.toContain(readApiToken(host));
    await expectPage(page.getByLabel('Host administrator API token')).toHaveValue(readApiToken(host));
  });

  it('runs the preflight checks, and then adopts the host and shows the progress', {
    timeout: 150_000,
  }, async () => {
    const cluster = getCluster();
    await page.getByLabel('Replica name').fill('third');
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'third can join' })).toBeVisible({ timeout: 40_000 });
    await expectPage(page.getByRole('list', { name: 'Preflight checks' })).toContainText('checked by the host');
    await saveScreenshot(page, 'pull-checked-light');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Adopt third' }).click();
    await expectPage(page.getByRole('list', { name: 'Join steps for third' })).toBeVisible({ timeout: 40_000 });
    await saveScreenshot(page, 'pull-under-way-light');
    await page.reload();
    await expectPage(page.getByText('is now a voter in this cluster')).toBeVisible({ timeout: JOIN_TIMEOUT_MS });
    await saveScreenshot(page, 'pull-done-light');
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'third'], 40_000);
  });

  it('revokes a token after showing the consequences', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    await cluster.createJoinToken(cluster.replica(0), { name: 'to be revoked', maxUses: 3 });
    await page.reload();
    await page.getByRole('button', { name: 'Revoke to be revoked…' }).click();
    await expectPage(page.getByRole('alertdialog')).toContainText('has 3 remaining uses and will be revoked');
    await page.getByRole('button', { name: 'Revoke token' }).click();
    await expectPage(tokenRow('to be revoked')).toContainText('Revoked', { timeout: UPDATE_TIMEOUT_MS });
  });

  it('disables creating an invitation without a quorum, and explains why', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    await Promise.all([cluster.replica(1), cluster.replica(2)].map((replica) => replica.killAll()));
    await page.goto(`${cluster.replica(0).publicUrl}/join#token=${cluster.adminToken()}`);
    const createButton = page.getByRole('button', { name: 'Create invitation' });
    await expectPage(createButton).toHaveAccessibleDescription(/lost quorum/, { timeout: 30_000 });
    await expectPage(createButton).toBeDisabled();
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
