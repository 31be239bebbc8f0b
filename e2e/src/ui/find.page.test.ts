/** Finding things where there are many, and seeing little where little matters: lists, the palette, the overview, banners. */
// @module-tag extended
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { goAfresh } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

const SCREEN = { width: 1440, height: 900 };

describe.runIf(hasBrowser)('finding things', () => {
  const played = usePlayedReplica({ crowd: 10_000 });
  let page: Page;
  beforeAll(async () => {
    ({ page } = await played.signIn(SCREEN));
  });
  const ask = async (text: string): Promise<void> => {
    await goAfresh(page, '/');
    await page.getByRole('button', { name: /^Search/ }).click();
    await page.getByRole('combobox', { name: /^Search pages/ }).fill(text);
  };

  it('shows all of the overview in one and a half screens, with findings and a learner', async () => {
    const height = () => page.evaluate(() => document.documentElement.scrollHeight);
    for (const name of ['Job summary', 'Backup summary', 'VMs and nodes', 'Replicas', 'Health checks'])
      await expectPage(page.getByRole('region', { name })).toBeVisible();
    await expectPage(page.getByRole('button', { name: 'Join tokens' })).toBeVisible();
    await takePicture(page, 'overview-1440');
    expect(await height()).toBeLessThanOrEqual(SCREEN.height * 1.5);
    await page.setViewportSize({ width: 390, height: 844 });
    await expectPage(page.getByRole('button', { name: 'Topology' })).toBeVisible();
    await takePicture(page, 'overview-390');
    expect(await height()).toBeLessThanOrEqual(844 * 3);
    await page.setViewportSize(SCREEN);
    await page.getByRole('button', { name: 'Metrics' }).click();
    await expectPage(page.locator('main figure canvas').first()).toBeInViewport();
  });

  it('revokes many join tokens at once, and folds them from then on', async () => {
    await page.getByRole('button', { name: 'Join tokens' }).click();
    await page.getByLabel('Select all 2 listed').check();
    await takePicture(page, 'tokens-selected');
    await page.getByRole('button', { name: 'Revoke 2 tokens…' }).click();
    await page.getByRole('button', { name: 'Revoke 2 tokens', exact: true }).click();
    await expectPage(page.getByRole('alert')).toHaveText('2 of 2 tokens revoked');
    await goAfresh(page, '/join');
    await page.getByRole('button', { name: 'Show 2 inactive tokens' }).click();
    await expectPage(page.getByRole('row', { name: 'first rack' })).toContainText('Revoked');
  });

  it('counts 10,000 users, finds the last by name, and opens it by a link', async () => {
    await goAfresh(page, '/access');
    const panel = page.getByRole('region', { name: 'Users', exact: true });
    await expectPage(panel).toContainText(/10\s002 total/);
    await page.getByRole('searchbox').fill('USER9999');
    await expectPage(panel).toContainText('1 found');
    await expectPage(panel.getByRole('rowheader')).toHaveText([/user9999/]);
    await takePicture(page, 'users-found');
    await goAfresh(page, '/access?user=crowd9998');
    await expectPage(page.getByRole('dialog')).toContainText('user9998');
    await goAfresh(page, '/access?user=nobody');
    await expectPage(page.getByText('User not found')).toBeVisible();
    expect((await played.quorate(['user', 'list', '--search', 'user999', '--limit', '2'])).stdout).toMatch(
      /list --search user999 --cursor \S+\n11 results found\.\n$/,
    );
  });

  it('knows actions, documents, settings and things in the palette', async () => {
    await ask('snapshot');
    await expectPage(page.getByRole('option', { name: /Help$/ }).first()).toBeVisible();
    await page.keyboard.press('Escape');
    await ask('create cluster');
    await expectPage(page.getByRole('option').first()).toContainText('Create cluster backup');
    await takePicture(page, 'palette-snap');
    await expectAccessible(page);
    await page.keyboard.press('Enter');
    await expectPage(page.getByRole('alertdialog', { name: 'Create a cluster backup?' })).toBeVisible();
    for (const [text, option, shown] of [
      ['user7777', /^user7777/, /user7777/],
      ['harbour', /^thumbnail.make/, /harbour.jpg/],
      ['drain quorate-1', /^Drain quorate-1/, /Reason/],
      ['create sched', /^Create schedule/, /Cron expression/],
      ['webhook', /^Create alert channel/, /Quiet hours/],
    ] as const) {
      await ask(text);
      await page.getByRole('option', { name: option }).click();
      await expectPage(
        page
          .locator('[role=dialog]:not([popover]), [role=alertdialog]')
          .filter({ hasText: shown, hasNot: page.getByRole('listbox') }),
      ).toBeVisible();
    }
    await ask('data_dir');
    await page.getByRole('option', { name: /^data_dir/ }).click();
    await expectPage(page.getByLabel('Search settings', { exact: true })).toHaveValue('data_dir');
  });

  it('stops a search of events that finds nothing, until it is asked to go on', async () => {
    played.replica().recordEvent({ type: 'member.promoted', subject: 'needle', detail: '' });
    for (let number = 0; number < 10_000; number += 1)
      played.replica().recordEvent({ type: 'member.promoted', subject: 'hay', detail: '' });
    await goAfresh(page, '/events?subject=needle');
    await expectPage(page.getByText('Found 0 matching events so far')).toBeVisible();
    await takePicture(page, 'events-halted');
    await page.getByRole('button', { name: 'Continue searching' }).click();
    await expectPage(page.getByRole('list', { name: 'Events', exact: true })).toContainText('needle');
  });

  it('says which worker runs what', async () => {
    await goAfresh(page, '/jobs?tab=workers');
    await expectPage(page.getByRole('row', { name: 'quorate-1' })).toContainText(
      /http\.\*.*command\.run: \/usr\/local\/bin\/rotate-logs/,
    );
    await expectPage(page.getByRole('row', { name: 'thumbnails' })).toContainText('image.thumbnail');
  });

  it.each([
    {
      at: '/jobs?tab=workers',
      command: 'worker',
      search: 'THUMB',
      found: 'thumbnails',
      gone: 'quorate-1',
      region: 'Workers',
    },
    { at: '/jobs?tab=queues', command: 'queue', search: 'paused', found: 'images', gone: 'default', region: 'Queues' },
    {
      at: '/alerts',
      command: 'alert channel',
      search: 'webhook hooks.',
      found: 'pager',
      gone: 'ops@example.net',
      region: 'Alert channels',
    },
  ])('searches $region, on the page and by command', async ({ at, command, search, found, gone, region }) => {
    await goAfresh(page, at);
    const list = page.getByRole('region', { name: region, exact: true }).first();
    await expectPage(list).toContainText(gone);
    await list.getByRole('searchbox').fill(search);
    await expectPage(list).toContainText('1 found');
    await expectPage(list).toContainText(found);
    await expectPage(list).not.toContainText(gone);
    await takePicture(page, `search-${region}`);
    await list.getByRole('searchbox').fill('nonesuch');
    await expectPage(list).toContainText('No results');
    const { stdout } = await played.quorate([...command.split(' '), 'list', '--search', search]);
    expect([stdout.includes(found), stdout.includes(gone)]).toEqual([true, false]);
  });

  it('has one banner without a quorum, and does not say "Live" alone', async () => {
    const held = page.getByRole('button', { name: 'Take over…' });
    const hold = { why: 'restored', what: 'restored from a snapshot', sinceMs: Date.now() } as const;
    played.replica().tell({ outward: { hold, contested: null, waiting: { schedules: 0, jobs: 0 } } });
    await expectPage(held).toBeVisible();
    played.replica().setAway('quorate-1', 'quorate-2');
    await expectPage(createDashboardPage(page).stream).toHaveText('Live, no quorum');
    await expectPage(page.getByRole('alert').filter({ hasText: 'Quorum lost' })).toBeVisible();
    await expectPage(held).toBeHidden();
    played.replica().setAway();
    await expectPage(createDashboardPage(page).stream).toHaveText('Live');
    await expectPage(held).toBeVisible();
  });
});
