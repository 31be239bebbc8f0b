/** Tests how many clicks the main tasks of the control plane take from the overview, and the keyboard in a row's menu. */

import { expect, type Page } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/simulated-fixtures';

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const link = (page: Page, name: string) => page.getByRole('main').getByRole('link', { name, exact: true });

test.describe('the structure of the dashboard', { tag: '@extended' }, () => {
  test.use({ replicaOptions: { replicas: 3 } });
  test.beforeEach(({ page }) => resetAndGoTo(page, '/'));

  test('lists the join tokens after one click', async ({ page, replica }) => {
    await replica.api.joinTokens.create.mutate({ kind: 'cluster', name: 'first rack' });
    await link(page, 'Control plane').click();
    await expect(page.getByRole('row', { name: 'first rack' })).toBeVisible();
  });

  test('creates an invitation with two clicks', async ({ page }) => {
    await button(page, 'Add host').click();
    await button(page, 'Create invitation').click();
    await expect(page.getByRole('group', { name: 'Invitation', exact: true })).toBeVisible();
  });

  test('browses the latest cluster backup after one click', async ({ page, replica }) => {
    await replica.finish(replica.api.backups.create.mutate({}));
    await page.reload();
    await link(page, 'Browse latest cluster backup').click();
    await expect(page.getByText(/^access\//).first()).toBeVisible();
  });

  test('operates a row menu by keyboard, and returns the focus to the menu button', async ({ page, problems }) => {
    await link(page, 'Control plane').click();
    await button(page, 'Actions for host-1').focus();
    await page.keyboard.press('Enter');
    const items = page.getByRole('menuitem');
    await expect(items.first()).toBeFocused();
    await expectAccessible(page, 'colors');
    await page.keyboard.press('ArrowDown');
    await expect(items.nth(1)).toBeFocused();
    await page.keyboard.press('Enter');
    await expect(page.locator('[role$="dialog"]:focus-within')).toContainText('host-1');
    await page.keyboard.press('Escape');
    await expect(button(page, 'Actions for host-1')).toBeFocused();
    expect(problems).toEqual([]);
  });

  test('shows a learner, and offers its eviction after two clicks', async ({ page, dashboard, replica }) => {
    const name = await replica.hosts.addHost('stalled');
    await expect(dashboard.replicaRow(name)).toContainText('Learner', { timeout: 30_000 });
    await link(page, 'Control plane').click();
    await button(page, `Evict ${name}…`).click();
    await expect(page.getByRole('alertdialog', { name: `Evict ${name}?` })).toBeVisible();
  });
});
