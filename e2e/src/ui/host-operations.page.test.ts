/** Tests the maintenance and the update of hosts in the dashboard and the CLI, against a fake replica. */

import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

test.describe('host operations', () => {
  test('upgrade Quorate to the release that apt offers', async ({ page, replica }) => {
    await resetAndGoTo(page, '/hosts');
    await expect(page.getByRole('table', { name: 'Updates' })).toContainText('Quorate 0.6.0 available');
    await page.getByRole('button', { name: 'Upgrade Quorate…' }).click();
    const dialog = page.getByRole('alertdialog', { name: 'Upgrade all hosts to Quorate 0.6.0?' });
    await expect(dialog).toContainText('Safety check passed');
    await saveScreenshot(page, 'host-upgrade-plan');
    await dialog.getByRole('button', { name: 'Upgrade', exact: true }).click();
    await expect(page.getByRole('region', { name: 'Upgrade of 3 hosts' })).toContainText('Unpacking quorate (0.6.0)');
    await saveScreenshot(page, 'host-upgrade-running');
    await expect(page.getByRole('button', { name: 'Update all hosts…' })).toBeDisabled();
    expect(await replica.quorate(['task', 'cancel', 'host.upgrade'])).toMatchObject({ code: 0 });
  });

  test('update all hosts only after their downtime is accepted, and can be canceled', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    await expect(page.getByRole('table', { name: 'Updates' })).toContainText('2 pending (1 security)');
    await page.getByRole('button', { name: 'Update all hosts…' }).click();
    const dialog = page.getByRole('alertdialog');
    await expect(dialog.getByRole('region', { name: 'quorate-1' })).toContainText('no node has enough memory');
    await expect(dialog.getByRole('button', { name: 'Update', exact: true })).toBeDisabled();
    await dialog.getByLabel('Accept the downtime of 1 VM').check();
    await saveScreenshot(page, 'host-update-plan');
    await dialog.getByRole('button', { name: 'Update', exact: true }).click();
    const panel = page.getByRole('region', { name: 'Update of 3 hosts' });
    await expect(panel.getByRole('listitem')).toHaveText([/Moving VMs away/]);
    await saveScreenshot(page, 'host-update-running');
    await panel.getByRole('button', { name: 'Cancel operation' }).click();
    await panel.getByRole('button', { name: 'Confirm cancellation' }).click();
    await expect(panel).toContainText('Canceled');
  });

  test('show the log of a failure, and resume', async ({ page, replica }) => {
    const rejected = await replica.quorate(['host', 'update', 'quorate-1', '--yes']);
    expect(rejected.stderr).toContain('DOWNTIME_NOT_ALLOWED');
    const failed = await replica.quorate(['host', 'update', 'quorate-1', '--allow-downtime']);
    expect(failed).toMatchObject({ code: 69, stdout: expect.stringContaining('No space left on device') });
    await page.goto(`${replica.url}/hosts?name=quorate-1&tab=system`);
    const panel = page.getByRole('region', { name: 'Update of quorate-1' });
    await expect(panel.getByRole('group', { name: 'End of the log' })).toContainText('No space left on device');
    await expect(page.getByRole('table', { name: 'Pending updates' })).toContainText('linux-image-amd64');
    await saveScreenshot(page, 'host-update-failed');
    await panel.getByRole('button', { name: 'Resume' }).click();
    await expect(panel).toContainText('Succeeded');
  });

  test('put a host into maintenance, and end it', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    await selectAction(page, 'quorate-2', 'Start host maintenance…');
    await expect(page.getByRole('alertdialog')).toContainText('Safety check passed');
    await page.getByRole('alertdialog').getByRole('button', { name: 'Start maintenance' }).click();
    const panel = page.getByRole('region', { name: 'Maintenance of quorate-2' });
    await expect(panel).toContainText('the host can be shut down');
    await panel.getByRole('button', { name: 'End maintenance' }).click();
    await expect(panel).toContainText('Succeeded');
  });
});
