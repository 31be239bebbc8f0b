/**
 * Tests the structure of the dashboard in Chromium against a fake replica: how many clicks the main tasks take from the
 * Overview page, and whether tables show all their data and actions.
 */
// @module-tag extended
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

const DESKTOP = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };

describe.runIf(hasBrowser)('the structure of the dashboard', () => {
  const fake = useFakeReplica();
  let page: Page;
  let problems: readonly string[];
  beforeAll(async () => {
    ({ page, problems } = await fake.signIn(DESKTOP));
  });
  const navLink = (name: string) =>
    page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name, exact: true });
  const button = (name: string) => page.getByRole('button', { name, exact: true });

  it.each([
    {
      task: 'voters and learners',
      clicks: () => [navLink('Replicas')],
      result: () => page.getByRole('row', { name: 'quorate-3' }).filter({ hasText: /Learner/ }),
    },
    {
      task: 'the list of join tokens',
      clicks: () => [button('Join tokens')],
      result: () => page.getByRole('row', { name: 'first rack' }),
    },
    {
      task: 'creating a join token',
      clicks: () => [button('Add replica')],
      result: () => page.getByRole('dialog').getByLabel('Uses'),
    },
    {
      task: 'the guided join',
      clicks: () => [navLink('Add replica')],
      result: () => page.getByRole('button', { name: /invitation/ }).first(),
    },
    {
      task: 'evicting a learner',
      clicks: () => [navLink('Replicas'), button('Evict quorate-3…')],
      result: () => page.getByRole('alertdialog', { name: 'Evict quorate-3?' }),
    },
    {
      task: 'browsing a snapshot',
      clicks: () => [page.getByRole('link', { name: 'Browse latest' })],
      result: () => page.getByText('schedules/nightly').first(),
    },
  ])('reaches $task within two clicks from the overview', async ({ clicks, result }) => {
    await resetAndGoTo(page, '/');
    expect(clicks().length).toBeLessThanOrEqual(2);
    for (const target of clicks()) await target.click();
    await expectPage(result()).toBeVisible();
  });

  it('operates a row menu by keyboard, and returns the focus to the menu button', async () => {
    await resetAndGoTo(page, '/replicas');
    await button('Actions for quorate-1').focus();
    await page.keyboard.press('Enter');
    await expectPage(page.getByRole('menuitem', { name: 'Make leader…' })).toBeFocused();
    await expectAccessible(page, 'colors');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await expectPage(page.getByRole('dialog', { name: 'Drain quorate-1?' }).getByLabel('Reason')).toBeFocused();
    await page.keyboard.press('Escape');
    await expectPage(button('Actions for quorate-1')).toBeFocused();
    expect(problems).toEqual([]);
  });

  it.each([
    { name: 'overview', path: '/', text: 'Browse latest' },
    { name: 'vms', path: '/vms', text: 'web1' },
    { name: 'vm-summary', path: '/vms?name=web1', text: 'Last backup' },
    { name: 'replicas', path: '/replicas', text: 'Evict…' },
    { name: 'nodes', path: '/nodes', text: 'KVM' },
    { name: 'storage', path: '/storage', text: 'Yes, but locking does not work' },
    { name: 'vm-backups', path: '/vm-backups', text: 'Restore…' },
    { name: 'settings', path: '/settings', text: 'Changed from the default' },
  ])('$name: fits a desktop and a phone without hiding data or row actions', async ({ name, path, text }) => {
    await resetAndGoTo(page, path);
    const tables = page.locator('main section:has(> table [data-actions])');
    const hiddenPixels = () =>
      tables.evaluateAll((elements) =>
        Math.max(0, ...elements.map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)),
      );
    for (const size of [PHONE, DESKTOP]) {
      await page.setViewportSize(size);
      await expectPage(page.getByRole('main').getByText(text).first()).toBeVisible();
      await saveScreenshot(page, `layout-${name}-${size.width}`);
      await expect.poll(hiddenPixels, { message: `pixels hidden at ${size.width}` }).toBe(0);
    }
  });
});
