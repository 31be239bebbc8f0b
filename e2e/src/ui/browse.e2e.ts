/**
 * Tests browsing cluster backups in Chromium against two real replicas: listing and comparing records, finding deleted
 * records, redacting secrets, and backups that are remote or corrupt. Each test builds on the previous one.
 */
import { closeSync, openSync, readdirSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import path from 'node:path';
import { expect, type Page } from '@playwright/test';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { fillEvents } from '../harness/fill-events';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { createBrowsePage } from '../pages/browse-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/drill-fixtures';

/**
 * The timeout for the page to show a result on a busy host. It is long because the first query of a backup starts etcd.
 */
const uiWait = { timeout: 45_000 };
/**
 * The backup directory in the shared configuration. `setBackupDir` replaces it with a separate directory per replica.
 */
const BACKUP_DIR_PLACEHOLDER = '/backups-of-this-replica';
/** Enough events to fill more than two pages of records. */
const PAST_EVENTS = 480;

test.use({
  clusterOptions: {
    name: 'browse-page',
    count: 2,
    block: 102,
    config: { workers: { backup: { enabled: false, dir: BACKUP_DIR_PLACEHOLDER, copies: false } } },
  },
});

test.describe('browsing cluster backups in the dashboard', () => {
  test.describe.configure({ mode: 'serial' });
  /** The first backup has the schedules "nightly" and "gone". The second has a changed "nightly" and a new "fresh". */
  let firstBackup = '';
  let secondBackup = '';

  const getBackupDir = (replica: Replica): string => path.join(replica.dir, 'backups');
  const setBackupDir = (replica: Replica): void => {
    replica.ensureConfig();
    writeFileSync(
      replica.configFile,
      readFileSync(replica.configFile, 'utf8').replace(BACKUP_DIR_PLACEHOLDER, getBackupDir(replica)),
    );
  };
  const call = async (
    cluster: Cluster,
    method: 'PUT' | 'DELETE' | 'POST',
    apiPath: string,
    status: number,
    body?: Readonly<Record<string, unknown>>,
  ) =>
    expectStatus(
      `${method} ${apiPath}`,
      await cluster.replica(0).call({ method, path: apiPath, token: cluster.adminToken(), ...(body ? { body } : {}) }),
      status,
    );
  const putSchedule = (cluster: Cluster, name: string, every: string) =>
    call(cluster, 'PUT', `/v1/schedules/${name}`, 200, {
      timing: { every },
      job: { kind: 'mail.send', payload: { to: `${name}@example.org` } },
      isPaused: true,
    });
  const createBackupOn = async (replica: Replica): Promise<string> => {
    // Wait for the next second, because backup names from the same second do not sort by creation time.
    const currentSecond = () => Math.floor(Date.now() / 1_000);
    await expect.poll(currentSecond).toBeGreaterThan(currentSecond());
    expectSuccess(
      'quorate cluster backup create',
      await replica.quorate(['cluster', 'backup', 'create', '--replica', replica.name, '--wait']),
    );
    return (
      readdirSync(getBackupDir(replica))
        .filter((name) => name.endsWith('.db'))
        .toSorted()
        .at(-1) ?? ''
    );
  };
  /** Takes a screenshot in both color schemes, and runs the accessibility scan in the schemes in `accessibleIn`. */
  const captureBothThemes = async (
    page: Page,
    name: string,
    accessibleIn: readonly ('light' | 'dark')[] = [],
  ): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `browse-${name}-${colorScheme}`);
      if (accessibleIn.includes(colorScheme)) await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  /** Delays the next request to a tRPC procedure until the returned function is called. */
  const delayNextRequest = async (page: Page, procedure: string): Promise<() => void> => {
    let release: () => void = () => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    await page.route(`**/trpc/${procedure}?**`, (route) => released.then(() => route.continue()), { times: 1 });
    return release;
  };

  test('sets up two backups, with changes between and after them', async ({ cluster }) => {
    for (const replica of cluster.replicas) setBackupDir(replica);
    const replica = await cluster.bootstrap();
    await putSchedule(cluster, 'nightly', '1h');
    await putSchedule(cluster, 'gone', '2h');
    await fillEvents(replica, PAST_EVENTS);
    firstBackup = await createBackupOn(replica);
    await putSchedule(cluster, 'nightly', '3h');
    await putSchedule(cluster, 'fresh', '4h');
    await call(cluster, 'DELETE', '/v1/schedules/gone', 200);
    secondBackup = await createBackupOn(replica);
    expect(secondBackup).not.toBe(firstBackup);
    await call(cluster, 'DELETE', '/v1/schedules/fresh', 200);
  });

  test('opens a backup from its drawer, and lists the record types with counts and sizes', async ({
    page,
    browse,
    cluster,
  }) => {
    await createDashboardPage(page).open(cluster.replica(0).publicUrl, cluster.adminToken());
    await expect(createDashboardPage(page).streamStatus).toContainText('Live', uiWait);
    await browse.goTo(`/backups?name=${firstBackup}`);
    const release = await delayNextRequest(page, 'browse.kinds');
    await page
      .getByRole('dialog', { name: 'Backup', exact: true })
      .getByRole('button', { name: 'Browse', exact: true })
      .click(uiWait);
    await expect(page.getByRole('progressbar', { name: 'Opening the backup' })).toBeVisible(uiWait);
    await captureBothThemes(page, 'opening', ['light']);
    release();
    await expect(page.getByRole('heading', { level: 1, name: 'Browse a cluster backup' })).toBeVisible();
    await expect(browse.kinds.getByRole('link', { name: /^schedules 2 records, .*B$/ })).toBeVisible(uiWait);
    await expect(browse.kinds.getByRole('link', { name: /^users 1 record, / })).toBeVisible();
  });

  test('loads all records of a type, and finds a record by part of its path', async ({ page, browse }) => {
    await browse.kinds.getByRole('link', { name: /^events / }).click();
    await expect(page).toHaveURL(/prefix=events%2F/);
    await expect(browse.records.first()).toContainText('events/', uiWait);
    const scrolled = await browse.scrollToEnd();
    expect(scrolled.rows).toBeGreaterThanOrEqual(PAST_EVENTS);
    expect(scrolled.renderedRows).toBeLessThan(100);
    await page.getByRole('button', { name: 'Clear' }).click();
    await page.getByLabel('Path contains').fill('nightly');
    await expect(page).toHaveURL(/text=nightly/);
    await expect(browse.records).toHaveCount(1, uiWait);
    await page.reload();
    await expect(browse.records).toHaveCount(1, uiWait);
  });

  test('shows a record side by side with its live value', async ({ page, browse }) => {
    await browse.records.first().getByRole('button').focus();
    await page.keyboard.press('Enter');
    await expect(page).toHaveURL(/record=schedules%2Fnightly/);
    await expect(browse.drawer.getByRole('group', { name: 'Value' })).toContainText('nightly@example.org', uiWait);
    await expect(browse.drawer).toContainText('Differs from the live data', uiWait);
    const row = browse.sideBySide.getByRole('row').filter({ hasText: 'everyMs' });
    await expect(row).toContainText('3600000');
    await expect(row).toContainText('10800000');
    await browse.drawer.getByRole('button', { name: 'Copy value' }).click();
    expect(await page.evaluate(() => navigator.clipboard.readText())).toContain('"everyMs": 3600000');
    await page.keyboard.press('Escape');
    await expect(browse.drawer).toHaveCount(0);
    // The focus returns to the row that opened the drawer.
    await expect(browse.records.first().getByRole('button')).toBeFocused();
  });

  test('redacts secrets until an administrator reveals them, and audits the reveal', async ({
    page,
    browse,
    cluster,
  }) => {
    await page.getByRole('button', { name: 'Clear' }).click();
    await browse.kinds.getByRole('link', { name: /^credentials / }).click();
    await browse.records.first().getByRole('button').click(uiWait);
    const value = browse.drawer.getByRole('group', { name: 'Value' });
    await expect(value).toContainText('[redacted]', uiWait);
    await browse.drawer.getByRole('button', { name: 'Reveal secrets' }).click();
    await expect(value).toContainText(/scrypt|argon/, uiWait);
    await browse.drawer.getByRole('button', { name: 'Hide secrets' }).click();
    await expect(value).toContainText('[redacted]');
    await browse.close();
    const audit = await cluster.replica(0).call({ path: '/v1/audit?limit=20', token: cluster.adminToken() });
    expect(audit.text).toContain('browse.reveal');
  });

  test('compares a backup with the live data, and filters the differences', async ({ page, browse }) => {
    await browse.goTo(`/backups?browse=${firstBackup}&view=compare&prefix=schedules%2F`);
    await expect(browse.differences).toHaveCount(2, uiWait);
    await expect(browse.differences.filter({ hasText: 'gone' })).toContainText('Removed');
    await expect(browse.differences.filter({ hasText: 'nightly' })).toContainText('Changed');
    const totalsRow = page.getByRole('table', { name: 'Differences by type' }).getByRole('row', { name: /^schedules/ });
    await expect(totalsRow.getByRole('cell')).toHaveText(['0', '1', '1']);
    await page.getByRole('radio', { name: 'Removed' }).click();
    await expect(page).toHaveURL(/change=removed/);
    await expect(browse.differences).toHaveCount(1, uiWait);
    await browse.differences.first().getByRole('button').click();
    await expect(browse.drawer).toContainText('Not in the live data', uiWait);
    await expect(browse.sideBySide).toContainText('gone@example.org');
    await browse.close();
  });

  test('compares two backups, and reports when there are no differences', async ({ page, browse }) => {
    await page.getByRole('radio', { name: 'All' }).click();
    await page.getByLabel('Compare with').selectOption(secondBackup);
    await expect(page).toHaveURL(new RegExp(`against=${secondBackup}`));
    await expect(browse.differences).toHaveCount(3, uiWait);
    await browse.differences.filter({ hasText: 'fresh' }).getByRole('button').click();
    await expect(browse.drawer).toContainText('Record not found in this backup', uiWait);
    await expect(browse.drawer).toContainText(`Only in ${secondBackup}`, uiWait);
    await captureBothThemes(page, 'added');
    await browse.close();
    await page.getByLabel('Path prefix').fill('access/users/');
    await expect(page.getByText('No differences', { exact: true })).toBeVisible(uiWait);
    await captureBothThemes(page, 'no-differences');
  });

  test('finds the latest backup that contains a deleted record', async ({ page, browse }) => {
    await browse.goTo(`/backups?browse=${secondBackup}&record=schedules%2Fgone`);
    await expect(browse.drawer).toContainText('Record not found in this backup', uiWait);
    await browse.drawer.getByRole('button', { name: 'Find latest backup with this record' }).click();
    await expect(browse.drawer.getByRole('status').filter({ hasText: firstBackup })).toContainText(
      'The latest backup that contains this record',
      uiWait,
    );
    await expect(browse.drawer.getByRole('list', { name: 'Searched backups' }).getByRole('listitem')).toHaveCount(2);
    await captureBothThemes(page, 'find', ['light']);
    await browse.drawer.getByRole('link', { name: 'Open the record in that backup' }).click();
    await expect(page).toHaveURL(new RegExp(`browse=${firstBackup}`));
    await expect(browse.drawer.getByRole('group', { name: 'Value' })).toContainText('gone@example.org', uiWait);
    await browse.close();
  });

  test('offers to open a backup on the replica that stores it', async ({ page, browse, cluster }) => {
    await cluster.addReplica(cluster.replica(1));
    const remoteBackup = await createBackupOn(cluster.replica(1));
    await page.goto(`${cluster.replica(0).publicUrl}/backups?browse=${remoteBackup}`);
    await expect(page.getByText('SNAPSHOT_NOT_LOCAL')).toBeVisible(uiWait);
    await captureBothThemes(page, 'elsewhere', ['light']);
    await page.getByRole('button', { name: 'Open on quorate-1' }).click();
    await expect(browse.kinds).toBeVisible(uiWait);
  });

  test('reports a corrupt backup, and does not let a viewer browse backups', async ({
    page,
    openPage,
    cluster,
    problems,
  }) => {
    const replica = cluster.replica(0);
    await putSchedule(cluster, 'later', '5h');
    const corruptBackup = await createBackupOn(replica);
    const file = openSync(path.join(getBackupDir(replica), corruptBackup), 'r+');
    writeSync(file, Buffer.from([0xff, 0x00, 0xff]), 0, 3, 20_000);
    closeSync(file);
    await page.goto(`${replica.publicUrl}/backups?browse=${corruptBackup}`);
    await expect(page.getByText('SNAPSHOT_CORRUPT')).toBeVisible(uiWait);
    await captureBothThemes(page, 'broken');
    const viewerToken = CreateApiTokenOutputSchema.parse(
      await call(cluster, 'POST', '/v1/api-tokens', 201, { name: 'a viewer', role: 'viewer', ttl: '1d' }),
    );
    const viewerSession = await openPage();
    await createDashboardPage(viewerSession.page).open(replica.publicUrl, viewerToken.plaintext);
    await expect(createDashboardPage(viewerSession.page).streamStatus).toContainText('Live', uiWait);
    await createBrowsePage(viewerSession.page).goTo(`/backups?browse=${firstBackup}`);
    await expect(viewerSession.page.getByText('Browsing backups requires the operator role')).toBeVisible(uiWait);
    // The missing record, the remote backup and the corrupt backup caused the expected HTTP errors.
    expect([...problems, ...viewerSession.problems].filter((text) => !/status of (4\d\d|500)/.test(text))).toEqual([]);
  });
});
