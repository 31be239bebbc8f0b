/** Tests the dialogs that create a VM snapshot and a clone in Chromium, against a fake replica. */

import { expect } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

test.describe('snapshots and clones', () => {
  test('saves the memory of a running VM only on request', async ({ page, vmsPage }) => {
    const dialog = page.getByRole('dialog');
    await resetAndGoTo(page, '/vms?name=web1&tab=snapshots');
    for (const [name, hasMemory, contents] of [
      ['cold', false, 'disks'],
      ['warm', true, 'disks and memory'],
    ] as const) {
      await vmsPage.press('Create snapshot');
      await dialog.getByLabel('Name').fill(name);
      if (hasMemory) await dialog.getByRole('checkbox', { name: 'Include the memory' }).check();
      await dialog.getByRole('button', { name: 'Create', exact: true }).click();
      const row = page.getByRole('row').filter({ hasText: name });
      await expect(row.getByRole('cell').nth(1)).toHaveText(contents);
    }
  });

  test('does not offer to save the memory of a stopped VM', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?name=old&tab=snapshots');
    await vmsPage.press('Create snapshot');
    await expect(page.getByRole('dialog')).toContainText("The snapshot contains the VM's disks.");
    await expect(page.getByRole('checkbox', { name: 'Include the memory' })).toHaveCount(0);
  });

  test('clones a running VM', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms');
    await selectAction(page, 'web1', 'Clone…');
    await vmsPage.press('Clone');
    await expect(page.getByRole('heading', { level: 1, name: 'web1-copy' })).toBeVisible();
  });
});
