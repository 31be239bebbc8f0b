/**
 * Looking into snapshots in the page: records by kind and one by one, what has changed since and in between, what is gone, whose secrets are not shown,
 * a snapshot that lies on another replica, and one that does not open.
 */
import { closeSync, openSync, readdirSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { fillEvents } from '../harness/fill-events';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { type BrowsePage, createBrowsePage } from '../pages/browse-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';

const executablePath = chromiumPath();
/** Until the page shows what was asked for, on a busy machine: the first question to a snapshot starts an etcd. */
const shown = { timeout: 45_000 };
/** In the configuration that all replicas share; each gets a directory of its own. */
const PLACEHOLDER = '/backups-of-this-replica';
/** More than two pages of records. */
const PAST_EVENTS = 480;

describe.runIf(executablePath !== null)('looking into snapshots in the page', () => {
  const present = useCluster('browse-page', {
    count: 2,
    block: 102,
    story: true,
    config: { workers: { backup: { enabled: false, dir: PLACEHOLDER, copies: false } } },
  });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let browse: BrowsePage;
  /** The first has the schedules "nightly" and "gone", the second a changed "nightly" and a new "fresh". */
  let first = '';
  let second = '';

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
    browse = createBrowsePage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);
  beforeEach(() => {
    present();
  });

  const dirOf = (replica: Replica): string => path.join(replica.dir, 'backups');
  const giveDirectory = (replica: Replica): void => {
    replica.ensureConfig();
    writeFileSync(replica.configFile, readFileSync(replica.configFile, 'utf8').replace(PLACEHOLDER, dirOf(replica)));
  };
  const call = async (
    method: 'PUT' | 'DELETE' | 'POST',
    where: string,
    status: number,
    body?: Readonly<Record<string, unknown>>,
  ) =>
    expectStatus(
      `${method} ${where}`,
      await present()
        .replica(0)
        .call({ method, path: where, token: present().adminToken(), ...(body ? { body } : {}) }),
      status,
    );
  const putSchedule = (name: string, every: string) =>
    call('PUT', `/v1/schedules/${name}`, 200, {
      timing: { every },
      job: { kind: 'mail.send', payload: { to: `${name}@example.org` } },
      isPaused: true,
    });
  const takeOn = async (replica: Replica): Promise<string> => {
    // Names of one second are in no order.
    const thisSecond = () => Math.floor(Date.now() / 1_000);
    await expect.poll(thisSecond).toBeGreaterThan(thisSecond());
    expectSuccess(
      'taking a snapshot',
      await replica.quorate(['backup', 'create', '--replica', replica.name, '--wait']),
    );
    return (
      readdirSync(dirOf(replica))
        .filter((name) => name.endsWith('.db'))
        .toSorted()
        .at(-1) ?? ''
    );
  };
  /** A picture in light and in dark; accessible in those where something stands for the first time. */
  const lookAt = async (name: string, accessibleIn: readonly ('light' | 'dark')[] = []): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await takePicture(page, `browse-${name}-${colorScheme}`);
      if (accessibleIn.includes(colorScheme)) await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  /** The next question to this procedure waits until it is let go. */
  const holdBack = async (procedure: string): Promise<() => void> => {
    let letGo: () => void = () => undefined;
    const held = new Promise<void>((resolve) => {
      letGo = resolve;
    });
    await page.route(`**/trpc/${procedure}?**`, (route) => held.then(() => route.continue()), { times: 1 });
    return letGo;
  };

  it('has two snapshots with changes between and behind them', { timeout: 120_000 }, async () => {
    const cluster = present();
    for (const replica of cluster.replicas) giveDirectory(replica);
    const home = await cluster.found();
    await putSchedule('nightly', '1h');
    await putSchedule('gone', '2h');
    await fillEvents(home, PAST_EVENTS);
    first = await takeOn(home);
    await putSchedule('nightly', '3h');
    await putSchedule('fresh', '4h');
    await call('DELETE', '/v1/schedules/gone', 200);
    second = await takeOn(home);
    expect(second).not.toBe(first);
    await call('DELETE', '/v1/schedules/fresh', 200);
  });

  it('opens a snapshot from its drawer, and shows its kinds with counts and sizes', { timeout: 120_000 }, async () => {
    await createDashboardPage(page).open(present().replica(0).publicUrl, present().adminToken());
    await expectPage(createDashboardPage(page).stream).toContainText('Live', shown);
    await browse.goTo(`/backups?name=${first}`);
    const letGo = await holdBack('browse.kinds');
    await page
      .getByRole('dialog', { name: 'Backup', exact: true })
      .getByRole('button', { name: 'Browse', exact: true })
      .click(shown);
    await expectPage(page.getByRole('progressbar', { name: 'Opening the backup' })).toBeVisible(shown);
    await lookAt('opening', ['light']);
    letGo();
    await expectPage(page.getByRole('heading', { level: 1, name: 'Browse a cluster backup' })).toBeVisible();
    await expectPage(browse.kinds.getByRole('link', { name: /^schedules 2 records, .*B$/ })).toBeVisible(shown);
    await expectPage(browse.kinds.getByRole('link', { name: /^users 1 record, / })).toBeVisible();
  });

  it('reads a kind to its end, and finds a record by a part of its path', { timeout: 120_000 }, async () => {
    await browse.kinds.getByRole('link', { name: /^events / }).click();
    await expectPage(page).toHaveURL(/prefix=events%2F/);
    await expectPage(browse.records.first()).toContainText('events/', shown);
    const read = await browse.readToTheEnd();
    expect(read.rows).toBeGreaterThanOrEqual(PAST_EVENTS);
    expect(read.inPage).toBeLessThan(100);
    await page.getByRole('button', { name: 'Clear' }).click();
    await page.getByLabel('Path contains').fill('nightly');
    await expectPage(page).toHaveURL(/text=nightly/);
    await expectPage(browse.records).toHaveCount(1, shown);
    await page.reload();
    await expectPage(browse.records).toHaveCount(1, shown);
  });

  it('shows a record, and beside it what it says now', { timeout: 120_000 }, async () => {
    await browse.records.first().getByRole('button').focus();
    await page.keyboard.press('Enter');
    await expectPage(page).toHaveURL(/record=schedules%2Fnightly/);
    await expectPage(browse.drawer.getByRole('group', { name: 'Value' })).toContainText('nightly@example.org', shown);
    await expectPage(browse.drawer).toContainText('Differs from the live data', shown);
    const row = browse.sideBySide.getByRole('row').filter({ hasText: 'everyMs' });
    await expectPage(row).toContainText('3600000');
    await expectPage(row).toContainText('10800000');
    await browse.drawer.getByRole('button', { name: 'Copy value' }).click();
    expect(await page.evaluate(() => navigator.clipboard.readText())).toContain('"everyMs": 3600000');
    await page.keyboard.press('Escape');
    await expectPage(browse.drawer).toHaveCount(0);
    // Whoever opened it by keys goes on where they were.
    await expectPage(browse.records.first().getByRole('button')).toBeFocused();
  });

  it('hides secrets until an administrator asks for them, which is recorded', { timeout: 120_000 }, async () => {
    await page.getByRole('button', { name: 'Clear' }).click();
    await browse.kinds.getByRole('link', { name: /^credentials / }).click();
    await browse.records.first().getByRole('button').click(shown);
    const value = browse.drawer.getByRole('group', { name: 'Value' });
    await expectPage(value).toContainText('[redacted]', shown);
    await browse.drawer.getByRole('button', { name: 'Reveal secrets' }).click();
    await expectPage(value).toContainText(/scrypt|argon/, shown);
    await browse.drawer.getByRole('button', { name: 'Hide secrets' }).click();
    await expectPage(value).toContainText('[redacted]');
    await browse.close();
    const audit = await present().replica(0).call({ path: '/v1/audit?limit=20', token: present().adminToken() });
    expect(audit.text).toContain('browse.reveal');
  });

  it('compares with the live store by kind and by record, and narrows it', { timeout: 120_000 }, async () => {
    await browse.goTo(`/backups?browse=${first}&view=compare&prefix=schedules%2F`);
    await expectPage(browse.differences).toHaveCount(2, shown);
    await expectPage(browse.differences.filter({ hasText: 'gone' })).toContainText('Removed');
    await expectPage(browse.differences.filter({ hasText: 'nightly' })).toContainText('Changed');
    const sums = page.getByRole('table', { name: 'Differences by type' }).getByRole('row', { name: /^schedules/ });
    await expectPage(sums.getByRole('cell')).toHaveText(['0', '1', '1']);
    await page.getByRole('radio', { name: 'Removed' }).click();
    await expectPage(page).toHaveURL(/change=removed/);
    await expectPage(browse.differences).toHaveCount(1, shown);
    await browse.differences.first().getByRole('button').click();
    await expectPage(browse.drawer).toContainText('Not in the live data', shown);
    await expectPage(browse.sideBySide).toContainText('gone@example.org');
    await browse.close();
  });

  it('compares with another snapshot, and says when nothing is different', { timeout: 120_000 }, async () => {
    await page.getByRole('radio', { name: 'All' }).click();
    await page.getByLabel('Compare with').selectOption(second);
    await expectPage(page).toHaveURL(new RegExp(`against=${second}`));
    await expectPage(browse.differences).toHaveCount(3, shown);
    await browse.differences.filter({ hasText: 'fresh' }).getByRole('button').click();
    await expectPage(browse.drawer).toContainText('Record not found in this backup', shown);
    await expectPage(browse.drawer).toContainText(`Only in ${second}`, shown);
    await lookAt('added');
    await browse.close();
    await page.getByLabel('Path prefix').fill('access/users/');
    await expectPage(page.getByText('No differences', { exact: true })).toBeVisible(shown);
    await lookAt('no-differences');
  });

  it('finds the newest snapshot that still has what is gone', { timeout: 120_000 }, async () => {
    await browse.goTo(`/backups?browse=${second}&record=schedules%2Fgone`);
    await expectPage(browse.drawer).toContainText('Record not found in this backup', shown);
    await browse.drawer.getByRole('button', { name: 'Find latest backup with this record' }).click();
    await expectPage(browse.drawer.getByRole('status').filter({ hasText: first })).toContainText(
      'The latest backup that contains this record',
      shown,
    );
    await expectPage(browse.drawer.getByRole('list', { name: 'Searched backups' }).getByRole('listitem')).toHaveCount(
      2,
    );
    await lookAt('find', ['light']);
    await browse.drawer.getByRole('link', { name: 'Open the record in that backup' }).click();
    await expectPage(page).toHaveURL(new RegExp(`browse=${first}`));
    await expectPage(browse.drawer.getByRole('group', { name: 'Value' })).toContainText('gone@example.org', shown);
    await browse.close();
  });

  it('goes to the replica that has the snapshot, at a click', { timeout: 180_000 }, async () => {
    const cluster = present();
    await cluster.grow(cluster.replica(1));
    const elsewhere = await takeOn(cluster.replica(1));
    await page.goto(`${cluster.replica(0).publicUrl}/backups?browse=${elsewhere}`);
    await expectPage(page.getByText('SNAPSHOT_NOT_LOCAL')).toBeVisible(shown);
    await lookAt('elsewhere', ['light']);
    await page.getByRole('button', { name: 'Open on quorate-1' }).click();
    await expectPage(browse.kinds).toBeVisible(shown);
  });

  it('says so when a snapshot does not open, and to whom it is not shown', { timeout: 120_000 }, async () => {
    const home = present().replica(0);
    await putSchedule('later', '5h');
    const broken = await takeOn(home);
    const file = openSync(path.join(dirOf(home), broken), 'r+');
    writeSync(file, Buffer.from([0xff, 0x00, 0xff]), 0, 3, 20_000);
    closeSync(file);
    await page.goto(`${home.publicUrl}/backups?browse=${broken}`);
    await expectPage(page.getByText('SNAPSHOT_CORRUPT')).toBeVisible(shown);
    await lookAt('broken');
    const made = CreateApiTokenOutputSchema.parse(
      await call('POST', '/v1/api-tokens', 201, { name: 'a viewer', role: 'viewer', ttl: '1d' }),
    );
    const other = await browser.openPage();
    await createDashboardPage(other.page).open(home.publicUrl, made.plaintext);
    await expectPage(createDashboardPage(other.page).stream).toContainText('Live', shown);
    await createBrowsePage(other.page).goTo(`/backups?browse=${first}`);
    await expectPage(other.page.getByText('Browsing backups requires the operator role')).toBeVisible(shown);
    // What was not there, lies elsewhere or does not open.
    expect([...problems, ...other.problems].filter((text) => !/status of (4\d\d|500)/.test(text))).toEqual([]);
  });
});
