/** Tests sorting, the column chooser and the phone layout of tables, with the list of keys of a simulated cluster. */

import { expect, type Page } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { DEFAULT_VIEWPORT } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const toEntry = (key: string, version: number, value = 'on') => ({
  key,
  value,
  version,
  updatedAt: '2026-01-01T00:00:00.000Z',
  updatedBy: 'admin',
});
const getHeading = (page: Page, name: string) => page.getByRole('columnheader', { name, exact: true });
const sortBy = (page: Page, name: string) => getHeading(page, name).getByRole('button').click();

test.describe('tables', () => {
  let firstValue = 'on';
  test.beforeAll(({ replica }) =>
    replica.patch('kv.list', (_, input) => ({
      entries: input?.cursor
        ? [toEntry('app3', 500)]
        : [toEntry('app1', 20, firstValue), toEntry('app10', 100), toEntry('app2', 3)],
      nextCursor: input?.cursor ? null : 'app2',
      count: 4,
      usedBytes: 100,
      quotaBytes: 1_000,
    })),
  );

  test('sort in both directions, return to the default order, and say when rows are missing', async ({ page }) => {
    await resetAndGoTo(page, '/keys');
    const keys = page.getByRole('rowheader');
    const partialNote = page.getByText('Only the 3 loaded rows are sorted.');
    await expect(keys).toHaveText(['app1', 'app10', 'app2']);
    await sortBy(page, 'Key');
    await expect(keys).toHaveText(['app1', 'app2', 'app10']);
    await expect(getHeading(page, 'Key')).toHaveAttribute('aria-sort', 'ascending');
    await expect(partialNote).toBeVisible();
    await expectAccessible(page);
    await sortBy(page, 'Key');
    await expect(keys).toHaveText(['app10', 'app2', 'app1']);
    await expect(getHeading(page, 'Key')).toHaveAttribute('aria-sort', 'descending');
    await sortBy(page, 'Key');
    await expect(keys).toHaveText(['app1', 'app10', 'app2']);
    await expect(getHeading(page, 'Key')).not.toHaveAttribute('aria-sort');
    await expect(partialNote).toBeHidden();

    await sortBy(page, 'Version');
    await page.getByRole('button', { name: 'Show more keys' }).click();
    await expect(keys).toHaveText(['app3', 'app10', 'app1', 'app2']);
    await expect(page.getByText(/loaded rows are sorted/)).toBeHidden();
  });

  test('keep the order in the URL, and ignore an unknown column', async ({ page }) => {
    await resetAndGoTo(page, '/keys?sort.keys=Unknown');
    // The tests share the browser's page, whose cache may hold the second page of keys.
    await page.reload();
    const keys = page.getByRole('rowheader');
    await expect(keys).toHaveText(['app1', 'app10', 'app2']);
    await expect(page.getByText(/loaded rows are sorted/)).toBeHidden();
    await sortBy(page, 'Version');
    await expect(page).toHaveURL(/\?sort\.keys=-Version$/);
    await page.reload();
    await expect(keys).toHaveText(['app10', 'app1', 'app2']);
  });

  test('remember the chosen columns after a reload', async ({ page }) => {
    await resetAndGoTo(page, '/keys');
    await page.getByRole('button', { name: 'Choose columns' }).click();
    await expect(page.getByRole('menuitemcheckbox')).toHaveText(['Value', 'Version', 'Modified']);
    await page.getByRole('menuitemcheckbox', { name: 'Value' }).click();
    await expect(getHeading(page, 'Value')).toBeHidden();
    await page.reload();
    await expect(getHeading(page, 'Version')).toBeVisible();
    await expect(getHeading(page, 'Value')).toBeHidden();
    await expect(page.getByRole('cell', { name: 'on', exact: true })).toHaveCount(0);
    await page.getByRole('button', { name: 'Choose columns' }).click();
    await page.getByRole('menuitem', { name: 'Reset columns' }).click();
    await expect(getHeading(page, 'Value')).toBeVisible();
  });

  test('keep the menu of a row open while the row changes', async ({ page }) => {
    await resetAndGoTo(page, '/keys');
    await page.getByRole('button', { name: 'Actions for app1', exact: true }).click();
    await expect(page.getByRole('menu')).toBeVisible();
    firstValue = 'changed';
    await expect(page.getByRole('cell', { name: 'changed' })).toBeVisible({ timeout: 15_000 });
    await expect(page.getByRole('menu')).toBeVisible();
    await page.keyboard.press('Escape');
  });

  test('can be sorted on a phone, where the rows are cards', async ({ page }) => {
    await page.setViewportSize({ width: 360, height: 800 });
    await resetAndGoTo(page, '/keys');
    await expect(page.getByRole('row', { name: /^app2/ })).toHaveCSS('display', 'grid');
    await sortBy(page, 'Version');
    await sortBy(page, 'Version');
    await expect(page.getByRole('rowheader').first()).toHaveText('app2');
    await page.setViewportSize(DEFAULT_VIEWPORT);
  });
});
