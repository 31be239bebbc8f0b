/** On real replicas with real QEMUs, by the page alone: a first machine, its console and screen, the death of its host's daemon, a move, and its end. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { hasQemu, nodeProcessesBelow } from '../harness/machines';
import { repoRoot } from '../harness/paths';
import { useCluster } from '../harness/test-cluster';
import { selectAction } from '../pages/action-menu';
import { createDashboardPage } from '../pages/dashboard-page';
import { createMachinesPage, type MachinesPage } from '../pages/machines-page';
import { createSignInPage } from '../pages/sign-in-page';

const executablePath = chromiumPath();
const LINUX = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
const NAME = 'vm-1';
/** A guest that is emulated, on a machine that has other things to do. */
const slow = { timeout: 400_000 };
const patient = { timeout: 180_000 };

describe.runIf(executablePath !== null && hasQemu() && existsSync(LINUX))('a first machine', () => {
  const present = useCluster('machines-page', {
    count: 3,
    founders: 3,
    block: 164,
    story: true,
    config: { node: { enabled: true, accel: 'tcg' } },
  });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let machines: MachinesPage;
  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
    machines = createMachinesPage(page);
  }, 60_000);
  afterAll(() => browser?.close(), 30_000);
  beforeEach(() => {
    present();
  });
  const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click();
  const shows = (text: string | RegExp) => expectPage(machines.terminal).toContainText(text, patient);
  const qemus = () => nodeProcessesBelow(present().dir).filter(({ isMachine }) => isMachine);
  /** Only the shell that was given the variable, in the memory of this very guest, can answer so. */
  const expectSameShell = async (word: string): Promise<void> => {
    await expectPage(machines.connection).toHaveText('connected', patient);
    await machines.type(`echo ${word}-$KEPT`);
    await shows(`${word}-42`);
  };

  it('is made from an image that was uploaded, and is signed in to on its console', slow, async () => {
    const home = await present().found();
    await createSignInPage(page).signIn(home.publicUrl, { name: ADMINISTRATOR, password: readPassword(home) });
    await createDashboardPage(page).tolerance.waitFor();
    await follow('Nodes');
    await expectPage(page.getByText('3 of 3 ready')).toBeVisible(patient);
    await follow('Images');
    await machines.press('Add image');
    await page.getByLabel('File', { exact: true }).setInputFiles(LINUX);
    await machines.press('Add');
    await expectPage(page.getByRole('row', { name: /tiny-linux/ })).toContainText('ready', patient);
    await takePicture(page, 'first-machine-images');
    await follow('VMs');
    await machines.press('Create your first VM');
    const user = await page.getByLabel('User').inputValue();
    const password = await page.getByLabel('Password').inputValue();
    // On the replica that serves the page: it is to lose both at once.
    await page.getByText('Node, storage, network, SSH keys and HA').click();
    await page.getByRole('dialog').getByLabel('Node', { exact: true }).selectOption(home.name);
    await page.getByLabel('vCPUs').fill('255');
    await page.getByLabel('Disk (GiB)').fill('60000');
    await expectPage(page.getByText(/No node has more than .* No storage pool has more than/)).toBeVisible();
    await takePicture(page, 'first-machine-too-large');
    await page.getByLabel('vCPUs').fill('1');
    await page.getByLabel('Disk (GiB)').clear();
    await machines.press('Create and start');
    await expectPage(page.getByRole('heading', { level: 1, name: NAME })).toBeVisible(patient);
    await takePicture(page, 'first-machine-coming');
    await shows(`${NAME} login:`);
    await machines.type(user);
    await shows('Password:');
    await machines.type(password);
    await shows('$ ');
    await machines.type('KEPT=$((6 * 7))');
    await expectSameShell('first');
    // Its own disk is the first that it sees, not the seed.
    await machines.type('df /home');
    await shows(/\/dev\/vda2 +\d+/);
    await takePicture(page, 'first-machine-console');
    const audit = ListAuditOutputSchema.parse(await home.ask('audit.list', { limit: 50 }));
    expect(audit.entries).toContainEqual(expect.objectContaining({ action: 'vms.console', target: NAME }));
    expect(JSON.stringify(audit) + home.output()).not.toContain(password);
  });

  it('shows its screen, which takes keys', slow, async () => {
    await machines.tab('VNC console');
    await expect.poll(machines.litPixels, patient).toBeGreaterThan(0);
    const before = await machines.litPixels();
    await machines.screen.click();
    await page.keyboard.type('somebody-at-the-screen', { delay: 30 });
    // More than a cursor that blinks.
    await expect.poll(machines.litPixels, patient).toBeGreaterThan(before + 200);
    await takePicture(page, 'first-machine-screen');
    await machines.tab('Metrics');
    await expectPage(page.getByRole('figure', { name: 'Memory' })).toContainText('MiB', patient);
    await takePicture(page, 'first-machine-figures');
    await machines.tab('Serial console');
    await expectSameShell('again');
    expect(problems).toEqual([]);
  });

  it('goes on while the daemon of its host is dead, and its console comes back by itself', slow, async () => {
    const host = present().replica(0);
    const before = qemus();
    await host.kill();
    await expectPage(page.getByText(`Waiting for node ${host.name}`)).toBeVisible(patient);
    await takePicture(page, 'first-machine-host-away');
    host.start();
    await expectSameShell('back');
    expect(qemus()).toEqual(before);
  });

  it('is moved while it runs, and its console follows', slow, async () => {
    await machines.press('Migrate…');
    await page.getByRole('dialog').getByLabel('Node', { exact: true }).selectOption('quorate-2');
    await machines.press('Migrate');
    await expectPage(page.getByRole('progressbar', { name: 'Migrating' })).toBeVisible(patient);
    await takePicture(page, 'first-machine-moving');
    await expectPage(page.getByText('on quorate-2', { exact: true })).toBeVisible(patient);
    await expectPage(page.getByRole('progressbar')).toHaveCount(0, patient);
    await expectSameShell('moved');
    expect(qemus()).toMatchObject([{ dir: expect.stringContaining('/quorate-2/') }]);
    await takePicture(page, 'first-machine-moved');
  });

  it('is backed up while it runs, and on a schedule', slow, async () => {
    await machines.tab('Backups');
    await machines.press('Schedule…');
    await machines.press('Save schedule');
    await expectPage(page.getByRole('link', { name: `backup-${NAME}` })).toBeVisible(patient);
    await machines.press('Back up now…');
    await machines.press('Create backup');
    await expectPage(page.getByRole('table', { name: 'Backups' })).toContainText(/(?<!not )verified/, patient);
    await takePicture(page, 'first-machine-backups');
    await machines.tab('Serial console');
  });

  it('has the same console at a terminal, through a third replica', slow, async () => {
    const interrupt = new AbortController();
    let heard = '';
    const onStdout = (piece: string): void => {
      heard += piece;
      if (heard.includes('typed-42')) interrupt.abort();
    };
    const { stdout } = await present()
      .replica(1)
      .quorate(['vm', 'console', NAME], {
        stdin: 'echo typed-$KEPT\r',
        onStdout,
        interrupt: interrupt.signal,
        timeoutMs: patient.timeout,
      });
    expect(stdout).toContain('typed-42');
    await shows('typed-42');
  });

  it('is deleted by its name, and leaves no process', slow, async () => {
    await machines.tab('Events');
    await expectPage(page.getByRole('listitem').first()).toBeVisible();
    await takePicture(page, 'first-machine-events');
    await selectAction(page, NAME, 'Delete…');
    await machines.confirm(NAME, 'Delete VM');
    await expectPage(page.getByText('No VMs yet')).toBeVisible(patient);
    expect(qemus()).toEqual([]);
  });

  it('leaves a backup, of which whoever would remove its host is warned', slow, async () => {
    const [backup] = ListVmBackupsOutputSchema.parse(await present().replica(0).ask('vmBackups.list', {})).backups;
    await follow('Nodes');
    await selectAction(page, backup?.place.kind === 'node' ? backup.place.node : '', 'Delete…');
    await expectPage(page.getByRole('alertdialog')).toContainText(
      `The node stores the only copy of 1 VM backupAffected VMs: ${NAME}.`,
    );
    await takePicture(page, 'first-machine-host-with-backup');
  });
});
