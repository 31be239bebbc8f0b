/** Tests the list of hosts and the page of one host, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

const tabs = (page: Page) => page.getByRole('navigation', { name: 'Host sections' }).getByRole('link');

test.describe('the hosts', () => {
  test('are listed once each, with their replica, node and measured load', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    const row = (name: string) =>
      page.getByRole('table', { name: 'Hosts' }).getByRole('row', { name: new RegExp(`^${name}`) });
    await expect(row('quorate-0')).toContainText(/replica and node.*Voter.*ready.*\d+% of \d+ CPUs/);
    await expect(row('quorate-3')).toContainText(/replica only.*Learner/);
    await expect(row('rack-4')).toContainText(/node only.*not ready/);
    await selectAction(page, 'quorate-1', 'Restart replica…');
    await expect(page.getByRole('alertdialog').or(page.getByRole('dialog'))).toContainText('quorate-1');
  });

  test('have a page whose tabs keep their URL', async ({ page, problems }) => {
    await resetAndGoTo(page, '/hosts');
    await page.getByRole('link', { name: 'quorate-0', exact: true }).click();
    await expect(tabs(page)).toHaveText(['Summary', 'VMs', 'Replica', 'System', 'Disks', 'Devices', 'Network', 'Logs']);
    await expect(page.getByRole('region', { name: 'If this host fails' })).toBeVisible();
    await tabs(page).getByText('VMs').click();
    await expect(page.getByRole('table', { name: 'VMs on quorate-0' }).getByRole('rowheader').first()).toBeVisible();
    await tabs(page).getByText('Replica').click();
    await expect(page).toHaveURL(/\/hosts\?name=quorate-0&tab=replica$/);
    await expect(page.getByRole('region', { name: 'Raft links' })).toContainText('quorate-1');
    expect(problems).toEqual([]);
  });

  test('show the log of a host that is only a node', async ({ page }) => {
    await resetAndGoTo(page, '/hosts?name=rack-4&tab=logs');
    await expect(tabs(page)).toHaveText(['Summary', 'VMs', 'System', 'Disks', 'Devices', 'Network', 'Logs']);
    await expect(page.getByRole('list', { name: 'Log of rack-4' })).toContainText('name=rack-4');
  });

  test('say so if a link names no host', async ({ page }) => {
    await resetAndGoTo(page, '/hosts?name=nowhere');
    await expect(page.getByText('No host is named nowhere')).toBeVisible();
  });
});
