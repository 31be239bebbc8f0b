// Tests the ACME section of the Certificates page in Chromium against a fake replica.

import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { goTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

test('sets up ACME, shows a failed order, keeps the stored secret in an edit, and deletes it', async ({ page }) => {
  await goTo(page, '/certificates');
  const panel = page.getByRole('region', { name: 'ACME certificate' });
  const dialog = page.getByRole('dialog');
  const save = async (): Promise<string | null> => {
    const request = page.waitForRequest(/acme\.set/);
    await dialog.getByRole('button', { name: 'Save' }).click();
    return (await request).postData();
  };
  await panel.getByRole('button', { name: 'Set up ACME' }).click();
  await dialog.getByLabel('Domain names').fill('*.example.invalid');
  await dialog.getByRole('button', { name: 'Save' }).click();
  await expect(dialog).toContainText('A wildcard requires a DNS-01 challenge.');
  await expect(dialog).toContainText('Accept the terms of service to continue.');

  await dialog.getByLabel('Challenge', { exact: true }).selectOption('rfc2136');
  await dialog.getByLabel('Name server IP address').fill('192.0.2.53');
  await dialog.getByLabel('Key name').fill('acme');
  await dialog.getByLabel('TSIG key').fill('c2VjcmV0LWtleQ==');
  await dialog.getByText("I accept the CA's terms of service").click();
  await saveScreenshot(page, 'acme-dialog');
  expect(await save()).toContain('"secret":"c2VjcmV0LWtleQ=="');
  await expect(panel).toContainText('no A record for *.example.invalid');
  await expect(panel).toContainText('Next retry');
  await saveScreenshot(page, 'acme-failed');

  await panel.getByRole('button', { name: 'Edit' }).click();
  await dialog.getByLabel('Domain names').fill('quorate.example.net');
  const edit = await save();
  expect(edit).toContain('"server":"192.0.2.53"');
  expect(edit).not.toContain('secret');
  await expect(panel).toContainText('quorate.example.net (Example CA)');
  await expectAccessible(page);
  await saveScreenshot(page, 'acme-valid');

  const confirmation = page.getByRole('alertdialog');
  await panel.getByRole('button', { name: 'Renew now' }).click();
  const renewal = page.waitForResponse(/acme\.renew/);
  await confirmation.getByRole('button', { name: 'Renew' }).click();
  expect((await renewal).status()).toBe(200);

  await panel.getByRole('button', { name: 'Delete' }).click();
  await confirmation.getByRole('textbox').fill('dashboard');
  await confirmation.getByRole('button', { name: 'Delete certificate' }).click();
  await expect(panel).toContainText('Not set up');
});
