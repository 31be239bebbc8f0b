/**
 * Tests a VM's life cycle through the dashboard, against three real replicas with real QEMU: creation, consoles, a
 * daemon crash, live migration, backup and deletion. Each test builds on the previous one. The suite is skipped without
 * Chromium, QEMU or the test image.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { expect, type Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { vmKind } from '@quorate/core/api/vms';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { repoRoot } from '../harness/paths';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { selectAction } from '../pages/action-menu';
import { clickThrough } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import type { VmsPage } from '../pages/vms-page';
import { test } from './testing/drill-fixtures';

const LINUX_IMAGE = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
const VM_NAME = 'vm-1';
/** Timeouts are long, because the guest is emulated without KVM on a busy host. */
const guestWait = { timeout: 180_000 };

test.use({
  clusterOptions: {
    name: 'vms-page',
    count: 3,
    founders: 3,
    block: 164,
    config: { node: { enabled: true, accel: 'tcg' } },
  },
});

test.describe('the life cycle of a VM in the dashboard', () => {
  test.describe.configure({ mode: 'serial', timeout: 400_000 });
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  test.skip(!hasQemu() || !existsSync(LINUX_IMAGE), 'QEMU or the tiny-linux image is missing.');

  const clickLink = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).first().click();
  const expectConsoleText = (vmsPage: VmsPage, text: string | RegExp) =>
    expect(vmsPage.terminal).toContainText(text, guestWait);
  const listQemuProcesses = (cluster: Cluster) => findNodeProcesses(cluster.dir).filter(({ isVm }) => isVm);
  /**
   * Asserts that the console still reaches the original shell, so the guest has not restarted. Only that shell has
   * the variable `KEPT` in memory.
   */
  const expectSameShell = async (vmsPage: VmsPage, marker: string): Promise<void> => {
    await expect(vmsPage.connection).toHaveText('connected', guestWait);
    await vmsPage.type(`echo ${marker}-$KEPT`);
    await expectConsoleText(vmsPage, `${marker}-42`);
  };

  test('creates a VM from an uploaded image, and logs in on the serial console', async ({ page, vmsPage, cluster }) => {
    const replica = await cluster.bootstrap();
    await createSignInPage(page).signIn(replica.publicUrl, { name: ADMINISTRATOR, password: readPassword(replica) });
    await createDashboardPage(page).tolerance.waitFor();
    await clickThrough(page, 'Hosts');
    await expect(createDashboardPage(page).onlineVmHosts).toHaveCount(3, guestWait);
    await clickThrough(page, 'Storage', 'Images');
    await vmsPage.press('Add image');
    await page.getByLabel('File', { exact: true }).setInputFiles(LINUX_IMAGE);
    await vmsPage.press('Add');
    await expect(page.getByRole('row', { name: /tiny-linux/ })).toContainText('ready', guestWait);
    await saveScreenshot(page, 'first-machine-images');
    await clickLink(page, 'VMs');
    await vmsPage.press('Create your first VM');
    const user = await page.getByLabel('User', { exact: true }).inputValue();
    const password = await page.getByLabel('Password', { exact: true }).inputValue();
    // Place the VM on the replica that serves the dashboard, so that a later test can interrupt both at once.
    await page.getByLabel('Host', { exact: true }).selectOption(replica.name);
    await page.getByLabel('vCPUs', { exact: true }).fill('255');
    await page.getByLabel('Disk (GiB)').fill('60000');
    await expect(page.getByText(/No host has more than .* No storage pool has more than/)).toBeVisible();
    await saveScreenshot(page, 'first-machine-too-large');
    await page.getByLabel('vCPUs', { exact: true }).fill('1');
    await page.getByLabel('Disk (GiB)').clear();
    await vmsPage.press('Create and start');
    await expect(page.getByRole('heading', { level: 1, name: VM_NAME })).toBeVisible(guestWait);
    await saveScreenshot(page, 'first-machine-coming');
    await expectConsoleText(vmsPage, `${VM_NAME} login:`);
    await vmsPage.type(user);
    await expectConsoleText(vmsPage, 'Password:');
    await vmsPage.type(password);
    await expectConsoleText(vmsPage, '$ ');
    await vmsPage.type('KEPT=$((6 * 7))');
    await expectSameShell(vmsPage, 'first');
    // The guest's first disk must be its root disk, and not the cloud-init seed.
    await vmsPage.type('df /home');
    await expectConsoleText(vmsPage, /\/dev\/vda2 +\d+/);
    await saveScreenshot(page, 'first-machine-console');
    const audit = ListAuditOutputSchema.parse(await replica.query('audit.list', { limit: 50 }));
    expect(audit.entries).toContainEqual(expect.objectContaining({ action: 'vms.console', target: VM_NAME }));
    expect(JSON.stringify(audit) + replica.output()).not.toContain(password);
  });

  test('shows the VNC console, which accepts keyboard input', async ({ page, vmsPage, problems }) => {
    await page.getByRole('radio', { name: 'VNC' }).click();
    await expect.poll(vmsPage.countNonBlackPixels, guestWait).toBeGreaterThan(0);
    const before = await vmsPage.countNonBlackPixels();
    await vmsPage.vncConsole.click();
    await page.keyboard.type('somebody-at-the-screen', { delay: 30 });
    // The margin ensures that a blinking cursor alone does not pass the test.
    await expect.poll(vmsPage.countNonBlackPixels, guestWait).toBeGreaterThan(before + 200);
    await saveScreenshot(page, 'first-machine-screen');
    await page.getByRole('radio', { name: 'Serial' }).click();
    await vmsPage.openTab('Summary');
    // The history stores its first values after a full minute.
    const hasHistory = Number.parseInt(process.versions.node, 10) >= 24;
    const metrics = page.getByRole('region', { name: 'Metrics' });
    await expect(metrics).toContainText(hasHistory ? /CPU usage[\d.]+%/ : 'history is off', guestWait);
    await saveScreenshot(page, 'first-machine-figures');
    await vmsPage.openTab('Console');
    await expectSameShell(vmsPage, 'again');
    expect(problems).toEqual([]);
  });

  test("keeps the VM running while its node's daemon is down, and reconnects the console", async ({
    page,
    vmsPage,
    cluster,
  }) => {
    const host = cluster.replica(0);
    const before = listQemuProcesses(cluster);
    await host.kill();
    await expect(page.getByText(`Waiting for ${host.name}`)).toBeVisible(guestWait);
    await saveScreenshot(page, 'first-machine-host-away');
    host.start();
    await expectSameShell(vmsPage, 'back');
    expect(listQemuProcesses(cluster)).toEqual(before);
  });

  test('live-migrates the VM, and reconnects the console to the new node', async ({ page, vmsPage, cluster }) => {
    await vmsPage.press('Migrate…');
    await page.getByRole('dialog').getByLabel('Host', { exact: true }).selectOption('quorate-2');
    await page.getByLabel('Bandwidth limit (MiB/s)').fill('15');
    await vmsPage.press('Migrate');
    await expect(page.getByRole('progressbar', { name: 'Migrating' })).toBeVisible(guestWait);
    await expect(page.getByText(/Copying memory: about .* left at/).first()).toBeVisible(guestWait);
    await saveScreenshot(page, 'first-machine-moving');
    await expect(page.getByText('on quorate-2', { exact: true })).toBeVisible(guestWait);
    await expect(page.getByRole('progressbar')).toHaveCount(0, guestWait);
    await expectSameShell(vmsPage, 'moved');
    expect(listQemuProcesses(cluster)).toMatchObject([{ dir: expect.stringContaining('/quorate-2/') }]);
    await saveScreenshot(page, 'first-machine-moved');
    await vmsPage.openTab('Summary');
    await expect(page.getByRole('region', { name: 'Overview' })).toContainText(/to quorate-2 in .*, guest paused for/);
    await saveScreenshot(page, 'first-vm-last-migration');
  });

  test('backs up the running VM', async ({ page, vmsPage }) => {
    await vmsPage.openTab('Backups');
    await vmsPage.press('Back up now…');
    await vmsPage.press('Create backup');
    await expect(page.getByRole('table', { name: 'VM backups' })).toContainText(/(?<!not )verified/, guestWait);
    await saveScreenshot(page, 'first-machine-backups');
    await vmsPage.openTab('Console');
  });

  test('shares the serial console with a CLI session through a third replica', async ({ vmsPage, cluster }) => {
    const interrupt = new AbortController();
    let output = '';
    const onStdout = (chunk: string): void => {
      output += chunk;
      if (output.includes('typed-42')) interrupt.abort();
    };
    const { stdout } = await cluster.replica(1).quorate(['vm', 'console', VM_NAME], {
      stdin: 'echo typed-$KEPT\r',
      onStdout,
      interrupt: interrupt.signal,
      timeoutMs: guestWait.timeout,
    });
    expect(stdout).toContain('typed-42');
    await expectConsoleText(vmsPage, 'typed-42');
  });

  test('powers off the VM and starts it again', async ({ page, vmsPage, cluster }) => {
    await selectAction(page, VM_NAME, 'Power off…');
    await vmsPage.press('Power off');
    await expect(vmsPage.state).toHaveText('stopped', guestWait);
    expect(listQemuProcesses(cluster)).toEqual([]);
    await vmsPage.press('Start');
    await expect(vmsPage.state).toHaveText('running', guestWait);
    await vmsPage.openTab('Hardware');
    await page.getByText('Technical details').click();
    await expect(page.getByText('Converged: true')).toBeVisible(guestWait);
  });

  test('restores the VM in place', async ({ page, vmsPage, cluster }) => {
    const getVm = async () => vmKind.resourceSchema.parse(await cluster.replica(0).query('vms.get', { name: VM_NAME }));
    const before = await getVm();
    await selectAction(page, VM_NAME, 'Power off…');
    await vmsPage.press('Power off');
    await expect(vmsPage.state).toHaveText('stopped', guestWait);
    await vmsPage.openTab('Backups');
    await page.getByRole('button', { name: /^Restore backup of/ }).click();
    await page.getByRole('radio', { name: 'In place' }).check();
    await expect(page.getByRole('list', { name: 'Changes' })).toContainText('will be replaced');
    await saveScreenshot(page, 'first-vm-restore-in-place');
    await vmsPage.confirm(VM_NAME, 'Restore in place');
    await expect(vmsPage.state).toHaveText('running', guestWait);
    // The next test backs up the VM, which requires the background copy to be complete.
    await expect.poll(async () => (await getVm()).status.restore, guestWait).toBeUndefined();
    const after = await getVm();
    expect(after.metadata.id).toBe(before.metadata.id);
    expect(after.status.disks[0]?.volume).not.toBe(before.status.disks[0]?.volume);
  });

  test('creates and runs a backup policy, and checks its repository', async ({ page, vmsPage }) => {
    await clickThrough(page, 'Backups');
    await clickLink(page, 'Policies');
    await vmsPage.press('Create policy…');
    await page.getByRole('dialog').getByLabel('Name', { exact: true }).fill('nightly');
    await page.getByRole('checkbox', { name: VM_NAME }).check();
    await page.getByRole('checkbox', { name: /boot test/ }).uncheck();
    await page.getByLabel('Destination').selectOption('Object store (S3)');
    await vmsPage.press('Save policy');
    await expect(page.getByRole('dialog')).toContainText(/no object store is configured/i);
    await page.getByLabel('Destination').selectOption('Automatic');
    await vmsPage.press('Save policy');
    await expect(page.getByRole('dialog')).toHaveCount(0, guestWait);
    await selectAction(page, 'nightly', 'Run now');
    await expect(page.getByText('1 succeeded')).toBeVisible(guestWait);
    await saveScreenshot(page, 'first-vm-backup-policy');
    await clickLink(page, 'Destinations');
    await page
      .getByRole('button', { name: /^Check repository/ })
      .first()
      .click();
    await expect(page.getByText('intact')).toBeVisible(guestWait);
    await saveScreenshot(page, 'first-vm-backup-repositories');
    await clickLink(page, 'Recovery');
    await expect(page.getByRole('link', { name: 'Configure an object store' })).toBeVisible();
    await clickLink(page, 'Policies');
    await clickLink(page, VM_NAME);
  });

  test('deletes the VM after its name is typed, and leaves no QEMU process', async ({ page, vmsPage, cluster }) => {
    await vmsPage.openTab('Activity');
    await expect(page.getByRole('list', { name: 'Activity' })).toContainText('Migrate');
    await saveScreenshot(page, 'first-machine-events');
    await selectAction(page, VM_NAME, 'Delete…');
    await vmsPage.confirm(VM_NAME, 'Delete VM');
    await expect(page.getByText('No VMs yet')).toBeVisible(guestWait);
    expect(listQemuProcesses(cluster)).toEqual([]);
  });

  test('refuses to remove the host that stores the only copy of a VM backup', async ({ page, cluster }) => {
    const [backup] = ListVmBackupsOutputSchema.parse(await cluster.replica(0).query('vmBackups.list', {})).backups;
    await clickThrough(page, 'Hosts');
    await selectAction(page, backup?.place.kind === 'node' ? backup.place.node : '', 'Remove…');
    await expect(page.getByRole('alertdialog')).toContainText(
      `stores the only copy of backups of these VMs: ${VM_NAME}.`,
    );
    await expect(page.getByRole('button', { name: 'Remove host' })).toBeDisabled();
    await saveScreenshot(page, 'first-machine-host-with-backup');
  });
});
