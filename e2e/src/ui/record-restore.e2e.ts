/**
 * Tests restoring individual records from a cluster backup, in Chromium and with the CLI, against a real replica. Each
 * test builds on the previous one.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, type Locator, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import { expectSuccess } from '../harness/run-command';
import { createBrowsePage } from '../pages/browse-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test as base } from './testing/drill-fixtures';

const uiWait = { timeout: 45_000 };
const BACKUP_DIR_PLACEHOLDER = '/backups-of-this-replica';

const test = base.extend<{ readonly dialog: Locator }>({
  dialog: ({ page }, use) => use(page.getByRole('dialog', { name: 'Restore records' })),
});

test.use({
  clusterOptions: {
    name: 'record-restore-page',
    count: 1,
    block: 103,
    config: { workers: { backup: { enabled: false, dir: BACKUP_DIR_PLACEHOLDER, copies: false } } },
  },
});

test.describe('restoring individual records', () => {
  test.describe.configure({ mode: 'serial' });
  let backupName = '';

  const call = async (
    cluster: Cluster,
    method: 'GET' | 'PUT' | 'DELETE',
    apiPath: string,
    status: number,
    body?: Readonly<Record<string, unknown>>,
  ) =>
    expectStatus(
      `${method} ${apiPath}`,
      await cluster.replica(0).call({ method, path: apiPath, token: cluster.adminToken(), ...(body ? { body } : {}) }),
      status,
    );
  const putSchedule = (cluster: Cluster, schedule: string, every: string) =>
    call(cluster, 'PUT', `/v1/schedules/${schedule}`, 200, {
      timing: { every },
      job: { kind: 'mail.send', payload: {} },
      isPaused: true,
    });
  const checkThemes = async (
    page: Page,
    label: string,
    schemes: readonly ('light' | 'dark')[] = ['light'],
  ): Promise<void> => {
    for (const colorScheme of schemes) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `record-restore-${label}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  const openRestoreDialog = async (page: Page, dialog: Locator): Promise<void> => {
    await createBrowsePage(page).goTo(`/backups?browse=${backupName}&prefix=schedules%2F`);
    await page.getByRole('button', { name: /^Restore/ }).click(uiWait);
    await expect(dialog).toBeVisible(uiWait);
  };

  test('sets up a backup, and then changes one schedule and deletes another', async ({ page, cluster }) => {
    const replica = cluster.replica(0);
    replica.ensureConfig();
    const dir = path.join(replica.dir, 'backups');
    writeFileSync(replica.configFile, readFileSync(replica.configFile, 'utf8').replace(BACKUP_DIR_PLACEHOLDER, dir));
    await cluster.bootstrap();
    await putSchedule(cluster, 'nightly', '1h');
    await putSchedule(cluster, 'gone', '2h');
    expectSuccess('quorate cluster backup create', await replica.quorate(['cluster', 'backup', 'create', '--wait']));
    backupName = readdirSync(dir).find((file) => file.endsWith('.db')) ?? '';
    await putSchedule(cluster, 'nightly', '3h');
    await call(cluster, 'DELETE', '/v1/schedules/gone', 200);
    await createDashboardPage(page).open(replica.publicUrl, cluster.adminToken());
    await expect(createDashboardPage(page).streamStatus).toContainText('Live', uiWait);
  });

  test('previews, applies and undoes a restore', async ({ page, dialog, cluster }) => {
    await openRestoreDialog(page, dialog);
    await expect(dialog.getByText('1 record will be created and 1 record will be updated.')).toBeVisible(uiWait);
    await expect(dialog.getByRole('list', { name: 'Records to restore' }).getByRole('listitem')).toHaveText([
      /schedules\/gone.*Create/,
      /nightly.*timing\.everyMs.*Update/,
    ]);
    await dialog.getByRole('button', { name: 'Restore 2 records' }).click();
    await expect(dialog.getByRole('status').filter({ hasText: '2 records restored' })).toBeVisible(uiWait);
    await checkThemes(page, 'done');
    expect(JSON.stringify(await call(cluster, 'GET', '/v1/schedules/gone', 200))).toContain('7200000');
    expect(JSON.stringify(await call(cluster, 'GET', '/v1/schedules/nightly', 200))).toContain('3600000');
    await dialog.getByRole('button', { name: 'Undo' }).click();
    await expect(dialog.getByText('Restore undone for 2 records')).toBeVisible(uiWait);
    await call(cluster, 'GET', '/v1/schedules/gone', 404);
    await dialog.getByRole('button', { name: 'Close' }).last().click();
  });

  test('does not overwrite a record that changed after the preview', async ({ page, dialog, cluster }) => {
    await openRestoreDialog(page, dialog);
    await expect(dialog.getByRole('button', { name: 'Restore 2 records' })).not.toHaveAttribute(
      'aria-disabled',
      'true',
      uiWait,
    );
    await putSchedule(cluster, 'nightly', '5h');
    await dialog.getByRole('button', { name: 'Restore 2 records' }).click();
    await expect(dialog.getByRole('alert')).toContainText('Failed to restore the records', uiWait);
    await expect(dialog.getByRole('alert')).toContainText('schedules/nightly');
    await expect(dialog.getByRole('button', { name: 'Restore 2 records' })).toHaveAttribute('aria-disabled', 'true');
    await checkThemes(page, 'changed-since', ['light', 'dark']);
    await call(cluster, 'GET', '/v1/schedules/gone', 404);
    await dialog.getByRole('button', { name: 'Refresh preview' }).click();
    await expect(dialog.getByRole('button', { name: 'Restore 2 records' })).not.toHaveAttribute(
      'aria-disabled',
      'true',
      uiWait,
    );
    await dialog.getByRole('button', { name: 'Cancel' }).click();
  });

  test('previews, applies and undoes a restore with the CLI', async ({ cluster }) => {
    const replica = cluster.replica(0);
    const runBackupCommand = (...args: string[]) => replica.quorate(['cluster', 'backup', ...args]);
    const plan = await runBackupCommand(
      'restore-records',
      backupName,
      '--path',
      'schedules/gone',
      'schedules/nightly',
      'access/admins',
      '--dry-run',
    );
    expectSuccess('quorate cluster backup restore-records (dry run)', plan);
    expect(plan.stdout).toMatch(/\+ schedules\/gone\n~ schedules\/nightly {2}timing\.everyMs\n! access\/admins/);
    await call(cluster, 'GET', '/v1/schedules/gone', 404);
    const restoreResult = await runBackupCommand('restore-records', backupName, '--prefix', 'schedules/gone', '--yes');
    expectSuccess('quorate cluster backup restore-records', restoreResult);
    await call(cluster, 'GET', '/v1/schedules/gone', 200);
    const id = /restore-records --undo ([0-9a-f]{32})/.exec(restoreResult.stdout)?.[1] ?? '';
    expect((await runBackupCommand('restore-records', '--undo')).stdout).toContain(id);
    expectSuccess(
      'quorate cluster backup restore-records --undo',
      await runBackupCommand('restore-records', '--undo', id),
    );
    await call(cluster, 'GET', '/v1/schedules/gone', 404);
  });

  test('fits a narrow screen, and shows when there is nothing to restore', async ({ page, dialog }) => {
    await page.setViewportSize({ width: 360, height: 780 });
    await openRestoreDialog(page, dialog);
    await expect(dialog.getByRole('button', { name: 'Restore 2 records' })).toBeVisible(uiWait);
    await saveScreenshot(page, 'record-restore-narrow');
    expect(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth)).toBe(
      0,
    );
    await dialog.getByRole('button', { name: 'Restore 2 records' }).click();
    await expect(dialog.getByRole('button', { name: 'Undo' })).toBeVisible(uiWait);
    await saveScreenshot(page, 'record-restore-narrow-done');
    await dialog.getByRole('button', { name: 'Close' }).last().click();
    await page.setViewportSize({ width: 1280, height: 900 });
    await openRestoreDialog(page, dialog);
    await expect(dialog.getByText('2 records are unchanged.')).toBeVisible(uiWait);
    await expect(dialog.getByRole('button', { name: 'Restore', exact: true })).toHaveAttribute('aria-disabled', 'true');
    // The dialog can still undo an earlier restore.
    const recentRestores = dialog.getByRole('region', { name: 'Recent restores' });
    await expect(recentRestores).toContainText('schedules/*: 2 records restored', uiWait);
    await recentRestores.getByRole('button', { name: 'Undo' }).click();
    await expect(recentRestores.getByText('Restore undone for 2 records')).toBeVisible(uiWait);
    await expect(dialog.getByText('1 record will be created and 1 record will be updated.')).toBeVisible(uiWait);
    await checkThemes(page, 'undone-later');
  });
});
