/**
 * Tests list search, the command palette and the compactness of the Overview page in Chromium, against a fake replica
 * with 10,000 users.
 */
// @module-tag extended
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

const DESKTOP_VIEWPORT = { width: 1440, height: 900 };

describe.runIf(hasBrowser)('search and overview', () => {
  const fake = useFakeReplica({ extraUsers: 10_000 });
  let page: Page;
  beforeAll(async () => {
    ({ page } = await fake.signIn(DESKTOP_VIEWPORT));
  });
  const searchPalette = async (text: string): Promise<void> => {
    await resetAndGoTo(page, '/');
    await page.getByRole('button', { name: /^Search/ }).click();
    await page.getByRole('combobox', { name: /^Search pages/ }).fill(text);
  };

  it('fits the Overview page into one and a half screens, with failing health checks and a learner', async () => {
    const height = () => page.evaluate(() => document.documentElement.scrollHeight);
    for (const name of ['Job summary', 'Backup summary', 'VMs and nodes', 'Replicas', 'Health checks'])
      await expectPage(page.getByRole('region', { name })).toBeVisible();
    await expectPage(page.getByRole('button', { name: 'Join tokens' })).toBeVisible();
    await saveScreenshot(page, 'overview-1440');
    expect(await height()).toBeLessThanOrEqual(DESKTOP_VIEWPORT.height * 1.5);
    await page.setViewportSize({ width: 390, height: 844 });
    await expectPage(page.getByRole('button', { name: 'Topology' })).toBeVisible();
    await saveScreenshot(page, 'overview-390');
    expect(await height()).toBeLessThanOrEqual(844 * 3);
    await page.setViewportSize(DESKTOP_VIEWPORT);
    await page.getByRole('button', { name: 'Metrics' }).click();
    await expectPage(page.locator('main figure canvas').first()).toBeInViewport();
  });

  it('revokes join tokens in bulk, and then collapses them as inactive', async () => {
    await page.getByRole('button', { name: 'Join tokens' }).click();
    await page.getByLabel('Select all 2 listed').check();
    await saveScreenshot(page, 'tokens-selected');
    await page.getByRole('button', { name: 'Revoke 2 tokens…' }).click();
    await page.getByRole('button', { name: 'Revoke 2 tokens', exact: true }).click();
    await expectPage(page.getByRole('alert')).toHaveText('2 of 2 tokens revoked');
    await resetAndGoTo(page, '/join');
    await page.getByRole('button', { name: 'Show 2 inactive tokens' }).click();
    await expectPage(page.getByRole('row', { name: 'first rack' })).toContainText('Revoked');
  });

  it('counts 10,000 users, finds a user by name and opens a user by URL', async () => {
    await resetAndGoTo(page, '/access');
    const panel = page.getByRole('region', { name: 'Users', exact: true });
    await expectPage(panel).toContainText(/10\s002 total/);
    await page.getByRole('searchbox').fill('USER9999');
    await expectPage(panel).toContainText('1 found');
    await expectPage(panel.getByRole('rowheader')).toHaveText([/user9999/]);
    await saveScreenshot(page, 'users-found');
    await resetAndGoTo(page, '/access?user=crowd9998');
    await expectPage(page.getByRole('dialog')).toContainText('user9998');
    await resetAndGoTo(page, '/access?user=nobody');
    await expectPage(page.getByText('User not found')).toBeVisible();
    expect((await fake.quorate(['user', 'list', '--search', 'user999', '--limit', '2'])).stdout).toMatch(
      /list --search user999 --cursor \S+\n11 results found\.\n$/,
    );
  });

  it('finds actions, documentation, settings and resources in the command palette', async () => {
    await searchPalette('snapshot');
    await expectPage(page.getByRole('option', { name: /Help$/ }).first()).toBeVisible();
    await page.keyboard.press('Escape');
    await searchPalette('create cluster');
    await expectPage(page.getByRole('option').first()).toContainText('Create cluster backup');
    await saveScreenshot(page, 'palette-snap');
    await expectAccessible(page);
    await page.keyboard.press('Enter');
    await expectPage(page.getByRole('alertdialog', { name: 'Create a cluster backup?' })).toBeVisible();
    for (const [text, option, expectedText] of [
      ['user7777', /^user7777/, /user7777/],
      ['harbour', /^thumbnail.make/, /harbour.jpg/],
      ['drain quorate-1', /^Drain quorate-1/, /Reason/],
      ['create sched', /^Create schedule/, /Cron expression/],
      ['webhook', /^Create alert channel/, /Quiet hours/],
    ] as const) {
      await searchPalette(text);
      await page.getByRole('option', { name: option }).click();
      await expectPage(
        page
          .locator('[role=dialog]:not([popover]), [role=alertdialog]')
          .filter({ hasText: expectedText, hasNot: page.getByRole('listbox') }),
      ).toBeVisible();
    }
    await searchPalette('data_dir');
    await page.getByRole('option', { name: /^data_dir/ }).click();
    await expectPage(page.getByLabel('Search settings', { exact: true })).toHaveValue('data_dir');
  });

  it('pauses an event search that finds nothing until the user continues it', async () => {
    fake.replica().recordEvent({ type: 'member.promoted', subject: 'needle', detail: '' });
    for (let number = 0; number < 10_000; number += 1)
      fake.replica().recordEvent({ type: 'member.promoted', subject: 'hay', detail: '' });
    await resetAndGoTo(page, '/events?subject=needle');
    await expectPage(page.getByText('Found 0 matching events so far')).toBeVisible();
    await saveScreenshot(page, 'events-halted');
    await page.getByRole('button', { name: 'Continue searching' }).click();
    await expectPage(page.getByRole('list', { name: 'Events', exact: true })).toContainText('needle');
  });

  it('shows which job kinds each worker runs', async () => {
    await resetAndGoTo(page, '/jobs?tab=workers');
    await expectPage(page.getByRole('row', { name: 'quorate-1' })).toContainText(
      /http\.\*.*command\.run: \/usr\/local\/bin\/rotate-logs/,
    );
    await expectPage(page.getByRole('row', { name: 'thumbnails' })).toContainText('image.thumbnail');
  });

  it.each([
    {
      path: '/jobs?tab=workers',
      command: 'worker',
      search: 'THUMB',
      included: 'thumbnails',
      excluded: 'quorate-1',
      region: 'Workers',
    },
    {
      path: '/jobs?tab=queues',
      command: 'queue',
      search: 'paused',
      included: 'images',
      excluded: 'default',
      region: 'Queues',
    },
    {
      path: '/alerts',
      command: 'alert channel',
      search: 'webhook hooks.',
      included: 'pager',
      excluded: 'ops@example.net',
      region: 'Alert channels',
    },
  ])(
    'searches $region in the dashboard and with the CLI',
    async ({ path, command, search, included, excluded, region }) => {
      await resetAndGoTo(page, path);
      const list = page.getByRole('region', { name: region, exact: true }).first();
      await expectPage(list).toContainText(excluded);
      await list.getByRole('searchbox').fill(search);
      await expectPage(list).toContainText('1 found');
      await expectPage(list).toContainText(included);
      await expectPage(list).not.toContainText(excluded);
      await saveScreenshot(page, `search-${region}`);
      await list.getByRole('searchbox').fill('nonesuch');
      await expectPage(list).toContainText('No results');
      const { stdout } = await fake.quorate([...command.split(' '), 'list', '--search', search]);
      expect([stdout.includes(included), stdout.includes(excluded)]).toEqual([true, false]);
    },
  );

  it('shows only the quorum banner without a quorum, and changes "Live" to "Live, no quorum"', async () => {
    const takeOverButton = page.getByRole('button', { name: 'Take over…' });
    const hold = { why: 'restored', what: 'restored from a snapshot', sinceMs: Date.now() } as const;
    fake.replica().setFacts({ suspension: { hold, contested: null, waiting: { schedules: 0, jobs: 0 } } });
    await expectPage(takeOverButton).toBeVisible();
    fake.replica().setUnreachable('quorate-1', 'quorate-2');
    await expectPage(createDashboardPage(page).streamStatus).toHaveText('Live, no quorum');
    await expectPage(page.getByRole('alert').filter({ hasText: 'Quorum lost' })).toBeVisible();
    await expectPage(takeOverButton).toBeHidden();
    fake.replica().setUnreachable();
    await expectPage(createDashboardPage(page).streamStatus).toHaveText('Live');
    await expectPage(takeOverButton).toBeVisible();
  });
});
