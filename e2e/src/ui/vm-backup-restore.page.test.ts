/** Tests the restore options and the display of corrupt VM backups in Chromium, against a fake replica. */

import { expect } from '@playwright/test';
import type { BackupRepository, VmBackup } from '@quorate/core/api/vm-backups';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

const AT = '2026-01-02T03:04:05.000Z';
const COPY_FIRST = 'Copy all data first, instead of in the background';

/** Marks the backup that has passed its boot test as corrupt. */
const withDamage = (backup: VmBackup): VmBackup =>
  backup.verification?.outcome === 'passed' ? { ...backup, damage: { at: AT, reason: 'missing-data' } } : backup;

const withChecks = (repository: BackupRepository): BackupRepository[] => [
  { ...repository, lastCheck: { at: AT, isIntact: true, readData: false, isDaily: true, output: '' } },
  {
    ...repository,
    id: '9b1c44d07e2a',
    lastCheck: { at: AT, isIntact: false, readData: true, output: 'a pack is missing' },
  },
];

test.describe('restores and corrupt VM backups', () => {
  let lastInput: unknown;
  test.use({
    replicaOptions: {
      services: ({ vms, vmBackups, vmBackupRepositories }) => ({
        vms: {
          ...vms,
          planRestoreInPlace: async (...args) => ({ ...(await vms.planRestoreInPlace(...args)), isStopped: true }),
          restore: (input, context) => {
            lastInput = input;
            return vms.restore(input, context);
          },
          restoreInPlace: (input, context) => {
            lastInput = input;
            return vms.restoreInPlace(input, context);
          },
        },
        vmBackups: {
          ...vmBackups,
          list: async (...args) => {
            const list = await vmBackups.list(...args);
            return { ...list, backups: list.backups.map(withDamage) };
          },
        },
        vmBackupRepositories: {
          ...vmBackupRepositories,
          list: async (...args) => {
            const { repositories } = await vmBackupRepositories.list(...args);
            return { repositories: repositories.flatMap(withChecks) };
          },
        },
      }),
    },
  });

  test('copies all data before the new VM starts, on request', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/backups');
    await page.getByRole('button', { name: /^Restore backup of gone/ }).click();
    await page.getByRole('checkbox', { name: COPY_FIRST }).check();
    await vmsPage.press('Restore');
    await expect(page.getByRole('heading', { level: 1, name: 'gone-restored' })).toBeVisible();
    expect(lastInput).toMatchObject({ as: 'gone-restored', copyFirst: true });
  });

  test('marks a corrupt backup, and warns before restoring it in place', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/backups');
    const row = page.getByRole('row').filter({ hasText: 'The repository has lost data' });
    await expect(row.getByText('corrupt', { exact: true })).toBeVisible();
    await row.getByRole('button', { name: /^Actions for/ }).click();
    await page.getByRole('menuitem', { name: 'Restore in place…' }).click();
    await expect(page.getByRole('list', { name: 'Changes' })).toBeVisible();
    await expect(page.getByRole('alertdialog')).toContainText('This backup is corrupt');
    await page.getByRole('checkbox', { name: COPY_FIRST }).check();
    await vmsPage.confirm('web1', 'Restore in place');
    await expect(page.getByRole('heading', { level: 1, name: 'web1' })).toBeVisible();
    expect(lastInput).toMatchObject({ confirm: 'web1', copyFirst: true });
  });

  test('shows the latest check of each repository, with the report of a failed check', async ({ page }) => {
    await resetAndGoTo(page, '/backups?tab=destinations');
    const rows = page.getByRole('row');
    await expect(rows.nth(1)).toContainText(/intact.*Daily check/);
    await expect(rows.nth(2)).toContainText(/corrupt.*All data/);
    await rows.nth(2).getByText('Report', { exact: true }).click();
    await expect(page.getByText('a pack is missing')).toBeVisible();
  });
});
