/**
 * Tests routine operations in Chromium against a fake replica: alert channels, the key-value store and replicated files.
 */

import { expect, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

test.describe('cluster operations in the dashboard', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true }).last().click();

  test('creates an alert channel, shows its secret once, sends test notifications and mutes an alert', async ({
    page,
  }) => {
    await resetAndGoTo(page, '/alerts');
    await press(page, 'Create channel');
    await page.getByLabel('Name').fill('on-call');
    await page.getByLabel('URL').fill('https://calls.example.net/hook/xyzzy');
    await press(page, 'Save');
    await expect(page.getByRole('group', { name: 'Secret' })).toContainText('made-up-secret');
    await press(page, 'Done');
    await press(page, 'Test on-call');
    await expect(page.getByText('Test notification sent')).toBeVisible();
    await press(page, 'Test mail');
    await expect(page.getByText('Failed to send the test notification')).toBeVisible();
    await resetAndGoTo(page, '/incidents?id=3f9a1c0b7e21');
    await press(page, 'Mute…');
    await press(page, 'Mute');
    await expect(page.getByRole('alertdialog')).toBeHidden();
    await resetAndGoTo(page, '/alerts');
    await press(page, /^Unmute: Host down \(quorate-2/);
    await expect(page.getByRole('list', { name: 'Muted alerts' }).getByRole('listitem')).toHaveCount(1);
    expect(await page.locator('main').textContent()).not.toMatch(/xyzzy|made-up-secret/);
    await saveScreenshot(page, 'alerts-tested');
  });

  test('creates, finds and deletes a key, rejects a duplicate key, and lists keys without a quorum', async ({
    page,
    replica,
  }) => {
    await resetAndGoTo(page, '/keys');
    await press(page, 'Create key');
    await page.getByLabel('Key', { exact: true }).fill('db/main/master');
    await page.getByLabel('Value', { exact: true }).fill('10.0.0.9');
    await press(page, 'Save');
    await expect(page.getByText('Failed to save the key')).toBeVisible();
    await page.getByLabel('Key', { exact: true }).fill('mail/relay');
    await press(page, 'Save');
    await page.getByLabel('Key prefix').fill('mail');
    await expect(page.getByRole('rowheader')).toHaveText(['mail/relay']);
    await selectAction(page, 'mail/relay', 'Delete…');
    await page.getByLabel(/to confirm/).fill('mail/relay');
    await press(page, 'Delete key');
    await expect(page.getByText('No keys start with mail')).toBeVisible();
    replica.setUnreachable('quorate-1', 'quorate-2');
    await page.getByLabel('Key prefix').fill('db/');
    await expect(page.getByText('The values may be up to 40 s out of date.')).toBeVisible();
    await expect(page.getByRole('rowheader')).toHaveCount(2);
    await saveScreenshot(page, 'keys-unconfirmed');
    replica.setUnreachable();
  });

  test('uploads, downloads and deletes a file, and cancels an upload', async ({ page }) => {
    const upload = async (name: string) => {
      await press(page, 'Upload file');
      await page
        .getByLabel('File', { exact: true })
        .setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.alloc(5_000_000, name) });
      await press(page, 'Upload');
    };
    await resetAndGoTo(page, '/files');
    await upload('stuck.bin');
    await expect(page.getByText('Copying the file to the other hosts')).toBeVisible();
    await saveScreenshot(page, 'files-busy');
    await press(page, 'Cancel');
    await expect(page.getByRole('row', { name: /stuck.bin/ })).toContainText('upload not finished');
    await upload('debian-13.iso');
    await expect(page.getByText('Failed to upload the file')).toBeVisible();
    await press(page, 'Cancel');
    await upload('my notes.txt');
    await expect(page.getByRole('row', { name: /my-notes.txt/ })).toContainText('3 of 3, stored');
    await page.getByLabel('Name or SHA-256').fill('notes');
    // The filter applies after a delay, and moves the row.
    await expect(page.getByRole('button', { name: /^Download / })).toHaveCount(1);
    const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download my-notes.txt')]);
    expect([download.suggestedFilename(), await download.failure()]).toEqual(['my-notes.txt', null]);
    await selectAction(page, 'my-notes.txt', 'Delete…');
    await page.getByLabel(/to confirm/).fill('my-notes.txt');
    await press(page, 'Delete file');
    await expect(page.getByText('No files match “notes”')).toBeVisible();
  });
});
