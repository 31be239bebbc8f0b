/**
 * Tests the VM, node, image and storage pages in Chromium against a fake replica. The tests override the replica's
 * responses to simulate busy and failed VMs, and check the requests that the dashboard sends.
 */

import { expect, type Page } from '@playwright/test';
import type { Node } from '@quorate/core/api/nodes';
import type { Vm } from '@quorate/core/api/vms';
import { saveScreenshot } from '../harness/browser';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

/** The IDs of sample jobs on the fake replica. The running job reports 62% progress. */
const RUNNING_JOB = '01jobofphase2runn';
const FAILED_JOB = '01jobofphase5fail';

type VmOverrides = { readonly [Part in 'metadata' | 'spec' | 'status']?: Partial<Vm[Part]> };

const overrideVm = (vm: Vm, { metadata, spec, status }: VmOverrides): Vm => ({
  ...vm,
  metadata: { ...vm.metadata, ...metadata },
  spec: { ...vm.spec, ...spec },
  status: { ...vm.status, ...status },
});

test.describe('the VM and node pages', () => {
  // Playwright starts this long file last, so two workers each take one of its independent groups.
  test.describe.configure({ mode: 'parallel' });
  /** Overrides for the fake replica's responses. `showPage` resets them. */
  const overrides = {
    vm: {} as VmOverrides,
    nodes: (allNodes: Node[]) => allNodes,
    isEmpty: false,
    failsToCreate: false,
  };
  /** The inputs of the recorded service calls, oldest first. */
  const recordedInputs: unknown[] = [];
  const consoleStreams: { destroy: () => void }[] = [];
  const withRecording =
    <Input, Rest extends unknown[], Output>(call: (input: Input, ...rest: Rest) => Output) =>
    (input: Input, ...rest: Rest): Output => {
      recordedInputs.push(input);
      return call(input, ...rest);
    };
  test.use({
    replicaOptions: {
      services: ({ vms, nodes, consoles, jobs, images, pools, schedules, vmBackups }) => ({
        vms: {
          ...vms,
          create: withRecording((input, change) =>
            overrides.failsToCreate
              ? Promise.resolve({ name: input.metadata.name, node: 'n1', jobId: FAILED_JOB })
              : vms.create(input, change),
          ),
          stop: withRecording(vms.stop),
          reboot: withRecording(vms.reboot),
          update: withRecording(vms.update),
          setMetadata: withRecording(vms.setMetadata),
          restore: withRecording(vms.restore),
          get: async (...args) => overrideVm(await vms.get(...args), overrides.vm),
          list: async (...args) => ({
            ...(await vms.list(...args)),
            ...(overrides.isEmpty
              ? { items: [], total: 0, used: { vms: 0, cpus: 0, memoryBytes: 0, diskBytes: 0 } }
              : {}),
          }),
        },
        nodes: {
          ...nodes,
          list: async (...args) => ({ items: overrides.nodes((await nodes.list(...args)).items), unreadable: [] }),
        },
        jobs: { ...jobs, cancel: withRecording(jobs.cancel) },
        schedules: { ...schedules, put: withRecording(schedules.put) },
        vmBackups: { ...vmBackups, create: withRecording(vmBackups.create) },
        images: { ...images, create: withRecording(images.create) },
        pools: { ...pools, create: withRecording(pools.create), update: withRecording(pools.update) },
        consoles: {
          ...consoles,
          open: async (...args) => {
            const consoleStream = await consoles.open(...args);
            consoleStreams.push(consoleStream);
            return consoleStream;
          },
        },
      }),
    },
  });
  const showPage = async (page: Page, url: string, newOverrides: Partial<typeof overrides> = {}): Promise<void> => {
    Object.assign(
      overrides,
      { vm: {}, nodes: (allNodes: Node[]) => allNodes, isEmpty: false, failsToCreate: false },
      newOverrides,
    );
    await resetAndGoTo(page, url);
  };
  const expectText = (page: Page, text: string | RegExp) => expect(page.getByText(text).first()).toBeVisible();

  test.describe('from creation to deletion', () => {
    test.describe.configure({ mode: 'serial' });

    test('explains how to add a node, and reports when QEMU is not installed', { tag: '@extended' }, async ({
      page,
    }) => {
      await showPage(page, '/vms', { isEmpty: true, nodes: () => [] });
      await expectText(page, 'This cluster has no nodes to run VMs on');
      await expect(page.getByRole('button', { name: 'Create your first VM' })).toHaveAccessibleDescription(
        /No node is ready/,
      );
      await expectAccessibleAndResponsive(page, 'vms-no-host');
      await showPage(page, '/vms', {
        isEmpty: true,
        nodes: (allNodes) =>
          allNodes.slice(0, 2).map((node) => ({ ...node, status: { ...node.status, qemuVersion: null, accel: null } })),
      });
      await expectText(page, 'QEMU is not installed on quorate-0 and quorate-1');
      await expectText(page, 'sudo quorated node enable');
    });

    test('creates the first VM in two clicks, and shows its console and password', async ({
      page,
      vmsPage,
      problems,
    }) => {
      await showPage(page, '/vms', { isEmpty: true });
      await vmsPage.press('Create your first VM');
      const password = await page.getByLabel('Password').inputValue();
      await page.getByText('Advanced options').click();
      await expectAccessibleAndResponsive(page, 'vm-new');
      await vmsPage.press('Create and start');
      await expect(vmsPage.terminal).toContainText('vm-1 login:');
      expect(recordedInputs.at(-1)).toMatchObject({
        metadata: { name: 'vm-1' },
        spec: { image: 'debian-13', cloudInit: { user: 'quorate', password } },
      });
      await expectText(page, password);
      // The console has the focus without a click, and the dashboard's shortcut keys go to the guest.
      await page.keyboard.type('ge?');
      await expect(vmsPage.terminal).toContainText('login: ge?');
      await page.keyboard.press('Control+]');
      await expect(page.getByText('to release the keyboard')).toBeFocused();
      // The Content Security Policy must not block the terminal's styles.
      await expect(vmsPage.terminal.getByText('OK')).toHaveCSS('color', 'rgb(78, 154, 6)');
      await expectAccessibleAndResponsive(page, 'vm-console');
      expect(problems).toEqual([]);
    });

    test('reconnects a closed console, and does not duplicate its output', async ({ page, vmsPage }) => {
      await showPage(page, '/vms?name=web1&tab=console');
      await expect(vmsPage.terminal).toContainText('web1 login:');
      await vmsPage.type('before');
      await expect(vmsPage.terminal).toContainText('before');
      consoleStreams.at(-1)?.destroy();
      await expect(vmsPage.terminal).not.toContainText('before');
      await expect(vmsPage.terminal).toContainText('web1 login:');
      await vmsPage.type('after');
      await expect(vmsPage.terminal).toContainText('login: after');
    });

    test('shows the VNC console, and releases the keyboard on Ctrl+]', async ({ page, vmsPage, problems }) => {
      await vmsPage.openTab('VNC console');
      await expect.poll(vmsPage.countNonBlackPixels).toBe(640 * 400);
      await vmsPage.vncConsole.click();
      await page.keyboard.press('Control+]');
      await expect(page.getByText('to release the keyboard')).toBeFocused();
      await expectAccessibleAndResponsive(page, 'vm-screen');
      await vmsPage.openTab('Activity');
      expect(problems).toEqual([]);
    });

    test('shows the progress of a VM job, allows only a power-off during the job, and cancels the job', async ({
      page,
      vmsPage,
    }) => {
      await showPage(page, '/vms?name=web1&tab=snapshots', {
        vm: { status: { task: { jobId: RUNNING_JOB, kind: 'vm.migrate' } } },
      });
      await expect(page.getByRole('progressbar', { name: 'Migrating' })).toHaveAttribute('aria-valuenow', '62');
      await expect(await openAction(page, 'web1', 'Delete…')).toHaveAccessibleDescription(
        /The VM is busy \(migrating\)/,
      );
      await expect(page.getByRole('menuitem', { name: 'Power off…' })).toBeEnabled();
      await page.keyboard.press('Escape');
      await expectAccessibleAndResponsive(page, 'vm-busy');
      await vmsPage.press('Cancel: Migrating');
      await expect.poll(() => recordedInputs.at(-1)).toBe(RUNNING_JOB);
    });

    test('shuts down a VM, and offers a power-off if the guest ignores the request', async ({ page, vmsPage }) => {
      await showPage(page, '/vms?name=db1&tab=activity');
      await vmsPage.press('Shut down…');
      await vmsPage.press('Shut down');
      await expect(vmsPage.state).toHaveText('stopped');
      expect(recordedInputs.at(-1)).toEqual({ name: 'db1', force: false, wait: 120_000 });
      const failure = {
        jobId: RUNNING_JOB,
        kind: 'vm.stop',
        code: 'VM_SHUTDOWN_TIMEOUT',
        message: 'db1 still runs 2m after its power button was pressed',
      };
      await showPage(page, '/vms?name=db1&tab=activity', { vm: { status: { state: 'running', failure } } });
      await vmsPage.press('Power off…');
      await saveScreenshot(page, 'page-machine-stop');
      await vmsPage.press('Power off');
      await expect.poll(() => recordedInputs.at(-1)).toEqual({ name: 'db1', force: true });
    });

    test('explains why a VM is paused, and why a VM on an unreachable node has an unknown state', async ({
      page,
      vmsPage,
    }) => {
      await showPage(page, '/vms?name=logs');
      await expectText(page, /Storage pool local is full. The VM is paused/);
      await vmsPage.press('Resume');
      await expect(vmsPage.state).toHaveText('running');
      await showPage(page, '/vms?name=old&tab=console', { vm: { status: { state: 'unknown' } } });
      await expectText(page, 'Waiting for node quorate-2');
      await expectText(page, 'Port 2222 is taken.');
      await expectAccessibleAndResponsive(page, 'vm-broken');
    });

    test('says why an HA VM of a lost node is not restarted', { tag: '@extended' }, async ({ page }) => {
      const message = 'no node can run VM web1: quorate-0 is not ready; quorate-1 has 384 MiB of unallocated memory';
      const since = new Date().toISOString();
      const vm: VmOverrides = {
        spec: { ha: true },
        status: {
          state: 'stopped',
          isStale: true,
          pid: null,
          detail: "the VM's HA lease has expired",
          conditions: [{ type: 'Scheduled', status: 'false', reason: 'NoSuitableNode', message, since }],
        },
      };
      await showPage(page, '/vms?name=web1', { vm });
      await expectText(page, /last known state of the VM. The VM's HA lease has expired/);
      await expectText(page, /No node can run VM web1/);
      await expectAccessibleAndResponsive(page, 'vm-not-restarted');
    });

    test('creates a VM from a catalog image with its default size, and shows the ssh command', {
      tag: '@extended',
    }, async ({ page, vmsPage }) => {
      await showPage(page, '/vms?new=1');
      await page.getByLabel('Name', { exact: true }).fill('from-catalog');
      await page.getByLabel('Disk (GiB)').fill('30');
      await page.getByRole('radio', { name: 'Ubuntu' }).check();
      await page.getByLabel('Version', { exact: true }).selectOption('ubuntu/24.04');
      await expectText(page, 'This image is downloaded and verified on first use.');
      await expectAccessibleAndResponsive(page, 'vm-new-from-catalog');
      await vmsPage.press('Create and start');
      await expect(page.getByRole('heading', { level: 1, name: 'from-catalog' })).toBeVisible();
      expect(recordedInputs.at(-1)).toMatchObject({
        spec: { image: 'ubuntu/24.04', cpus: 2, diskSize: '30GiB', cloudInit: { user: 'ubuntu' } },
      });
      const ssh = { user: 'ubuntu', host: '192.0.2.5', port: 22_001, command: 'ssh -p 22001 ubuntu@192.0.2.5' };
      await showPage(page, '/vms?name=web1', { vm: { status: { ssh } } });
      await expect(page.getByRole('group', { name: 'SSH command' })).toContainText(ssh.command);
      await saveScreenshot(page, 'vm-ssh-command');
    });

    test('sets the mirror of a catalog, and rejects invalid custom images', { tag: '@extended' }, async ({
      page,
      vmsPage,
    }) => {
      await showPage(page, '/images');
      await page
        .getByRole('table', { name: 'Catalogs' })
        .getByRole('button', { name: /^Edit.*rocky/ })
        .click();
      await page.getByLabel('URL').fill('https://mirror.example/rocky');
      await page.getByLabel('Custom images').fill('[{"version": "11"}]');
      await vmsPage.press('Save');
      await expect(page.getByLabel('Custom images')).toHaveAttribute('aria-invalid', 'true');
      await saveScreenshot(page, 'catalog-edit');
      await page.getByLabel('Custom images').clear();
      await vmsPage.press('Save');
      await expect(page.getByRole('row', { name: /mirror\.example/ })).toContainText('Mirror');
      await saveScreenshot(page, 'catalog-list');
    });

    test('shows invalid values under their fields, also in a collapsed section', async ({ page, vmsPage }) => {
      await showPage(page, '/vms?new=1');
      const section = page.getByText('Placement rules', { exact: true });
      await section.click();
      await page.getByLabel('SSH keys').fill('not a key');
      await page.getByLabel('User', { exact: true }).fill('Not A User');
      await page.getByLabel('Required node labels').fill('zone in');
      await section.click();
      await page.getByLabel('vCPUs').fill('0');
      await vmsPage.press('Create and start');
      await expect(page.getByLabel('vCPUs')).toHaveAccessibleDescription('The value must be at least 1.');
      await expect(page.getByLabel('User', { exact: true })).toHaveAttribute('aria-invalid', 'true');
      await expect(page.getByLabel('Required node labels')).toBeVisible();
      await expect(page.getByLabel('SSH keys')).toHaveAccessibleDescription(/not an SSH public key/);
      await page.getByLabel('vCPUs').fill('2');
      await expect(page.getByLabel('vCPUs')).not.toHaveAttribute('aria-invalid');
    });

    test('shows the error when creating a VM fails and the VM does not exist', async ({ page, vmsPage }) => {
      await showPage(page, '/vms?new=1', { failsToCreate: true });
      await page.getByLabel('Name', { exact: true }).fill('unlucky');
      await vmsPage.press('Create and start');
      await expectText(page, 'VM unlucky does not exist');
      await expectText(page, 'Creating VM unlucky failed');
      await expect(page.getByRole('link', { name: 'Back to the Create VM page' })).toHaveAttribute('href', /new=1/);
    });

    test('warns about missing fencing, and sends only the changed fields of an edit', async ({ page, vmsPage }) => {
      const disk = { slot: 0, pool: 'shared', volume: 'web1.qcow2', sizeBytes: 2 ** 30, image: null };
      const disks: Vm['status']['disks'] = [{ ...disk, bus: 'virtio', isPending: false }];
      await showPage(page, '/vms?name=web1', { vm: { spec: { ha: true }, status: { disks } } });
      await expectText(page, /self-fencing.*File locking does not work between nodes on pool shared/);
      await vmsPage.press('Edit…');
      await page.getByLabel('Port forwarding').fill('22');
      await expect(page.getByRole('button', { name: 'Save' })).toBeDisabled();
      await page.getByLabel('Port forwarding').fill('2222:22');
      await vmsPage.press('Save');
      await expect
        .poll(() => recordedInputs.at(-1))
        .toEqual({
          name: 'web1',
          metadata: { resourceVersion: expect.any(String) },
          spec: {
            nics: [
              {
                network: 'default',
                mac: '52:54:00:00:00:13',
                vlan: null,
                rateLimitMbps: null,
                forwards: [{ protocol: 'tcp', hostPort: 2222, guestPort: 22 }],
              },
            ],
          },
        });
    });

    test('starts VMs in bulk, searches for a VM and deletes it', async ({ page, vmsPage }) => {
      await showPage(page, '/vms');
      await page.getByRole('checkbox', { name: /^Select all/ }).check();
      await vmsPage.press('Start 2 VMs…');
      await vmsPage.press('Start 2 VMs');
      await expectText(page, '2 of 2 VMs starting');
      await vmsPage.press('Done');
      await page.getByRole('searchbox').fill('old');
      await expectText(page, /^1 found/);
      await page.getByRole('link', { name: 'old', exact: true }).click();
      await selectAction(page, 'old', 'Delete…');
      await vmsPage.confirm('old', 'Delete VM');
      await expectText(page, /^\d+ total/);
      await expect(page.getByRole('link', { name: 'old', exact: true })).toHaveCount(0);
    });
  });

  test.describe('administration and lost responses', () => {
    test.describe.configure({ mode: 'serial' });

    test('schedules backups, and restores the backup of a deleted VM', async ({ page, vmsPage }) => {
      await showPage(page, '/vms?name=web1&tab=backups');
      await vmsPage.press('Schedule…');
      await page.getByLabel('Time').fill('04:05');
      await page.getByLabel('Destination').selectOption('Pool local on quorate-1');
      await vmsPage.press('Save schedule');
      await expect
        .poll(() => recordedInputs.at(-1))
        .toMatchObject({
          name: 'backup-web1',
          timing: { cron: '5 4 * * *' },
          job: { kind: 'vm.backup', payload: { vm: 'web1', node: 'quorate-1', pool: 'local' } },
        });
      await showPage(page, '/backups');
      await page.getByRole('button', { name: /^Restore backup of gone/ }).click();
      await expect(page.getByRole('list', { name: 'Matching selectors' })).toContainText('shop (app=web)');
      await vmsPage.press('Restore');
      await expect(page.getByRole('heading', { level: 1, name: 'gone-restored' })).toBeVisible();
      expect(recordedInputs.at(-1)).toEqual({
        id: 'backup000000',
        as: 'gone-restored',
        project: 'default',
        start: false,
      });
    });

    test("backs up a VM to the chosen destination, and warns if that is on the VM's own node", async ({
      page,
      vmsPage,
    }) => {
      await showPage(page, '/vms?name=web1&tab=backups', { vm: { status: { node: 'quorate-0' } } });
      await vmsPage.press('Back up now…');
      await page.getByLabel('Destination').selectOption('Pool local on quorate-0');
      await expectText(page, 'This destination is on the same node as the VM');
      await vmsPage.press('Create backup');
      await expect
        .poll(() => recordedInputs.at(-1))
        .toMatchObject({ vm: 'web1', to: 'node', node: 'quorate-0', pool: 'local' });
    });

    test('opens a VM on its summary, and reboots the VM to apply pending changes', async ({ page, vmsPage }) => {
      await showPage(page, '/vms?name=web1', { vm: { status: { isRestartNeeded: true } } });
      const terms = page.getByRole('main').getByRole('term');
      await expect(terms).toContainText([
        'IP addresses',
        'Host',
        'vCPUs',
        'Memory',
        'Disks',
        'Image',
        'Uptime',
        'Last backup',
        'Security groups',
      ]);
      await expectText(page, 'High availability (HA)');
      await expectText(page, 'This VM has pending changes');
      await vmsPage.press('Reboot…');
      await vmsPage.press('Reboot');
      await expect.poll(() => recordedInputs.at(-1)).toEqual({ name: 'web1', wait: 120_000 });
    });

    test('shows the conditions of a VM, and sends only the labels that the user has changed', async ({
      page,
      vmsPage,
    }) => {
      const since = new Date().toISOString();
      const conditions: Vm['status']['conditions'] = [
        { type: 'Ready', status: 'true', reason: 'Running', message: '', since },
      ];
      await showPage(page, '/vms?name=web1', {
        vm: { metadata: { labels: { app: 'web', canary: '', tier: 'a' } }, status: { conditions } },
      });
      await expect(page.getByText('Ready: true')).toBeHidden();
      await page.getByText('Technical details').click();
      await expectText(page, 'Ready: true');
      await vmsPage.press('Edit labels…');
      const labels = page.getByRole('textbox', { name: 'Labels' });
      await labels.fill('app=web\napp=db');
      await vmsPage.press('Save');
      await expect(labels).toHaveAccessibleDescription(/appears more than once/);
      await labels.fill('app=web\ntier = b\n');
      await vmsPage.press('Save');
      await expect.poll(() => recordedInputs.at(-1)).toEqual({ name: 'web1', labels: { canary: null, tier: 'b' } });
      await expect(labels).toBeHidden();
      await saveScreenshot(page, 'vm-metadata');
    });

    test('shows the placement rules of a VM, and why each node was chosen or rejected', async ({ page }) => {
      const placement = { requiredAntiAffinity: ['app=web'] };
      await showPage(page, '/vms?name=web1&tab=placement', {
        vm: { spec: { placement }, status: { placementProblem: 'db1 matches app=web' } },
      });
      await expectText(page, 'app=web (required)');
      await expectText(page, 'This VM violates a placement rule');
      await expect(page.getByRole('row', { name: /^quorate-0/ })).toContainText('chosen');
      await expect(page.getByRole('row', { name: /^quorate-2/ })).toContainText(/rejected.*unallocated memory/);
      await saveScreenshot(page, 'vm-placement');
    });

    test('cordons and uncordons a node', async ({ page }) => {
      await showPage(page, '/hosts');
      const row = page.getByRole('table', { name: 'Hosts' }).getByRole('row', { name: /quorate-0/ });
      await selectAction(page, 'quorate-0', 'Cordon');
      await expect(row).toContainText('cordoned');
      await selectAction(page, 'quorate-0', 'Uncordon');
      await expect(row).not.toContainText('cordoned');
    });

    test('trusts a node with backups, and revokes the trust', { tag: '@extended' }, async ({ page, vmsPage }) => {
      await showPage(page, '/hosts');
      const row = page.getByRole('row', { name: /^rack-4/ });
      await selectAction(page, 'rack-4', 'Trust with backups…');
      await expect(page.getByRole('alertdialog')).toContainText('can read or delete all backups');
      await vmsPage.press('Trust node');
      await expect(row).toContainText('node only, trusted');
      await selectAction(page, 'rack-4', 'Revoke trust…');
      await expect(page.getByRole('alertdialog')).toContainText('can still delete the backups that are already there');
      await vmsPage.press('Revoke trust');
      await expect(row).toContainText(/node only, \d/);
    });

    test('uploads an image as a replicated file', async ({ page, vmsPage }) => {
      await showPage(page, '/images?new=1');
      await page
        .getByLabel('File', { exact: true })
        .setInputFiles({ name: 'My Router.qcow2', mimeType: 'application/octet-stream', buffer: Buffer.from('QFI') });
      await vmsPage.press('Add');
      await expect(page.getByRole('rowheader', { name: 'my-router' })).toBeVisible();
      expect(recordedInputs.at(-1)).toEqual({
        metadata: { name: 'my-router', project: 'default' },
        spec: { file: 'my-router.image' },
      });
    });

    test('drains a node, shows the join command for a new node, and shows why a pool was rejected', async ({
      page,
      vmsPage,
    }) => {
      await showPage(page, '/hosts');
      await selectAction(page, 'quorate-1', 'Drain…');
      await vmsPage.press('Drain node');
      await expect(page.getByRole('table', { name: 'Hosts' }).getByRole('row', { name: /quorate-1/ })).toContainText(
        'maintenance',
      );
      await vmsPage.press('Add node');
      await expectText(page, 'Root on the node can delete the VM backups in those pools');
      await vmsPage.press('Create join command');
      await expectText(page, 'Waiting for the node to join');
      overrides.nodes = (allNodes) => [
        ...allNodes,
        ...allNodes
          .slice(0, 1)
          .map((node) => ({ ...node, metadata: { ...node.metadata, name: 'rack-5', fullName: 'rack-5' } })),
      ];
      await expectText(page, 'rack-5 joined the cluster');
      await saveScreenshot(page, 'page-host-add');
      await showPage(page, '/storage?new=1');
      await page.getByLabel('Name').fill('fast');
      await page.getByLabel('Directory').fill('/mnt/away/');
      await page.getByRole('checkbox', { name: 'quorate-1' }).uncheck();
      await vmsPage.press('Check and create');
      await expect(page.getByRole('dialog').getByRole('alert')).toContainText('directory /mnt/away does not exist');
      expect(recordedInputs.at(-1)).toEqual({
        metadata: { name: 'fast' },
        spec: { type: 'dir', path: '/mnt/away', shared: false, nodes: ['quorate-0', 'quorate-2'] },
      });
    });

    test('warns before a shared pool gets a node that is not trusted', async ({ page }) => {
      await showPage(page, '/storage?new=1');
      const dialog = page.getByRole('dialog');
      const warning = dialog.getByText('which are not trusted: rack-4');
      await dialog.getByRole('checkbox', { name: 'rack-4' }).check();
      await expect(warning).toBeHidden();
      await dialog.getByRole('checkbox', { name: /shared/i }).check();
      await expect(warning).toBeVisible();
      await dialog.getByRole('checkbox', { name: 'rack-4' }).uncheck();
      await expect(warning).toBeHidden();
    });

    test('creates a Ceph pool, and edits it without sending a key', async ({ page, vmsPage }) => {
      const ceph = { monitors: ['10.0.0.5', '10.0.0.6'], user: 'quorate' };
      const secret = `${'A'.repeat(38)}==`;
      await showPage(page, '/storage?new=1');
      await page.getByLabel('Name').fill('rbd');
      await page.getByLabel('Type').selectOption('Ceph RBD');
      await page.getByLabel('Ceph pool').fill('vms');
      await page.getByLabel('Monitors').fill(ceph.monitors.join(', '));
      await page.getByLabel('Ceph user').fill('client.quorate');
      await page.getByRole('dialog').getByLabel('Key').fill(secret);
      await saveScreenshot(page, 'page-pool-ceph');
      await vmsPage.press('Check and create');
      await page
        .getByRole('row', { name: /Yes, Ceph RBD/ })
        .getByRole('button')
        .last()
        .click();
      expect(recordedInputs.at(-1)).toMatchObject({ spec: { type: 'rbd', path: 'vms', ceph: { ...ceph, secret } } });
      await page.getByRole('menuitem', { name: 'Edit…' }).click();
      await vmsPage.press('Check and save');
      await expect
        .poll(() => recordedInputs.at(-1))
        .toEqual({
          name: 'rbd',
          metadata: { resourceVersion: expect.any(String) },
          spec: { nodes: expect.any(Array), ceph },
        });
    });

    /**
     * Answers every request to create a VM with an "outcome unknown" error, like a replica that cannot confirm the write,
     * until `release` is called. `keys` collects the idempotency keys of the requests.
     */
    const loseResponses = async (page: Page) => {
      const keys = new Set<string | undefined>();
      const problem = {
        type: '',
        title: '',
        status: 503,
        code: 'NO_QUORUM',
        detail: 'too few voters are reachable',
        hint: '',
        requestId: 'r',
        data: { outcome: 'unknown' },
      };
      // Removing the route would race with a request that is being resent.
      let isReleased = false;
      await page.route('**/trpc/vms.create', async (route) => {
        keys.add(route.request().headers()['idempotency-key']);
        if (isReleased) return route.fallback();
        await route.fulfill({ status: 503, json: { error: { message: '', code: -32000, data: { problem } } } });
      });
      return {
        keys,
        release: () => {
          isReleased = true;
        },
      };
    };

    test('says that the result is unknown when a response is lost, and then shows the new VM with its password', async ({
      page,
      vmsPage,
    }) => {
      await showPage(page, '/vms', { isEmpty: true });
      const { keys, release } = await loseResponses(page);
      await vmsPage.press('Create your first VM');
      await page.getByLabel('Name', { exact: true }).fill('unconfirmed-1');
      const password = await page.getByLabel('Password').inputValue();
      await vmsPage.press('Create and start');
      await expectText(page, 'Result unknown, checking…');
      await expect(page.getByText('Failed to create')).toHaveCount(0);
      await expectAccessibleAndResponsive(page, 'result-unknown');
      release();
      await expectText(page, password);
      expect(keys.size).toBe(1);
    });

    test('reports the result in a banner when the user leaves the form while the result is unknown', {
      tag: '@extended',
    }, async ({ page, vmsPage }) => {
      await showPage(page, '/vms', { isEmpty: true });
      const { release } = await loseResponses(page);
      await vmsPage.press('Create your first VM');
      await page.getByLabel('Name', { exact: true }).fill('unconfirmed-2');
      const password = await page.getByLabel('Password').inputValue();
      await vmsPage.press('Create and start');
      await expectText(page, 'Result unknown, checking…');
      await vmsPage.press('Cancel');
      await expectText(page, 'Your earlier change (audit log action vms.create) is not confirmed yet');
      await saveScreenshot(page, 'result-unknown-banner');
      release();
      await expectText(page, 'Your earlier change (audit log action vms.create) was applied.');
      await expectText(page, password);
      await page
        .getByRole('status')
        .filter({ hasText: 'Change applied' })
        .getByRole('button', { name: 'Dismiss' })
        .click();
      await expect(page.getByText('Your earlier change')).toHaveCount(0);
    });
  });
});
