/** Tests the Hardware tab of a VM on a simulated replica. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const getDialog = (page: Page) => page.getByRole('dialog').or(page.getByRole('alertdialog'));
const submit = async (page: Page, verb: string): Promise<void> => {
  await getDialog(page).getByRole('button', { name: verb, exact: true }).click();
  await expect(getDialog(page)).toHaveCount(0);
};
const untilIdle = (page: Page) => expect(page.getByRole('button', { name: 'Add disk' })).toBeEnabled();

test.describe("a VM's hardware", () => {
  test.use({ replicaOptions: { runsVms: true } });
  let count = 0;
  let name = '';
  test.beforeEach(async ({ page, replica }) => {
    replica.clearPatches();
    name = `vm-${++count}`;
    await replica.createVm(name, { powerState: 'stopped' });
    await resetAndGoTo(page, `/vms?name=${name}&tab=hardware`);
    await untilIdle(page);
  });

  test('adds, limits, detaches, attaches and deletes a disk', async ({ page, vmsPage }) => {
    const row = page.getByRole('row', { name: /^Disk 1/ });
    const expectDisk = async (text: RegExp) => {
      await expect(row).toContainText(text);
      await untilIdle(page);
    };
    await vmsPage.press('Add disk');
    await page.getByLabel('Size (GiB)').fill('1.5');
    await submit(page, 'Add disk');
    await expectDisk(/1\.5 GiB/);
    await selectAction(page, 'disk 1', 'Edit…');
    await page.getByLabel('Bandwidth limit').fill('fast');
    await vmsPage.press('Save');
    await expect(page.getByLabel('Bandwidth limit')).toHaveAccessibleDescription(/at least 1 MiB\/s/);
    await page.getByLabel('Bandwidth limit').fill('20');
    await submit(page, 'Save');
    await expectDisk(/20 MiB/);
    await saveScreenshots(page, 'vm-hardware');
    await expectAccessibleAndResponsive(page, 'vm-hardware');
    await selectAction(page, 'disk 1', 'Delete…');
    await expect(getDialog(page)).toContainText(`1 of VM ${name} is attached`);
    await getDialog(page).getByRole('button', { name: 'Cancel' }).click();
    await expect(getDialog(page)).toHaveCount(0);
    for (const [verb, state] of [
      ['Detach', /unused/],
      ['Attach', /attached/],
      ['Detach', /unused/],
    ] as const) {
      await selectAction(page, 'disk 1', `${verb}…`);
      await submit(page, verb);
      await expectDisk(state);
    }
    await selectAction(page, 'disk 1', 'Delete…');
    await vmsPage.confirm(name, 'Delete disk');
    await expect(row).toHaveCount(0);
  });

  test('adds a NIC, removes another, and identifies an existing NIC by its MAC address', async ({ page, vmsPage }) => {
    const rows = page.getByRole('table', { name: 'NICs' }).locator('tbody tr');
    await vmsPage.press('Add NIC…');
    await page.getByLabel('MAC address').fill('52:54:00:AB:CD:EF');
    await submit(page, 'Add NIC');
    await expect(rows).toHaveCount(2);
    await untilIdle(page);
    await vmsPage.press('Edit NICs…');
    await vmsPage.press('Remove NIC 0');
    await page.getByLabel('Port forwarding').fill('22');
    await expect(page.getByRole('button', { name: 'Save' })).toBeDisabled();
    await page.getByLabel('Port forwarding').fill('5353:53/udp');
    await page.getByLabel('Model', { exact: true }).selectOption('e1000e');
    await expectAccessibleAndResponsive(page, 'vm-edit-nics');
    await submit(page, 'Save');
    await expect(rows).toHaveText([/52:54:00:ab:cd:ef.*e1000e.*5353 → port 53 \(UDP/]);
  });

  test('moves a NIC to a bridge network with a VLAN tag and security groups', async ({ page, vmsPage, replica }) => {
    await replica.api.networks.create.mutate({ metadata: { name: 'office' }, spec: { type: 'bridge', bridge: 'br0' } });
    const updates = await replica.spy('vms.update', { name, node: 'host-0', generation: 2, jobId: null });
    await vmsPage.press('Edit NICs…');
    await getDialog(page).getByLabel('Network', { exact: true }).selectOption('office');
    await page.getByLabel('VLAN tag').fill('30');
    await page.getByLabel('Apply security groups').check();
    await submit(page, 'Save');
    const nics = [{ network: 'office', vlan: 30, securityGroups: true }];
    expect(updates).toMatchObject([{ metadata: { resourceVersion: expect.any(String) }, spec: { nics } }]);
  });

  test('sends only the changed settings', async ({ page, vmsPage, replica }) => {
    const inputs = await replica.spy('vms.update');
    await vmsPage.press('Change settings…');
    const bootOrder = page.getByLabel('Boot order', { exact: true });
    await bootOrder.fill('floppy');
    await vmsPage.press('Save');
    await expect(bootOrder).toHaveAttribute('aria-invalid', 'true');
    await saveScreenshots(page, 'vm-settings');
    await expectAccessibleAndResponsive(page, 'vm-edit-settings');
    await bootOrder.fill('network, disk');
    await submit(page, 'Save');
    expect(inputs).toEqual([{ name, metadata: { id: expect.any(String) }, spec: { bootOrder: ['network', 'disk'] } }]);
    await expect(page.getByRole('region', { name: 'Settings' })).toContainText('Boot ordernetwork, disk');
  });

  test('inserts a CD into the second drive, and starts the VM from an ISO image', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await replica.patchEach('images', (image) => ({ ...image, status: { ...image.status, format: 'iso' } }));
    const response = { name, node: 'host-0', generation: 2, jobId: null };
    const updates = await replica.spy('vms.update', response);
    const starts = await replica.spy('vms.start', response);
    await vmsPage.press('Change CD drive 2…');
    await getDialog(page).getByRole('combobox').selectOption('tiny');
    await submit(page, 'Save');
    expect(updates).toEqual([{ name, spec: { secondIso: 'tiny' } }]);
    await vmsPage.press('Start from ISO');
    await getDialog(page).getByRole('combobox').selectOption('tiny');
    await submit(page, 'Start');
    expect(starts).toEqual([{ name, bootIso: 'tiny' }]);
  });
});
