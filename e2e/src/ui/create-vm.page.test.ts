/** Tests the Create VM page in Chromium against a fake replica. */

import { expect, type Page } from '@playwright/test';
import type { CreateVmInput } from '@quorate/core/api/vms';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f ada@laptop';

const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });
const fact = (page: Page, name: string) =>
  page.getByRole('region', { name: 'Summary' }).locator(`dt:text-is("${name}") + dd`);

test.describe('the Create VM page', () => {
  const requests: CreateVmInput[] = [];
  const cluster = { hasSharedPool: true };
  test.use({
    replicaOptions: {
      services: ({ vms, pools }) => ({
        vms: {
          ...vms,
          create: async (input) => {
            requests.push(input);
            return { name: input.metadata.name, node: 'quorate-0', jobId: '01jobofphase2runn' };
          },
        },
        pools: {
          ...pools,
          list: async (...args) => {
            const list = await pools.list(...args);
            return { ...list, items: list.items.filter(({ spec }) => cluster.hasSharedPool || !spec.shared) };
          },
        },
      }),
    },
  });
  test.beforeEach(() => {
    requests.length = 0;
    cluster.hasSharedPool = true;
  });

  test('sends every part of the form in its request', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?new=1');
    await field(page, 'Name').fill('shop-1');
    await page.getByRole('radio', { name: 'Ubuntu' }).check();
    await page.getByRole('radio', { name: 'Medium' }).check();
    await vmsPage.press('Add disk');
    await field(page, 'Pool').selectOption('shared');
    await vmsPage.press('Add disk');
    await field(page, 'Content').last().selectOption('debian-13');
    await field(page, 'Size (GiB)').last().clear();
    await field(page, 'IP address').fill('10.0.2.50');
    await field(page, 'MAC address').fill('52:54:00:AB:00:01');
    await field(page, 'Port forwarding').fill('2222:22, 5353:53/udp');
    await vmsPage.press('Add NIC');
    await field(page, 'SSH keys').fill(SSH_KEY);
    await field(page, 'Labels').fill('app=web\nenv=prod');
    await field(page, 'Description').fill(`Ada's "shop" $HOME`);
    await page.getByRole('checkbox', { name: /^High availability/ }).check();
    await page.getByText('Placement rules', { exact: true }).click();
    await field(page, 'Required node labels').fill('zone in (a,b)');
    await field(page, 'Preferred anti-affinity').fill('app=web\n!canary');
    await field(page, 'Keep apart from VMs').fill('web1');
    await page.getByText('Advanced options').click();
    await field(page, 'Secure Boot').selectOption('off');
    await field(page, 'Boot order').fill('cdrom,disk');
    const password = await field(page, 'Password').inputValue();

    await vmsPage.press('Create and start');
    await expect(page).toHaveURL(/name=shop-1/);

    expect(requests[0]).toMatchObject({
      metadata: { labels: { app: 'web', env: 'prod' } },
      spec: {
        cpus: 2,
        memory: '4GiB',
        ha: true,
        disks: [{}, { size: '10GiB', pool: 'shared' }, { image: 'debian-13' }],
        nics: [{ address: '10.0.2.50', mac: '52:54:00:ab:00:01' }, { network: 'default' }],
        placement: { requiredNodeSelectors: ['zone in (a,b)'], preferredAntiAffinity: ['app=web', '!canary'] },
        cloudInit: { user: 'ubuntu', password },
      },
    });
  });

  test('says what will select the VM, and adds the label that a backup policy selects', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?new=1');
    await expect(fact(page, 'Security groups')).toContainText('will accept all traffic');
    await expect(fact(page, 'Backup policies')).toContainText('will not be backed up');
    await field(page, 'Labels').fill('app=web');
    await expect(fact(page, 'Load balancers')).not.toContainText('None');
    await field(page, 'Labels').fill('app=db');
    await expect(fact(page, 'Load balancers')).toHaveText('None');
    await expect(fact(page, 'Security groups')).not.toContainText('None');
    await page.getByRole('checkbox', { name: /^Back up with policy nightly/ }).check();
    await expect(fact(page, 'Backup policies')).toHaveText('nightly');
    await vmsPage.press('Create and start');
    await expect.poll(() => requests[0]?.metadata.labels).toEqual({ app: 'db', env: 'prod' });
  });

  test('creates a backup policy without submitting the form', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?new=1');
    await vmsPage.press('Create backup policy…');
    await page.getByRole('dialog').getByLabel('Name', { exact: true }).fill('all');
    await vmsPage.press('Save policy');
    await expect(fact(page, 'Backup policies')).toHaveText('all');
    expect(requests).toEqual([]);
    await expectAccessibleAndResponsive(page, 'vm-new-with-policy');
  });

  test('explains why high availability is not possible', async ({ page }) => {
    const checkbox = page.getByRole('checkbox', { name: /^High availability/ });
    await resetAndGoTo(page, '/vms?new=1');
    await checkbox.check();
    await field(page, 'Storage pool').selectOption('local');
    await expect(page.getByRole('button', { name: 'Create and start' })).toHaveAccessibleDescription(
      /local is not shared/,
    );
    cluster.hasSharedPool = false;
    await resetAndGoTo(page, '/vms?new=1');
    await expect(checkbox).toBeDisabled();
    await expect(checkbox).toHaveAccessibleName(/Create a shared pool on the Storage page/);
  });
});
