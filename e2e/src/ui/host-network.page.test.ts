/** Tests a host's Network tab and "Connect VMs to the LAN" in Chromium against a fake replica. */
import { expect, type Page } from '@playwright/test';
import type { HostNetworkReport } from '@quorate/core/hosts/network/report';
import { selectAction } from '../pages/action-menu';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

test.describe('host networking in the dashboard', () => {
  const requests: object[] = [];
  let overrides: Partial<HostNetworkReport> = {};
  test.use({
    replicaOptions: {
      services: ({ hosts, hostNetworks }) => ({
        hosts: {
          ...hosts,
          get: async (_, signal) => {
            const { report, ...host } = await hosts.get('quorate-1', signal);
            return { ...host, report: report && { ...report, network: { ...report.network, ...overrides } } };
          },
        },
        hostNetworks: {
          ...hostNetworks,
          change: (input, mutation) => {
            requests.push(input);
            return hostNetworks.change(input, mutation);
          },
          confirm: (input, signal) => {
            requests.push(input);
            return hostNetworks.confirm(input, signal);
          },
          connectLan: (input, mutation) => {
            requests.push(input);
            return hostNetworks.connectLan(input, mutation);
          },
        },
      }),
    },
  });
  const openTab = async (page: Page, network: Partial<HostNetworkReport> = {}) => {
    overrides = network;
    await page.goto(new URL('/hosts?name=quorate-1&tab=network', page.url()).href);
  };
  const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();

  test('previews a bond, which takes over the address of its port, and applies it', async ({ page }) => {
    await openTab(page);
    await expect(page.getByRole('row', { name: /eno1/ })).toContainText('10 Gbit/s');
    await expect(page.getByRole('row', { name: /eno3/ })).toContainText('No link');
    await expectAccessibleAndResponsive(page, 'host-network');
    await press(page, 'Create interface');
    await page.getByLabel('Type', { exact: true }).selectOption('bond');
    await page.getByLabel('Name', { exact: true }).fill('bond0');
    for (const name of ['eno2', 'eno1']) await page.getByRole('checkbox', { name }).check();
    await expectAccessibleAndResponsive(page, 'host-network-form');
    await press(page, 'Preview');
    await expect(page.getByRole('alertdialog')).toContainText('addresses: 10.0.0.11/24 → none');
    await expect(page.getByRole('alertdialog')).toContainText('HA is suspended');
    await expectAccessibleAndResponsive(page, 'host-network-preview');
    await press(page, 'Apply');
    await expect(page.getByRole('region', { name: /^Network change of/ })).toBeVisible();
    const bond = expect.objectContaining({ name: 'bond0', ports: ['eno1', 'eno2'], addresses: ['10.0.0.11/24'] });
    expect(requests.at(-1)).toMatchObject({
      baseRevision: 'empty',
      config: { interfaces: expect.arrayContaining([bond]) },
    });
  });

  test('shows why a change is not possible', async ({ page }) => {
    await openTab(page);
    await selectAction(page, 'eno2', 'Edit…');
    await page.getByLabel('Addresses', { exact: true }).fill('10.0.0.12');
    await press(page, 'Preview');
    await expect(page.getByRole('dialog')).toContainText('with a prefix length');
    await page.getByLabel('Addresses', { exact: true }).fill('10.0.0.12/24');
    await press(page, 'Preview');
    await expect(page.getByRole('dialog')).toContainText('10.0.0.12 is an address of quorate-2');
  });

  test('asks for the confirmation of a single host', async ({ page }) => {
    const trial = {
      id: 'network00001',
      phase: 'pending',
      needsConfirmation: true,
      expiresAt: '2036-01-01T00:00:00Z',
    } as const;
    await openTab(page, { trial });
    await press(page, 'Keep the change');
    await expect.poll(() => requests.at(-1)).toEqual({ name: 'quorate-1', id: trial.id });
  });

  test('says why the network is read-only', async ({ page }) => {
    await openTab(page, { readOnly: { network: 'Netplan manages the network', dns: null, ntp: null } });
    await expect(page.locator('main')).toContainText('Netplan manages the network');
    await expect(page.getByRole('button', { name: 'Create interface' })).toBeDisabled();
  });

  test('connects VMs to the LAN with one confirmation', async ({ page }) => {
    await page.goto(new URL('/networks', page.url()).href);
    await press(page, 'Connect VMs to the LAN');
    await page.getByText('Changes on quorate-2').click();
    await expect(page.getByRole('list', { name: 'Changes on quorate-2' })).toContainText('Create br0');
    await expectAccessibleAndResponsive(page, 'connect-lan');
    await press(page, 'Connect');
    await expect(page.getByRole('region', { name: 'Connection of VMs to the LAN' })).toBeVisible();
    expect(requests.at(-1)).toMatchObject({ bridge: 'br0', network: 'lan' });
  });
});
