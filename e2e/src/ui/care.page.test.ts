/** What an operator does about members and alerts, on the page. */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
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
    await goAfresh(page, '/members');
    await press('Drain quorate-1…');
    await page.getByLabel('Reason').fill('new disk');
    await press('Drain quorate-1');
    await expectPage(page.getByText('Maintenance', { exact: true })).toBeVisible();
    await takePicture(page, 'member-maintenance');
    await press('Drain quorate-1…');
    await press('End it now');
    await expectPage(page.getByText('Maintenance', { exact: true })).toBeHidden();
  });

  it('makes a witness, and restarts none that the quorum needs without the name typed', async () => {
    await press('quorate-2');
    await press('Change role quorate-2: details');
    await page.getByLabel('Role', { exact: true }).selectOption('Witness');
    await takePicture(page, 'member-role');
    await press('Change role');
    await expectPage(page.getByText('It is a witness: it votes, and does not lead.').last()).toBeVisible();
    played.replica().setAway('quorate-1');
    await press('Restart quorate-2: details');
    await expectPage(page.getByText('quorate-1 does not answer.').last()).toBeVisible();
    await page.getByLabel('Restart it all the same').check();
    await expectPage(page.getByRole('button', { name: 'Restart quorate-2', exact: true })).toBeDisabled();
    await expectAccessible(page);
    await takePicture(page, 'member-restart');
    played.replica().setAway();
  });

  it('makes a channel, shows its secret once, and tells what became of a test', async () => {
    await goAfresh(page, '/alerts');
    await press('New channel');
    await page.getByLabel('Name').fill('on-call');
    await page.getByLabel('URL').fill('https://calls.example.net/hook/xyzzy');
    await press('Save channel');
    await expectPage(page.getByRole('group', { name: 'Secret' })).toContainText('made-up-secret');
    await press('Done');
    await press('Send a test to on-call');
    await expectPage(page.getByText('The test has arrived')).toBeVisible();
    await press('Send a test to mail');
    await expectPage(page.getByText('The test did not arrive')).toBeVisible();
    await press(/^Mute: quorate-1/);
    await press('Mute');
    await press('Unmute MEMBER_UNREACHABLE of quorate-1');
    await expectPage(page.getByRole('list', { name: 'Muted' }).getByRole('listitem')).toHaveCount(1);
    expect(await page.locator('main').textContent()).not.toMatch(/xyzzy|made-up-secret/);
    await takePicture(page, 'alerts-tested');
  });
});
