/**
 * Tests routine operations in Chromium against a fake replica: replica maintenance, alert channels, the key-value
 * store, replicated files and diagnostics.
 */
// @module-tag extended
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

describe.runIf(hasBrowser)('cluster operations in the dashboard', () => {
  const fake = useFakeReplica();
  let page: Page;
  beforeAll(async () => {
    ({ page } = await fake.signIn());
  });
  const press = (name: string | RegExp) => page.getByRole('button', { name, exact: true }).last().click();

  it('drains and uncordons a replica', async () => {
    await resetAndGoTo(page, '/replicas');
    await selectAction(page, 'quorate-1', 'Drain…');
    await page.getByLabel('Reason').fill('new disk');
    await press('Drain quorate-1');
    await expectPage(page.getByText('Maintenance', { exact: true })).toBeVisible();
    await saveScreenshot(page, 'member-maintenance');
    await selectAction(page, 'quorate-1', 'Drain…');
    await press('Uncordon');
    await expectPage(page.getByText('Maintenance', { exact: true })).toBeHidden();
  });

  it('makes a replica a witness, and requires typed confirmation for a restart that would lose the quorum', async () => {
    await press('quorate-2');
    await press('Change role quorate-2: details');
    await page.getByLabel('Role', { exact: true }).selectOption('Witness');
    await saveScreenshot(page, 'member-role');
    await press('Change role');
    await expectPage(
      page.getByText('This member is a witness, which votes but never becomes the leader.').last(),
    ).toBeVisible();
    fake.replica().setUnreachable('quorate-1');
    await press('Restart quorate-2: details');
    await expectPage(page.getByText('quorate-1 is unreachable.').last()).toBeVisible();
    await page.getByLabel('Restart anyway').check();
    await expectPage(page.getByRole('button', { name: 'Restart quorate-2', exact: true })).toBeDisabled();
    await expectAccessible(page);
    await saveScreenshot(page, 'member-restart');
    fake.replica().setUnreachable();
  });

  it('shows which replica holds the virtual IP', async () => {
    await resetAndGoTo(page, '/replicas');
    fake
      .replica()
      .setFacts({ virtual: { addresses: ['10.0.0.100', 'fd00::100'], active: 'quorate-1', problem: null } });
    await expectPage(page.getByRole('button', { name: 'quorate-1', exact: true }).locator('..')).toContainText(
      'Virtual IP 10.0.0.100',
    );
    await saveScreenshot(page, 'member-active');
    fake.replica().setFacts({ virtual: null });
  });

  it('creates an alert channel, shows its secret once, sends test notifications and mutes an alert', async () => {
    await resetAndGoTo(page, '/alerts');
    await press('Create channel');
    await page.getByLabel('Name').fill('on-call');
    await page.getByLabel('URL').fill('https://calls.example.net/hook/xyzzy');
    await press('Save');
    await expectPage(page.getByRole('group', { name: 'Secret' })).toContainText('made-up-secret');
    await press('Done');
    await press('Test on-call');
    await expectPage(page.getByText('Test notification sent')).toBeVisible();
    await press('Test mail');
    await expectPage(page.getByText('Failed to send the test notification')).toBeVisible();
    await press(/^Mute: quorate-1/);
    await press('Mute');
    await press('Unmute MEMBER_UNREACHABLE (quorate-1)');
    await expectPage(page.getByRole('list', { name: 'Muted alerts' }).getByRole('listitem')).toHaveCount(1);
    expect(await page.locator('main').textContent()).not.toMatch(/xyzzy|made-up-secret/);
    await saveScreenshot(page, 'alerts-tested');
  });

  it('creates, finds and deletes a key, rejects a duplicate key, and lists keys without a quorum', async () => {
    await resetAndGoTo(page, '/keys');
    await press('Create key');
    await page.getByLabel('Key', { exact: true }).fill('db/main/master');
    await page.getByLabel('Value', { exact: true }).fill('10.0.0.9');
    await press('Save');
    await expectPage(page.getByText('Failed to save the key')).toBeVisible();
    await page.getByLabel('Key', { exact: true }).fill('mail/relay');
    await press('Save');
    await page.getByLabel('Key prefix').fill('mail');
    await expectPage(page.getByRole('rowheader')).toHaveText(['mail/relay']);
    await selectAction(page, 'mail/relay', 'Delete…');
    await page.getByLabel(/to confirm/).fill('mail/relay');
    await press('Delete key');
    await expectPage(page.getByText('No keys start with mail')).toBeVisible();
    fake.replica().setUnreachable('quorate-1', 'quorate-2');
    await page.getByLabel('Key prefix').fill('db/');
    await expectPage(page.getByText('The values may be up to 40 s out of date.')).toBeVisible();
    await expectPage(page.getByRole('rowheader')).toHaveCount(2);
    await saveScreenshot(page, 'keys-unconfirmed');
    fake.replica().setUnreachable();
  });

  it('charts metrics of all replicas, zooms by mouse and keyboard, and names an unreachable replica', async () => {
    await resetAndGoTo(page, '/diagnostics?tab=trends');
    await page.getByRole('radio', { name: '30 d' }).click();
    await expectPage(page.getByText(/^120 min resolution/)).toBeVisible();
    const chart = page.getByRole('figure', { name: 'Available memory' });
    await expectPage(chart.getByRole('listitem')).toHaveText([
      /quorate-0.*GiB/,
      /quorate-1.*GiB/,
      /quorate-2.*GiB/,
      /quorate-3/,
    ]);
    await expectPage(chart.getByText(/minimum .* at \d{4}-/)).toBeVisible();
    await saveScreenshot(page, 'trends');
    const plotArea = chart.locator('.u-over');
    await plotArea.dragTo(plotArea, { sourcePosition: { x: 100, y: 40 }, targetPosition: { x: 140, y: 40 } });
    await expectPage(page.getByText(/^\d\d? min resolution/)).toBeVisible();
    expect(page.url()).toMatch(/minutes=\d{4}&until=/);
    fake.replica().setUnreachable('quorate-1');
    await page.getByLabel(/^From/).fill('2026-01-05T10:00');
    await page.getByLabel(/^To( \(UTC\))?$/).fill('2026-01-05T22:00');
    await page.keyboard.press('Enter');
    await expectPage(page.getByText(/^2 min resolution/)).toBeVisible();
    await expectPage(page.getByText('No metrics from quorate-1')).toBeVisible();
    await saveScreenshot(page, 'trends-away');
    fake.replica().setUnreachable();
  });

  it('uploads, downloads and deletes a file, and cancels an upload', async () => {
    const upload = async (name: string) => {
      await press('Upload file');
      await page
        .getByLabel('File', { exact: true })
        .setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.alloc(5_000_000, name) });
      await press('Upload');
    };
    await resetAndGoTo(page, '/files');
    await upload('stuck.bin');
    await expectPage(page.getByText('Copying the file to the other replicas')).toBeVisible();
    await saveScreenshot(page, 'files-busy');
    await press('Cancel');
    await expectPage(page.getByRole('row', { name: /stuck.bin/ })).toContainText('upload not finished');
    await upload('debian-13.iso');
    await expectPage(page.getByText('Failed to upload the file')).toBeVisible();
    await press('Cancel');
    await upload('my notes.txt');
    await expectPage(page.getByRole('row', { name: /my-notes.txt/ })).toContainText('3 of 3, stored');
    await page.getByLabel('Name or SHA-256').fill('notes');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download my-notes.txt')]);
    expect([download.suggestedFilename(), await download.failure()]).toEqual(['my-notes.txt', null]);
    await selectAction(page, 'my-notes.txt', 'Delete…');
    await page.getByLabel(/to confirm/).fill('my-notes.txt');
    await press('Delete file');
    await expectPage(page.getByText('No files match “notes”')).toBeVisible();
  });

  it("filters another replica's log, keeps the lines when that replica fails, and downloads a debug bundle", async () => {
    await resetAndGoTo(page, '/diagnostics');
    await page.getByLabel('Replica', { exact: true }).selectOption('quorate-1');
    await page.getByLabel('Level').selectOption('Warnings and errors');
    const lines = page.getByRole('list', { name: 'Log of quorate-1' }).getByRole('listitem');
    await expectPage(lines).toHaveText([/etcd exited unexpectedly/, /failed to copy a backup/]);
    fake.replica().setUnreachable('quorate-1');
    await expectPage(page.getByRole('cell', { name: /^quorate-1 is unreachable/ })).toBeVisible();
    await expectPage(page.getByText(/journalctl -u quorated.* on the host of that replica/)).toBeVisible();
    await expectPage(lines).toHaveCount(2);
    await saveScreenshot(page, 'diagnostics-away');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download debug bundle')]);
    expect(download.suggestedFilename()).toMatch(/^quorate-debug-\d{8}T\d{6}Z\.json$/);
    fake.replica().setUnreachable();
  });
});
