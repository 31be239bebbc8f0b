/** Tests the replacement of a host in the dashboard, against a fake replica. */

import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

test('a host is replaced after a confirmation, and a VM without a backup stays listed', async ({ page }) => {
  await resetAndGoTo(page, '/hosts');
  await selectAction(page, 'quorate-2', 'Replace host…');
  const dialog = page.getByRole('alertdialog');
  await expect(dialog.getByRole('row', { name: /scratch/ })).toContainText('Has no backup');
  await expect(dialog.getByRole('button', { name: 'Remove old host' })).toBeDisabled();
  await dialog.getByRole('textbox').fill('quorate-2');
  await saveScreenshot(page, 'host-replacement-plan');
  await dialog.getByRole('button', { name: 'Remove old host' }).click();
  await expect(page.getByRole('group', { name: 'Join command' })).toContainText('--name quorate-2');
  await page.getByRole('button', { name: 'Done' }).click();

  const panel = page.getByRole('region', { name: 'New host quorate-2' });
  await panel.getByRole('button', { name: 'Finish…' }).click();
  await dialog.getByLabel('New NIC for eno1').selectOption('');
  await expect(dialog.getByRole('button', { name: 'Finish replacement' })).toBeDisabled();
  await dialog.getByLabel('New NIC for eno1').selectOption('eth1');
  await saveScreenshot(page, 'host-replacement-finish');
  await dialog.getByRole('button', { name: 'Finish replacement' }).click();
  await expect(panel.getByRole('status').first()).toHaveText('Finished');
  await expect(panel.getByRole('row')).toHaveText([/Outcome/, /scratch/]);
  await saveScreenshot(page, 'host-replacement-finished');
});
