/** Tests the header's task list against a fake replica. */
import { expect } from '@playwright/test';
import type { Job } from '@quorate/core/api/jobs';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

const RUNNING_JOB = '01jobofphase2runn';
const FAILED_JOB = '01jobofphase5fail';
const COPY = { id: 'a', name: 'db1', kind: 'vm.restore-copy', isFailed: false, percent: 35, detail: null };
const DOWNLOAD_ERROR = { code: 'HTTP_STATUS', message: 'https://images.example/debian.qcow2 returned HTTP 404' };

test.describe('the task list', () => {
  test.use({
    replicaOptions: {
      services: ({ jobs, vms }) => ({
        jobs: {
          ...jobs,
          tasks: async (_, signal) => {
            const copy = async (id: string, fields: Partial<Job>) => ({ ...(await jobs.show(id, signal)), ...fields });
            const progress = { percent: 62, message: 'Uploading disk 1 of 2' };
            const backup = await copy(RUNNING_JOB, { kind: 'vm.backup', payload: { vm: 'web1' }, progress });
            const create = await copy(FAILED_JOB, {
              kind: 'vm.create',
              payload: { name: 'shop' },
              error: DOWNLOAD_ERROR,
            });
            return { active: [backup], failed: [create], isPartial: false };
          },
        },
        vms: { ...vms, summary: async (signal) => ({ ...(await vms.summary(signal)), taskCount: 1, tasks: [COPY] }) },
      }),
    },
  });

  test('shows progress, cancels a job after a confirmation, and links to the subject', async ({ page, problems }) => {
    await resetAndGoTo(page, '/vms');
    const button = page.getByRole('button', { name: /^Tasks: \d+ \(running\), 1 \(failed\)$/ });
    await expect(button).toHaveText(/^Tasks \d+ 1$/);
    await button.click();
    const tasks = page.getByRole('dialog', { name: 'Tasks' });
    const backup = tasks.getByRole('listitem', { name: 'Backing up: web1' });
    await expect(backup.getByRole('progressbar')).toHaveAttribute('aria-valuenow', '62');
    await expect(backup.getByRole('link', { name: 'View job' })).toHaveAttribute('href', new RegExp(RUNNING_JOB));
    await expect(tasks.getByRole('listitem', { name: 'Copying disks from the backup: db1' })).toContainText('35%');
    await expectAccessible(page);
    await saveScreenshot(page, 'running-tasks');
    await backup.getByRole('button', { name: 'Cancel job' }).click();
    const canceled = page.waitForRequest(/jobs\.cancel/);
    await backup.getByRole('button', { name: 'Confirm cancellation' }).click();
    expect((await canceled).postDataJSON()).toEqual({ id: RUNNING_JOB });
    await backup.getByRole('link', { name: 'web1' }).click();
    await expect(page.getByRole('heading', { level: 1, name: 'web1' })).toBeVisible();
    await expect(tasks).toBeHidden();
    expect(problems).toEqual([]);
  });

  test('shows why a VM was not created, until the failure is dismissed', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    await page.getByRole('button', { name: /^Tasks: .* 1 \(failed\)$/ }).click();
    const failure = page.getByRole('listitem', { name: 'Failed to create the VM: shop' });
    await expect(failure).toContainText(DOWNLOAD_ERROR.message);
    await expect(failure.getByRole('link')).toHaveText(['View job']);
    await failure.getByRole('button', { name: 'Dismiss' }).click();
    await expect(failure).toBeHidden();
    await page.reload();
    await page.getByRole('button', { name: /^Tasks: \d+ \(running\)$/ }).click();
    await expect(page.getByRole('listitem', { name: 'Backing up: web1' })).toBeVisible();
    await expect(failure).toBeHidden();
  });
});
