/**
 * Tests a VM's life cycle through the dashboard, against three real replicas with real QEMU: creation, consoles, a
 * daemon crash, live migration, backup and deletion. Each test builds on the previous one. The suite is skipped without
 * Chromium, QEMU or the test image.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { VmSchema } from '@quorate/core/api/vms';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { repoRoot } from '../harness/paths';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { selectAction } from '../pages/action-menu';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSignInPage } from '../pages/sign-in-page';
import { createVmsPage, type VmsPage } from '../pages/vms-page';

const executablePath = chromiumPath();
const LINUX_IMAGE = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
const VM_NAME = 'vm-1';
/** Timeouts are long, because the guest is emulated without KVM on a busy host. */
const slow = { timeout: 400_000 };
const guestWait = { timeout: 180_000 };

describe.runIf(executablePath !== null && hasQemu() && existsSync(LINUX_IMAGE))(
  'the life cycle of a VM in the dashboard',
  () => {
    const getCluster = useCluster('machines-page', {
      count: 3,
      founders: 3,
      block: 164,
      story: true,
      config: { node: { enabled: true, accel: 'tcg' } },
    });
    let browser: Browser;
    let page: Page;
    let problems: readonly string[];
    let vmsPage: VmsPage;
    beforeAll(async () => {
      browser = await launchBrowser(executablePath ?? '');
      ({ page, problems } = await browser.openPage());
      vmsPage = createVmsPage(page);
    }, 60_000);
    afterAll(() => browser?.close(), 30_000);
    beforeEach(() => {
      getCluster();
    });
    const clickLink = (name: string) => page.getByRole('link', { name, exact: true }).first().click();
    const expectConsoleText = (text: string | RegExp) => expectPage(vmsPage.terminal).toContainText(text, guestWait);
    const listQemuProcesses = () => findNodeProcesses(getCluster().dir).filter(({ isVm }) => isVm);
    /**
     * Asserts that the console still reaches the original shell, so the guest has not restarted. Only that shell has
     * the variable `KEPT` in memory.
     */
    const expectSameShell = async (marker: string): Promise<void> => {
      await expectPage(vmsPage.connection).toHaveText('connected', guestWait);
      await vmsPage.type(`echo ${marker}-$KEPT`);
      await expectConsoleText(`${marker}-42`);
    };

    it('creates a VM from an uploaded image, and logs in on the serial console', slow, async () => {
      const replica = await getCluster().bootstrap();
      await createSignInPage(page).signIn(replica.publicUrl, { name: ADMINISTRATOR, password: readPassword(replica) });
      await createDashboardPage(page).tolerance.waitFor();
      await clickLink('Nodes');
      await expectPage(page.getByText('3 of 3 ready')).toBeVisible(guestWait);
      await clickLink('Images');
      await vmsPage.press('Add image');
      await page.getByLabel('File', { exact: true }).setInputFiles(LINUX_IMAGE);
      await vmsPage.press('Add');
      await expectPage(page.getByRole('row', { name: /tiny-linux/ })).toContainText('ready', guestWait);
      await saveScreenshot(page, 'first-machine-images');
      await clickLink('VMs');
      await vmsPage.press('Create your first VM');
      const user = await page.getByLabel('User', { exact: true }).inputValue();
      const password = await page.getByLabel('Password').inputValue();
      // Place the VM on the replica that serves the dashboard, so that a later test can interrupt both at once.
      await page.getByText('Advanced options').click();
      await page.getByRole('dialog').getByLabel('Node', { exact: true }).selectOption(replica.name);
      await page.getByLabel('vCPUs').fill('255');
      await page.getByLabel('Disk (GiB)').fill('60000');
      await expectPage(page.getByText(/No node has more than .* No storage pool has more than/)).toBeVisible();
      await saveScreenshot(page, 'first-machine-too-large');
      await page.getByLabel('vCPUs').fill('1');
      await page.getByLabel('Disk (GiB)').clear();
      await vmsPage.press('Create and start');
      await expectPage(page.getByRole('heading', { level: 1, name: VM_NAME })).toBeVisible(guestWait);
      await saveScreenshot(page, 'first-machine-coming');
      await expectConsoleText(`${VM_NAME} login:`);
      await vmsPage.type(user);
      await expectConsoleText('Password:');
      await vmsPage.type(password);
      await expectConsoleText('$ ');
      await vmsPage.type('KEPT=$((6 * 7))');
      await expectSameShell('first');
      // The guest's first disk must be its root disk, and not the cloud-init seed.
      await vmsPage.type('df /home');
      await expectConsoleText(/\/dev\/vda2 +\d+/);
      await saveScreenshot(page, 'first-machine-console');
      const audit = ListAuditOutputSchema.parse(await replica.query('audit.list', { limit: 50 }));
      expect(audit.entries).toContainEqual(expect.objectContaining({ action: 'vms.console', target: VM_NAME }));
      expect(JSON.stringify(audit) + replica.output()).not.toContain(password);
    });

    it('shows the VNC console, which accepts keyboard input', slow, async () => {
      await vmsPage.openTab('VNC console');
      await expect.poll(vmsPage.countNonBlackPixels, guestWait).toBeGreaterThan(0);
      const before = await vmsPage.countNonBlackPixels();
      await vmsPage.vncConsole.click();
      await page.keyboard.type('somebody-at-the-screen', { delay: 30 });
      // The margin ensures that a blinking cursor alone does not pass the test.
      await expect.poll(vmsPage.countNonBlackPixels, guestWait).toBeGreaterThan(before + 200);
      await saveScreenshot(page, 'first-machine-screen');
      await vmsPage.openTab('Metrics');
      await expectPage(page.getByRole('figure', { name: 'Memory' })).toContainText('MiB', guestWait);
      await saveScreenshot(page, 'first-machine-figures');
      await vmsPage.openTab('Serial console');
      await expectSameShell('again');
      expect(problems).toEqual([]);
    });

    it("keeps the VM running while its node's daemon is down, and reconnects the console", slow, async () => {
      const host = getCluster().replica(0);
      const before = listQemuProcesses();
      await host.kill();
      await expectPage(page.getByText(`Waiting for node ${host.name}`)).toBeVisible(guestWait);
      await saveScreenshot(page, 'first-machine-host-away');
      host.start();
      await expectSameShell('back');
      expect(listQemuProcesses()).toEqual(before);
    });

    it('live-migrates the VM, and reconnects the console to the new node', slow, async () => {
      await vmsPage.press('Migrate…');
      await page.getByRole('dialog').getByLabel('Node', { exact: true }).selectOption('quorate-2');
      await page.getByLabel('Bandwidth limit (MiB/s)').fill('15');
      await vmsPage.press('Migrate');
      await expectPage(page.getByText(/Copying memory: about .* left at/).first()).toBeVisible(guestWait);
      await expectPage(page.getByRole('progressbar', { name: 'Migrating' })).toBeVisible(guestWait);
      await saveScreenshot(page, 'first-machine-moving');
      await expectPage(page.getByText('on quorate-2', { exact: true })).toBeVisible(guestWait);
      await expectPage(page.getByRole('progressbar')).toHaveCount(0, guestWait);
      await expectSameShell('moved');
      expect(listQemuProcesses()).toMatchObject([{ dir: expect.stringContaining('/quorate-2/') }]);
      await saveScreenshot(page, 'first-machine-moved');
      await vmsPage.openTab('Summary');
      await expectPage(page.getByText(/to quorate-2 in .*, guest paused for/)).toBeVisible();
      await saveScreenshot(page, 'first-vm-last-migration');
    });

    it('backs up the running VM, and schedules backups', slow, async () => {
      await vmsPage.openTab('Backups');
      await vmsPage.press('Schedule…');
      await vmsPage.press('Save schedule');
      await expectPage(page.getByRole('link', { name: `backup-${VM_NAME}` })).toBeVisible(guestWait);
      await vmsPage.press('Back up now…');
      await vmsPage.press('Create backup');
      await expectPage(page.getByRole('table', { name: 'Backups' })).toContainText(/(?<!not )verified/, guestWait);
      await saveScreenshot(page, 'first-machine-backups');
      await vmsPage.openTab('Serial console');
    });

    it('shares the serial console with a CLI session through a third replica', slow, async () => {
      const interrupt = new AbortController();
      let output = '';
      const onStdout = (chunk: string): void => {
        output += chunk;
        if (output.includes('typed-42')) interrupt.abort();
      };
      const { stdout } = await getCluster().replica(1).quorate(['vm', 'console', VM_NAME], {
        stdin: 'echo typed-$KEPT\r',
        onStdout,
        interrupt: interrupt.signal,
        timeoutMs: guestWait.timeout,
      });
      expect(stdout).toContain('typed-42');
      await expectConsoleText('typed-42');
    });

    it('powers off the VM and starts it again', slow, async () => {
      await selectAction(page, VM_NAME, 'Power off…');
      await vmsPage.press('Power off');
      await expectPage(vmsPage.state).toHaveText('stopped', guestWait);
      expect(listQemuProcesses()).toEqual([]);
      await vmsPage.press('Start');
      await expectPage(vmsPage.state).toHaveText('running', guestWait);
      await vmsPage.openTab('Summary');
      await expectPage(page.getByText('Converged: true')).toBeVisible(guestWait);
    });

    it('restores the VM in place', slow, async () => {
      const getVm = async () => VmSchema.parse(await getCluster().replica(0).query('vms.get', { name: VM_NAME }));
      const before = await getVm();
      await selectAction(page, VM_NAME, 'Power off…');
      await vmsPage.press('Power off');
      await expectPage(vmsPage.state).toHaveText('stopped', guestWait);
      await vmsPage.openTab('Backups');
      await page.getByRole('table', { name: 'Backups' }).getByRole('button').last().click();
      await page.getByRole('menuitem', { name: 'Restore in place…' }).click();
      await expectPage(page.getByRole('list', { name: 'Changes' })).toContainText('will be replaced');
      await saveScreenshot(page, 'first-vm-restore-in-place');
      await vmsPage.confirm(VM_NAME, 'Restore in place');
      await expectPage(vmsPage.state).toHaveText('running', guestWait);
      const after = await getVm();
      expect(after.id).toBe(before.id);
      expect(after.disks[0]?.volume).not.toBe(before.disks[0]?.volume);
    });

    it('creates and runs a backup policy, and checks its repository', slow, async () => {
      await clickLink('VM backups');
      await clickLink('Policies');
      await vmsPage.press('Create policy…');
      await page.getByLabel('Name').fill('nightly');
      await expectPage(page.getByText(`1 VM matches: ${VM_NAME}`)).toBeVisible();
      await page.getByRole('checkbox', { name: /boot test/ }).uncheck();
      await page.getByLabel('Destination').selectOption('Object store (S3)');
      await vmsPage.press('Save policy');
      await expectPage(page.getByRole('dialog')).toContainText(/no object store is configured/i);
      await page.getByLabel('Destination').selectOption('Automatic');
      await vmsPage.press('Save policy');
      await expectPage(page.getByRole('dialog')).toHaveCount(0, guestWait);
      await selectAction(page, 'nightly', 'Run now');
      await expectPage(page.getByText('1 succeeded')).toBeVisible(guestWait);
      await saveScreenshot(page, 'first-vm-backup-policy');
      await clickLink('Repositories');
      await page
        .getByRole('button', { name: /^Check repository/ })
        .first()
        .click();
      await expectPage(page.getByText('intact')).toBeVisible(guestWait);
      await saveScreenshot(page, 'first-vm-backup-repositories');
      await clickLink('Site recovery');
      await expectPage(page.getByRole('link', { name: 'Configure an object store' })).toBeVisible();
      await clickLink('Coverage');
      await clickLink(VM_NAME);
    });

    it('deletes the VM after its name is typed, and leaves no QEMU process', slow, async () => {
      await vmsPage.openTab('Events');
      await expectPage(page.getByRole('listitem').first()).toBeVisible();
      await saveScreenshot(page, 'first-machine-events');
      await selectAction(page, VM_NAME, 'Delete…');
      await vmsPage.confirm(VM_NAME, 'Delete VM');
      await expectPage(page.getByText('No VMs yet')).toBeVisible(guestWait);
      expect(listQemuProcesses()).toEqual([]);
    });

    it('warns before deleting the node that stores the only copy of a VM backup', slow, async () => {
      const [backup] = ListVmBackupsOutputSchema.parse(
        await getCluster().replica(0).query('vmBackups.list', {}),
      ).backups;
      await clickLink('Nodes');
      await selectAction(page, backup?.place.kind === 'node' ? backup.place.node : '', 'Delete…');
      await expectPage(page.getByRole('alertdialog')).toContainText(
        `The node stores the only copy of 2 VM backupsAffected VMs: ${VM_NAME}.`,
      );
      await saveScreenshot(page, 'first-machine-host-with-backup');
    });
  },
);
