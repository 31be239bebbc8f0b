/**
 * Tests the structure of the dashboard in Chromium against a fake replica: how many clicks the main tasks take from the
 * Overview page, and whether tables show all their data and actions.
 */

import { expect, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

const DESKTOP = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };

test.describe('the structure of the dashboard', { tag: '@extended' }, () => {
  test.use({ viewport: DESKTOP });
  const replicas = (page: Page) => page.getByRole('region', { name: 'Replicas', exact: true });
  const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

  for (const { task, clicks, result } of [
    {
      task: 'voters and learners',
      clicks: () => [],
      result: (page: Page) =>
        replicas(page)
          .getByRole('listitem', { name: 'quorate-3' })
          .filter({ hasText: /Learner/ }),
    },
    {
      task: 'the list of join tokens',
      clicks: (page: Page) => [button(page, 'Join tokens')],
      result: (page: Page) => page.getByRole('row', { name: 'first rack' }),
    },
    {
      task: 'creating a join token',
      clicks: (page: Page) => [button(page, 'Add replica')],
      result: (page: Page) => page.getByRole('dialog').getByLabel('Uses'),
    },
    {
      task: 'the guided join',
      clicks: (page: Page) => [replicas(page).getByRole('link', { name: 'Guided join' })],
      result: (page: Page) => page.getByRole('button', { name: /invitation/ }).first(),
    },
    {
      task: 'evicting a learner',
      clicks: (page: Page) => [replicas(page).getByRole('link', { name: 'Manage' }), button(page, 'Evict quorate-3…')],
      result: (page: Page) => page.getByRole('alertdialog', { name: 'Evict quorate-3?' }),
    },
    {
      task: 'browsing a snapshot',
      clicks: (page: Page) => [page.getByRole('link', { name: 'Browse latest' })],
      result: (page: Page) => page.getByText('schedules/nightly').first(),
    },
  ]) {
    test(`reaches ${task} within two clicks from the overview`, async ({ page }) => {
      await resetAndGoTo(page, '/');
      expect(clicks(page).length).toBeLessThanOrEqual(2);
      for (const target of clicks(page)) await target.click();
      await expect(result(page)).toBeVisible();
    });
  }

  test('operates a row menu by keyboard, and returns the focus to the menu button', async ({ page, problems }) => {
    await resetAndGoTo(page, '/control-plane');
    await button(page, 'Actions for quorate-1').focus();
    await page.keyboard.press('Enter');
    await expect(page.getByRole('menuitem', { name: 'Make leader…' })).toBeFocused();
    await expectAccessible(page, 'colors');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await expect(page.getByRole('dialog', { name: 'Drain quorate-1?' }).getByLabel('Reason')).toBeFocused();
    await page.keyboard.press('Escape');
    await expect(button(page, 'Actions for quorate-1')).toBeFocused();
    expect(problems).toEqual([]);
  });

  for (const { name, path, text } of [
    { name: 'overview', path: '/', text: 'Browse latest' },
    { name: 'vms', path: '/vms', text: 'web1' },
    { name: 'vm-summary', path: '/vms?name=web1', text: 'High availability' },
    { name: 'replicas', path: '/control-plane', text: 'Evict…' },
    { name: 'hosts', path: '/hosts', text: 'KVM' },
    { name: 'storage', path: '/storage', text: 'Yes, but locking does not work' },
    { name: 'vm-backups', path: '/backups', text: 'Restore…' },
    { name: 'settings', path: '/settings', text: 'Changed from the default' },
  ]) {
    test(`${name}: fits a desktop and a phone without hiding data or row actions`, async ({ page }) => {
      await resetAndGoTo(page, path);
      const tables = page.locator('main section:has(> table [data-actions])');
      const hiddenPixels = () =>
        tables.evaluateAll((elements) =>
          Math.max(0, ...elements.map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)),
        );
      for (const size of [PHONE, DESKTOP]) {
        await page.setViewportSize(size);
        await expect(page.getByRole('main').getByText(text).first()).toBeVisible();
        await saveScreenshot(page, `layout-${name}-${size.width}`);
        await expect.poll(hiddenPixels, { message: `pixels hidden at ${size.width}` }).toBe(0);
      }
    });
  }
});
