/** The join page: an invitation in every form and the host that uses it, one that fails its checks, a host pulled in by its URL, and the tokens. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Locator, Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { makeAdministrator, readApiToken } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { expectAccessible } from '../pages/expect-accessible';

/** Until the page shows what the cluster has done. */
const SHOWN_WITHIN_MS = 15_000;
/** Until a host that restarts into a join is a voter, on a busy machine. */
const JOINED_WITHIN_MS = 60_000;
/** A note that would be markup if anybody took it for that. */
const NOTE = '<img src=x onerror=alert(1)> Gäste 雪';
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('the join page', () => {
  const present = useCluster('join-wizard', { count: 3, block: 37, first: 41, story: true });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let invitation = '';

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const arrival = (name: string): Locator =>
    page.getByRole('list', { name: 'Hosts that used this invitation' }).getByRole('listitem', { name, exact: true });
  const shown = async (label: string): Promise<string> =>
    (await page.getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  const token = (name: string): Locator => page.getByRole('table', { name: 'Join tokens' }).getByRole('row', { name });
  const way = (name: RegExp): Locator => page.getByRole('radio', { name });

  it('teaches while there is nothing, and makes an invitation in every form, shown once', {
    timeout: 90_000,
  }, async () => {
    const first = await present().found();
    await page.goto(`${first.publicUrl}/join#token=${present().adminToken()}`);
    await expectPage(page.getByRole('heading', { level: 1, name: 'Add replica' })).toBeVisible();
    await expectPage(page.getByText('A host needs a join token to join the cluster')).toBeVisible();
    await page.getByLabel('Description').fill(NOTE);
    await page.getByLabel('Maximum uses').fill('1');
    await page.getByRole('button', { name: 'Create invitation' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'Shown only once' })).toBeVisible();
    const command = await shown('Join command');
    expect(command).toContain('quorated join --invite qri_');
    await way(/^cloud-init$/).check({ force: true });
    const cloudInit = await shown('cloud-init user-data');
    expect(cloudInit).toContain("permissions: '0600'");
    expect(cloudInit.slice(cloudInit.indexOf('runcmd'))).not.toContain('qrt_');
    await takePicture(page, 'join-cloud-init-light');
    await way(/^QR code$/).check({ force: true });
    await expectPage(page.getByRole('img', { name: /QR code: the invitation/ })).toBeVisible();
    invitation = await shown('Invitation');
    expect(command).toContain(invitation);
    await expectPage(token(NOTE)).toContainText('0 of 1');
    expect(await page.locator('img').count()).toBe(0);
    expect(page.url()).not.toContain('qri_');
    expect(page.url()).not.toContain('qrt_');
  });

  it('tells why a host that uses it cannot join, with the fix, and spends nothing', { timeout: 60_000 }, async () => {
    const cluster = present();
    const failed = await cluster.join(cluster.replica(1), { invitation, name: 'quorate-0' });
    expect(failed.code).not.toBe(0);
    await expectPage(arrival('quorate-0')).toContainText('Checks failed', { timeout: SHOWN_WITHIN_MS });
    await expectPage(arrival('quorate-0').getByRole('list', { name: 'Preflight checks for quorate-0' })).toContainText(
      'Choose a different --name',
    );
    await expectPage(arrival('quorate-0')).toContainText('the invitation is still valid');
    await expectPage(token(NOTE)).toContainText('0 of 1');
    await takePicture(page, 'join-refused-light');
    await expectAccessible(page);
  });

  it('goes on watching after a reload, and shows the host become a voter', { timeout: 120_000 }, async () => {
    const cluster = present();
    await page.reload();
    await expectPage(page.getByText('The invitation cannot be displayed again')).toBeVisible({
      timeout: SHOWN_WITHIN_MS,
    });
    await expect.poll(() => page.content()).not.toContain(invitation);
    const joiner = cluster.replica(1);
    expectSuccess('quorated join', await cluster.join(joiner, { invitation }));
    await expectPage(arrival('quorate-1')).toContainText('Joining', { timeout: JOINED_WITHIN_MS });
    await takePicture(page, 'join-under-way-light');
    joiner.start();
    // The same host under its wrong name has given way.
    await expectPage(arrival('quorate-0')).toHaveCount(0);
    await expectPage(arrival('quorate-1')).toContainText('Joined', { timeout: JOINED_WITHIN_MS });
    await joiner.waitReady();
    await expectPage(token(NOTE)).toContainText('Used up', { timeout: SHOWN_WITHIN_MS });
    await expectPage(token(NOTE)).toContainText('quorate-1');
    await takePicture(page, 'join-joined-light');
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });

  it('says what is wrong with a host that is pulled in, and keeps what was typed', { timeout: 120_000 }, async () => {
    const cluster = present();
    const host = cluster.replica(2);
    await startFresh(host);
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
      timeout: SHOWN_WITHIN_MS,
    });
    await takePicture(page, 'pull-mismatch-light');
    await page.getByLabel('Host CA fingerprint').fill(await fingerprintOf(host));
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expectPage(
      page
        .getByText('JOIN_NAME_TAKEN')
        .or(page.getByRole('list', { name: /^(Preflight|Failed) checks/ }))
        .first(),
    ).toBeVisible({ timeout: 40_000 });
    await takePicture(page, 'pull-taken-light');
    await expectAccessible(page);
    expect(page.url()).toContain('name=quorate-0');
    expect(page.url()).not.toContain(readApiToken(host));
    await expectPage(page.getByLabel('Host administrator API token')).toHaveValue(readApiToken(host));
  });

  it('checks both sides without changing anything, then pulls the host in and follows it', {
    timeout: 150_000,
  }, async () => {
    const cluster = present();
    await page.getByLabel('Replica name').fill('third');
    await page.getByRole('button', { name: 'Run checks' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'third can join' })).toBeVisible({ timeout: 40_000 });
    await expectPage(page.getByRole('list', { name: 'Preflight checks' })).toContainText('checked by the host');
    await takePicture(page, 'pull-checked-light');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Adopt third' }).click();
    await expectPage(page.getByRole('list', { name: 'Join steps for third' })).toBeVisible({ timeout: 40_000 });
    await takePicture(page, 'pull-under-way-light');
    await page.reload();
    await expectPage(page.getByText('is now a voter in this cluster')).toBeVisible({ timeout: JOINED_WITHIN_MS });
    await takePicture(page, 'pull-done-light');
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'third'], 40_000);
  });

  it('revokes a token after it told what that means', { timeout: 60_000 }, async () => {
    const cluster = present();
    await cluster.mint(cluster.replica(0), { name: 'to be revoked', maxUses: 3 });
    await page.reload();
    await page.getByRole('button', { name: 'Revoke to be revoked…' }).click();
    await expectPage(page.getByRole('alertdialog')).toContainText('has 3 remaining uses and will be revoked');
    await page.getByRole('button', { name: 'Revoke token' }).click();
    await expectPage(token('to be revoked')).toContainText('Revoked', { timeout: SHOWN_WITHIN_MS });
  });

  it('says why nothing can be done while there is no quorum', { timeout: 60_000 }, async () => {
    const cluster = present();
    await Promise.all([cluster.replica(1), cluster.replica(2)].map((replica) => replica.killAll()));
    await page.goto(`${cluster.replica(0).publicUrl}/join#token=${cluster.adminToken()}`);
    const make = page.getByRole('button', { name: 'Create invitation' });
    await expectPage(make).toHaveAccessibleDescription(/lost quorum/, { timeout: 30_000 });
    await expectPage(make).toBeDisabled();
    await takePicture(page, 'join-no-quorum-light');
  });
});

/** A host with TLS on its public listener, in a cluster of its own. */
const startFresh = async (host: Replica): Promise<void> => {
  host.ensureConfig();
  writeFileSync(host.configFile, readFileSync(host.configFile, 'utf8').replace('tls: "off"', 'tls: "auto"'));
  host.start();
  await waitFor(() => host.log().some((line) => line.msg === 'ready'), {
    timeoutMs: 30_000,
    what: `${host.name} to serve`,
  });
  await makeAdministrator(host);
};

const secureUrl = (host: Replica): string => `https://${host.address.host}:${host.address.publicPort}`;
const fingerprintOf = async (host: Replica): Promise<string> =>
  expectSuccess(
    'ca fingerprint',
    await host.quorated(['ca', 'fingerprint', '--config', host.configFile]),
  ).stdout.trim();
