/** Tests a host's Network tab and "Connect VMs to the LAN" on a simulated host. The plans are real, and nothing is applied. */
import { expect, type Page } from '@playwright/test';
import { exampleHostReport } from '@quorate/core/api/example-host-report';
import { AppError } from '@quorate/core/errors/app-error';
import type { HostNetworkConfig } from '@quorate/core/hosts/network/config';
import { planLanBridge } from '@quorate/core/hosts/network/edit';
import { planNetworkChange } from '@quorate/core/hosts/network/plan';
import type { HostNetworkReport } from '@quorate/core/hosts/network/report';
import { selectAction } from '../pages/action-menu';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const toPeer = (name: string) => {
  const { links } = exampleHostReport(name).network;
  return { name, links, address: links[0]?.addresses[0]?.split('/')[0] ?? null, replicaPort: 8443 };
};
const REPORT = exampleHostReport('host-1').network;
const plan = (config: HostNetworkConfig) =>
  planNetworkChange(config, { self: toPeer('host-1'), report: REPORT, peers: [toPeer('host-2')], virtualIps: [] });

test.describe('host networking in the dashboard', () => {
  const requests: object[] = [];
  let overrides: Partial<HostNetworkReport> = {};
  test.use({ replicaOptions: { runsVms: true, hasHostService: true } });
  test.beforeEach(async ({ replica }) => {
    await replica.patch('hosts.get', async (real) => {
      const { report, ...host } = await real();
      return { ...host, report: report && { ...report, network: { ...REPORT, ...overrides } } };
    });
    await replica.patch('hostNetworks.plan', (_, { config }) => plan(config as HostNetworkConfig));
    const plans = [plan(planLanBridge(REPORT, 'br0', 'eno1') ?? { interfaces: [] })];
    await replica.patch('hostNetworks.planLan', () => ({ plans, connected: [], blocked: [], createsNetwork: true }));
    for (const path of ['hostNetworks.change', 'hostNetworks.confirm', 'hostNetworks.connectLan'] as const)
      await replica.patch(path, (_, input) => {
        requests.push(input);
        throw new AppError('HOST_NOT_MANAGED', { message: 'the simulator has no model of network changes' });
      });
  });
  const openTab = async (page: Page, network: Partial<HostNetworkReport> = {}) => {
    overrides = network;
    await page.goto(new URL('/hosts?name=host-0&tab=network', page.url()).href);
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
    await expect(page.getByRole('alertdialog')).toContainText('no model');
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
    await expect(page.getByRole('dialog')).toContainText('10.0.0.12 is an address of host-2');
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
    await expect.poll(() => requests.at(-1)).toEqual({ name: 'host-0', id: trial.id });
  });

  test('says why the network is read-only', async ({ page }) => {
    await openTab(page, { readOnly: { network: 'Netplan manages the network', dns: null, ntp: null } });
    await expect(page.locator('main')).toContainText('Netplan manages the network');
    await expect(page.getByRole('button', { name: 'Create interface' })).toBeDisabled();
  });

  test('connects VMs to the LAN with one confirmation', async ({ page }) => {
    await page.goto(new URL('/networks', page.url()).href);
    await press(page, 'Connect VMs to the LAN');
    await expect(page.getByRole('list', { name: 'Changes on host-1' })).toContainText('Create br0');
    await expectAccessibleAndResponsive(page, 'connect-lan');
    await press(page, 'Connect');
    await expect(page.getByText('no model')).toBeVisible();
    expect(requests.at(-1)).toMatchObject({ bridge: 'br0', network: 'lan' });
  });
});
