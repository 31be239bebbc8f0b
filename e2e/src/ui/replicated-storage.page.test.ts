/** Tests the "Replicated storage" section of the Storage page, on simulated hosts. */

import { expect, type Page } from '@playwright/test';
import { AppError } from '@quorate/core/errors/app-error';
import type { Check } from '@quorate/core/plans/check';
import type { StorageStatus } from '@quorate/core/storage/schemas';
import { GIB } from '@quorate/core/units';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/simulated-fixtures';

const check = (verdict: Check['verdict'], detail: string): Check => ({ id: 'hosts', verdict, detail, fix: null });

const getSection = (page: Page) => page.getByRole('region', { name: 'Replicated storage', exact: true });
const getDialog = (page: Page) => page.getByRole('dialog').or(page.getByRole('alertdialog'));
const getButton = (page: Page, name: string) => getDialog(page).getByRole('button', { name, exact: true });
const getDiskRow = (page: Page, osd: number) =>
  page.getByRole('row').filter({ has: page.getByLabel(`Actions for OSD ${osd}`) });
const getDisk = (page: Page, name: string, host: number) => page.getByRole('checkbox', { name }).nth(host);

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
  test.use({ replicaOptions: { replicas: 3, runsVms: true, hasHostService: true } });
  test.beforeEach(({ replica }) => replica.clearPatches());
  const withStatus = (fields: Partial<StorageStatus>) => async (real: () => Promise<StorageStatus>) => ({
    ...(await real()),
    ...fields,
  });

  test('erases disks only after the checks have passed and the user has confirmed', async ({ page, replica }) => {
    await resetAndGoTo(page, '/storage?enable=1');
    for (const host of [0, 1]) await getDisk(page, 'disk-1', host).check();
    await expectAccessibleAndResponsive(page, 'replicated-select');
    await getButton(page, 'Run checks').click();
    await expect(getDialog(page)).toContainText('Select a disk on each of at least three hosts.');
    await expect(getButton(page, 'Erase and set up')).toBeDisabled();

    await getButton(page, 'Back').click();
    await getDisk(page, 'disk-1', 2).check();
    await getButton(page, 'Run checks').click();
    await expect(getDialog(page)).toContainText('disk-1 on host-2');
    await typeConfirmation(page, 'erase 3 disks');

    await replica.patch('storage.plan', async (real) => ({
      ...(await real()),
      checks: [check('warn', 'The link has 1 Gbit/s.')],
    }));
    await getButton(page, 'Check again').click();
    await expect(getDialog(page)).toContainText('The link has 1 Gbit/s.');
    await expect(page.getByLabel(/to confirm/)).toHaveValue('');
    await typeConfirmation(page, 'erase 3 disks');
    await expect(getButton(page, 'Erase and set up')).toBeDisabled();
    await page.getByRole('checkbox', { name: 'Continue despite the warnings' }).check();
    await expectAccessibleAndResponsive(page, 'replicated-review');
    await submit(page, 'Erase and set up');
  });

  test('ends with a request for a recovery kit, and a plan for the existing VMs', async ({ page, replica }) => {
    await replica.hosts.skip(120);
    await replica.createVm('db1', { pool: 'local', powerState: 'stopped' });
    await page.reload();
    await expect(getSection(page)).toContainText('Save a recovery kit');
    await expectAccessibleAndResponsive(page, 'replicated-done');
    await page.getByRole('button', { name: 'Protect existing VMs…' }).click();
    await page.getByRole('checkbox', { name: 'Scheduled backups' }).uncheck();
    await expect(getDialog(page)).toContainText(/db1HAMove .* to replicated, then enable HA/);
  });

  test('offers to resume an incomplete setup', async ({ page, replica }) => {
    const { taskId } = await replica.api.storage.status.query();
    await replica.patch('storage.status', withStatus({ state: 'incomplete', taskId: null }));
    await page.goto(`${replica.url}/storage`);
    await getSection(page).getByRole('button', { name: 'Resume setup…' }).click();
    const inputs = await replica.spy('storage.enable', await replica.api.tasks.get.query({ id: taskId ?? '' }));
    await submit(page, 'Resume setup');
    expect(inputs).toMatchObject([{ disks: [] }]);
  });

  test('cancels a change after a second click', { tag: '@extended' }, async ({ page, replica }) => {
    const task = await replica.api.tasks.get.query({ id: (await replica.api.storage.status.query()).taskId ?? '' });
    const running = { ...task, state: 'running', canCancel: true, endedAt: null } as const;
    await replica.patch('tasks.list', async (real) => ({ ...(await real()), items: [running] }));
    const inputs = await replica.spy('tasks.cancel', task);
    await page.goto(`${replica.url}/storage`);
    await getSection(page).getByRole('button', { name: 'Cancel operation' }).click();
    await expect(page.getByRole('button', { name: 'Add disks…' })).toBeDisabled();
    expect(inputs).toEqual([]);
    await getSection(page).getByRole('button', { name: 'Confirm cancellation' }).click();
    await expect.poll(() => inputs).toMatchObject([{ id: task.id }]);
  });

  test('says why a host cannot be removed, and keeps a disk', async ({ page, replica }) => {
    await replica.patch('storage.status', async (real) => {
      const status = await real();
      const hosts = status.hosts.map((host) => ({
        ...host,
        disks: host.disks.map((disk) => (disk.osd === 1 ? { ...disk, state: 'removing' as const } : disk)),
      }));
      return { ...status, hosts };
    });
    await page.goto(`${replica.url}/storage`);
    await expect(await openAction(page, 'host host-2', 'Remove…')).toHaveAccessibleDescription(/require three hosts/);
    await page.keyboard.press('Escape');

    await expect(getDiskRow(page, 1)).toContainText('Being removed');
    await selectAction(page, 'OSD 1', 'Keep…');
    expect(await submit(page, 'Keep disk')).toContain('"osd":1');
  });

  test('removes a host only by its name, and checks the data again', async ({ page, replica }) => {
    await replica.patch('storage.status', async (real) => {
      const status = await real();
      return { ...status, hosts: status.hosts.map(({ removalRisk: _, ...host }) => host) };
    });
    await page.goto(`${replica.url}/storage`);
    await selectAction(page, 'host host-2', 'Remove…');
    await typeConfirmation(page, 'host-1');
    await expect(getButton(page, 'Remove host')).toBeDisabled();
    await typeConfirmation(page, 'host-2');
    await getButton(page, 'Remove host').click();
    await expect(getDialog(page)).toContainText(/host-2 cannot be removed, .*three copies require three hosts/);
  });

  test('acknowledges the notice about a release of Ceph', { tag: '@extended' }, async ({ page, replica }) => {
    await replica.patch('storage.status', async (real) => {
      const status = await real();
      return { ...status, release: status.release && { ...status.release, notice: 'The support has ended.' } };
    });
    await page.goto(`${replica.url}/storage`);
    await page.getByRole('button', { name: 'Acknowledge the release notice…' }).click();
    await submit(page, 'Acknowledge');
    await expect(getSection(page)).toContainText('Acknowledged: The support has ended.');
  });

  test('offers the rotation of the keys, which the replica checks again', async ({ page, replica }) => {
    await replica.patch('storage.status', withStatus({ needsKeyRotation: true }));
    await page.goto(`${replica.url}/storage`);
    await page.getByRole('button', { name: 'Rotate keys…' }).click();
    await getButton(page, 'Rotate keys').click();
    await expect(getDialog(page)).toContainText(/no insecure keys|no secure type of keys/);
  });

  test('shows what is at risk, and never an outdated health', async ({ page, replica }) => {
    await replica.patch(
      'storage.status',
      withStatus({
        taskId: null,
        health: 'degraded',
        problems: [{ severity: 'warning', message: 'Some data has only two copies.', remedy: 'Replace the disk.' }],
        capacity: { usedBytes: 500 * GIB, safeBytes: 400 * GIB, usableBytes: 900 * GIB, isReserveReleased: false },
        recovery: { percent: 84, remainingSeconds: 720 },
      }),
    );
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page)).toContainText(/Degraded.*500.*400.*900.*84%.*about 12 min.*Replace the disk\./);
    await expectAccessibleAndResponsive(page, 'replicated-degraded');
    await replica.patch('storage.status', () => Promise.reject(new AppError('CONFLICT', { message: 'busy' })));
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page)).toContainText('The state of Ceph could not be read.');
  });

  test('adds and removes a disk, and restarts a daemon', { tag: '@extended' }, async ({ page, replica }) => {
    await replica.patch('storage.plan', async (real) => ({
      ...(await real()),
      checks: [check('warn', 'The link is slow.')],
    }));
    // The button of an incident leads here.
    await resetAndGoTo(page, '/storage?replace=1');
    await expect(getDialog(page)).toContainText('Replace disk disk-1');
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: 'Add disks…' }).click();
    await getDisk(page, 'disk-2', 0).check();
    await getButton(page, 'Run checks').click();
    await page.getByRole('checkbox', { name: 'Continue despite the warnings' }).check();
    await typeConfirmation(page, 'erase 1 disk');
    await submit(page, 'Erase and add');
    await replica.hosts.skip(120);
    await expect(getDiskRow(page, 3)).toContainText('Up');
    await selectAction(page, 'host host-1', 'Restart monitor…');
    expect(await submit(page, 'Restart')).toContain('"daemon":"mon.host-1"');
    await replica.hosts.skip(60);
    await selectAction(page, 'OSD 3', 'Remove…');
    await typeConfirmation(page, 'disk-2');
    expect(await submit(page, 'Remove disk')).toContain('"osd":3');
  });

  test('offers to set up lost storage, and changes the reserve', { tag: '@extended' }, async ({ page, replica }) => {
    await resetAndGoTo(page, '/storage');
    await selectAction(page, 'replicated storage', 'Release the reserve…');
    expect(await submit(page, 'Release reserve')).toContain('"isReleased":true');
    await replica.patch('storage.status', withStatus({ state: 'lost', taskId: null, health: null, hosts: [] }));
    await resetAndGoTo(page, '/storage');
    await expect(getSection(page).getByRole('button', { name: 'Set up again…' })).toBeEnabled();
  });

  test('attaches the storage after its pool was deleted', { tag: '@extended' }, async ({ page, replica }) => {
    await replica.api.pools.delete.mutate({ name: 'replicated', confirm: 'replicated' });
    await replica.hosts.skip(30);
    await page.goto(`${replica.url}/storage`);
    await page.getByRole('button', { name: 'Attach…' }).click();
    await submit(page, 'Attach');
    await expect(page.getByRole('table', { name: 'Storage pools' })).toContainText('replicated');
    await expect(getDiskRow(page, 0)).toContainText('Up');
  });

  test('is hidden from a viewer', { tag: '@extended' }, async ({ openPage, replica }) => {
    const { page } = await openPage();
    await createSignInPage(page).signIn(
      `${replica.url}/storage?enable=1`,
      await replica.createUser('vera', { role: 'viewer' }),
    );
    await expect(page.getByRole('table', { name: 'Storage pools' })).toBeVisible();
    await expect(getSection(page)).toHaveCount(0);
  });
});
