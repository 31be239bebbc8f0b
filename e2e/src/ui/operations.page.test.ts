/**
 * Tests routine operations in Chromium against a fake replica: replica maintenance, alert channels, the key-value
 * store, replicated files and diagnostics.
 */

import { expect, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

test.describe('cluster operations in the dashboard', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true }).last().click();

  test('drains and uncordons a replica', async ({ page }) => {
    await resetAndGoTo(page, '/replicas');
    await selectAction(page, 'quorate-1', 'Drain…');
    await expect(page.getByText('Run "quorate host maintenance --vms-only quorate-1" first.')).toBeVisible();
    await page.getByLabel('Reason').fill('new disk');
    await press(page, 'Drain quorate-1');
    await expect(page.getByText('Maintenance', { exact: true })).toBeVisible();
    await saveScreenshot(page, 'member-maintenance');
    await selectAction(page, 'quorate-1', 'Drain…');
    await press(page, 'Uncordon');
    await expect(page.getByText('Maintenance', { exact: true })).toBeHidden();
  });

  test('makes a replica a witness, and requires typed confirmation for a restart that would lose the quorum', async ({
    page,
    replica,
  }) => {
    await press(page, 'quorate-2');
    await press(page, 'Change role quorate-2: details');
    await page.getByLabel('Role', { exact: true }).selectOption('Witness');
    await saveScreenshot(page, 'member-role');
    await press(page, 'Change role');
    await expect(
      page.getByText('This member is a witness, which votes but never becomes the leader.').last(),
    ).toBeVisible();
    replica.setUnreachable('quorate-1');
    await press(page, 'Restart quorate-2: details');
    await expect(page.getByText('quorate-1 is unreachable.').last()).toBeVisible();
    await page.getByLabel('Restart anyway').check();
    await expect(page.getByRole('button', { name: 'Restart quorate-2', exact: true })).toBeDisabled();
    await expectAccessible(page);
    await saveScreenshot(page, 'member-restart');
    replica.setUnreachable();
  });

  test('shows which replica holds the virtual IP', async ({ page, replica }) => {
    await resetAndGoTo(page, '/replicas');
    replica.setFacts({ virtual: { addresses: ['10.0.0.100', 'fd00::100'], active: 'quorate-1', problem: null } });
    await expect(page.getByRole('button', { name: 'quorate-1', exact: true }).locator('..')).toContainText(
      'Virtual IP 10.0.0.100',
    );
    await saveScreenshot(page, 'member-active');
    replica.setFacts({ virtual: null });
  });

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

  test('charts metrics of all replicas, zooms by mouse and keyboard, and names an unreachable replica', async ({
    page,
    replica,
  }) => {
    await resetAndGoTo(page, '/diagnostics?tab=trends');
    await page.getByRole('radio', { name: 'Month' }).click();
    await expect(page.getByText(/^\d+ h resolution/)).toBeVisible();
    const chart = page.getByRole('figure', { name: 'Available memory' });
    await expect(chart.getByRole('listitem')).toHaveText([
      /quorate-0.*GiB/,
      /quorate-1.*GiB/,
      /quorate-2.*GiB/,
      /quorate-3/,
    ]);
    await expect(chart.getByText(/minimum .* at \d{4}-/).first()).toBeVisible();
    await saveScreenshot(page, 'trends');
    const plotArea = chart.locator('.u-over');
    await plotArea.dragTo(plotArea, { sourcePosition: { x: 100, y: 40 }, targetPosition: { x: 140, y: 40 } });
    await expect(page.getByRole('radio', { name: 'Custom' })).toBeChecked();
    expect(page.url()).toMatch(/from=\d{4}-.*&to=\d{4}-/);
    replica.setUnreachable('quorate-1');
    await page.getByLabel(/^From/).fill('2026-01-05T10:00');
    await page.getByLabel(/^To( \(UTC\))?$/).fill('2026-01-05T22:00');
    await page.keyboard.press('Enter');
    await expect(page).toHaveURL(/from=2026-01-05T.*&to=2026-01-0[56]T/);
    await expect(page.getByText('No metrics from quorate-1')).toBeVisible();
    await saveScreenshot(page, 'trends-away');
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
    await expect(page.getByText('Copying the file to the other replicas')).toBeVisible();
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

  test("filters another replica's log, keeps the lines when that replica fails, and downloads a debug bundle", async ({
    page,
    replica,
  }) => {
    await resetAndGoTo(page, '/diagnostics');
    await page.getByLabel('Replica', { exact: true }).selectOption('quorate-1');
    await page.getByLabel('Level').selectOption('Warnings and errors');
    const lines = page.getByRole('list', { name: 'Log of quorate-1' }).getByRole('listitem');
    await expect(lines).toHaveText([/etcd exited unexpectedly/, /failed to copy a backup/]);
    replica.setUnreachable('quorate-1');
    await expect(page.getByRole('rowheader', { name: /^quorate-1 quorate-1 is unreachable/ })).toBeVisible();
    await expect(page.getByText(/journalctl -u quorated.* on the host of that replica/)).toBeVisible();
    await expect(lines).toHaveCount(2);
    await saveScreenshot(page, 'diagnostics-away');
    const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download debug bundle')]);
    expect(download.suggestedFilename()).toMatch(/^quorate-debug-\d{8}T\d{6}Z\.json$/);
    replica.setUnreachable();
  });
});
