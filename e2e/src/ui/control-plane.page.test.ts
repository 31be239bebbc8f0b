/** Tests the Control plane page and the Add host page, on a simulated cluster. */

import { expect, type Page } from '@playwright/test';
import { parseInvitation } from '@quorate/core/join/invitation';
import { saveScreenshot } from '../harness/browser';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const SLOWLY = { timeout: 30_000 };

const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).last().click();
const row = (page: Page, name: string) => page.getByRole('table', { name: 'Replicas' }).getByRole('row', { name });

test.describe('the control plane', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { replicas: 3 } });

  test('invites hosts in the chosen role, and lists the token', async ({ page }) => {
    const invite = async () => {
      await press(page, 'Create invitation');
      const code = page.getByRole('group', { name: 'Invitation', exact: true }).locator('code');
      return parseInvitation((await code.textContent()) ?? '');
    };
    await resetAndGoTo(page, '/hosts');
    await press(page, 'Add host');
    // Three voters are enough, so the default is a host that only runs VMs.
    expect(await invite()).toMatchObject({ role: 'node' });
    await expectAccessibleAndResponsive(page, 'add-host-invitation');
    await press(page, 'Create another invitation');
    await page.getByLabel('Role').selectOption('witness');
    await page.getByLabel('Description').fill('far away');
    expect(await invite()).toMatchObject({ witness: true });
    await resetAndGoTo(page, '/control-plane');
    await expect(page.getByRole('table', { name: 'Join tokens' })).toContainText('far away');
  });

  test('removes the join command when the invitation can no longer be used', async ({ page, replica }) => {
    await resetAndGoTo(page, '/add-host');
    await press(page, 'Create invitation');
    const command = page.getByRole('group', { name: 'Join command', exact: true });
    await expect(command).toBeVisible();
    const { tokens } = await replica.api.joinTokens.list.query({});
    for (const { id, state } of tokens) if (state === 'active') await replica.api.joinTokens.revoke.mutate({ id });
    await expect(page.getByRole('listitem', { name: /Use the invitation on the new host\s*, done/ })).toBeVisible();
    await expect(command).toHaveCount(0);
    await expect(page.getByRole('listitem', { name: /Monitor the join/ })).toContainText('Revoked');
    await resetAndGoTo(page, '/control-plane');
  });

  test('evicts a stalled learner without a typed name', async ({ page, replica }) => {
    const name = await replica.hosts.addHost('stalled');
    await expect(row(page, name)).toContainText('Learner', SLOWLY);
    await expectAccessibleAndResponsive(page, 'control-plane');
    await press(page, `Evict ${name}…`);
    await expect(page.getByRole('alertdialog')).toContainText('Its join token then works again');
    await saveScreenshot(page, 'evict-dialog');
    await press(page, `Evict ${name}`);
    await expect(row(page, name)).toBeHidden(SLOWLY);
  });

  test('drains and uncordons a replica', async ({ page }) => {
    await selectAction(page, 'host-1', 'Drain…');
    await page.getByLabel('Reason').fill('new disk');
    await press(page, 'Drain host-1');
    await expect(row(page, 'host-1')).toContainText('Maintenance');
    await selectAction(page, 'host-1', 'Drain…');
    await press(page, 'Uncordon');
    await expect(row(page, 'host-1')).not.toContainText('Maintenance');
  });

  test('confirms a transfer of leadership in words that stay true', async ({ page }) => {
    const isLeader = ((await row(page, 'host-0').textContent()) ?? '').includes('Leader');
    const name = isLeader ? 'host-1' : 'host-0';
    await selectAction(page, name, 'Make leader…');
    await press(page, `Make ${name} the leader`);
    await expect(page.getByText(`Leadership was transferred to ${name} in`)).toBeVisible(SLOWLY);
  });

  test('makes a voter a witness', async ({ page }) => {
    await selectAction(page, 'host-2', 'Change role…');
    await page.getByLabel('Role', { exact: true }).selectOption('Witness');
    await press(page, 'Change role');
    await expect(row(page, 'host-2')).toContainText('Witness');
  });

  test('opens the diagnostics, the database and the history', async ({ page }) => {
    await resetAndGoTo(page, '/control-plane');
    await press(page, 'Diagnostics');
    await expect(page.getByRole('region', { name: 'Topology' })).toContainText('host-1');
    const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download debug bundle')]);
    expect(download.suggestedFilename()).toMatch(/^quorate-debug-\d{8}T\d{6}Z\.json$/);
    await page.getByRole('button', { name: 'Database', expanded: false }).click();
    await expect(page.getByRole('button', { name: /^Defragment/ })).toBeVisible();
    await press(page, 'Metrics history');
    await expect(page.getByRole('region', { name: 'Metrics history' })).toBeVisible();
  });

  test('requires the name for a restart that would lose the quorum', async ({ page, replica }) => {
    await resetAndGoTo(page, '/control-plane');
    await replica.hosts.cutPower('host-1');
    await expect(row(page, 'host-1')).toContainText('Unreachable', SLOWLY);
    await selectAction(page, 'host-2', 'Restart…');
    await page.getByLabel('Restart anyway').check();
    await expect(page.getByRole('button', { name: 'Restart host-2', exact: true })).toBeDisabled();
  });
});
