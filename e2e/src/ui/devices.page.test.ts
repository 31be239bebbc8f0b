/** Tests naming a host's hardware and giving it to a VM, on a simulated host. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const submit = async (page: Page, name: string): Promise<void> => {
  const dialog = page.getByRole('dialog').or(page.getByRole('alertdialog'));
  await dialog.getByRole('button', { name, exact: true }).click();
  await expect(dialog).toBeHidden();
};

test.describe('PCI and USB devices', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { runsVms: true, hasHostService: true } });

  test("are named on a host's page, edited and deleted", async ({ page }) => {
    await resetAndGoTo(page, '/hosts?name=host-0&tab=devices');
    await expect(page.getByRole('row', { name: /^0000:00:17.0/ })).toContainText('holds the operating system');
    await expect(page.getByRole('button', { name: 'Name 0000:00:17.0' })).toBeDisabled();
    await page.getByRole('button', { name: 'Name 0000:01:00.1' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name', { exact: true }).fill('gpu');
    await dialog.getByRole('checkbox', { name: 'default' }).check();
    await expectAccessibleAndResponsive(page, 'devices-name');
    await submit(page, 'Save');
    await expectAccessibleAndResponsive(page, 'host-devices');

    await page
      .getByRole('row', { name: /^0000:01:00.0/ })
      .getByRole('link', { name: 'gpu' })
      .click();
    const row = page.getByRole('row', { name: /^gpu/ });
    await expect(row).toContainText('host-0 0000:01:00 (10de:2204)');
    await expect(row).toContainText('default');
    await expectAccessibleAndResponsive(page, 'devices');
    await selectAction(page, 'gpu', 'Edit…');
    await dialog.getByRole('checkbox', { name: 'default' }).uncheck();
    await submit(page, 'Save');
    await expect(row).not.toContainText('default');
    await selectAction(page, 'gpu', 'Delete…');
    await page.getByRole('alertdialog').getByRole('textbox').fill('gpu');
    await submit(page, 'Delete device');
    await expect(row).toBeHidden();
  });

  test('are added to a VM with their limits stated, and removed again', async ({ page, replica }) => {
    const mappings = [{ node: 'host-0', address: '0000:02:00.0', id: '144d:a80a' }];
    await replica.api.devices.create.mutate({
      metadata: { name: 'ssd' },
      spec: { type: 'pci', mappings, projects: ['default'] },
    });
    await replica.createVm('old', { pool: 'local', powerState: 'stopped' });
    await resetAndGoTo(page, '/vms?name=old&tab=hardware');
    await page.getByRole('button', { name: 'Add device' }).click();
    await expect(page.getByRole('dialog')).toContainText('It cannot migrate');
    await page.getByRole('checkbox', { name: 'Boot from this device' }).check();
    await submit(page, 'Add');
    await expect(page.getByRole('row', { name: /^ssd/ })).toContainText('Before the boot order');
    await expectAccessibleAndResponsive(page, 'vm-devices');
    await page.getByRole('button', { name: 'Remove device ssd' }).click();
    await submit(page, 'Remove');
    await expect(page.getByRole('row', { name: /^ssd/ })).toBeHidden();
  });

  test('can be requested for a new VM', async ({ page }) => {
    await resetAndGoTo(page, '/vms?new=1');
    const device = page.getByRole('checkbox', { name: /^ssd/, includeHidden: true });
    await device.evaluate((element) => element.closest('details')?.setAttribute('open', ''));
    await device.check();
    await expect(page.getByText('It cannot migrate')).toBeVisible();
  });
});
