/** The pages Machines and Hosts: the way of a newcomer, consoles, and what they say when something is under way or broken. */
import type { Page } from '@playwright/test';
import type { Node } from '@quorate/core/api/nodes';
import type { Vm } from '@quorate/core/api/vms';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { openAction, selectAction } from '../pages/action-menu';
import { goAfresh } from '../pages/all-pages';
import { expectLooks } from '../pages/expect-page';
import { createMachinesPage, type MachinesPage } from '../pages/machines-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

/** Of the played replica; the first is at 62 %. */
const RUNNING_JOB = '01jobofphase2runn';
const FAILED_JOB = '01jobofphase5fail';

describe.runIf(hasBrowser)('machines and hosts', () => {
  /** What the replica says instead, and what it was asked. */
  const told = { vm: {} as Partial<Vm>, nodes: (all: Node[]) => all, isEmpty: false, isUnmade: false };
  const asked: unknown[] = [];
  const guests: { destroy: () => void }[] = [];
  const noting =
    <Input, Rest extends unknown[], Output>(call: (input: Input, ...rest: Rest) => Output) =>
    (input: Input, ...rest: Rest): Output => {
      asked.push(input);
      return call(input, ...rest);
    };
  const played = usePlayedReplica({
    services: ({ vms, nodes, consoles, jobs, images, pools, schedules, vmBackups }) => ({
      vms: {
        ...vms,
        create: noting((input, change) =>
          told.isUnmade
            ? Promise.resolve({ name: input.name, node: 'n1', jobId: FAILED_JOB })
            : vms.create(input, change),
        ),
        stop: noting(vms.stop),
        reboot: noting(vms.reboot),
        edit: noting(vms.edit),
        restore: noting(vms.restore),
        get: async (...ask) => ({ ...(await vms.get(...ask)), ...told.vm }),
        list: async (...ask) => ({
          ...(await vms.list(...ask)),
          ...(told.isEmpty ? { vms: [], total: 0, used: { vms: 0, cpus: 0, memoryBytes: 0, diskBytes: 0 } } : {}),
        }),
      },
      nodes: { ...nodes, list: async (...ask) => ({ nodes: told.nodes((await nodes.list(...ask)).nodes) }) },
      jobs: { ...jobs, cancel: noting(jobs.cancel) },
      schedules: { ...schedules, put: noting(schedules.put) },
      vmBackups: { ...vmBackups, take: noting(vmBackups.take) },
      images: { ...images, add: noting(images.add) },
      pools: { ...pools, create: noting(pools.create) },
      consoles: {
        ...consoles,
        open: async (...ask) => {
          const guest = await consoles.open(...ask);
          guests.push(guest);
          return guest;
        },
      },
    }),
  });
  let page: Page;
  let problems: readonly string[];
  let machines: MachinesPage;
  beforeAll(async () => {
    ({ page, problems } = await played.signIn());
    machines = createMachinesPage(page);
  });
  const show = async (address: string, part: Partial<typeof told> = {}): Promise<void> => {
    Object.assign(told, { vm: {}, nodes: (all: Node[]) => all, isEmpty: false, isUnmade: false }, part);
    await goAfresh(page, address);
  };
  const sees = (text: string | RegExp) => expectPage(page.getByText(text).first()).toBeVisible();

  it('says how to get a host, and which package it lacks', async () => {
    await show('/vms', { isEmpty: true, nodes: () => [] });
    await sees('This cluster has no nodes to run VMs on');
    await expectPage(page.getByRole('button', { name: 'Create your first VM' })).toHaveAccessibleDescription(
      /No node is ready/,
    );
    await expectLooks(page, 'machines-no-host');
    await show('/vms', {
      isEmpty: true,
      nodes: (all) => all.slice(0, 2).map((node) => ({ ...node, qemuVersion: null, accel: null })),
    });
    await sees('QEMU is not installed on quorate-0 and quorate-1');
    await sees('sudo quorated node enable');
  });

  it('leads from nothing to a console with two presses, and tells there what to sign in with', async () => {
    await show('/vms', { isEmpty: true });
    await machines.press('Create your first VM');
    const password = await page.getByLabel('Password').inputValue();
    await page.getByText('Node, storage, network, SSH keys and HA').click();
    await expectLooks(page, 'machine-new');
    await machines.press('Create and start');
    await expectPage(machines.terminal).toContainText('vm-1 login:');
    expect(asked.at(-1)).toMatchObject({ name: 'vm-1', image: 'debian-13', cloudInit: { user: 'admin', password } });
    await sees(password);
    // It has the keyboard without a click, and keys of the page are the guest's.
    await page.keyboard.type('ge?');
    await expectPage(machines.terminal).toContainText('login: ge?');
    await page.keyboard.press('Control+]');
    await expectPage(page.getByText('to release the keyboard')).toBeFocused();
    // Its styles have come past the page's policy.
    await expectPage(machines.terminal.getByText('OK')).toHaveCSS('color', 'rgb(78, 154, 6)');
    await expectLooks(page, 'machine-console');
    expect(problems).toEqual([]);
  });

  it('opens a console again that has ended, and shows its log once', async () => {
    await show('/vms?name=web1&tab=console');
    await expectPage(machines.terminal).toContainText('web1 login:');
    await machines.type('before');
    await expectPage(machines.terminal).toContainText('before');
    guests.at(-1)?.destroy();
    await expectPage(machines.terminal).not.toContainText('before');
    await expectPage(machines.terminal).toContainText('web1 login:');
    await machines.type('after');
    await expectPage(machines.terminal).toContainText('login: after');
  });

  it('shows the screen, and gives the keyboard back', async () => {
    await machines.tab('VNC console');
    await expect.poll(machines.litPixels).toBe(640 * 400);
    await machines.screen.click();
    await page.keyboard.press('Control+]');
    await expectPage(page.getByText('to release the keyboard')).toBeFocused();
    await expectLooks(page, 'machine-screen');
    await machines.tab('Events');
    expect(problems).toEqual([]);
  });

  it('shows the job that works on a machine, refuses all else but its plug meanwhile, and cancels it', async () => {
    await show('/vms?name=web1&tab=snapshots', { vm: { task: { jobId: RUNNING_JOB, kind: 'vm.move' } } });
    await expectPage(page.getByRole('progressbar', { name: 'Migrating' })).toHaveAttribute('aria-valuenow', '62');
    await expectPage(await openAction(page, 'web1', 'Delete…')).toHaveAccessibleDescription(
      /The VM is busy \(migrating\)/,
    );
    await expectPage(page.getByRole('menuitem', { name: 'Power off…' })).toBeEnabled();
    await page.keyboard.press('Escape');
    await expectLooks(page, 'machine-busy');
    await machines.press('Cancel: Migrating');
    await expect.poll(() => asked.at(-1)).toBe(RUNNING_JOB);
  });

  it('stops by the button, and offers the plug when the guest has ignored that', async () => {
    await show('/vms?name=db1&tab=events');
    await machines.press('Shut down…');
    await machines.press('Shut down');
    await expectPage(machines.state).toHaveText('stopped');
    expect(asked.at(-1)).toEqual({ name: 'db1', force: false, wait: 120_000 });
    const failure = {
      jobId: RUNNING_JOB,
      kind: 'vm.stop',
      code: 'VM_SHUTDOWN_TIMEOUT',
      message: 'db1 still runs 2m after its power button was pressed',
    };
    await show('/vms?name=db1&tab=events', { vm: { state: 'running', failure } });
    await machines.press('Power off…');
    await takePicture(page, 'page-machine-stop');
    await machines.press('Power off');
    await expect.poll(() => asked.at(-1)).toEqual({ name: 'db1', force: true });
  });

  it('says what a broken state means, and of a silent host that nothing is known', async () => {
    await show('/vms?name=logs');
    await sees(/Storage pool local is full. The VM is paused/);
    await machines.press('Resume');
    await expectPage(machines.state).toHaveText('running');
    await show('/vms?name=old&tab=console', { vm: { state: 'unknown' } });
    await sees('Waiting for node quorate-2');
    await sees('Port 2222 is taken.');
    await expectLooks(page, 'machine-broken');
  });

  it('shows invalid values under their fields, also in a collapsed section', async () => {
    await show('/vms?new=1');
    const section = page.getByText('Node, storage, network, SSH keys and HA');
    await section.click();
    await page.getByLabel('SSH keys').fill('not a key');
    await section.click();
    await page.getByLabel('vCPUs').fill('0');
    await machines.press('Create and start');
    await expectPage(page.getByLabel('vCPUs')).toHaveAccessibleDescription('The value must be at least 1.');
    await expectPage(page.getByLabel('SSH keys')).toBeVisible();
    await expectPage(page.getByLabel('SSH keys')).toHaveAccessibleDescription(/must be a single SSH public key/);
    await page.getByLabel('vCPUs').fill('2');
    await expectPage(page.getByLabel('vCPUs')).not.toHaveAttribute('aria-invalid');
  });

  it('tells why a machine was not made, of which nothing is left', async () => {
    await show('/vms?new=1', { isUnmade: true });
    await page.getByLabel('Name', { exact: true }).fill('unlucky');
    await machines.press('Create and start');
    await sees('VM unlucky does not exist');
    await sees('Creating VM unlucky failed');
  });

  it('sends of an edit only what was changed, and is honest about fencing', async () => {
    const disks = [{ pool: 'shared', volume: 'web1.qcow2', sizeBytes: 2 ** 30, image: null }];
    await show('/vms?name=web1', { vm: { ha: true, disks } });
    await sees(/File locking does not work between nodes on pool shared.*no power or storage fencing/);
    await machines.press('Edit…');
    await page.getByLabel('Port forwarding').fill('22');
    await expectPage(page.getByRole('button', { name: 'Save' })).toBeDisabled();
    await page.getByLabel('Port forwarding').fill('2222:22');
    await machines.press('Save');
    await expect
      .poll(() => asked.at(-1))
      .toEqual({
        name: 'web1',
        nics: [{ network: 'default', forwards: [{ protocol: 'tcp', hostPort: 2222, guestPort: 22 }] }],
      });
  });

  it('finds machines, starts many, and deletes one by its name', async () => {
    await show('/vms');
    await page.getByRole('checkbox', { name: /^Select all/ }).check();
    await machines.press('Start 2 VMs…');
    await machines.press('Start 2 VMs');
    await sees('2 of 2 VMs starting');
    await machines.press('Done');
    await page.getByRole('searchbox').fill('old');
    await sees(/^1 found/);
    await page.getByRole('link', { name: 'old', exact: true }).click();
    await selectAction(page, 'old', 'Delete…');
    await machines.confirm('old', 'Delete VM');
    await sees(/^4 total/);
  });

  it('schedules backups, and restores one of a machine that is gone', async () => {
    await show('/vms?name=web1&tab=backups');
    await machines.press('Schedule…');
    await page.getByLabel('Time').fill('04:05');
    await page.getByLabel('Destination').selectOption('Pool local on quorate-1');
    await machines.press('Save schedule');
    await expect
      .poll(() => asked.at(-1))
      .toMatchObject({
        name: 'backup-web1',
        timing: { cron: '5 4 * * *' },
        job: { kind: 'vm.backup', payload: { vm: 'web1', node: 'quorate-1', pool: 'local' } },
      });
    await show('/vm-backups');
    await page.getByRole('button', { name: /^Restore backup of gone/ }).click();
    await machines.press('Restore');
    await expectPage(page.getByRole('heading', { level: 1, name: 'gone-restored' })).toBeVisible();
    expect(asked.at(-1)).toEqual({ id: 'backup000000', as: 'gone-restored', start: false });
  });

  it("backs up a VM to the chosen destination, and warns if that is on the VM's own node", async () => {
    await show('/vms?name=web1&tab=backups', { vm: { node: 'quorate-0' } });
    await machines.press('Back up now…');
    await page.getByLabel('Destination').selectOption('Pool local on quorate-0');
    await sees('This destination is on the same node as the VM');
    await machines.press('Create backup');
    await expect.poll(() => asked.at(-1)).toMatchObject({ vm: 'web1', to: 'node', node: 'quorate-0', pool: 'local' });
  });

  it('opens a VM on its summary, and reboots the VM to apply pending changes', async () => {
    await show('/vms?name=web1', { vm: { isRestartNeeded: true } });
    const terms = page.getByRole('main').getByRole('term');
    await expectPage(terms).toContainText([
      'State',
      'Node',
      'IP addresses',
      'Uptime',
      'Pending changes',
      'Last backup',
      'vCPUs',
      'Memory',
      'Disks',
      'Image',
    ]);
    await sees('High availability (HA)');
    await sees('Reboot required');
    await machines.press('Reboot…');
    await machines.press('Reboot');
    await expect.poll(() => asked.at(-1)).toEqual({ name: 'web1', wait: 120_000 });
  });

  it('cordons and uncordons a node', async () => {
    await show('/nodes');
    const row = page.getByRole('row', { name: /quorate-0/ });
    await selectAction(page, 'quorate-0', 'Cordon');
    await expectPage(row).toContainText('cordoned');
    await selectAction(page, 'quorate-0', 'Uncordon');
    await expectPage(row).not.toContainText('cordoned');
  });

  it('lists an unauthenticated backup separately, and asks for confirmation to restore it', async () => {
    await show('/vm-backups');
    const table = page.getByRole('table', { name: 'Unauthenticated backups' });
    await table.getByRole('button', { name: /^Restore backup of unsigned/ }).click();
    await page.getByRole('checkbox', { name: /no valid signature/ }).check();
    await machines.press('Restore');
    await expect.poll(() => asked.at(-1)).toMatchObject({ as: 'unsigned-restored', allowUnauthenticated: true });
  });

  it('uploads an image as a file of its own', async () => {
    await show('/images?new=1');
    await page
      .getByLabel('File', { exact: true })
      .setInputFiles({ name: 'My Router.qcow2', mimeType: 'application/octet-stream', buffer: Buffer.from('QFI') });
    await machines.press('Add');
    await expectPage(page.getByRole('rowheader', { name: 'my-router' })).toBeVisible();
    expect(asked.at(-1)).toEqual({ name: 'my-router', file: 'my-router.image' });
  });

  it('gives the command for a new host, drains one, and says why a pool was refused', async () => {
    await show('/nodes');
    await selectAction(page, 'quorate-1', 'Drain…');
    await machines.press('Drain node');
    await expectPage(page.getByRole('row', { name: /quorate-1/ })).toContainText('maintenance');
    await machines.press('Add node');
    await machines.press('Create join command');
    await sees('Waiting for the node to join');
    told.nodes = (all) => [...all, ...all.slice(0, 1).map((node) => ({ ...node, name: 'rack-5' }))];
    await sees('rack-5 joined the cluster');
    await takePicture(page, 'page-host-add');
    await show('/storage?new=1');
    await page.getByLabel('Name').fill('fast');
    await page.getByLabel('Directory').fill('/mnt/away/');
    await page.getByRole('checkbox', { name: 'quorate-1' }).uncheck();
    await machines.press('Check and create');
    await expectPage(page.getByRole('dialog').getByRole('alert')).toContainText('directory /mnt/away does not exist');
    expect(asked.at(-1)).toEqual({ name: 'fast', path: '/mnt/away', shared: false, nodes: ['quorate-0', 'quorate-2'] });
  });

  /** Responds to each request to create a VM as a replica does that cannot confirm the write, until `release` is called. */
  const loseResponses = async () => {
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
    await page.route('**/trpc/vms.create', async (route) => {
      keys.add(route.request().headers()['idempotency-key']);
      await route.fulfill({ status: 503, json: { error: { message: '', code: -32000, data: { problem } } } });
    });
    return { keys, release: () => page.unroute('**/trpc/vms.create') };
  };

  it('says that the result is unknown when a response is lost, and then shows the new VM with its password', async () => {
    await show('/vms', { isEmpty: true });
    const { keys, release } = await loseResponses();
    await machines.press('Create your first VM');
    await page.getByLabel('Name', { exact: true }).fill('unconfirmed-1');
    const password = await page.getByLabel('Password').inputValue();
    await machines.press('Create and start');
    await sees('Result unknown, checking…');
    await expectPage(page.getByText('Failed to create')).toHaveCount(0);
    await expectLooks(page, 'result-unknown');
    const resent = page.waitForRequest('**/trpc/vms.create');
    await release();
    keys.add((await resent).headers()['idempotency-key']);
    await sees(password);
    expect(keys.size).toBe(1);
  });

  it('reports the result in a banner when the dialog is closed while the result is unknown', async () => {
    await show('/vms', { isEmpty: true });
    const { release } = await loseResponses();
    await machines.press('Create your first VM');
    await page.getByLabel('Name', { exact: true }).fill('unconfirmed-2');
    const password = await page.getByLabel('Password').inputValue();
    await machines.press('Create and start');
    await sees('Result unknown, checking…');
    await machines.press('Cancel');
    await sees('Your earlier change (audit log action vms.create) is not confirmed yet');
    await takePicture(page, 'result-unknown-banner');
    await release();
    await sees('Your earlier change (audit log action vms.create) was applied.');
    await sees(password);
    await page
      .getByRole('status')
      .filter({ hasText: 'Change applied' })
      .getByRole('button', { name: 'Dismiss' })
      .click();
    await expectPage(page.getByText('Your earlier change')).toHaveCount(0);
  });
});
