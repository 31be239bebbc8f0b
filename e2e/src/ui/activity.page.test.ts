/** Tests the log, the tasks and the command palette's actions for a VM. The tests depend on their order. */
import { readFileSync } from 'node:fs';
import { expect, type Page } from '@playwright/test';
import { TASK_DEFAULTS, type Task } from '@quorate/core/api/tasks';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const JOB = { ...TASK_DEFAULTS, type: 'job', subject: { type: 'vm', name: 'wiki' } } as const;
const BACKUP: Task = { ...JOB, id: 'a', kind: 'vm.backup', title: 'Backing up', state: 'running', percent: 62 };
const FAILURE = { code: 'HTTP_STATUS', message: 'the download returned HTTP 404', hint: null, log: '' };

test.describe('activity', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { runsVms: true } });
  const row = (page: Page, text: string | RegExp) =>
    page.getByRole('list', { name: 'Log', exact: true }).getByRole('listitem').filter({ hasText: text });

  test('shows events and changes in one live log, and holds them while paused', async ({ page, replica }) => {
    await resetAndGoTo(page, '/events');
    await expect(page.getByRole('status', { name: 'Event stream' })).toContainText('Live');
    await replica.createVm('wiki');
    await expect(row(page, /VM: Create the VM.*wiki.*Succeeded/)).toBeVisible();
    await expect(row(page, 'VM wiki was created')).toBeVisible();
    await page.getByRole('button', { name: 'Pause' }).click();
    await replica.createVm('mail');
    await expect(page.getByRole('button', { name: /^Show \d+ new/ })).toBeVisible();
    await expect(row(page, 'mail')).toHaveCount(0);
    await page.getByRole('button', { name: 'Resume' }).click();
    await expect(row(page, 'VM mail was created')).toBeVisible();
    await saveScreenshots(page, 'log');
    await expectAccessible(page);
  });

  test('filters by subject, text and log, and stores the filter in the URL', async ({ page }) => {
    await row(page, 'VM wiki was created').getByRole('button').click();
    await expect(page).toHaveURL(/subject=wiki/);
    await expect(row(page, /mail|Succeeded/)).toHaveCount(0);
    await page.getByRole('main').getByLabel('Search').fill('nothing like it');
    await expect(page.getByText('No matching entries')).toBeVisible();
    await page.getByRole('button', { name: 'Clear' }).click();
    await page.getByRole('radio', { name: 'Changes by users' }).click();
    await page.getByLabel('Target').fill('mail');
    await expect(row(page, /./)).toHaveText([/Create the VM.*mail/]);
    await saveScreenshots(page, 'log-changes');
  });

  test('opens an entry of the audit log, and verifies and exports the log', async ({ page, replica }) => {
    await row(page, 'mail').getByRole('button').click();
    await expect(page.getByRole('dialog').getByRole('group', { name: 'Hash', exact: true })).toContainText(/\w{64}/);
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Clear' }).click();
    await page.getByRole('button', { name: 'Verify audit log' }).click();
    await expect(page.getByText('The audit log is intact')).toBeVisible();
    const download = page.waitForEvent('download');
    await page.getByRole('button', { name: 'Export audit log' }).click();
    const saved = readFileSync(await (await download).path(), 'utf8');
    expect(saved).toBe((await replica.call({ path: '/v1/audit/export' })).text);
  });

  test('opens a tab and the reboot confirmation of a VM from the palette', async ({ page }) => {
    const run = async (text: string, option: string): Promise<void> => {
      await page.getByRole('button', { name: /^Search/ }).click();
      await page.getByRole('combobox', { name: /^Search pages/ }).fill(text);
      await page.getByRole('option', { name: option }).click();
    };
    await run('wiki hard', 'wiki: Hardware');
    await expect(page).toHaveURL(/name=wiki&tab=hardware/);
    await run('wiki reboot', 'wiki: Reboot…');
    const dialog = page.getByRole('dialog', { name: 'Reboot wiki?' });
    await dialog.getByRole('button', { name: 'Cancel' }).click();
    await expect(dialog).toBeHidden();
    await expect(page).not.toHaveURL(/do=/);
  });

  test('lists the results of recent tasks in the menu and on their page', async ({ page, replica }) => {
    await replica.api.vms.stop.mutate({ name: 'mail' });
    await page.getByRole('button', { name: /^Tasks/ }).click();
    await expect(page.getByRole('listitem', { name: 'Stop the VM: mail' })).toContainText('Succeeded');
    await page.getByRole('link', { name: 'View all tasks' }).click();
    await expect(page.getByRole('row', { name: /^Create the VM wiki/ })).toContainText('Succeeded');
    await saveScreenshots(page, 'tasks');
    await expectAccessible(page);
  });

  test('shows progress, cancels after a confirmation, and shows a failure until it is dismissed', async ({
    page,
    replica,
  }) => {
    const failed: Task = { ...JOB, id: 'b', kind: 'vm.create', title: 'Failed', state: 'failed', failure: FAILURE };
    const id = (await replica.api.jobs.enqueue.mutate({ kind: 'mail.send' })).job.id;
    await replica.patch('tasks.list', () => ({
      items: [{ ...BACKUP, id, canCancel: true }, failed],
      isPartial: false,
    }));
    await page.reload();
    await page.getByRole('button', { name: 'Tasks: 1 (running), 1 (failed)' }).click();
    const backup = page.getByRole('listitem', { name: 'Backing up: wiki' });
    await expect(backup.getByRole('progressbar')).toHaveAttribute('aria-valuenow', '62');
    await backup.getByRole('button', { name: 'Cancel job' }).click();
    await backup.getByRole('button', { name: 'Confirm cancellation' }).click();
    await expect.poll(async () => (await replica.api.jobs.show.query({ id })).phase).toBe('cancelled');
    const failure = page.getByRole('listitem', { name: 'Failed: wiki' });
    await expect(failure).toContainText('HTTP 404');
    await failure.getByRole('button', { name: 'Dismiss' }).click();
    await page.reload();
    await expect(page.getByRole('button', { name: 'Tasks: 1 (running)', exact: true })).toBeVisible();
  });

  test('renders only the visible rows of a long log, and halts a search that finds nothing', async ({
    page,
    replica,
    eventsPage,
  }) => {
    const [event] = (await replica.api.events.list.query({ limit: 1 })).events;
    await replica.patch('events.list', (_real, input) => {
      const start = Number(input?.cursor ?? 0);
      const toEvent = (index: number) => ({ ...(event as NonNullable<typeof event>), id: `0${9_999 - start - index}` });
      const events = input?.subject ? [] : Array.from({ length: 200 }, (_, index) => toEvent(index));
      return { events, nextCursor: start < 1_800 ? String(start + 200) : null };
    });
    await page.goto(`${replica.url}/events?only=events`);
    await expect(eventsPage.events.getByRole('listitem').first()).toBeVisible();
    await eventsPage.scrollToEnd();
    const size = await eventsPage.events.getByRole('listitem').first().getAttribute('aria-setsize');
    expect(Number(size)).toBeGreaterThanOrEqual(2_000);
    expect(await eventsPage.events.getByRole('listitem').count()).toBeLessThan(120);
    await page.getByLabel('Subject').fill('needle');
    await page.getByRole('button', { name: 'Continue searching' }).click();
    await expect(page.getByText('No matching entries')).toBeVisible();
  });
});
