/** What an operator does about members, alerts, keys and hosts, on the page. */
// @module-tag extended
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { selectAction } from '../pages/action-menu';
import { goAfresh } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

describe.runIf(hasBrowser)('caring for the cluster', () => {
  const played = usePlayedReplica();
  let page: Page;
  beforeAll(async () => {
    ({ page } = await played.signIn());
  });
  const press = (name: string | RegExp) => page.getByRole('button', { name, exact: true }).last().click();

  it('drains a replica and ends that', async () => {
    await goAfresh(page, '/replicas');
    await selectAction(page, 'quorate-1', 'Drain…');
    await page.getByLabel('Reason').fill('new disk');
    await press('Drain quorate-1');
    await expectPage(page.getByText('Maintenance', { exact: true })).toBeVisible();
    await takePicture(page, 'member-maintenance');
    await selectAction(page, 'quorate-1', 'Drain…');
    await press('Uncordon');
    await expectPage(page.getByText('Maintenance', { exact: true })).toBeHidden();
  });

  it('makes a witness, and restarts none that the quorum needs without the name typed', async () => {
    await press('quorate-2');
    await press('Change role quorate-2: details');
    await page.getByLabel('Role', { exact: true }).selectOption('Witness');
    await takePicture(page, 'member-role');
    await press('Change role');
    await expectPage(
      page.getByText('This member is a witness, which votes but never becomes the leader.').last(),
    ).toBeVisible();
    played.replica().setAway('quorate-1');
    await press('Restart quorate-2: details');
    await expectPage(page.getByText('quorate-1 is unreachable.').last()).toBeVisible();
    await page.getByLabel('Restart anyway').check();
    await expectPage(page.getByRole('button', { name: 'Restart quorate-2', exact: true })).toBeDisabled();
    await expectAccessible(page);
    await takePicture(page, 'member-restart');
    played.replica().setAway();
  });

  it('shows who holds the address of the cluster', async () => {
    await goAfresh(page, '/replicas');
    played.replica().tell({ virtual: { addresses: ['10.0.0.100', 'fd00::100'], active: 'quorate-1', problem: null } });
    await expectPage(page.getByRole('button', { name: 'quorate-1', exact: true }).locator('..')).toContainText(
      'Virtual IP 10.0.0.100',
    );
    await takePicture(page, 'member-active');
    played.replica().tell({ virtual: null });
  });

  it('makes a channel, shows its secret once, and tells what became of a test', async () => {
    await goAfresh(page, '/alerts');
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
    await takePicture(page, 'alerts-tested');
  });

  it('makes a key, never over one that is there, finds it and deletes it; and still shows the others without a quorum', async () => {
    await goAfresh(page, '/keys');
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
    played.replica().setAway('quorate-1', 'quorate-2');
    await page.getByLabel('Key prefix').fill('db/');
    await expectPage(page.getByText('The values may be up to 40 s out of date.')).toBeVisible();
    await expectPage(page.getByRole('rowheader')).toHaveCount(2);
    await takePicture(page, 'keys-unconfirmed');
    played.replica().setAway();
  });

  it('draws all replicas over weeks, zooms by mouse and by keyboard, and names the one that is away', async () => {
    await goAfresh(page, '/diagnostics?tab=trends');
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
    await takePicture(page, 'trends');
    const drawing = chart.locator('.u-over');
    await drawing.dragTo(drawing, { sourcePosition: { x: 100, y: 40 }, targetPosition: { x: 140, y: 40 } });
    await expectPage(page.getByText(/^\d\d? min resolution/)).toBeVisible();
    expect(page.url()).toMatch(/minutes=\d{4}&until=/);
    played.replica().setAway('quorate-1');
    await page.getByLabel(/^From/).fill('2026-01-05T10:00');
    await page.getByLabel(/^To( \(UTC\))?$/).fill('2026-01-05T22:00');
    await page.keyboard.press('Enter');
    await expectPage(page.getByText(/^2 min resolution/)).toBeVisible();
    await expectPage(page.getByText('No metrics from quorate-1')).toBeVisible();
    await takePicture(page, 'trends-away');
    played.replica().setAway();
  });

  it('uploads a file, cancels another, downloads and deletes', async () => {
    const choose = async (name: string) => {
      await press('Upload file');
      await page
        .getByLabel('File', { exact: true })
        .setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.alloc(5_000_000, name) });
      await press('Upload');
    };
    await goAfresh(page, '/files');
    await choose('stuck.bin');
    await expectPage(page.getByText('Copying the file to the other replicas')).toBeVisible();
    await takePicture(page, 'files-busy');
    await press('Cancel');
    await expectPage(page.getByRole('row', { name: /stuck.bin/ })).toContainText('upload not finished');
    await choose('debian-13.iso');
    await expectPage(page.getByText('Failed to upload the file')).toBeVisible();
    await press('Cancel');
    await choose('my notes.txt');
    await expectPage(page.getByRole('row', { name: /my-notes.txt/ })).toContainText('3 of 3, stored');
    await page.getByLabel('Name or SHA-256').fill('notes');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download my-notes.txt')]);
    expect([download.suggestedFilename(), await download.failure()]).toEqual(['my-notes.txt', null]);
    await selectAction(page, 'my-notes.txt', 'Delete…');
    await page.getByLabel(/to confirm/).fill('my-notes.txt');
    await press('Delete file');
    await expectPage(page.getByText('No files match “notes”')).toBeVisible();
  });

  it('narrows the log of another replica, keeps its lines when it dies, and saves a bundle', async () => {
    await goAfresh(page, '/diagnostics');
    await page.getByLabel('Replica', { exact: true }).selectOption('quorate-1');
    await page.getByLabel('Level').selectOption('Warnings and errors');
    const lines = page.getByRole('list', { name: 'Log of quorate-1' }).getByRole('listitem');
    await expectPage(lines).toHaveText([/etcd exited unexpectedly/, /failed to copy a backup/]);
    played.replica().setAway('quorate-1');
    await expectPage(page.getByRole('cell', { name: /^quorate-1 is unreachable/ })).toBeVisible();
    await expectPage(page.getByText(/journalctl -u quorated.* on the host of that replica/)).toBeVisible();
    await expectPage(lines).toHaveCount(2);
    await takePicture(page, 'diagnostics-away');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download debug bundle')]);
    expect(download.suggestedFilename()).toMatch(/^quorate-debug-\d{8}T\d{6}Z\.json$/);
    played.replica().setAway();
  });
});
