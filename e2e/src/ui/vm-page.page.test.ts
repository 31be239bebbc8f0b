/** Tests a VM's Summary and Activity tabs, the edits on its page, and the order, menu and phone layout of the list. */
import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { DEFAULT_VIEWPORT } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
const submit = async (page: Page, name: string): Promise<void> => {
  const dialog = page.getByRole('dialog').or(page.getByRole('alertdialog'));
  await dialog.getByRole('button', { name, exact: true }).click();
  await expect(dialog).toBeHidden();
};

test.describe('the page of a VM', () => {
  test('shows a pending change with both values, and who requested it', async ({ page, problems }) => {
    await resetAndGoTo(page, '/vms?name=web1');
    const overview = page.getByRole('region', { name: 'Overview' });
    await expect(overview).toContainText('256 MiB96 MiB used');
    await press(page, 'Change the vCPUs');
    const cpus = page.getByRole('spinbutton', { name: 'vCPUs' });
    await expect(cpus).toBeFocused();
    await cpus.fill('192');
    await expect(page.getByRole('dialog')).toContainText(/has only \d+ CPUs/);
    await submit(page, 'Cancel');
    await press(page, 'Change the memory');
    await expect(page.getByLabel('Memory (MiB)')).toBeFocused();
    await page.getByLabel('Memory (MiB)').fill('512');
    await submit(page, 'Save');
    await expect(overview).toContainText('256 MiB → 512 MiBapplies at the next reboot');
    await page.getByRole('navigation', { name: 'VM sections' }).getByRole('link', { name: 'Activity' }).click();
    const item = page.getByRole('list', { name: 'Activity' }).getByRole('listitem').first();
    await expect(item).toContainText(/adaEdit the configurationMemory: 256 MiB → 512 MiB$/);
    await expectAccessible(page);
    expect(problems).toEqual([]);
  });

  test('names the gaps in the protection of a VM, and offers their fixes', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=logs');
    const protection = page.getByRole('region', { name: 'Protection' });
    await expect(protection).toContainText('If quorate-1 fails, the VM stays down');
    await expect(protection).toContainText('pool local is not shared');
    await expect(protection).toContainText('No backup');
    await expectAccessible(page);
    await protection.getByRole('button', { name: 'Back up…' }).click();
    await expect(page.getByRole('dialog', { name: 'Back up logs' })).toBeVisible();
  });

  test('does not promise a restart if the cluster would lose its quorum', async ({ page, replica }) => {
    await resetAndGoTo(page, '/vms?name=db1');
    const protection = page.getByRole('region', { name: 'Protection' });
    await expect(protection).toContainText('If quorate-0 fails, the VM restarts on quorate-1');
    replica.setUnreachable('quorate-2');
    await expect(protection).toContainText('the VM stays down, because the cluster loses its quorum');
    await expect(protection).toContainText('At risk if another host fails');
    await expect(protection.getByRole('link', { name: 'View quorate-2' })).toBeVisible();
    replica.setUnreachable();
  });

  test('adds a NIC with fixed addresses', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=old&tab=hardware');
    await press(page, 'Add NIC…');
    await page.getByLabel('IP address').fill('10.92.0.77');
    await page.getByLabel('MAC address').fill('52:54:00:AB:CD:EF');
    await submit(page, 'Add NIC');
    await expect(page.getByRole('table', { name: 'NICs' })).toContainText('10.92.0.7752:54:00:ab:cd:ef');
  });

  test('edits the placement rules, and shows an invalid selector at its field', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=old&tab=placement');
    await press(page, 'Edit rules…');
    const field = page.getByLabel('Required anti-affinity');
    await field.fill('app in (');
    await press(page, 'Save');
    await expect(field).toHaveAttribute('aria-invalid', 'true');
    await field.fill('app=db');
    await submit(page, 'Save');
    await expect(page.getByRole('region', { name: 'Placement rules' })).toContainText('app=db (required)');
  });
});

test.describe('the list of VMs', () => {
  test('is sorted by the replica, and keeps the order in the URL', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    const names = page.getByRole('table', { name: 'VMs' }).getByRole('rowheader');
    await press(page, 'Last backup');
    await expect(names).toHaveText([/logs/, /old/, /web1/, /db1/]);
    await expect(page).toHaveURL(/sort=lastBackup/);
    await resetAndGoTo(page, '/vms?sort=-name');
    await expect(names).toHaveText([/web1/, /old/, /logs/, /db1/]);
  });

  test('shows its title once, and is linked from the title of a VM', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=web1');
    await page.getByRole('main').getByRole('link', { name: 'VMs', exact: true }).click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('VMs');
    await expect(page.getByRole('heading', { level: 2, name: 'VMs', exact: true })).toHaveClass('sr-only');
  });

  test('shows the whole menu of the last row, which can create a snapshot', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    await press(page, 'Actions for web1');
    await expect(page.getByRole('group', { name: 'Power' })).toBeVisible();
    for (const item of await page.getByRole('menuitem').all()) await expect(item).toBeInViewport({ ratio: 0.9 });
    await page.keyboard.press('Escape');
    await selectAction(page, 'web1', 'Snapshot…');
    await submit(page, 'Create');
  });

  test('migrates the selected VMs', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    const row = page.getByRole('row', { name: /db1/ });
    await page.getByLabel('Select db1').check();
    await press(page, 'Migrate 1 VM…');
    await page
      .getByRole('alertdialog')
      .getByRole('button', { name: /^Migrate/ })
      .click();
    await expect(page.getByRole('alertdialog').or(page.getByRole('dialog'))).toContainText('migrating');
    await resetAndGoTo(page, '/vms');
    await expect(row).toContainText(/quorate-[12]|rack-4/);
  });

  test('collapses its filters on a phone, so that all four VMs fit on the screen', async ({ page }) => {
    await page.setViewportSize({ width: 390, height: 844 });
    await resetAndGoTo(page, '/vms');
    await expect(page.getByRole('list', { name: 'VMs' }).getByRole('link', { name: 'web1' })).toBeInViewport();
    await expect(page.getByLabel('Label selector')).toBeHidden();
    await press(page, 'Filters');
    await expect(page.getByLabel('Label selector')).toBeVisible();
    await page.setViewportSize(DEFAULT_VIEWPORT);
  });
});
