/** Tests the "Replicated storage" section of the Storage page, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import type { Task } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import type { Check } from '@quorate/core/plans/check';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { createSignInPage } from '../pages/sign-in-page';
import { type TestStorage, test } from './testing/page-fixtures';

const GIB = 2 ** 30;
const check = (verdict: Check['verdict'], detail: string): Check => ({ id: 'hosts', verdict, detail, fix: null });

const getSection = (page: Page) => page.getByRole('region', { name: 'Replicated storage', exact: true });
const getDialog = (page: Page) => page.getByRole('dialog').or(page.getByRole('alertdialog'));
const getButton = (page: Page, name: string) => getDialog(page).getByRole('button', { name, exact: true });
const getDiskRow = (page: Page, id: string) => page.getByRole('row', { name: new RegExp(`^${id}`) });

/** Clicks a button of the open dialog, waits until the dialog has closed, and returns the body of its request. */
const submit = async (page: Page, button: string): Promise<string | null> => {
  const sent = page.waitForRequest(
    (request) => request.method() === 'POST' && /storage\.(?!plan|status)/.test(request.url()),
  );
  await getButton(page, button).click();
  await expect(getDialog(page)).toBeHidden();
  return (await sent).postData();
};
const typeConfirmation = (page: Page, text: string) => page.getByLabel(/to confirm/).fill(text);

