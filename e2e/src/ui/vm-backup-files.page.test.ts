/** Tests the browser for the files in a VM backup in Chromium, against a fake replica. */

import { readFileSync } from 'node:fs';
import { expect } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

test.describe('the files in a VM backup', () => {
  test('are browsed from the list of backups, and downloaded', async ({ page }) => {
    await resetAndGoTo(page, '/backups');
    await page.getByRole('row').nth(1).getByRole('button').last().click();
    await page.getByRole('menuitem', { name: 'Browse files' }).click();
    await expect(page.getByRole('row').filter({ hasText: 'disk1' })).toContainText('encrypted with LUKS');
    await page.getByRole('link', { name: 'disk0p1' }).click();
    await page.getByRole('link', { name: 'etc', exact: true }).click();
    await expect(page).toHaveURL(/path=%2Fdisk0p1%2Fetc$/);
    await expect(page.getByRole('rowheader')).toHaveText(['hosts']);
    await expectAccessibleAndResponsive(page, 'vm-backup-files');
    const started = page.waitForEvent('download');
    await page.getByRole('row').filter({ hasText: 'hosts' }).getByRole('button').click();
    const download = await started;
    expect(download.suggestedFilename()).toBe('hosts');
    expect(readFileSync(await download.path(), 'utf8')).toBe('127.0.0.1 localhost\n');
  });

  test('are loaded one page at a time, and a missing folder is reported', async ({ page }) => {
    await resetAndGoTo(page, '/backups?files=backup000002&path=/disk0p1/mail');
    await expect(page.getByRole('rowheader')).toHaveCount(100);
    await page.getByRole('button', { name: 'Show more files' }).click();
    await expect(page.getByRole('rowheader')).toHaveCount(200);
    await resetAndGoTo(page, '/backups?files=backup000002&path=/disk0p1/gone');
    await expect(page.getByText(/does not exist in this backup/)).toBeVisible();
  });
});
