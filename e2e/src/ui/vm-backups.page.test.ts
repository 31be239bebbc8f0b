/** Tests VM backup policies, coverage, repositories and in-place restores in Chromium, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import type { RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

test.describe('the VM backups page', () => {
  test.describe.configure({ mode: 'serial' });
  let planOverrides: Partial<RestoreInPlacePlan> = {};
  let lastInput: unknown;
  const withRecording =
    <Input, Rest extends unknown[], Output>(call: (input: Input, ...rest: Rest) => Output) =>
    (input: Input, ...rest: Rest): Output => {
      lastInput = input;
      return call(input, ...rest);
    };
  test.use({
    replicaOptions: {
      services: ({ site, vms, vmBackups, vmBackupPolicies: policies, vmBackupRepositories: repositories }) => ({
        vms: {
          ...vms,
          planRestoreInPlace: async (...args) => ({ ...(await vms.planRestoreInPlace(...args)), ...planOverrides }),
          restoreInPlace: withRecording(vms.restoreInPlace),
        },
        site: { ...site, restore: withRecording(site.restore) },
        vmBackups: { ...vmBackups, copy: withRecording(vmBackups.copy) },
        vmBackupRepositories: { ...repositories, changePassword: withRecording(repositories.changePassword) },
        vmBackupPolicies: {
          ...policies,
          create: withRecording(policies.create),
          update: withRecording(policies.update),
        },
      }),
    },
  });
  const getRow = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text });
  const selectInFirstRow = async (page: Page, path: string, action: string): Promise<void> => {
    await resetAndGoTo(page, path);
    await page.getByRole('row').nth(1).getByRole('button').last().click();
    await page.getByRole('menuitem', { name: action }).click();
  };

  test('shows which VMs have no backup or no policy', async ({ page }) => {
    await resetAndGoTo(page, '/backups');
    await expect(page.getByText('3 VMs have no backup')).toBeVisible();
    await page.getByRole('link', { name: 'Show VMs without a backup' }).click();
    await expect(page.getByRole('rowheader')).toHaveText(['db1', 'logs', 'old']);
    await page.getByRole('radio', { name: 'No policy' }).click();
    await expect(page.getByRole('rowheader')).toHaveText(['logs', 'old']);
  });

  test('previews the VMs of a new policy, and keeps the form open if the destination check fails', async ({
    page,
    vmsPage,
  }) => {
    await resetAndGoTo(page, '/backups?tab=policies&new=1');
    await page.getByLabel('Name').fill('testing');
    await page.getByLabel('Label selector').fill('env=test');
    await expect(page.getByRole('status', { name: 'Matching VMs' })).toHaveText('1 VM matches: logs');
    await page.getByLabel('Monthly').fill('6');
    await page.getByLabel('Destination').selectOption('Pool shared');
    await vmsPage.press('Save policy');
    await expect(page.getByRole('dialog')).toContainText('is not mounted');
    await page.getByLabel('Destination').selectOption('Pool local on quorate-1');
    await vmsPage.press('Save policy');
    await expect(getRow(page, 'testing')).toContainText(/Pool local on quorate-1.*4 weekly, 6 monthly/);
  });

  test('restores in place only after the snapshots and the name are confirmed', async ({ page, vmsPage }) => {
    planOverrides = { isStopped: true, snapshots: ['before-upgrade'] };
    await selectInFirstRow(page, '/vms?name=web1&tab=backups', 'Restore in place…');
    await expect(page.getByRole('list', { name: 'Changes' })).toContainText('its size will change');
    await expect(page.getByRole('button', { name: 'Restore in place' })).toHaveAccessibleDescription(/snapshots/);
    await page.getByRole('checkbox', { name: /before-upgrade/ }).check();
    await vmsPage.confirm('web1', 'Restore in place');
    await expect.poll(() => lastInput).toMatchObject({ confirm: 'web1', deleteSnapshots: true, start: true });
  });

  test('undeletes a deleted backup', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await selectInFirstRow(page, '/vms?name=web1&tab=backups', 'Delete…');
    await vmsPage.confirm('web1', 'Delete backup');
    await expect(page.getByText('1 can be undeleted')).toBeVisible();
    await page.getByRole('button', { name: 'Show', exact: true }).click();
    await page.getByRole('button', { name: /^Undelete backup of web1/ }).click();
    await expect(page.getByText('1 can be undeleted')).toHaveCount(0);
  });

  test('does not restore a running VM in place', { tag: '@extended' }, async ({ page }) => {
    planOverrides = { isStopped: false, snapshots: ['before-upgrade'] };
    await selectInFirstRow(page, '/vms?name=web1&tab=backups', 'Restore in place…');
    await expect(page.getByRole('button', { name: 'Restore in place' })).toHaveAccessibleDescription(/Stop the VM/);
    await expectAccessibleAndResponsive(page, 'vm-backups-restore-in-place');
  });

  for (const [tab, text] of [
    ['backups', 'inconclusive'],
    ['policies', '1 of 2 failed'],
    ['policies&new=1', '4 VMs match'],
    ['site', 'notes.txt'],
    ['coverage', '3 without a backup'],
    ['repositories', 'Pool local on quorate-1'],
  ] as const) {
    test(`shows the tab ${tab} accessibly`, { tag: '@extended' }, async ({ page }) => {
      await resetAndGoTo(page, `/backups?tab=${tab}`);
      await expect(page.getByText(text).first()).toBeVisible();
      await expectAccessibleAndResponsive(page, `vm-backups-${tab.replace(/\W/g, '-')}`);
    });
  }

  test('pauses, edits, runs and deletes a policy', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/backups?tab=policies');
    await selectAction(page, 'nightly', 'Pause');
    await expect(getRow(page, 'nightly')).toContainText('paused');
    await vmsPage.press('Edit nightly…');
    await page.getByLabel('Last', { exact: true }).fill('0');
    await vmsPage.press('Save policy');
    await expect(page.getByLabel('Last', { exact: true })).toHaveAttribute('aria-invalid', 'true');
    await page.getByLabel('Last', { exact: true }).fill('5');
    await vmsPage.press('Save policy');
    await expect(getRow(page, 'nightly')).toContainText(/paused.*Object store.*last 5/);
    expect(lastInput).toMatchObject({ metadata: { resourceVersion: '2' }, spec: { isPaused: true } });
    await selectAction(page, 'nightly', 'Run now');
    await expect(getRow(page, 'nightly')).toContainText('2 succeeded');
    await selectAction(page, 'nightly', 'Delete…');
    await vmsPage.confirm('nightly', 'Delete policy');
    await expect(getRow(page, 'nightly')).toHaveCount(0);
  });

  test('names the nodes that a site restore deletes, and sends exactly those nodes', { tag: '@extended' }, async ({
    page,
    vmsPage,
  }) => {
    await resetAndGoTo(page, '/recovery');
    await expect(getRow(page, 'web1')).toContainText('missing');
    await vmsPage.press('Restore site…');
    await expect(page.getByRole('alertdialog')).toContainText('will be deleted: old-node');
    await page.getByLabel('Fallback pool').selectOption('local');
    await expectAccessibleAndResponsive(page, 'vm-backups-restore-site');
    await vmsPage.confirm('restore-site', 'Restore site');
    await expect.poll(() => lastInput).toMatchObject({ lostNodes: ['old-node'], fallbackPool: 'local', start: true });
  });

  test('copies a backup to a shared pool', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await selectInFirstRow(page, '/backups', 'Copy…');
    await page.getByLabel('Destination').selectOption('Pool shared (shared)');
    await vmsPage.press('Copy backup');
    await expect.poll(() => lastInput).toEqual({ id: expect.any(String), to: 'node', pool: 'shared' });
  });

  test('shows the password of a repository only on request', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await selectInFirstRow(page, '/backups?tab=destinations', 'Export password…');
    const label = page.getByRole('dialog').getByText('Password', { exact: true });
    await expect(label).toHaveCount(0);
    await vmsPage.press('Show password');
    await expect(label).toBeVisible();
  });

  test('changes the password of a repository after a confirmation', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await selectInFirstRow(page, '/backups?tab=destinations', 'Change password…');
    await expect(page.getByRole('alertdialog')).toContainText('can keep its master key');
    await vmsPage.press('Change password');
    await expect.poll(() => lastInput).toBe('3fa85f645717');
    await expect(page.getByRole('alertdialog')).toBeHidden();
  });
});
