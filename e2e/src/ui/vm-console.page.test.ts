/** Tests the consoles of a VM on a real replica with QEMU. */
import { expect } from '@playwright/test';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { createVmsPage } from '../pages/vms-page';
import { test } from './testing/real-fixtures';

test.describe('the Console tab', () => {
  test.describe.configure({ mode: 'serial' });

  test('opens the serial console of the first VM after two clicks', async ({ page, vmsPage, problems }) => {
    await resetAndGoTo(page, '/vms');
    await vmsPage.press('Create your first VM');
    await page.getByRole('radio', { name: 'tiny', exact: true }).check();
    await vmsPage.press('Create and start');
    await expect(vmsPage.terminal).toContainText(TINY_GREETING, { timeout: 60_000 });
    // The console has the focus without a click, so the dashboard's shortcut keys go to the guest.
    await page.keyboard.type('gh');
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
});
