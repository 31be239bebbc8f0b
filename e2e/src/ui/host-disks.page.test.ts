/** Tests the Disks tab of a host, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const TAB = '/hosts?name=quorate-0&tab=disks';

/** Clicks the button of the open dialog, and returns the body of its request. */
const submit = async (page: Page, button: string): Promise<string | null> => {
  const sent = page.waitForRequest(
    (request) => request.method() === 'POST' && /hostDisks\.(?!list)/.test(request.url()),
  );
  await page.getByRole('button', { name: button }).click();
  return (await sent).postData();
};

test.describe('the disks of a host', () => {
  test('are erased only after their IDs are typed', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await expect(page.getByRole('row', { name: /^SERIAL-B/ })).toContainText('Unreadable sectors: 8');
    await expectAccessibleAndResponsive(page, 'host-disks');
    await page.getByRole('button', { name: 'Create pool on disks' }).click();
    const dialog = page.getByRole('dialog');
    await expect(dialog.getByRole('checkbox')).toHaveCount(2);
    await dialog.getByLabel('Name').fill('fast');
    for (const name of [/SERIAL-C/, /SERIAL-D/]) await dialog.getByRole('checkbox', { name }).check();
    await expect(dialog).toContainText('ntfs "photos"');
    await dialog.getByLabel(/Type the ID/).fill('SERIAL-C');
    await expect(dialog.getByRole('button', { name: 'Erase and create' })).toBeDisabled();
    await dialog.getByLabel(/Type the ID/).fill('SERIAL-D SERIAL-C');
    await expectAccessibleAndResponsive(page, 'host-disks-create');
    expect(await submit(page, 'Erase and create')).toContain(`{"id":"SERIAL-D","fingerprint":"${'d'.repeat(32)}"}`);
    await expect(dialog).toBeHidden();
  });

  test('show their problems in the list of hosts and on the summary of the host', async ({ page }) => {
    const problems = page.getByRole('list', { name: 'Problems of quorate-2' });
    await resetAndGoTo(page, '/hosts?name=quorate-2');
    await expect(problems).toContainText('Mirror degraded');
    await expectAccessibleAndResponsive(page, 'host-problems');
    await resetAndGoTo(page, '/hosts');
    await expect(page.getByRole('list', { name: /^Problems of/ })).toHaveCount(1);
    await expectAccessibleAndResponsive(page, 'hosts-problems');
    await problems.getByRole('link', { name: 'Mirror degraded' }).click();
    await expect(page.getByRole('region', { name: 'System mirror' })).toContainText('Degraded');
  });

  test('with old storage are wiped together, after its loss is acknowledged', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await page.getByRole('button', { name: 'Wipe SERIAL-E' }).click();
    const dialog = page.getByRole('dialog');
    const button = dialog.getByRole('button', { name: 'Wipe' });
    await dialog.getByLabel(/Type the ID/).fill('SERIAL-E SERIAL-F');
    await expect(button).toBeDisabled();
    await dialog.getByRole('checkbox', { name: /Destroy a ZFS pool/ }).check();
    await expectAccessibleAndResponsive(page, 'host-disks-wipe');
    const sent = page.waitForRequest(/hostDisks\.wipe/);
    await button.click();
    expect((await sent).postData()).toContain(`{"id":"SERIAL-F","fingerprint":"${'f'.repeat(32)}"}],"destroy":["zfs"]`);
    await expect(dialog).toBeHidden();
  });

  test('can replace the missing disk of a mirror', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await selectAction(page, 'safe', 'Replace a disk…');
    await page.getByLabel(/Type the ID/).fill('SERIAL-D');
    // The dialog proposes the blank disk, although SERIAL-C, which has data, is listed first.
    expect(await submit(page, 'Erase and replace')).toContain('"pool":"safe","disk":{"id":"SERIAL-D"');
  });

  test('rejoin the system mirror after running alone only if their newer data is discarded', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    const panel = page.getByRole('region', { name: 'System mirror' });
    await expect(panel).toContainText(/Degraded.*SERIAL-A \(active\), SERIAL-G \(stale\)/);
    await panel.getByRole('button', { name: 'Replace a system disk' }).click();
    await page.getByLabel(/Type the ID/).fill('SERIAL-G');
    await expect(page.getByRole('button', { name: 'Erase and replace' })).toBeDisabled();
    await page.getByRole('checkbox', { name: /may have newer data/ }).check();
    await expectAccessibleAndResponsive(page, 'host-disks-system');
    expect(await submit(page, 'Erase and replace')).toContain(
      `"pool":null,"disk":{"id":"SERIAL-G","fingerprint":"${'7'.repeat(32)}"},"discardChanges":true`,
    );
  });

  test('show the nodes that have not mounted an NFS export', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await page.getByRole('button', { name: 'Mount NFS export' }).click();
    await page.getByRole('dialog').getByLabel('Name').fill('vms');
    await page.getByRole('textbox', { name: 'Export' }).fill('nas:/srv/vms');
    await submit(page, 'Mount and create');
    await expect(page.getByText('n3: the node is offline')).toBeVisible();
  });
});
