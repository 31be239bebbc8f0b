/** Tests what the VM pages need a real replica for: consoles, saved memory, clones and backup policies. */
import { expect } from '@playwright/test';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { createVmsPage } from '../pages/vms-page';
import { test } from './testing/real-fixtures';

test.describe('a VM with a real guest', () => {
  test.describe.configure({ mode: 'serial' });

  test('opens the serial console of the first VM after two clicks', async ({ page, vmsPage, problems }) => {
    await resetAndGoTo(page, '/vms');
    await vmsPage.press('Create your first VM');
    await page.getByRole('radio', { name: 'tiny', exact: true }).check();
    await vmsPage.press('Create and start');
    await expect(vmsPage.terminal).toContainText(TINY_GREETING, { timeout: 60_000 });
    // The console has the focus without a click, so the dashboard's shortcut keys go to the guest.
    await page.keyboard.type('gh');
    await expect(vmsPage.terminal).toContainText('gh');
    await page.keyboard.press('Control+]');
    await expect(page.getByText('to release the keyboard')).toBeFocused();
    await saveScreenshots(page, 'vm-console');
    await expectAccessibleAndResponsive(page, 'vm-console');
    expect(problems).toEqual([]);
  });

  test('switches to the VNC console, and opens it in a window without navigation', async ({
    page,
    vmsPage,
    context,
  }) => {
    await page.getByRole('radio', { name: 'VNC' }).click();
    await expect.poll(vmsPage.countNonBlackPixels).toBeGreaterThan(0);
    const opened = context.waitForEvent('page');
    await vmsPage.press('Open in a new window');
    const popup = await opened;
    await expect.poll(createVmsPage(popup).countNonBlackPixels).toBeGreaterThan(0);
    await expect(popup.getByRole('navigation')).toHaveCount(0);
    await expect(vmsPage.connection).toHaveText('connected');
    await saveScreenshots(popup, 'vm-console-window');
    await popup.close();
  });

  test('saves the memory in a snapshot, and clones the VM', async ({ page, vmsPage }) => {
    await vmsPage.openTab('Snapshots');
    await vmsPage.press('Create snapshot');
    await page.getByRole('checkbox', { name: 'Include the memory' }).check();
    await vmsPage.press('Create');
    await expect(page.getByRole('table', { name: 'Snapshots' })).toContainText('disks and memory', { timeout: 60_000 });
    await expect(page.getByRole('button', { name: 'Create snapshot' })).toBeEnabled();
    await selectAction(page, 'vm-1', 'Clone…');
    await vmsPage.press('Clone');
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('vm-1-copy');
  });

  test('gives a new VM the label that the ticked backup policy selects', async ({ page, replica }) => {
    const spec = { selector: 'env=prod', schedule: { cron: '0 3 * * *' } };
    await replica.api.vmBackupPolicies.create.mutate({ metadata: { name: 'nightly' }, spec });
    await resetAndGoTo(page, '/vms?new=1');
    const summary = page.getByRole('region', { name: 'Summary' });
    await expect(summary).toContainText('will not be backed up');
    await page.getByRole('checkbox', { name: /^Back up with policy nightly/ }).check();
    await expect(summary).toContainText('Backup policiesnightly');
    await expect(page.getByLabel('Labels', { exact: true })).toHaveValue('env=prod');
  });
});