test.describe('replicated storage', () => {
  test.describe.configure({ mode: 'serial' });
  let storage: TestStorage;
  /** The fake reports this object itself, so a test can change it. */
  let task: Task;
  let hasNewKit = false;
  let isStatusFailing = false;
  test.use({
    replicaOptions: {
      services: ({ storage: fake, recoveryKit, vms }) => {
        storage = fake as typeof storage;
        return {
          storage: {
            ...storage,
            status: (signal) =>
              isStatusFailing ? Promise.reject(new AppError('CONFLICT', { message: 'busy' })) : storage.status(signal),
            enable: async (...request) => {
              task = await storage.enable(...request);
              storage.setStatus({ state: 'incomplete' });
              return Object.assign(task, {
                state: 'running',
                detail: 'installing Ceph on quorate-1',
                canCancel: true,
                endedAt: null,
              });
            },
          },
          recoveryKit: {
            state: async () => ({ last: null, problem: hasNewKit ? null : 'older-storage' }),
            create: (...request) => {
              hasNewKit = true;
              return recoveryKit.create(...request);
            },
          },
          vms: {
            ...vms,
            planMigration: async (input, signal) => {
              if (input.name === 'logs') throw new AppError('VM_BUSY', { message: 'a backup is running' });
              const plan = await vms.planMigration(input, signal);
              return input.name === 'db1' ? { ...plan, method: 'restart', reason: 'the CPUs differ' } : plan;
            },
          },
        };
      },
    },
  });

  test('explains the alternatives if the cluster has too few hosts', async ({ page }) => {
    storage.setPlan({ candidates: [], checks: [check('fail', 'Add hosts, or use an NFS server.')] });
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page)).toContainText('Select one empty disk on each of three hosts');
    await expectAccessibleAndResponsive(page, 'replicated-empty');
    await page.getByRole('button', { name: 'Set up replicated storage…' }).click();
    await expect(getDialog(page)).toContainText('Add hosts, or use an NFS server.');
    await expect(getButton(page, 'Run checks')).toBeDisabled();
    storage.setPlan({});
  });

  test('erases disks only after the checks have passed and the user has confirmed', async ({ page }) => {
    await resetAndGoTo(page, '/storage?enable=1');
    for (const name of [/SERIAL-B0/, /SERIAL-B1/]) await page.getByRole('checkbox', { name }).check();
    await page.getByLabel('Storage network (optional)').fill('10.1.0.0/24');
    await expectAccessibleAndResponsive(page, 'replicated-select');
    await getButton(page, 'Run checks').click();
    await expect(getDialog(page)).toContainText('Select a disk on each of at least three hosts.');
    await expect(getButton(page, 'Erase and set up')).toBeDisabled();

    await getButton(page, 'Back').click();
    await page.getByRole('checkbox', { name: /SERIAL-B2/ }).check();
    await getButton(page, 'Run checks').click();
    await expect(getDialog(page)).toContainText('SERIAL-B2 on quorate-2 (1 TiB)');
    await expect(getDialog(page)).toContainText('no longer supports Ceph 18');
    await expect(getButton(page, 'Erase and set up')).toBeDisabled();
    await typeConfirmation(page, 'erase 3 disks');
    await expect(getButton(page, 'Erase and set up')).toBeEnabled();

    storage.setPlan({ checks: [check('pass', 'The clocks agree.'), check('warn', 'The link has 1 Gbit/s.')] });
    await getButton(page, 'Check again').click();
    await expect(getDialog(page)).toContainText('The link has 1 Gbit/s.');
    await expect(page.getByLabel(/to confirm/)).toHaveValue('');
    await typeConfirmation(page, 'erase 3 disks');
    await expect(getButton(page, 'Erase and set up')).toBeDisabled();
    await page.getByRole('checkbox', { name: 'Continue despite the warnings' }).check();
    await expectAccessibleAndResponsive(page, 'replicated-review');
    expect(await submit(page, 'Erase and set up')).toContain(
      `"id":"SERIAL-B2","fingerprint":"${'b'.repeat(32)}"}],"acceptWarnings":true,"pool":"replicated","network":"10.1.0.0/24"`,
    );
    storage.setPlan({});
  });

  test('shows the operation after a reload, and resumes after a cancellation or a failure', async ({ page }) => {
    const section = getSection(page);
    const resume = async () => {
      await section.getByRole('button', { name: 'Resume setup…' }).click();
      expect(await submit(page, 'Resume setup')).toContain('"disks":[]');
    };
    await page.reload();
    await expect(section).toContainText('Installing Ceph on quorate-1');
    await expectAccessibleAndResponsive(page, 'replicated-progress');
    await section.getByRole('button', { name: 'Cancel operation' }).click();
    await section.getByRole('button', { name: 'Confirm cancellation' }).click();
    await resume();
    const failure = { code: 'HOST_COMMAND_FAILED', message: 'apt is locked', hint: null, log: '' };
    Object.assign(task, { state: 'failed', failure, canCancel: false, endedAt: new Date().toISOString() });
    await resetAndGoTo(page, '/storage');
    await expect(section).toContainText('is locked');
    await resume();
  });

  test('ends with a new recovery kit and an offer to protect the existing VMs', async ({ page, replica }) => {
    Object.assign(task, { state: 'succeeded', endedAt: new Date().toISOString() });
    storage.setStatus({ state: 'enabled' });
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page)).toContainText('Save the recovery kit again');
    await expectAccessibleAndResponsive(page, 'replicated-done');
    await page.getByRole('button', { name: 'Create recovery kit' }).click();
    for (const label of ['Kit passphrase', 'Confirm passphrase'])
      await page.getByLabel(label).fill('seven ferries at midnight');
    await page.getByLabel('Current password').fill(replica.administrator.password);
    await getButton(page, 'Create and download').click();
    await getButton(page, 'Done').click();
    await expect(getSection(page)).not.toContainText('Save the recovery kit again');
    await expect(page.getByRole('button', { name: 'Protect existing VMs…' })).toBeEnabled();
  });

  test('shows what is at risk, and never an outdated health', async ({ page }) => {
    storage.setStatus({
      taskId: null,
      health: 'degraded',
      problems: [{ severity: 'warning', message: 'Some data has only two copies.', remedy: 'Replace the disk.' }],
      capacity: { usedBytes: 500 * GIB, safeBytes: 400 * GIB, usableBytes: 900 * GIB, isReserveReleased: false },
      recovery: { percent: 84, remainingSeconds: 720 },
    });
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page)).toContainText(/Degraded.*500.*400.*900.*84%.*about 12 min.*Replace the disk\./);
    await expectAccessibleAndResponsive(page, 'replicated-degraded');
    isStatusFailing = true;
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page)).toContainText('The state of Ceph could not be read.');
    isStatusFailing = false;
  });

  test('adds, replaces, keeps and removes disks, and removes a host', async ({ page }) => {
    const chooseDisk = async (name: RegExp) => {
      await page.getByRole('checkbox', { name }).check();
      await getButton(page, 'Run checks').click();
      await typeConfirmation(page, 'erase 1 disk');
    };
    await resetAndGoTo(page, '/storage');
    await page.getByRole('button', { name: 'Add disks…' }).click();
    await chooseDisk(/SERIAL-C0/);
    await submit(page, 'Erase and add');
    await expect(getDiskRow(page, 'SERIAL-C0')).toContainText('Up');

    // The button of an incident leads here.
    await resetAndGoTo(page, '/storage?replace=1');
    await expect(getDialog(page)).toContainText('Replace disk SERIAL-B1');
    await page.keyboard.press('Escape');
    await selectAction(page, 'OSD 1', 'Replace…');
    await chooseDisk(/SERIAL-C1/);
    await submit(page, 'Erase and replace');
    await expect(getDiskRow(page, 'SERIAL-B1')).toContainText('Being removed');
    await selectAction(page, 'OSD 1', 'Keep…');
    await submit(page, 'Keep disk');
    await expect(getDiskRow(page, 'SERIAL-B1')).toContainText('Up');

    await selectAction(page, 'OSD 0', 'Remove…');
    await typeConfirmation(page, 'SERIAL-B0');
    await submit(page, 'Remove disk');
    await expect(getDiskRow(page, 'SERIAL-B0')).toContainText('Being removed');
    await selectAction(page, 'host quorate-2', 'Remove…');
    await typeConfirmation(page, 'quorate-2');
    await submit(page, 'Remove host');
    await expect(getDiskRow(page, 'SERIAL-B2')).toContainText('Being removed');
  });

  test('shows the latency of a disk, and restarts daemons', async ({ page }) => {
    await resetAndGoTo(page, '/storage');
    await expect(getDiskRow(page, 'SERIAL-B1')).toContainText('2 ms');
    await selectAction(page, 'host quorate-1', 'Restart monitor…');
    expect(await submit(page, 'Restart')).toContain('"daemon":"mon.quorate-1"');
    await selectAction(page, 'OSD 1', 'Restart OSD…');
    await submit(page, 'Restart');
    await expect(getDiskRow(page, 'SERIAL-B1')).toContainText('Down');
  });

  test('attaches, changes the reserve and acknowledges the release', async ({ page }) => {
    const enabled = storage.setStatus({});
    storage.setStatus({ state: 'lost', health: null, capacity: null, hosts: [], release: null });
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page).getByRole('button', { name: 'Set up again…' })).toBeEnabled();
    await expectAccessibleAndResponsive(page, 'replicated-lost');
    storage.setStatus({ ...enabled, state: 'detached' });
    await resetAndGoTo(page, '/storage');
    await page.getByRole('button', { name: 'Attach…' }).click();
    expect(await submit(page, 'Attach')).toContain('"pool":"replicated"');
    await selectAction(page, 'replicated storage', 'Release the reserve…');
    expect(await submit(page, 'Release reserve')).toContain('"isReleased":true');
    await page.getByRole('button', { name: 'Restore the reserve…' }).click();
    expect(await submit(page, 'Restore reserve')).toContain('"isReleased":false');
    await page.getByRole('button', { name: 'Acknowledge the release notice…' }).click();
    expect(await submit(page, 'Acknowledge')).toContain('"version":"18.2.7"');
    await expect(getSection(page)).toContainText('Acknowledged: The Ceph project');
  });

  test('is hidden from a viewer', { tag: '@extended' }, async ({ openPage, replica: { url, viewer } }) => {
    const { page, problems } = await openPage();
    await createSignInPage(page).signIn(url, viewer);
    await page.getByLabel('Current password').fill(viewer.password);
    for (const label of ['New password', 'Confirm password'])
      await page.getByLabel(label).fill('a quite long phrase 7');
    await page.getByRole('button', { name: 'Change password' }).click();
    await expect(page.getByRole('region', { name: 'Failure tolerance' })).toBeVisible();
    const problemCount = problems.length;
    await page.goto(`${url}/storage?enable=1`);
    await expect(page.getByRole('table', { name: 'Storage pools' })).toBeVisible();
    await expect(page.getByText(/replicated storage/i)).toHaveCount(0);
    expect(problems.slice(problemCount)).toEqual([]);
  });
});
