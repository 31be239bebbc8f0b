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
import { expect, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { testDir } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { type BackupsPage, createBackupsPage } from '../pages/backups-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { openPageByShortcut } from '../pages/shortcuts';
import { test } from './testing/drill-fixtures';

/** The timeout for the page to show a result on a busy host. It is long because verifying a backup starts etcd. */
const uiWait = { timeout: 45_000 };
/** A time zone whose offset from UTC is not a whole number of hours. */
const TIME_ZONE = 'Asia/Kathmandu';
const BACKUP_DIR = testDir('backups-page-files');

test.use({
  clusterOptions: {
    name: 'backups-page',
    count: 1,
    block: 62,
    config: { workers: { backup: { enabled: true, dir: BACKUP_DIR, interval: '6h' } } },
  },
});

test.describe('the Cluster backups page', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ timezoneId: TIME_ZONE });

  test.beforeAll(() => {
    for (const dir of [BACKUP_DIR, `${BACKUP_DIR}.away`]) rmSync(dir, { recursive: true, force: true });
    mkdirSync(BACKUP_DIR, { recursive: true });
  });
  test.afterAll(() => {
    rmSync(BACKUP_DIR, { recursive: true, force: true });
  });

  const listBackupFiles = () => readdirSync(BACKUP_DIR).filter((name) => /^quorate-.*\.db$/.test(name));
  const checkBothThemes = async (page: Page, name: string): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `backups-${name}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  const createBackup = async (page: Page, backups: BackupsPage): Promise<void> => {
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expect(backups.operations).toContainText('Succeeded', uiWait);
  };
  const openNewest = async (backups: BackupsPage): Promise<void> => {
    await backups.rows.first().getByRole('button').click();
    await expect(backups.drawer).toContainText('Records by type');
  };

  test("opens with a keyboard shortcut, and shows each replica's backup policy", async ({ page, backups, cluster }) => {
    const replica = await cluster.bootstrap();
    await createDashboardPage(page).open(replica.publicUrl, cluster.adminToken());
    await expect(createDashboardPage(page).streamStatus).toContainText('Live', uiWait);
    await openPageByShortcut(page, 'b', 'Backups');
    await backups.goTo('/backups?tab=destinations');
    await expect(backups.policy('quorate-0')).toContainText(BACKUP_DIR, uiWait);
    await expect(backups.policy('quorate-0')).toContainText('the last 7 backups');
    await backups.goTo('/backups');
    // The scheduler creates the first backup automatically.
    await expect(backups.rows).toHaveCount(1, uiWait);
    await expect(backups.rows.first()).toContainText('scheduled');
  });

  test('creates a backup, tracks the job and shows the backup as verified', async ({ page, backups }) => {
    await createBackup(page, backups);
    await expect(page).toHaveURL(/job=/);
    await expect(backups.rows).toHaveCount(2, uiWait);
    await expect(backups.rows.first()).toContainText('on demand');
    await expect(backups.rows.first()).toContainText('Verified', uiWait);
    await expect(backups.tile('Latest verified')).toContainText('target: under 12 h', uiWait);
    await expect(backups.tile('Restore time')).toContainText(/\d (ms|s)/);
    await expect(backups.tile('Next backup')).toContainText('on quorate-0', uiWait);
    await backups.operations.getByRole('button', { name: 'Dismiss' }).click();
    await expect(page).not.toHaveURL(/job=/);
  });

  test('previews and saves the cluster-wide policy, and shows it read-only to a viewer', async ({
    page,
    backups,
    openPage,
    cluster,
  }) => {
    const replica = cluster.replica(0);
    const policy = page.getByRole('region', { name: 'Cluster backup policy', exact: true });
    const form = page.getByRole('dialog', { name: 'Backup policy' });
    const save = form.getByRole('button', { name: 'Save' });
    await backups.goTo('/backups?tab=policies');
    await policy.getByRole('button', { name: 'Edit policy' }).click();
    await form.getByLabel('Last', { exact: true }).fill('1');
    await expect(form.getByRole('list', { name: 'Backups to be deleted' }).getByRole('listitem')).toHaveCount(
      1,
      uiWait,
    );
    await expect(save).toHaveAccessibleDescription('Type delete to confirm.');
    await form.getByLabel('Last', { exact: true }).fill('9');
    await expect(form).toContainText('No backups will be deleted.', uiWait);
    expectSuccess(
      'a concurrent quorate cluster backup policy set',
      await replica.quorate(['cluster', 'backup', 'policy', 'set', '--keep-daily', '2']),
    );
    await expect(form.getByRole('alert')).toContainText('modified the policy while you were editing', uiWait);
    await form.getByRole('button', { name: 'Keep my changes' }).click();
    await save.click();
    await expect(policy).toContainText('the last 9 backups', uiWait);
    const tokenResult = expectSuccess(
      'quorate token create',
      await replica.quorate(['token', 'create', '--name', 'looker', '--role', 'viewer', '--json']),
    );
    const viewerSession = await openPage();
    await createDashboardPage(viewerSession.page).open(
      replica.publicUrl,
      /"(qr[^"]+)"/.exec(tokenResult.stdout)?.[1] ?? '',
    );
    await expect(createDashboardPage(viewerSession.page).streamStatus).toContainText('Live', uiWait);
    await createBackupsPage(viewerSession.page).goTo('/backups?policy=edit');
    await expect(viewerSession.page.getByRole('dialog')).toContainText('Read-only', uiWait);
    await expect(viewerSession.page.getByLabel('Last', { exact: true })).toBeDisabled();
    await viewerSession.page.close();
    await policy.getByRole('button', { name: 'Reset policy' }).click();
    await backups.confirmation.getByRole('button', { name: 'Reset policy' }).click();
    await expect(policy).toContainText('the last 7 backups', uiWait);
    await backups.goTo('/backups');
  });

  test("shows a backup's verification checks, record counts and a link to the verification jobs", async ({
    page,
    backups,
  }) => {
    await openNewest(backups);
    await expect(page).toHaveURL(/name=quorate-/);
    const checks = backups.drawer.getByRole('list', { name: 'Checks on quorate-0' });
    await expect(
      checks.getByRole('listitem').filter({ hasText: 'Passed: Test restore and etcd startup' }),
    ).toBeVisible();
    await expect(
      backups.drawer.getByRole('table', { name: 'Records by type' }).getByRole('row', { name: /^access / }),
    ).toBeVisible();
    await page.reload();
    await expect(backups.drawer).toContainText('This backup is verified', uiWait);
    await expect(backups.drawer.getByRole('link', { name: 'View verification jobs' })).toHaveAttribute(
      'href',
      '/jobs?kind=backup.verify',
    );
  });

  test('downloads a backup with the correct checksum', async ({ page, backups }) => {
    const downloadEvent = page.waitForEvent('download');
    await backups.drawer.getByRole('button', { name: 'Download' }).click();
    const download = await downloadEvent;
    const sha256 = createHash('sha256')
      .update(readFileSync(await download.path()))
      .digest('hex');
    await expect(backups.drawer).toContainText(sha256);
    expect(listBackupFiles()).toContain(download.suggestedFilename());
    await backups.close();
  });

  test('imports and verifies an uploaded snapshot, and rejects a corrupt file', async ({ page, backups }) => {
    const [name = ''] = listBackupFiles();
    await page.getByRole('button', { name: 'Import', exact: true }).click();
    const dialog = page.getByRole('dialog', { name: 'Import backup' });
    await dialog.getByLabel('File').setInputFiles({
      name: 'broken.db',
      mimeType: 'application/octet-stream',
      buffer: Buffer.from('not a snapshot'),
    });
    await dialog.getByRole('button', { name: 'Import' }).click();
    await expect(dialog.getByRole('alert')).toContainText('SNAPSHOT_CORRUPT', uiWait);
    await checkBothThemes(page, 'import');
    await dialog.getByLabel('File').setInputFiles({
      name: 'quorate-20200101T000000Z.db',
      mimeType: 'application/octet-stream',
      buffer: readFileSync(path.join(BACKUP_DIR, name)),
    });
    await dialog.getByRole('button', { name: 'Import' }).click();
    await expect(page).toHaveURL(/name=quorate-20200101T000000Z/, uiWait);
    await expect(backups.drawer).toContainText('Verified', uiWait);
    await backups.close();
    await expect(backups.rows.last()).toContainText('imported', uiWait);
  });

  test('marks a corrupt backup as failed, and names the failed check', async ({ page, backups }) => {
    await createBackup(page, backups);
    await expect(backups.rows).toHaveCount(4, uiWait);
    await expect(backups.rows.first()).toContainText('Verified', uiWait);
    const newest = listBackupFiles().toSorted().at(-1) ?? '';
    const file = openSync(path.join(BACKUP_DIR, newest), 'r+');
    writeSync(file, Buffer.from([0xff, 0x00, 0xff]), 0, 3, 20_000);
    closeSync(file);
    await openNewest(backups);
    await backups.drawer.getByRole('button', { name: 'Verify' }).click();
    await expect(backups.operations).toContainText('The backup failed verification', uiWait);
    await expect(backups.rows.first()).toContainText('Failed', uiWait);
    await openNewest(backups);
    await expect(backups.drawer).toContainText('Do not rely on this backup');
    await expect(
      backups.drawer.getByRole('listitem').filter({ hasText: 'Failed: Snapshot integrity hash' }).last(),
    ).toBeVisible();
    await backups.close();
    // Use `click` instead of `check`, because the radio button becomes checked only after the URL has changed.
    await page.getByRole('radio', { name: 'Failed' }).click();
    await expect(page).toHaveURL(/state=failed/);
    await expect(backups.rows).toHaveCount(1);
    await page.getByRole('button', { name: 'Clear filters' }).click();
    await expect(backups.rows).toHaveCount(4);
  });

  test('navigates the calendar by keyboard, and filters the list by day', async ({ page, backups }) => {
    const today = new Date().toISOString().slice(0, 10);
    const day = backups.calendar.getByRole('button', { name: new RegExp(`^${today}: verified`) });
    await day.focus();
    await page.keyboard.press('ArrowLeft');
    await expect(backups.calendar.locator('button:focus')).toHaveAccessibleName(/: no backup$/);
    await page.keyboard.press('ArrowRight');
    await page.keyboard.press('Enter');
    await expect(page).toHaveURL(new RegExp(`day=${today}`));
    await expect(backups.rows).toHaveCount(3);
    await page.keyboard.press('Enter');
    await expect(backups.rows).toHaveCount(4);
  });

  test('deletes a backup after confirmation, and warns about deleting the latest verified backup', async ({
    page,
    backups,
  }) => {
    const filesBefore = listBackupFiles();
    await openNewest(backups);
    await backups.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expect(backups.confirmation.getByRole('list', { name: 'Consequences' })).toContainText(
      'will be deleted from quorate-0',
    );
    await expect(backups.confirmation.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      'Type delete to confirm.',
    );
    await backups.confirmation.getByRole('textbox').fill('delete');
    await backups.confirmation.getByRole('button', { name: 'Delete' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'was deleted' })).toBeVisible(uiWait);
    await expect(backups.rows).toHaveCount(3, uiWait);
    expect(listBackupFiles()).toHaveLength(filesBefore.length - 1);
    await expect(page.getByText(/\d+ can be undeleted/)).toBeVisible(uiWait);
    await openNewest(backups);
    await backups.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expect(backups.confirmation).toContainText('This is the latest verified backup.');
    await expect(backups.confirmation.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      /^Type quorate-/,
    );
    await page.keyboard.press('Escape');
    await backups.close();
  });

  test('reports a missing backup directory, and recovers when the directory is back', async ({ page }) => {
    renameSync(BACKUP_DIR, `${BACKUP_DIR}.away`);
    writeFileSync(BACKUP_DIR, '');
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expect(page.getByText('Cluster backups are failing on quorate-0')).toBeVisible(uiWait);
    // The page's own message names the cause, and the incident does not hide it.
    await expect(page.getByRole('region', { name: 'Status messages' })).toContainText(
      'After you fix the cause',
      uiWait,
    );
    await checkBothThemes(page, 'failing');
    rmSync(BACKUP_DIR);
    renameSync(`${BACKUP_DIR}.away`, BACKUP_DIR);
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expect(page.getByText('Cluster backups are failing on quorate-0')).toHaveCount(0, uiWait);
  });

  test('shows the age of the latest verified backup', async ({ backups, problems }) => {
    await expect(backups.tile('Latest verified')).toContainText('old', uiWait);
    // The rejected import and the missing directory caused the expected HTTP errors.
    expect(problems.filter((text) => !/status of (4\d\d|500)/.test(text))).toEqual([]);
  });
});
