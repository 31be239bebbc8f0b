/**
 * Tests list search, the command palette and the compactness of the Overview page in Chromium, against a fake replica
 * with 10,000 users.
 */

import { expect, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

const DESKTOP_VIEWPORT = { width: 1440, height: 900 };

test.describe('search and overview', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { extraUsers: 10_000 } });
  test.use({ viewport: DESKTOP_VIEWPORT });
  const searchPalette = async (page: Page, text: string): Promise<void> => {
    await resetAndGoTo(page, '/');
    await page.getByRole('button', { name: /^Search/ }).click();
    await page.getByRole('combobox', { name: /^Search pages/ }).fill(text);
  };

  test('shows the safety of VMs on the first screen of the Overview page, and the rest on the second', async ({
    page,
  }) => {
    const height = () => page.evaluate(() => document.documentElement.scrollHeight);
    for (const name of ['Job summary', 'Cluster backup summary', 'VMs and nodes', 'Replicas'])
      await expect(page.getByRole('region', { name })).toBeVisible();
    await expect(page.getByRole('button', { name: 'Join tokens' })).toBeVisible();
    await saveScreenshot(page, 'overview-1440');
    for (const name of ['Safety', 'If a host fails', 'VM backups'])
      await expect(page.getByRole('region', { name, exact: true })).toBeInViewport({ ratio: 1 });
    expect(await height()).toBeLessThanOrEqual(DESKTOP_VIEWPORT.height * 2);
    await page.setViewportSize({ width: 390, height: 844 });
    await expect(page.getByRole('button', { name: 'Topology' })).toBeVisible();
    await saveScreenshot(page, 'overview-390');
    expect(await height()).toBeLessThanOrEqual(844 * 4.25);
    await page.setViewportSize(DESKTOP_VIEWPORT);
    await page.getByRole('button', { name: 'Topology' }).click();
    await expect(page.getByRole('region', { name: 'Topology' })).toBeInViewport();
  });

  test('revokes join tokens in bulk, and then collapses them as inactive', async ({ page }) => {
    await page.getByRole('button', { name: 'Join tokens' }).click();
    await page.getByLabel('Select all 2 listed').check();
    await saveScreenshot(page, 'tokens-selected');
    await page.getByRole('button', { name: 'Revoke 2 tokens…' }).click();
    await page.getByRole('button', { name: 'Revoke 2 tokens', exact: true }).click();
    await expect(page.getByRole('alert')).toHaveText('2 of 2 tokens revoked');
    await resetAndGoTo(page, '/add-host');
    await page.getByRole('button', { name: 'Show 2 inactive tokens' }).click();
    await expect(page.getByRole('row', { name: 'first rack' })).toContainText('Revoked');
  });

  test('counts 10,000 users, finds a user by name and opens a user by URL', async ({ page, replica }) => {
    await resetAndGoTo(page, '/access');
    const panel = page.getByRole('region', { name: 'Users', exact: true });
    await expect(panel).toContainText(/10\s002 total/);
    await page.getByRole('searchbox').fill('USER9999');
    await expect(panel).toContainText('1 found');
    await expect(panel.getByRole('rowheader')).toHaveText([/user9999/]);
    await saveScreenshot(page, 'users-found');
    await resetAndGoTo(page, '/access?user=crowd9998');
    await expect(page.getByRole('dialog')).toContainText('user9998');
    await resetAndGoTo(page, '/access?user=nobody');
    await expect(page.getByText('User not found')).toBeVisible();
    expect((await replica.quorate(['user', 'list', '--search', 'user999', '--limit', '2'])).stdout).toMatch(
      /list --search user999 --cursor \S+\n11 results found\.\n$/,
    );
  });

  test('finds actions, documentation, settings and resources in the command palette', async ({ page }) => {
    await searchPalette(page, 'snapshot');
    await expect(page.getByRole('option', { name: /Help$/ }).first()).toBeVisible();
    await page.keyboard.press('Escape');
    await searchPalette(page, 'create cluster');
    await expect(page.getByRole('option').first()).toContainText('Create cluster backup');
    await saveScreenshot(page, 'palette-snap');
    await expectAccessible(page);
    await page.keyboard.press('Enter');
    await expect(page.getByRole('alertdialog', { name: 'Create a cluster backup?' })).toBeVisible();
    for (const [text, option, expectedText] of [
      ['user7777', /^user7777/, /user7777/],
      ['harbour', /^thumbnail.make/, /harbour.jpg/],
      ['drain quorate-1', /^Drain quorate-1/, /Reason/],
      ['create sched', /^Create schedule/, /Cron expression/],
      ['webhook', /^Create alert channel/, /Quiet hours/],
    ] as const) {
      await searchPalette(page, text);
      await page.getByRole('option', { name: option }).click();
      await expect(
        page
          .locator('[role=dialog]:not([popover]), [role=alertdialog]')
          .filter({ hasText: expectedText, hasNot: page.getByRole('listbox') }),
      ).toBeVisible();
    }
    await searchPalette(page, 'data_dir');
    await page.getByRole('option', { name: /^data_dir/ }).click();
    await expect(page.getByLabel('Search settings', { exact: true })).toHaveValue('data_dir');
  });

  test('pauses an event search that finds nothing until the user continues it', async ({ page, replica }) => {
    replica.recordEvent({ type: 'member.promoted', subject: 'needle', detail: '' });
    for (let number = 0; number < 10_000; number += 1)
      replica.recordEvent({ type: 'member.promoted', subject: 'hay', detail: '' });
    await resetAndGoTo(page, '/events?subject=needle');
    await expect(page.getByText('Found 0 matching events so far')).toBeVisible();
    await saveScreenshot(page, 'events-halted');
    await page.getByRole('button', { name: 'Continue searching' }).click();
    await expect(page.getByRole('list', { name: 'Events', exact: true })).toContainText('needle');
  });

  test('shows which job kinds each worker runs', async ({ page }) => {
    await resetAndGoTo(page, '/jobs?tab=workers');
    await expect(page.getByRole('row', { name: 'quorate-1' })).toContainText(
      /http\.\*.*command\.run: \/usr\/local\/bin\/rotate-logs/,
    );
    await expect(page.getByRole('row', { name: 'thumbnails' })).toContainText('image.thumbnail');
  });

  for (const { path, command, search, included, excluded, region } of [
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
  ]) {
    test(`searches ${region} in the dashboard and with the CLI`, async ({ page, replica }) => {
      await resetAndGoTo(page, path);
      const list = page.getByRole('region', { name: region, exact: true }).first();
      await expect(list).toContainText(excluded);
      await list.getByRole('searchbox').fill(search);
      await expect(list).toContainText('1 found');
      await expect(list).toContainText(included);
      await expect(list).not.toContainText(excluded);
      await saveScreenshot(page, `search-${region}`);
      await list.getByRole('searchbox').fill('nonesuch');
      await expect(list).toContainText('No results');
      const { stdout } = await replica.quorate([...command.split(' '), 'list', '--search', search]);
      expect([stdout.includes(included), stdout.includes(excluded)]).toEqual([true, false]);
    });
  }

  test('shows only the quorum banner without a quorum, and changes "Live" to "Live, no quorum"', async ({
    page,
    replica,
  }) => {
    const takeOverButton = page.getByRole('button', { name: 'Take over…' });
    const hold = { reason: 'restored', message: 'restored from a snapshot', sinceMs: Date.now() } as const;
    replica.setFacts({ suspension: { hold, contested: null, waiting: { schedules: 0, jobs: 0 } } });
    await expect(takeOverButton).toBeVisible();
    replica.setUnreachable('quorate-1', 'quorate-2');
    await expect(createDashboardPage(page).streamStatus).toHaveText('Live, no quorum');
    await expect(page.getByRole('alert').filter({ hasText: 'No quorum: this host' })).toBeVisible();
    await expect(takeOverButton).toBeHidden();
    replica.setUnreachable();
    await expect(createDashboardPage(page).streamStatus).toHaveText('Live');
    await expect(takeOverButton).toBeVisible();
  });
});
