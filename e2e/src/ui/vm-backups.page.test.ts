/** Tests VM backup policies, coverage, repositories and in-place restores in Chromium, against a fake replica. */
import type { Page } from '@playwright/test';
import type { RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { createVmsPage, type VmsPage } from '../pages/vms-page';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

const EXTENDED = { tags: ['extended'] };

describe.runIf(hasBrowser)('the VM backups page', () => {
  let planOverrides: Partial<RestoreInPlacePlan> = {};
  let lastInput: unknown;
  const withRecording =
    <Input, Rest extends unknown[], Output>(call: (input: Input, ...rest: Rest) => Output) =>
    (input: Input, ...rest: Rest): Output => {
      lastInput = input;
      return call(input, ...rest);
    };
  const fake = useFakeReplica({
    services: ({ site, vms, vmBackups, vmBackupPolicies: policies }) => ({
      vms: {
        ...vms,
        planRestoreInPlace: async (...args) => ({ ...(await vms.planRestoreInPlace(...args)), ...planOverrides }),
        restoreInPlace: withRecording(vms.restoreInPlace),
      },
      site: { ...site, restore: withRecording(site.restore) },
      vmBackups: { ...vmBackups, copy: withRecording(vmBackups.copy) },
      vmBackupPolicies: { ...policies, create: withRecording(policies.create), update: withRecording(policies.update) },
    }),
  });
  let page: Page;
  let vmsPage: VmsPage;
  beforeAll(async () => {
    ({ page } = await fake.signIn());
    vmsPage = createVmsPage(page);
  });
  const getRow = (text: string) => page.getByRole('row').filter({ hasText: text });
  const selectInFirstRow = async (path: string, action: string): Promise<void> => {
    await resetAndGoTo(page, path);
    await page.getByRole('row').nth(1).getByRole('button').last().click();
    await page.getByRole('menuitem', { name: action }).click();
  };

  it('shows which VMs have no backup or no policy', async () => {
    await resetAndGoTo(page, '/vm-backups');
    await expectPage(page.getByText('3 VMs have no backup')).toBeVisible();
    await page.getByRole('link', { name: 'Show VMs without a backup' }).click();
    await expectPage(page.getByRole('rowheader')).toHaveText(['db1', 'logs', 'old']);
    await page.getByRole('radio', { name: 'No policy' }).click();
    await expectPage(page.getByRole('rowheader')).toHaveText(['logs', 'old']);
  });

  it('previews the VMs of a new policy, and keeps the form open if the destination check fails', async () => {
    await resetAndGoTo(page, '/vm-backups?tab=policies&new=1');
    await page.getByLabel('Name').fill('testing');
    await page.getByLabel('Label selector').fill('env=test');
    await expectPage(page.getByRole('status', { name: 'Matching VMs' })).toHaveText('1 VM matches: logs');
    await page.getByLabel('Monthly').fill('6');
    await page.getByLabel('Destination').selectOption('Pool shared');
    await vmsPage.press('Save policy');
    await expectPage(page.getByRole('dialog')).toContainText('is not mounted');
    await page.getByLabel('Destination').selectOption('Pool local on quorate-1');
    await vmsPage.press('Save policy');
    await expectPage(getRow('testing')).toContainText(/Pool local on quorate-1.*4 weekly, 6 monthly/);
  });

  it('restores in place only after the snapshots and the name are confirmed', async () => {
    planOverrides = { isStopped: true, snapshots: ['before-upgrade'] };
    await selectInFirstRow('/vms?name=web1&tab=backups', 'Restore in place…');
    await expectPage(page.getByRole('list', { name: 'Changes' })).toContainText('its size will change');
    await expectPage(page.getByRole('button', { name: 'Restore in place' })).toHaveAccessibleDescription(/snapshots/);
    await page.getByRole('checkbox', { name: /before-upgrade/ }).check();
    await vmsPage.confirm('web1', 'Restore in place');
    await expect.poll(() => lastInput).toMatchObject({ confirm: 'web1', deleteSnapshots: true, start: true });
  });

  it('does not restore a running VM in place', EXTENDED, async () => {
    planOverrides = { isStopped: false, snapshots: ['before-upgrade'] };
    await selectInFirstRow('/vms?name=web1&tab=backups', 'Restore in place…');
    await expectPage(page.getByRole('button', { name: 'Restore in place' })).toHaveAccessibleDescription(/Stop the VM/);
    await expectAccessibleAndResponsive(page, 'vm-backups-restore-in-place');
  });

  it.each([
    ['backups', 'inconclusive'],
    ['policies', '1 of 2 failed'],
    ['policies&new=1', '4 VMs match'],
    ['site', 'notes.txt'],
    ['coverage', '3 without a backup'],
    ['repositories', 'Pool local on quorate-1'],
  ])('shows the tab %s accessibly', EXTENDED, async (tab, text) => {
    await resetAndGoTo(page, `/vm-backups?tab=${tab}`);
    await expectPage(page.getByText(text).first()).toBeVisible();
    await expectAccessibleAndResponsive(page, `vm-backups-${tab.replace(/\W/g, '-')}`);
  });

  it('pauses, edits, runs and deletes a policy', EXTENDED, async () => {
    await resetAndGoTo(page, '/vm-backups?tab=policies');
    await selectAction(page, 'nightly', 'Pause');
    await expectPage(getRow('nightly')).toContainText('paused');
    await vmsPage.press('Edit nightly…');
    await page.getByLabel('Last', { exact: true }).fill('0');
    await vmsPage.press('Save policy');
    await expectPage(page.getByLabel('Last', { exact: true })).toHaveAttribute('aria-invalid', 'true');
    await page.getByLabel('Last', { exact: true }).fill('5');
    await vmsPage.press('Save policy');
    await expectPage(getRow('nightly')).toContainText(/paused.*Object store.*last 5/);
    expect(lastInput).toMatchObject({ resourceVersion: '1' });
    await selectAction(page, 'nightly', 'Run now');
    await expectPage(getRow('nightly')).toContainText('2 succeeded');
    await selectAction(page, 'nightly', 'Delete…');
    await vmsPage.confirm('nightly', 'Delete policy');
    await expectPage(getRow('nightly')).toHaveCount(0);
  });

  it('names the nodes that a site restore deletes, and sends exactly those nodes', EXTENDED, async () => {
    await resetAndGoTo(page, '/vm-backups?tab=site');
    await expectPage(getRow('web1')).toContainText('missing');
    await vmsPage.press('Restore site…');
    await expectPage(page.getByRole('alertdialog')).toContainText('will be deleted: old-node');
    await page.getByLabel('Fallback pool').selectOption('local');
    await expectAccessibleAndResponsive(page, 'vm-backups-restore-site');
    await vmsPage.confirm('restore-site', 'Restore site');
    await expect.poll(() => lastInput).toMatchObject({ lostNodes: ['old-node'], fallbackPool: 'local', start: true });
  });

  it('copies a backup to a shared pool', EXTENDED, async () => {
    await selectInFirstRow('/vm-backups', 'Copy…');
    await page.getByLabel('Destination').selectOption('Pool shared (shared)');
    await vmsPage.press('Copy backup');
    await expect.poll(() => lastInput).toEqual({ id: expect.any(String), to: 'node', pool: 'shared' });
  });

  it('shows the password of a repository only on request', EXTENDED, async () => {
    await selectInFirstRow('/vm-backups?tab=repositories', 'Export password…');
    const label = page.getByRole('dialog').getByText('Password', { exact: true });
    await expectPage(label).toHaveCount(0);
    await vmsPage.press('Show password');
    await expectPage(label).toBeVisible();
  });
});
