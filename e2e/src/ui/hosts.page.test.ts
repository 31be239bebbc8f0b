/** Tests the list of hosts, the page of a host and its five actions, on a simulated cluster. */

import { expect, type Page } from '@playwright/test';
import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { UnmanagedVm } from '@quorate/core/api/unmanaged-vms';
import { AppError } from '@quorate/core/errors/app-error';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import { exampleLink } from '@quorate/core/hosts/network/example-report';
import { planTakeover } from '@quorate/core/hosts/network/takeover';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const ETCD_TERMS = /\b(replicas?|nodes?|members?|leases?|generation|cordon\w*|drain\w*)\b/i;
const SLOWLY = { timeout: 30_000 };

const tabs = (page: Page) => page.getByRole('navigation', { name: 'Host sections' }).getByRole('link');
const row = (page: Page, name: string) =>
  page.getByRole('table', { name: 'Hosts', exact: true }).getByRole('row', { name: new RegExp(`^${name}`) });
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const dialogOf = (page: Page) => page.getByRole('alertdialog');

test.describe('hosts, of which one is dead', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { sampleData: 'untidy' } });

  test('are listed once each, with one state and five actions', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    await expect(row(page, 'host-0')).toContainText(/Online.*Control plane, VMs.*\d+ VMs/);
    await expect(row(page, 'host-3')).toContainText(/Down.*VMs/);
    await expect(page.getByRole('region', { name: 'Hosts', exact: true })).not.toContainText(ETCD_TERMS);
    await expectAccessibleAndResponsive(page, 'hosts');
    await button(page, 'Actions for host-1').click();
    await expect(page.getByRole('menuitem')).toHaveText(['Maintenance…', 'Update…', 'Reboot…', 'Replace…', 'Remove…']);
    await page.keyboard.press('Escape');
  });

  test('have a page whose tabs keep their URL', async ({ page, problems }) => {
    await row(page, 'host-0').getByRole('link', { name: 'host-0', exact: true }).click();
    await expect(tabs(page)).toHaveText(
      'Summary VMs Disks Network Devices Updates Power Configuration Logs'.split(' '),
    );
    await expect(page.getByRole('region', { name: 'If this host fails' })).toBeVisible();
    await expect(page.getByRole('region', { name: 'Summary' })).not.toContainText(ETCD_TERMS);
    await expect(button(page, 'About networking')).toHaveAccessibleDescription(/Port forwarding only/);
    await expectAccessibleAndResponsive(page, 'host');
    await tabs(page).getByText('Configuration').click();
    await expect(page).toHaveURL(/\/hosts\?name=host-0&tab=configuration$/);
    await page.getByLabel('Search settings').fill('etcd.name');
    await expect(page.getByRole('region', { name: 'Configuration of host-0' }).getByRole('term').first()).toHaveText(
      'etcd.name',
    );
    await expectAccessibleAndResponsive(page, 'host-configuration');
    await tabs(page).getByText('Logs').click();
    await expect(page.getByRole('region', { name: 'Logs' }).getByLabel('Source')).toBeVisible();
    await resetAndGoTo(page, '/hosts?name=nowhere');
    await expect(page.getByText('No host is named nowhere')).toBeVisible();
    expect(problems).toEqual([]);
  });

  test('get access to backups after a warning', async ({ page }) => {
    await resetAndGoTo(page, '/hosts?name=host-3&tab=configuration');
    await button(page, 'Allow backup access…').click();
    await expect(dialogOf(page)).toContainText('can read or delete all backups');
    await button(page, 'Allow access').click();
    await button(page, 'Revoke backup access…').click();
    await expect(dialogOf(page)).toContainText('can still delete the backups that are already there');
    await button(page, 'Revoke access').click();
    await expect(page.getByRole('region', { name: 'Settings' })).toContainText('Not allowed');
  });

  test('suspend HA once the dead host is confirmed to be off', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    const panel = page.getByRole('region', { name: 'High availability' });
    await button(page, 'Suspend HA…').click();
    await page.getByRole('textbox', { name: 'Reason' }).fill('new switch');
    await page.keyboard.press('Enter');
    await expect(panel.getByRole('table', { name: 'Holds on the suspension' })).toContainText('new switch');
    await button(page, 'Confirm off host-3…').click();
    await dialogOf(page).getByRole('textbox').fill('host-3');
    await button(page, 'Confirm that it is off').click();
    await expect(panel.getByRole('status').first()).toContainText('Suspended', SLOWLY);
    await button(page, 'Resume HA…').click();
    await button(page, 'Resume HA').click();
    await expect(panel.getByRole('status').first()).toContainText('Armed', SLOWLY);
  });

  test('cannot be removed while they run VMs', async ({ page }) => {
    await selectAction(page, 'host-1', 'Remove…');
    await expect(dialogOf(page)).toContainText(/host-1 still has these VMs: .*\bdb1,/);
    await expect(button(page, 'Remove host')).toBeDisabled();
    await button(page, 'Only move VMs…').click();
    await button(page, 'Only block new VMs').click();
    await expect(row(page, 'host-1')).toContainText('No new VMs');
    await selectAction(page, 'host-1', 'End maintenance');
    await expect(row(page, 'host-1')).toContainText('Online');
  });

  test('are replaced from a link, after a confirmation', async ({ page, replica }) => {
    await resetAndGoTo(page, '/hosts?name=host-3&action=replace');
    await expect(dialogOf(page).getByRole('row', { name: /legacy-erp/ })).toContainText('Has no backup');
    await expect(button(page, 'Remove old host')).toBeDisabled();
    await dialogOf(page).getByRole('textbox').fill('host-3');
    await button(page, 'Remove old host').click();
    await expect(page.getByRole('group', { name: 'Join command' })).toContainText('--name host-3', SLOWLY);
    await button(page, 'Done').click();
    await expect(page.getByRole('dialog')).toBeHidden();
    await expect(page).toHaveURL(/name=host-3$/);
    const { taskId } = await replica.api.hostReplacements.get.query({ name: 'host-3' });
    await replica.api.tasks.cancel.mutate({ id: taskId });
  });

  test('are removed with their VMs only after the name is typed', async ({ page }) => {
    await resetAndGoTo(page, '/hosts?name=host-3');
    await button(page, 'Remove…').click();
    await expect(dialogOf(page)).toContainText('legacy-erp');
    await expect(button(page, 'Remove host')).toBeDisabled();
    await dialogOf(page).getByRole('textbox').fill('host-3');
    await expectAccessibleAndResponsive(page, 'host-remove');
    await button(page, 'Remove host').click();
    await expect(row(page, 'host-0')).toBeVisible();
    await expect(row(page, 'host-3')).toBeHidden();
  });
});

