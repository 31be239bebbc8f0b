/**
 * Tests the "Cluster backups" page in Chromium against a real replica: creating, verifying, downloading, importing and
 * deleting backups, a corrupt file and a missing backup directory. Each test builds on the previous one.
 */
import { createHash } from 'node:crypto';
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { testDir } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { type BackupsPage, createBackupsPage } from '../pages/backups-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';

const executablePath = chromiumPath();
/** The timeout for the page to show a result on a busy host. It is long because verifying a backup starts etcd. */
const uiWait = { timeout: 45_000 };
/** A time zone whose offset from UTC is not a whole number of hours. */
const TIME_ZONE = 'Asia/Kathmandu';
const BACKUP_DIR = testDir('backups-page-files');

describe.runIf(executablePath !== null)('the Cluster backups page', () => {
  const getCluster = useCluster('backups-page', {
    count: 1,
    block: 62,
    story: true,
    config: { workers: { backup: { enabled: true, dir: BACKUP_DIR, interval: '6h' } } },
  });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let backups: BackupsPage;

  beforeAll(async () => {
    rmSync(BACKUP_DIR, { recursive: true, force: true });
    mkdirSync(BACKUP_DIR, { recursive: true });
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage({ timezoneId: TIME_ZONE }));
    backups = createBackupsPage(page);
  }, 30_000);
  afterAll(async () => {
    await browser?.close();
    rmSync(BACKUP_DIR, { recursive: true, force: true });
  }, 30_000);
  beforeEach(() => {
    getCluster();
  });

  const listBackupFiles = () => readdirSync(BACKUP_DIR).filter((name) => /^quorate-.*\.db$/.test(name));
  const checkBothThemes = async (name: string): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `backups-${name}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  const createBackup = async (): Promise<void> => {
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expectPage(backups.operations).toContainText('Succeeded', uiWait);
  };
  const openNewest = async (): Promise<void> => {
    await backups.rows.first().getByRole('button').click();
    await expectPage(backups.drawer).toContainText('Records by type');
  };

  it("opens with a keyboard shortcut, and shows each replica's backup policy", { timeout: 120_000 }, async () => {
    const replica = await getCluster().bootstrap();
    await createDashboardPage(page).open(replica.publicUrl, getCluster().adminToken());
    await expectPage(createDashboardPage(page).streamStatus).toContainText('Live', uiWait);
    await page.keyboard.press('g');
    await page.keyboard.press('b');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Cluster backups' })).toBeVisible();
    await expectPage(backups.policy('quorate-0')).toContainText(BACKUP_DIR, uiWait);
    await expectPage(backups.policy('quorate-0')).toContainText('the last 7 backups');
    // The scheduler creates the first backup automatically.
    await expectPage(backups.rows).toHaveCount(1, uiWait);
    await expectPage(backups.rows.first()).toContainText('scheduled');
  });

  it('creates a backup, tracks the job and shows the backup as verified', { timeout: 180_000 }, async () => {
    await createBackup();
    await expectPage(page).toHaveURL(/job=/);
    await expectPage(backups.rows).toHaveCount(2, uiWait);
    await expectPage(backups.rows.first()).toContainText('on demand');
    await expectPage(backups.rows.first()).toContainText('Verified', uiWait);
    await expectPage(backups.rows.first()).toContainText('passed a test restore in');
    // The row shows both the browser's local time and UTC, which the backup's file name uses.
    await expectPage(backups.rows.first()).toContainText('UTC+5:45');
    await expectPage(backups.rows.first().locator('time')).toContainText(/ UTC$/);
    await expectPage(backups.tile('Latest verified')).toContainText('target: under 12 h', uiWait);
    await expectPage(backups.tile('Restore time')).toContainText(/\d (ms|s)/);
    await expectPage(backups.tile('Next backup')).toContainText('on quorate-0', uiWait);
    await backups.operations.getByRole('button', { name: 'Dismiss' }).click();
    await expectPage(page).not.toHaveURL(/job=/);
  });

  it('previews and saves the cluster-wide policy, and shows it read-only to a viewer', {
    timeout: 120_000,
  }, async () => {
    const replica = getCluster().replica(0);
    const policy = page.getByRole('region', { name: 'Policy', exact: true });
    const form = page.getByRole('dialog', { name: 'Backup policy' });
    const save = form.getByRole('button', { name: 'Save' });
    await policy.getByRole('button', { name: 'Edit policy' }).click();
    await form.getByLabel('Last', { exact: true }).fill('1');
    await expectPage(form.getByRole('list', { name: 'Backups to be deleted' }).getByRole('listitem')).toHaveCount(
      1,
      uiWait,
    );
    await expectPage(save).toHaveAccessibleDescription('Type delete to confirm.');
    await form.getByLabel('Last', { exact: true }).fill('9');
    await expectPage(form).toContainText('No backups will be deleted.', uiWait);
    expectSuccess(
      'a concurrent quorate backup policy set',
      await replica.quorate(['backup', 'policy', 'set', '--keep-daily', '2']),
    );
    await expectPage(form.getByRole('alert')).toContainText('modified the policy while you were editing', uiWait);
    await form.getByRole('button', { name: 'Keep my changes' }).click();
    await save.click();
    await expectPage(backups.policy('quorate-0')).toContainText('the last 9 backups', uiWait);
    const tokenResult = expectSuccess(
      'quorate token create',
      await replica.quorate(['token', 'create', '--name', 'looker', '--role', 'viewer', '--json']),
    );
    const viewerSession = await browser.openPage({});
    await createDashboardPage(viewerSession.page).open(
      replica.publicUrl,
      /"(qr[^"]+)"/.exec(tokenResult.stdout)?.[1] ?? '',
    );
    await expectPage(createDashboardPage(viewerSession.page).streamStatus).toContainText('Live', uiWait);
    await createBackupsPage(viewerSession.page).goTo('/backups?policy=edit');
    await expectPage(viewerSession.page.getByRole('dialog')).toContainText('Read-only', uiWait);
    await expectPage(viewerSession.page.getByLabel('Last', { exact: true })).toBeDisabled();
    await viewerSession.page.close();
    await policy.getByRole('button', { name: 'Reset policy' }).click();
    await backups.confirmation.getByRole('button', { name: 'Reset policy' }).click();
    await expectPage(backups.policy('quorate-0')).toContainText('the last 7 backups', uiWait);
  });

  it("shows a backup's verification checks, record counts and a link to the verification jobs", {
    timeout: 120_000,
  }, async () => {
    await openNewest();
    await expectPage(page).toHaveURL(/name=quorate-/);
    const checks = backups.drawer.getByRole('list', { name: 'Checks on quorate-0' });
    await expectPage(
      checks.getByRole('listitem').filter({ hasText: 'Passed: Test restore and etcd startup' }),
    ).toBeVisible();
    await expectPage(
      backups.drawer.getByRole('table', { name: 'Records by type' }).getByRole('row', { name: /^access / }),
    ).toBeVisible();
    await page.reload();
    await expectPage(backups.drawer).toContainText('This backup is verified', uiWait);
    await expectPage(backups.drawer.getByRole('link', { name: 'View verification jobs' })).toHaveAttribute(
      'href',
      '/jobs?kind=backup.verify',
    );
  });

  it('downloads a backup with the correct checksum', { timeout: 120_000 }, async () => {
    const downloadEvent = page.waitForEvent('download');
    await backups.drawer.getByRole('button', { name: 'Download' }).click();
    const download = await downloadEvent;
    const sha256 = createHash('sha256')
      .update(readFileSync(await download.path()))
      .digest('hex');
    await expectPage(backups.drawer).toContainText(sha256);
    expect(listBackupFiles()).toContain(download.suggestedFilename());
    await backups.close();
  });

  it('imports and verifies an uploaded snapshot, and rejects a corrupt file', { timeout: 180_000 }, async () => {
    const [name = ''] = listBackupFiles();
    await page.getByRole('button', { name: 'Import', exact: true }).click();
    const dialog = page.getByRole('dialog', { name: 'Import backup' });
    await dialog.getByLabel('File').setInputFiles({
      name: 'broken.db',
      mimeType: 'application/octet-stream',
      buffer: Buffer.from('not a snapshot'),
    });
    await dialog.getByRole('button', { name: 'Import' }).click();
    await expectPage(dialog.getByRole('alert')).toContainText('SNAPSHOT_CORRUPT', uiWait);
    await checkBothThemes('import');
    await dialog.getByLabel('File').setInputFiles({
      name: 'quorate-20200101T000000Z.db',
      mimeType: 'application/octet-stream',
      buffer: readFileSync(path.join(BACKUP_DIR, name)),
    });
    await dialog.getByRole('button', { name: 'Import' }).click();
    await expectPage(page).toHaveURL(/name=quorate-20200101T000000Z/, uiWait);
    await expectPage(backups.drawer).toContainText('Verified', uiWait);
    await backups.close();
    await expectPage(backups.rows.last()).toContainText('imported', uiWait);
  });

  it('marks a corrupt backup as failed, and names the failed check', { timeout: 180_000 }, async () => {
    await createBackup();
    await expectPage(backups.rows).toHaveCount(4, uiWait);
    await expectPage(backups.rows.first()).toContainText('Verified', uiWait);
    const newest = listBackupFiles().toSorted().at(-1) ?? '';
    const file = openSync(path.join(BACKUP_DIR, newest), 'r+');
    writeSync(file, Buffer.from([0xff, 0x00, 0xff]), 0, 3, 20_000);
    closeSync(file);
    await openNewest();
    await backups.drawer.getByRole('button', { name: 'Verify' }).click();
    await expectPage(backups.operations).toContainText('The backup failed verification', uiWait);
    await expectPage(backups.rows.first()).toContainText('Failed', uiWait);
    await openNewest();
    await expectPage(backups.drawer).toContainText('Do not rely on this backup');
    await expectPage(
      backups.drawer.getByRole('listitem').filter({ hasText: 'Failed: Snapshot integrity hash' }).last(),
    ).toBeVisible();
    await backups.close();
    // Use `click` instead of `check`, because the radio button becomes checked only after the URL has changed.
    await page.getByRole('radio', { name: 'Failed' }).click();
    await expectPage(page).toHaveURL(/state=failed/);
    await expectPage(backups.rows).toHaveCount(1);
    await page.getByRole('button', { name: 'Clear filters' }).click();
    await expectPage(backups.rows).toHaveCount(4);
  });

  it('navigates the calendar by keyboard, and filters the list by day', { timeout: 60_000 }, async () => {
    const today = new Date().toISOString().slice(0, 10);
    const day = backups.calendar.getByRole('button', { name: new RegExp(`^${today}: verified`) });
    await day.focus();
    await page.keyboard.press('ArrowLeft');
    await expectPage(backups.calendar.locator('button:focus')).toHaveAccessibleName(/: no backup$/);
    await page.keyboard.press('ArrowRight');
    await page.keyboard.press('Enter');
    await expectPage(page).toHaveURL(new RegExp(`day=${today}`));
    await expectPage(backups.rows).toHaveCount(3);
    await page.keyboard.press('Enter');
    await expectPage(backups.rows).toHaveCount(4);
  });

  it('deletes a backup after confirmation, and warns about deleting the latest verified backup', {
    timeout: 120_000,
  }, async () => {
    const filesBefore = listBackupFiles();
    await openNewest();
    await backups.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expectPage(backups.confirmation.getByRole('list', { name: 'Consequences' })).toContainText(
      'permanently deleted from quorate-0',
    );
    await expectPage(backups.confirmation.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      'Type delete to confirm.',
    );
    await backups.confirmation.getByRole('textbox').fill('delete');
    await backups.confirmation.getByRole('button', { name: 'Delete' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'was deleted' })).toBeVisible(uiWait);
    await expectPage(backups.rows).toHaveCount(3, uiWait);
    expect(listBackupFiles()).toHaveLength(filesBefore.length - 1);
    await openNewest();
    await backups.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expectPage(backups.confirmation).toContainText('This is the latest verified backup.');
    await expectPage(backups.confirmation.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      /^Type quorate-/,
    );
    await page.keyboard.press('Escape');
    await backups.close();
  });

  it('reports a missing backup directory, and recovers when the directory is back', { timeout: 180_000 }, async () => {
    renameSync(BACKUP_DIR, `${BACKUP_DIR}.away`);
    writeFileSync(BACKUP_DIR, '');
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expectPage(page.getByText('Backups are failing on quorate-0')).toBeVisible(uiWait);
    await checkBothThemes('failing');
    rmSync(BACKUP_DIR);
    renameSync(`${BACKUP_DIR}.away`, BACKUP_DIR);
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expectPage(page.getByText('Backups are failing on quorate-0')).toHaveCount(0, uiWait);
  });

  it('shows a backup summary on the Overview page', { timeout: 120_000 }, async () => {
    await backups.goTo('/');
    await expectPage(backups.tile('Latest verified')).toContainText('old', uiWait);
    await saveScreenshot(page, 'backups-glance');
    // The rejected import and the missing directory caused the expected HTTP errors.
    expect(problems.filter((text) => !/status of (4\d\d|500)/.test(text))).toEqual([]);
  });
});
