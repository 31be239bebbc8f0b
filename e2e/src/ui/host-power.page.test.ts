/** Tests the Power tab of a host, on a simulated cluster whose hosts have BMCs. */

import { expect } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const SLOWLY = { timeout: 30_000 };

test.use({ replicaOptions: { replicas: 3, runsVms: true, hasHostService: true } });

test('a BMC is added after a test, powers its host off after the safety check, and is deleted', async ({
  page,
  replica,
}) => {
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const panel = page.getByRole('region', { name: 'Power control' });
  await replica.createVm('web', { node: 'host-2', pool: 'shared' });
  await resetAndGoTo(page, '/hosts?name=host-2&tab=power');
  await button('Add BMC…').click();
  const form = page.getByRole('dialog');
  await form.getByRole('textbox', { name: 'Address' }).fill('10.2.0.11');
  await form.getByRole('textbox', { name: 'Username' }).fill('admin');
  await form.locator('input[type=password]').fill('a BMC password');
  await button('Test and save').click();
  await expect(form).toContainText(/BMC belongs to host-1|cannot verify/, SLOWLY);
  await expectAccessibleAndResponsive(page, 'host-bmc');
  await form.getByRole('textbox', { name: 'Address' }).fill('10.2.0.12');
  await button('Test and save').click();
  await expect(panel).toContainText(/PowerOn.*10\.2\.0\.12:623.*Verified/, SLOWLY);
  await expectAccessibleAndResponsive(page, 'host-power');

  await button('Power off…').click();
  const dialog = page.getByRole('alertdialog');
  await expect(dialog).toContainText('These VMs lose power without a shutdown: web.');
  await dialog.getByRole('textbox').fill('host-2');
  await expect(button('Power off')).toBeDisabled();
  await dialog.getByText('Accept these risks').click();
  await button('Power off').click();
  await expect(panel).toContainText('PowerOff', SLOWLY);

  await selectAction(page, 'the BMC', 'Delete…');
  await button('Delete BMC').click();
  await expect(panel).toContainText('This host has no BMC');
});