test.describe('operations on hosts', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { replicas: 3, runsVms: true, hasHostService: true } });

  test('start and end a maintenance', async ({ page, replica }) => {
    await replica.createVm('web', { node: 'host-2', pool: 'shared' });
    await resetAndGoTo(page, '/hosts?name=host-2');
    await button(page, 'Maintenance…').click();
    await expect(dialogOf(page)).toContainText(/Safety check passed.*web/);
    await button(page, 'Start maintenance').click();
    const task = page.getByRole('region', { name: 'Maintenance of host-2' });
    await expect(task).toContainText('the host can be shut down', SLOWLY);
    await button(page, 'End maintenance').first().click();
    await expect(task).toContainText('Succeeded', SLOWLY);
    expect((await replica.api.vms.get.query({ name: 'web' })).status.node).toBe('host-2');
  });

  test('update all hosts only after the downtime is accepted, and cancel', async ({ page, replica }) => {
    await replica.hosts.publishUpdate();
    await resetAndGoTo(page, '/hosts');
    await button(page, 'Check for updates').click();
    await expect(row(page, 'host-1')).toContainText('1 pending', SLOWLY);
    await replica.patch('hostOperations.plan', async (real) => {
      const plan = await real();
      return { ...plan, hosts: plan.hosts.map((host) => ({ ...host, losesQuorum: true })) };
    });
    await button(page, 'Update all hosts…').click();
    await expect(dialogOf(page).getByText('Safety check passed')).toHaveCount(3);
    await expect(button(page, 'Update')).toBeDisabled();
    await page.getByLabel('Accept the downtime of the API and the dashboard').check();
    await button(page, 'Update').click();
    await button(page, 'Cancel operation').click();
    await button(page, 'Confirm cancellation').click();
    await expect(page.getByRole('region', { name: 'Update of 3 hosts' })).toContainText('Canceled', SLOWLY);
  });

  test('show the log of a failed update, and resume it', async ({ page, replica }) => {
    const update = await replica.api.tasks.get.query({ id: 'host.update' });
    const failure = { code: 'HOST_COMMAND_FAILED', message: 'apt failed', hint: null, log: 'No space left' } as const;
    const stopped = { ...update, state: 'stopped', failure, canResume: true, endedAt: null } as const;
    await replica.patch('tasks.list', async (real) => ({ ...(await real()), items: [stopped] }));
    const inputs = await replica.spy('tasks.resume', update);
    await page.goto(`${replica.url}/hosts`);
    const task = page.getByRole('region', { name: 'Update of 3 hosts' });
    await expect(task.getByRole('group', { name: 'End of the log' })).toContainText('No space left');
    await button(page, 'Resume').click();
    await expect.poll(() => inputs).toMatchObject([{ id: update.id, allowDowntime: false }]);
    await task.getByLabel('Also accept the downtime').check();
    await button(page, 'Resume').click();
    await expect.poll(() => inputs[1]).toMatchObject({ allowDowntime: true });
    replica.clearPatches();
  });

  test('upgrade Quorate only after every host has passed the check', { tag: '@extended' }, async ({
    page,
    replica,
  }) => {
    const host = { name: 'host-0', skipReason: null, warnings: [], losesQuorum: false, vms: [], updates: null };
    const inputs = await replica.spy('hostOperations.start', await replica.api.tasks.get.query({ id: 'host.update' }));
    const openWith = async (blockers: string[]) => {
      await replica.spy('hostOperations.plan', { kind: 'upgrade', version: '9.9.9', hosts: [{ ...host, blockers }] });
      await page.goto(`${replica.url}/hosts`);
      await button(page, 'Upgrade Quorate…').click();
    };
    await openWith(['host-1 is down.']);
    await expect(dialogOf(page)).toContainText(/Upgrade all hosts to Quorate 9\.9\.9.*Not safe.*host-1 is down/);
    await expect(button(page, 'Upgrade')).toBeDisabled();
    await openWith([]);
    await button(page, 'Upgrade').click();
    await expect.poll(() => inputs).toMatchObject([{ kind: 'upgrade', version: '9.9.9', allowQuorumLoss: false }]);
    replica.clearPatches();
  });

  test('finish a replacement only when every old NIC has a new one', async ({ page, replica }) => {
    const bridge = { type: 'bridge', name: 'br0', ports: ['eno1'], addresses: ['10.0.0.12/24'] };
    const config = HostNetworkConfigSchema.parse({ interfaces: [{ type: 'ethernet', name: 'eno1' }, bridge] });
    const network = planTakeover({ config, links: [exampleLink('eno1')] }, [exampleLink('eth0'), exampleLink('eth1')]);
    const joined = {
      name: 'host-2',
      replica: 'voter',
      isNode: true,
      state: 'joined',
      taskId: '0123456789abcdef',
    } as const;
    await replica.patch('hostReplacements.list', () => ({ items: [{ ...joined, network, vms: [] }] }));
    await replica.patch('hostReplacements.finish', (_, { nics }) => {
      throw new AppError('CONFLICT', { message: `received ${JSON.stringify(nics)}` });
    });
    await page.goto(`${replica.url}/hosts`);
    await button(page, 'Finish…').click();
    await page.getByLabel('New NIC for eno1').selectOption('');
    await expect(button(page, 'Finish replacement')).toBeDisabled();
    await page.getByLabel('New NIC for eno1').selectOption('eth1');
    await button(page, 'Finish replacement').click();
    await expect(dialogOf(page)).toContainText(/received.*eno1.*eth1/i);
    replica.clearPatches();
  });

  test('show a host of the lab read-only', async ({ page, replica }) => {
    const problem = 'the lab never changes the computer that it runs on';
    await replica.patch('hosts.get', async (real) => ({ ...(await real()), report: null, problem }));
    await replica.patch('hosts.getNetwork', () => exampleHostReport('host-1').network);
    await resetAndGoTo(page, '/hosts?name=host-1&tab=network');
    await expect(page.getByRole('row', { name: /eno1/ })).toBeVisible();
    await expect(button(page, 'Create interface')).toHaveAccessibleDescription(/never changes/);
    await tabs(page).getByText('Disks').click();
    await expect(button(page, 'Mount NFS export')).toHaveAccessibleDescription(/never changes/);
    await replica.patch('hosts.getNetwork', () => {
      throw new AppError('HOST_NOT_MANAGED', { message: problem });
    });
    await resetAndGoTo(page, '/hosts?name=host-2&tab=updates');
    await expect(page.getByText('Quorate does not manage this host')).toBeVisible();
  });

  test('adopt an unmanaged VM into the chosen project, with its labels', async ({ page, replica }) => {
    const vm: UnmanagedVm = {
      id: '0b5e7c1a-3d2f-4a6b-8c9d-1e2f3a4b5c6d',
      node: 'host-1',
      reason: 'invalid-signature',
      name: 'planted.blog',
      state: 'running',
      cpus: 1,
      memoryBytes: 2 ** 28,
      volumes: ['local/planted.qcow2'],
      nics: [],
    };
    await replica.patchEach('nodes', (node) => ({ ...node, status: { ...node.status, unmanagedVms: 1 } }));
    await replica.patch('vms.listUnmanaged', () => ({ items: [vm] }));
    const inputs = await replica.spy('vms.adoptUnmanaged', {
      name: 'planted',
      node: vm.node,
      generation: 1,
      jobId: null,
    });
    await page.goto(`${replica.url}/hosts`);
    await expect(page.getByRole('table', { name: 'Unmanaged VMs' })).toContainText('signed by another cluster');
    await selectAction(page, vm.name, 'Adopt…');
    await page.getByLabel('Target project', { exact: true }).selectOption('default');
    await page.getByRole('dialog').getByLabel('Labels').fill('tier=db');
    await button(page, 'Adopt').click();
    await expect(page.getByRole('dialog')).toBeHidden();
    expect(inputs).toMatchObject([{ id: vm.id, toProject: 'default', newName: 'planted', labels: { tier: 'db' } }]);
  });

  test('shut the cluster down after the plan is confirmed', async ({ page, replica }) => {
    const blockers = ['The maintenance of n1 has not ended.'];
    await replica.patch('clusterShutdown.plan', async (real) => ({ ...(await real()), blockers }));
    await replica.patch('clusterShutdown.start', () => {
      throw new AppError('CONFLICT', { message: 'the request has arrived' });
    });
    const openAndConfirm = async () => {
      await resetAndGoTo(page, '/hosts');
      await button(page, 'Shut down cluster…').click();
      await expect(dialogOf(page).getByRole('list', { name: 'Steps' })).toContainText('web');
      await expect(button(page, 'Shut down cluster')).toBeDisabled();
      await dialogOf(page).getByRole('textbox').fill('shutdown');
    };
    await openAndConfirm();
    await expect(button(page, 'Shut down cluster')).toHaveAccessibleDescription(/maintenance of n1/);
    blockers.pop();
    await openAndConfirm();
    await button(page, 'Shut down cluster').click();
    await expect(dialogOf(page)).toContainText(/the request has arrived/i);
  });
});
