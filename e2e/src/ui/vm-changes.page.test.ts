/** Tests bulk actions, unmet specs and the watch of one VM in Chromium against a fake replica. */

import { expect, type Page } from '@playwright/test';
import type { Vm } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { Condition } from '@quorate/core/resources/metadata';
import { resetAndGoTo } from '../pages/all-pages';
import { DEFAULT_VIEWPORT, NARROW_VIEWPORT } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const SINCE = '2026-01-01T00:00:00.000Z';

test.describe('changing VMs in the dashboard', () => {
  /** The `Converged` condition of `web1`, or null to leave the VM as it is. */
  let converged: Pick<Condition, 'message' | 'reason' | 'status'> | null = null;
  let calls: (readonly [procedure: string, input: object])[] = [];
  const withCondition = (vm: Vm): Vm =>
    vm.metadata.name === 'web1' && converged
      ? { ...vm, status: { ...vm.status, conditions: [{ ...converged, type: 'Converged', since: SINCE }] } }
      : vm;
  const record =
    <Input extends object, Context, Output>(procedure: string, call: (input: Input, context: Context) => Output) =>
    (input: Input, context: Context): Output => {
      calls.push([procedure, input]);
      return call(input, context);
    };
  test.use({
    replicaOptions: {
      services: ({ vms }) => ({
        vms: {
          ...vms,
          get: (name, signal) => vms.get(name, signal).then(withCondition),
          list: (input, signal) =>
            vms.list(input, signal).then((all) => ({ ...all, items: all.items.map(withCondition) })),
          reboot: record('reboot', (input, context) => {
            if (input.name === 'db1') throw new AppError('VM_BUSY', { message: 'VM db1 is being migrated' });
            return vms.reboot(input, context);
          }),
          stop: record('stop', vms.stop),
          delete: record('delete', vms.delete),
        },
      }),
    },
  });
  test.beforeEach(() => {
    converged = null;
    calls = [];
  });
  const row = (page: Page, name: string) =>
    page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) });
  const select = async (page: Page, ...names: string[]) => {
    for (const name of names) await row(page, name).getByRole('checkbox').check();
  };
  const expectText = (page: Page, text: string | RegExp) => expect(page.getByText(text).first()).toBeVisible();

  test('shows why a change failed, in the list and on the page of the VM', async ({ page }) => {
    converged = { status: 'false', reason: 'ShutdownTimeout', message: 'the guest ignored the request' };
    await resetAndGoTo(page, '/vms');
    await expect(row(page, 'web1')).toContainText('Shutdown timed out: the guest ignored the request');
    await row(page, 'web1').getByRole('link', { name: 'web1' }).click();
    const notice = page.getByRole('status').filter({ hasText: 'Shutdown timed out' });
    await expect(notice).toContainText('The guest ignored the request.');
    await expect(notice.getByRole('button', { name: 'Power off…' })).toBeEnabled();
  });

  test('shows a change that another client requested', async ({ page, vmsPage, replica }) => {
    converged = { status: 'unknown', reason: 'ShuttingDown', message: 'waiting for the guest' };
    await resetAndGoTo(page, '/vms?name=web1');
    await expectText(page, 'Shutting down');
    await expect(page.getByRole('button', { name: 'Reboot…' })).toHaveAccessibleDescription(/busy \(shutting down\)/);
    converged = null;
    await replica.call({ method: 'POST', path: '/v1/vms/web1/stop', body: {} });
    await expect(vmsPage.state).toHaveText('stopped');
    await expect(page.getByText('Shutting down')).toHaveCount(0);
    await vmsPage.press('Start');
    await expect(vmsPage.state).toHaveText('running');
  });

  test('scrolls to the current tab in a narrow window', { tag: '@extended' }, async ({ page }) => {
    await page.setViewportSize(NARROW_VIEWPORT);
    await resetAndGoTo(page, '/vms?name=web1&tab=placement');
    await expect(page.getByRole('link', { name: 'Placement', exact: true })).toBeInViewport();
    await page.setViewportSize(DEFAULT_VIEWPORT);
  });

  test('reboots the selected VMs that are running, and lists a VM that was rejected', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms');
    await select(page, 'db1', 'old', 'web1');
    await vmsPage.press('Reboot 2 VMs…');
    await vmsPage.press('Reboot 2 VMs');
    await expect(page.getByRole('alert').filter({ hasText: '1 of 2 VMs rebooting' })).toBeVisible();
    await expect(page.getByRole('list', { name: 'Failed' })).toContainText('VM db1 is being migrated');
    expect(calls).toHaveLength(2);
    expect(calls).toContainEqual(['reboot', { name: 'web1' }]);
    await vmsPage.press('Done');
  });

  test('powers off only selected VMs, and never all results of a filter', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?state=running');
    await expect(page.getByRole('button', { name: 'Shut down 2 VMs…' })).toBeVisible();
    await expect(page.getByRole('button', { name: /^(Power off|Delete) \d/ })).toHaveCount(0);
    await select(page, 'web1');
    await vmsPage.press('Power off 1 VM…');
    await vmsPage.press('Power off 1 VM');
    await vmsPage.press('Done');
    expect(calls).toEqual([['stop', { name: 'web1', force: true }]]);
    await expect(row(page, 'web1')).toHaveCount(0);
  });

  test('deletes the selected VMs after "delete" is typed', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms');
    await select(page, 'logs', 'old');
    await vmsPage.press('Delete 2 VMs…');
    await vmsPage.confirm('delete', 'Delete 2 VMs');
    await vmsPage.press('Done');
    expect(calls).toHaveLength(2);
    for (const name of ['logs', 'old'])
      expect(calls).toContainEqual(['delete', { name, confirm: name, expectedId: expect.any(String) }]);
    await expect(row(page, 'logs').or(row(page, 'old'))).toHaveCount(0);
    await expect(row(page, 'db1')).toBeVisible();
  });
});
