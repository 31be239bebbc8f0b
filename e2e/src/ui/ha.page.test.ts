/** Tests the suspension of HA on the Hosts page, against a fake replica whose node rack-4 is unreachable. */

import { expect } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

test('HA is suspended once an unreachable node is confirmed to be off, and can be resumed', async ({
  page,
  problems,
}) => {
  await resetAndGoTo(page, '/hosts');
  const panel = page.getByRole('region', { name: 'High availability' });
  await panel.getByRole('button', { name: 'Suspend HA…' }).click();
  await page.getByRole('textbox', { name: 'Reason' }).fill('new switch');
  await page.keyboard.press('Enter');
  await expect(panel.getByRole('status').first()).toContainText('Suspending');
  await expect(panel.getByRole('table', { name: 'Holds on the suspension' })).toContainText('new switch');
  await expectAccessible(page);

  await panel.getByRole('button', { name: 'Confirm off rack-4…' }).click();
  await page.getByRole('alertdialog').getByRole('textbox').fill('rack-4');
  await page.getByRole('button', { name: 'Confirm that it is off' }).click();
  await expect(panel.getByRole('status').first()).toContainText('Suspended');

  await panel.getByRole('button', { name: 'Resume HA…' }).click();
  await page.getByRole('alertdialog').getByRole('button', { name: 'Resume HA' }).click();
  await expect(panel.getByRole('status').first()).toContainText('Armed');
  expect(problems).toEqual([]);
});
