/** Tests the search of lists and the command palette. */

import { expect, type Page } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

test.describe('search', () => {
  test.describe.configure({ mode: 'serial' });
  const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true });
  const searchPalette = async (page: Page, text: string): Promise<void> => {
    await resetAndGoTo(page, '/');
    await page.getByRole('button', { name: /^Search/ }).click();
    await page.getByRole('combobox', { name: /^Search pages/ }).fill(text);
  };

  test('searches only the list whose field has the text', async ({ page, replica }) => {
    await replica.api.access.users.create.mutate({ userName: 'vera', role: 'viewer' });
    await resetAndGoTo(page, '/access');
    await expect(region(page, 'Users')).toContainText('2 total');
    await saveScreenshots(page, 'users');
    await region(page, 'Users').getByRole('searchbox').fill('VERA');
    await expect(region(page, 'Users').getByRole('rowheader')).toHaveText([/vera/]);
    await expect(region(page, 'API tokens')).toContainText('total');
    await region(page, 'API tokens').getByRole('searchbox').fill('nonesuch');
    await expect(region(page, 'API tokens')).toContainText('No results');
    await expect(region(page, 'Users')).toContainText('2 total');
    await resetAndGoTo(page, '/access?tab=tokens&new=1');
    await expect(page.getByRole('dialog')).toHaveText([/Create API token/]);
    await resetAndGoTo(page, '/access?user=unknown');
    await expect(page.getByText('User not found')).toBeVisible();
  });

  test('shows and searches the queues and the workers below the jobs', async ({ page, replica }) => {
    for (const queue of ['mail', 'images'])
      await replica.api.jobs.enqueue.mutate({ kind: 'thumbnail.make', queue, payload: { file: `${queue}.jpg` } });
    await resetAndGoTo(page, '/jobs');
    await expect(region(page, 'Workers').getByRole('row', { name: 'host-0' })).toContainText('http.*');
    await saveScreenshots(page, 'jobs');
    await region(page, 'Queues').getByRole('searchbox').fill('images');
    await expect(region(page, 'Queues')).toContainText('1 found');
    await expect(page.getByRole('list', { name: 'Jobs', exact: true })).toContainText('mail.jpg');
  });

  test('keeps the letters that are typed while the command palette loads', async ({ page }) => {
    const typed = Promise.withResolvers<void>();
    await resetAndGoTo(page, '/');
    await page.route('**/*.js', async (route) => {
      const response = await route.fetch();
      if ((await response.text()).includes('Search pages, actions')) await typed.promise;
      await route.fulfill({ response });
    });
    await page.reload({ waitUntil: 'commit' });
    await page.getByRole('button', { name: /^Search/ }).click();
    const field = page.getByRole('combobox', { name: /^Search pages/ });
    await page.keyboard.type('sched');
    await expect(field).toHaveCount(0);
    typed.resolve();
    await expect(field).toBeFocused();
    await page.keyboard.type('ules');
    await expect(field).toHaveValue('schedules');
    await page.keyboard.press('Escape');
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await page.keyboard.press('Control+k');
    await expect(field).toHaveValue('');
    await page.keyboard.press('Escape');
  });

  test('finds actions, documentation and resources in the command palette', async ({ page }) => {
    await searchPalette(page, 'snapshot');
    await expect(page.getByRole('option', { name: /Help$/ }).first()).toBeVisible();
    await expectAccessible(page);
    await page.keyboard.press('Escape');
    for (const [text, option, expectedText] of [
      ['vera', /^vera/, /vera/],
      ['images.jpg', /^thumbnail.make/, /images.jpg/],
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
  });
});
