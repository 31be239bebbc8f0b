/** Tests the page of a VM on a simulated cluster: its summary, graphs, notices and actions. */
import { expect, type Page } from '@playwright/test';
import type { HistoryOutput } from '@quorate/core/api/history';
import { VM_METRICS } from '@quorate/core/api/history-metrics';
import type { Vm } from '@quorate/core/api/vms';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { DEFAULT_VIEWPORT, expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const SINCE = '2026-01-01T00:00:00.000Z';

const getDialog = (page: Page) => page.getByRole('dialog').or(page.getByRole('alertdialog'));
const submit = async (page: Page, name: string): Promise<void> => {
  await getDialog(page).getByRole('button', { name, exact: true }).click();
  await expect(getDialog(page)).toBeHidden();
};
const expectText = (page: Page, text: string | RegExp) => expect(page.getByText(text).first()).toBeVisible();
const withStatus =
  (status: Partial<Vm['status']>) =>
  (vm: Vm): Vm => ({ ...vm, status: { ...vm.status, ...status } });

/** The simulator records no history. This one covers the last hour, and has one gap. */
const buildHistory = (): HistoryOutput => {
  const average = Array.from({ length: 60 }, (_, step) => (step > 10 && step < 16 ? null : 20 + (step % 7)));
  const series = VM_METRICS.map(({ id }) => [id, { average, maximum: average.map((value) => value && 2 * value) }]);
  const from = new Date(Date.now() - 3_600_000).toISOString();
  return { offReason: null, from, stepSeconds: 60, count: 60, series: Object.fromEntries(series), hosts: ['host-0'] };
};

test.describe('the page of a VM', () => {
  test.use({ replicaOptions: { sampleData: 'tidy' } });
  test.afterEach(({ replica }) => replica.clearPatches());

  test('has at most 200 words on the summary of an HA VM', async ({ page, replica, problems }) => {
    await replica.patch('history.vm', buildHistory);
    await page.setViewportSize({ width: 1440, height: 900 });
    await resetAndGoTo(page, '/vms?name=web1');
    await expect(page.getByRole('region', { name: 'Protection' })).toContainText(
      /Restarts on host-[12] if host-0 fails.*No backup/,
    );
    await expect(page.getByRole('figure')).toHaveCount(6);
    await saveScreenshots(page, 'vm-summary');
    // An incident about the sample data can appear at any time.
    await page.getByLabel('Status messages').evaluate((line) => line.style.setProperty('display', 'none'));
    const text = await page.locator('body').innerText();
    await page.getByLabel('Status messages').evaluate((line) => line.style.removeProperty('display'));
    expect(text.split(/\s+/).length).toBeLessThanOrEqual(200);
    expect(text).not.toMatch(/\b(node|replica|lease|generation)/i);
    await expectAccessibleAndResponsive(page, 'vm-summary');
    expect(problems).toEqual([]);
  });

  test('leads from a slow period in the graphs to the host and its busiest VMs', async ({ page, vmsPage, replica }) => {
    await replica.patch('history.vm', buildHistory);
    await replica.patch('history.host', buildHistory);
    const vms = [
      { id: 'id', name: 'web1', isDeleted: false, seconds: 60, metrics: { cpuCores: { average: 1, maximum: 2 } } },
    ];
    await replica.patch('history.busiestVms', () => ({ offReason: null, from: SINCE, until: SINCE, vms }));
    await replica.api.vms.update.mutate({ name: 'web1', spec: { startOrder: 5 } });
    await resetAndGoTo(page, '/vms?name=web1');
    await page.getByText(/^Events \(/).click();
    await expect(page.getByRole('list', { name: 'Marked in the charts' })).toContainText('Start order');
    await expect(page.getByRole('button', { name: 'About CPU wait' })).toHaveAccessibleDescription(
      /steal time.*average .*maximum .*1 gap/,
    );
    await vmsPage.press('Show as tables');
    await expect(page.getByRole('table', { name: 'CPU wait' })).toContainText('52%');
    await vmsPage.press('Show as graphs');
    const plot = page.getByRole('figure', { name: 'CPU wait' }).locator('.u-over');
    await plot.hover();
    await expect(page.getByRole('figure', { name: 'Disk latency' })).toContainText(/1 min average, peak/);
    await plot.dragTo(plot, { sourcePosition: { x: 60, y: 40 }, targetPosition: { x: 120, y: 40 } });
    await expect(page).toHaveURL(/from=.*&to=/);
    await page.getByRole('link', { name: 'Load of host-0' }).click();
    const busiest = page.getByRole('table', { name: 'Busiest VMs' });
    await expect(busiest.getByRole('link')).toHaveAttribute('href', /^\/vms\?name=web1&from=.*&to=/);
    await busiest.getByRole('button', { name: 'Disk write' }).click();
    await expect(page).toHaveURL(/by=diskWriteBytesPerSecond/);

    await replica.patch('history.vm', () => ({ ...buildHistory(), offReason: 'No history is kept.', series: {} }));
    await resetAndGoTo(page, '/vms?name=build1');
    await expectText(page, 'No history is kept.');
  });

  test('switches to another VM and keeps the tab, also in a narrow window', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=web1&tab=snapshots');
    await page.getByRole('navigation', { name: 'Switch VM' }).getByRole('link', { name: 'db1' }).click();
    await expect(page.getByRole('table', { name: 'Snapshots' })).toContainText('before-upgrade');
    await page.setViewportSize({ width: 800, height: 900 });
    await page.getByRole('combobox', { name: 'Switch VM' }).selectOption('build1');
    await expect(page).toHaveURL(/name=build1&tab=snapshots$/);
    await page.setViewportSize(DEFAULT_VIEWPORT);
  });

  test('forgets the warning and the quota of a corrected size, and reverts the pending change', async ({
    page,
    vmsPage,
    replica,
  }) => {
    const getUsedCpus = async () => (await replica.api.projects.get.query({ name: 'default' })).status.used.cpus;
    const usedCpus = await getUsedCpus();
    const warning = page.getByText('Check the settings of db1');
    const pending = page.getByRole('status').filter({ hasText: 'Pending until the next reboot' });
    await resetAndGoTo(page, '/vms?name=db1');
    await vmsPage.press('Change the vCPUs');
    await page.getByRole('spinbutton', { name: 'vCPUs' }).fill('192');
    await page.getByLabel('Memory (MiB)').fill('1024');
    await expect(getDialog(page)).toContainText(/has only \d+ CPU/);
    await submit(page, 'Save');
    await expect(pending).toContainText('vCPUs: 2 → 192, Memory: 512 MiB → 1 GiB');
    await expect(warning).toBeVisible();
    await saveScreenshots(page, 'vm-pending');
    await page.getByRole('link', { name: 'web1', exact: true }).click();
    await expect(warning).toBeHidden();
    await page.goBack();

    await vmsPage.press('Change the vCPUs');
    await page.getByRole('spinbutton', { name: 'vCPUs' }).fill('2');
    await submit(page, 'Save');
    await expect(pending).not.toContainText('vCPUs');
    await expect(warning).toBeHidden();
    await expect.poll(getUsedCpus).toBe(usedCpus);

    await vmsPage.press('Revert');
    await expect(pending).toBeHidden();
    expect((await replica.api.vms.get.query({ name: 'db1' })).spec.memory).toBe('512MiB');
    await vmsPage.openTab('Activity');
    await expect(page.getByRole('list', { name: 'Activity' })).toContainText('Memory: 1 GiB → 512 MiB');
  });

  test('reverts a pending change in the CLI, and rejects a revert without one', async ({ replica }) => {
    await replica.finish(replica.api.vms.update.mutate({ name: 'web1', spec: { cpus: 2 } }));
    await expect
      .poll(async () => (await replica.api.vms.get.query({ name: 'web1' })).status.isRestartNeeded)
      .toBe(true);
    expect((await replica.quorate(['vm', 'set', 'web1', '--revert'])).stdout).toContain('Updated VM web1.');
    expect((await replica.api.vms.get.query({ name: 'web1' })).spec.cpus).toBe(1);
    await expect(replica.api.vms.update.mutate({ name: 'web1', revert: true })).rejects.toThrow('no pending change');
  });

  test('names the gaps in the protection of a VM, and opens their fixes', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?name=db1');
    await expect(page.getByRole('region', { name: 'Protection' })).toContainText(
      /Stays down if host-1 fails. Pool local is not shared.*No backup/,
    );
    await vmsPage.press('Protect…');
    await expect(page.getByRole('list', { name: 'Plan' })).toContainText('db1');
    await submit(page, 'Cancel');
    await vmsPage.press('Back up…');
    await expect(page.getByRole('dialog', { name: 'Back up db1' })).toBeVisible();
  });

  test('edits the labels and the placement rules, and shows an invalid value at its field', async ({
    page,
    vmsPage,
    replica,
  }) => {
    const inputs = await replica.spy('vms.setMetadata');
    await resetAndGoTo(page, '/vms?name=db1');
    await vmsPage.press('Edit labels…');
    await page.getByRole('textbox', { name: 'Labels' }).fill('app=db\ntier = b\n');
    await submit(page, 'Save');
    expect(inputs).toEqual([{ name: 'db1', labels: { tier: 'b' } }]);

    await resetAndGoTo(page, '/vms?name=build1&tab=placement');
    await vmsPage.press('Edit rules…');
    const field = page.getByLabel('Required anti-affinity');
    await field.fill('app in (');
    await vmsPage.press('Save');
    await expect(field).toHaveAttribute('aria-invalid', 'true');
    await field.fill('app=db');
    await submit(page, 'Save');
    await expectText(page, 'app=db (required)');
    await expect(page.getByRole('row', { name: /^host-1/ })).toContainText('rejected');
    await expectAccessible(page);
  });

  test('shows the progress of a job, allows only a power-off during the job, and cancels the job', async ({
    page,
    vmsPage,
    replica,
  }) => {
    const { id: jobId } = (await replica.api.jobs.enqueue.mutate({ kind: 'mail.send', queue: 'mail' })).job;
    await replica.patchEach('vms', withStatus({ task: { jobId, kind: 'vm.migrate' } }));
    await resetAndGoTo(page, '/vms?name=web1&tab=snapshots');
    await expect(page.getByRole('progressbar', { name: 'Migrating' })).toBeVisible();
    await expect(await openAction(page, 'web1', 'Delete…')).toHaveAccessibleDescription(/busy \(migrating\)/);
    await expect(page.getByRole('menuitem', { name: 'Power off…' })).toBeEnabled();
    await page.keyboard.press('Escape');
    await vmsPage.press('Cancel: Migrating');
    await expect.poll(async () => (await replica.api.jobs.show.query({ id: jobId })).phase).toBe('cancelled');
  });

  test('shows why a shutdown has failed, in the list and on the page, and offers a power-off', async ({
    page,
    replica,
  }) => {
    const failed = {
      type: 'Converged',
      status: 'false',
      reason: 'ShutdownTimeout',
      message: 'the guest ignored it',
      since: SINCE,
    } as const;
    await replica.patchEach('vms', withStatus({ conditions: [failed] }));
    await resetAndGoTo(page, '/vms?search=db1');
    await expect(page.getByRole('button', { name: 'Shutdown timed out: the guest ignored it' })).toBeVisible();
    await page.getByRole('link', { name: 'db1', exact: true }).click();
    const notice = page.getByRole('status').filter({ hasText: 'Shutdown timed out' });
    await expect(notice.getByRole('button', { name: 'Power off…' })).toBeEnabled();
  });

  test('says why an HA VM of a lost host is not restarted', async ({ page, replica }) => {
    const unplaced = {
      type: 'Scheduled',
      status: 'false',
      reason: 'NoSuitableNode',
      message: 'no host can run VM web1',
      since: SINCE,
    } as const;
    await replica.patchEach('vms', withStatus({ state: 'stopped', isStale: true, conditions: [unplaced] }));
    await resetAndGoTo(page, '/vms?name=web1&tab=console');
    await expectText(page, 'Last known state: stopped.');
    await expectText(page, 'No host can run VM web1');
    await expectText(page, 'Waiting for host-0.');
  });

  test('pauses and resumes a VM, and explains a pause that a full pool has caused', { tag: '@extended' }, async ({
    page,
    vmsPage,
    replica,
  }) => {
    await resetAndGoTo(page, '/vms?name=db1');
    await selectAction(page, 'db1', 'Pause');
    await expect(vmsPage.state).toHaveText('paused');
    await replica.patchEach('vms', (vm) =>
      vm.status.state === 'paused' ? withStatus({ state: 'out-of-space' })(vm) : vm,
    );
    await page.reload();
    await expectText(page, 'The VM is paused because its storage pool is full.');
    await page.getByRole('button', { name: 'Resume', exact: true }).first().click();
    await expect(vmsPage.state).toHaveText('running');
  });

  test('creates a snapshot, shuts down the VM, and starts it', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?name=db1&tab=snapshots');
    await vmsPage.press('Create snapshot');
    await submit(page, 'Create');
    await expect(page.getByRole('row', { name: /^snapshot-1/ })).toBeVisible();
    await vmsPage.press('Shut down…');
    await submit(page, 'Shut down');
    await expect(vmsPage.state).toHaveText('stopped');
    await vmsPage.press('Create snapshot');
    await expect(getDialog(page).getByRole('checkbox')).toHaveCount(0);
    await submit(page, 'Cancel');
    await vmsPage.press('Start');
    await expect(vmsPage.state).toHaveText('running');
  });

  test('renames a VM, moves it to another project, and deletes it', async ({ page, vmsPage, replica }) => {
    const heading = page.getByRole('heading', { level: 1 });
    await replica.createVm('draft', { powerState: 'stopped', pool: 'local' });
    await resetAndGoTo(page, '/vms?name=draft&tab=hardware');
    await selectAction(page, 'draft', 'Rename…');
    await page.getByLabel('New name').fill('db1');
    await vmsPage.press('Rename');
    await expect(page.getByLabel('New name')).toHaveAccessibleDescription(/db1 already exists/);
    await expect(page.getByLabel('New name')).toBeFocused();
    await page.getByLabel('New name').fill('report');
    await submit(page, 'Rename');
    await expect(page).toHaveURL(/name=report&tab=hardware$/);

    await expect(page.getByRole('button', { name: 'Back up…' })).toBeEnabled();
    await selectAction(page, 'report', 'Move to project…');
    await expect(page.getByRole('button', { name: 'Move', exact: true })).toBeDisabled();
    await page.getByLabel('Target project', { exact: true }).selectOption('analytics');
    await expect(page.getByRole('region', { name: 'Preview' })).toContainText('Project analytics: VM count 0 to 1');
    await submit(page, 'Move');
    await expect(heading).toHaveText('report.analytics');

    await selectAction(page, 'report.analytics', 'Delete…');
    await vmsPage.confirm('report.analytics', 'Delete VM');
    await expect(page.getByText(/^3 VMs/)).toBeVisible();
  });

  test('does not promise a restart if the cluster would lose its quorum', async ({ page, replica }) => {
    await resetAndGoTo(page, '/vms?name=web1');
    await replica.hosts.cutPower('host-2');
    await replica.hosts.skip(20);
    const protection = page.getByRole('region', { name: 'Protection' });
    await expect(protection).toContainText('the VM stays down, because the cluster loses its quorum');
    await expect(protection).toContainText('At risk if another host fails');
  });
});

test.describe('an HA VM on storage that cannot reject an old writer', () => {
  test.use({ replicaOptions: { sampleData: 'tidy', hasUnfencedStorage: true } });

  test('announces the confirmation, waits for it, and then fails over', async ({ page, vmsPage, replica }) => {
    await resetAndGoTo(page, '/storage');
    await saveScreenshots(page, 'unfenced-pool');
    await resetAndGoTo(page, '/vms?name=web1');
    await replica.api.vms.migrate.mutate({ name: 'web1', node: 'host-2' });
    const protection = page.getByRole('region', { name: 'Protection' });
    await expect(protection).toContainText(/On, with confirmation.*If host-2 fails, the failover waits/);
    await replica.hosts.cutPower('host-2');
    await replica.hosts.skip(60);
    await expect(protection).toContainText(/On, waiting for the old host.*host-2 may still write/);
    await saveScreenshots(page, 'vm-waits-for-old-host');
    await protection.getByRole('button', { name: 'Confirm off…' }).click();
    await vmsPage.confirm('host-2', 'Confirm that it is off');
    await expect.poll(async () => (await replica.api.vms.get.query({ name: 'web1' })).status.node).not.toBe('host-2');
  });
});
