/**
 * Tests routine operations in Chromium against a simulated cluster: alert channels, the key-value store and replicated files.
 */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/simulated-fixtures';

test.describe('cluster operations in the dashboard', { tag: '@extended' }, () => {
  test.use({ replicaOptions: { replicas: 3 } });
  const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true }).last().click();

  test('creates an alert channel, shows its secret once, and reports the result of a test', async ({
    page,
    replica,
  }) => {
    await resetAndGoTo(page, '/alerts');
    await press(page, 'Create channel');
    await page.getByLabel('Name').fill('on-call');
    await page.getByLabel('URL').fill('http://192.0.2.1/hook/xyzzy');
    await press(page, 'Save');
    const secret = (await page.getByRole('group', { name: 'Secret' }).locator('code').textContent()) ?? '';
    await press(page, 'Done');
    await press(page, 'Test on-call');
    await expect(page.getByText('Failed to send the test notification')).toBeVisible({ timeout: 60_000 });
    for (const hidden of ['xyzzy', secret]) await expect(page.getByRole('main')).not.toContainText(hidden);
    await replica.api.alerts.deleteChannel.mutate({ name: 'on-call' });
  });

  test('creates, finds and deletes a key, and rejects a duplicate key', async ({ page, replica }) => {
    await replica.api.kv.put.mutate({ key: 'db/main/master', value: '10.0.0.8' });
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
  });

  test('uploads, downloads and deletes a file, and rejects a duplicate name', async ({ page }) => {
    const upload = async (name: string) => {
      await press(page, 'Upload file');
      await page
        .getByLabel('File', { exact: true })
        .setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.alloc(50_000, name) });
      await press(page, 'Upload');
    };
    await resetAndGoTo(page, '/files');
    await upload('my notes.txt');
    await expect(page.getByRole('row', { name: /my-notes.txt/ })).toContainText('3 of 3, stored');
    await upload('my-notes.txt');
    await expect(page.getByText('Failed to upload the file')).toBeVisible();
    await press(page, 'Cancel');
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

  test('mutes and unmutes the alert of a dead host, and lists the keys without a quorum', async ({ page, replica }) => {
    await replica.hosts.cutPower('host-2');
    await replica.hosts.skip(90);
    await resetAndGoTo(page, '/incidents');
    await page
      .getByRole('link', { name: /^Timeline/ })
      .first()
      .click();
    await press(page, 'Mute…');
    await press(page, 'Mute');
    await expect(page.getByRole('alertdialog')).toBeHidden();
    await resetAndGoTo(page, '/alerts');
    await press(page, /^Unmute: .*host-2/);
    await expect(page.getByRole('list', { name: 'Muted alerts' }).getByRole('listitem')).toHaveCount(0);
    await replica.api.kv.put.mutate({ key: 'last/written', value: '1' });
    await replica.hosts.cutPower('host-1');
    await resetAndGoTo(page, '/keys');
    await expect(page.getByText(/The values may be .* out of date/)).toBeVisible({ timeout: 60_000 });
    await expect(page.getByRole('rowheader', { name: 'last/written' })).toBeVisible();
  });
});
