/** Tests network diagrams, security groups, load balancers and the connection check in Chromium. */

import { expect, type Page } from '@playwright/test';
import type { NetworkTopology } from '@quorate/core/api/networks';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive, expectTabOrder } from '../pages/page-assertions';
import { createSignInPage } from '../pages/sign-in-page';
import { createVmsPage } from '../pages/vms-page';
import { test } from './testing/simulated-fixtures';

const NODE_COUNT = 20;
const FAILED_PROBES = [
  { node: 'node-1', result: 'unreachable' },
  { node: 'node-2', result: 'small-mtu' },
] as const;

/** Gives a network 600 VMs and a load balancer. The probes of the last node fail. */
const enlarge = ({ network }: NetworkTopology): NetworkTopology => ({
  network: {
    ...network,
    status: {
      ...network.status,
      vms: Array.from({ length: 600 }, (_, index) => ({
        name: `vm-${index}`,
        node: `node-${index % NODE_COUNT}`,
        mac: `52:54:00:00:0${Math.floor(index / 100)}:${String(index % 100).padStart(2, '0')}`,
        address: `10.92.${Math.floor(index / 100)}.${(index % 100) + 20}`,
        forwards: [],
      })),
    },
  },
  nodes: Array.from({ length: NODE_COUNT }, (_, index) => ({
    name: `node-${index}`,
    isAlive: true,
    mode: 'kernel',
    endpoint: `192.0.2.${index + 1}:61820`,
    missing: [],
    problems: [],
    probes: index === NODE_COUNT - 1 ? [...FAILED_PROBES] : [],
    vmsNeedingRestart: [],
  })),
  loadBalancers: [
    {
      name: 'shop',
      dnsName: 'shop.default.internal',
      address: '10.92.0.10',
      port: 80,
      publishedPort: 30_080,
      node: 'node-0',
      backends: ['vm-0', 'vm-599'],
    },
  ],
});

test.describe('networking in the dashboard', () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { runsVms: true } });
  test.beforeEach(({ replica }) => replica.clearPatches());

  const press = (page: Page, name: string) => createVmsPage(page).press(name);
  const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });
  const expectText = (page: Page, text: string | RegExp) => expect(page.locator('main')).toContainText(text);
  const submit = async (page: Page, verb: string) => {
    await press(page, verb);
    await expect(page.getByRole('dialog')).toHaveCount(0);
  };
  const remove = async (page: Page, noun: string, name: string) => {
    await selectAction(page, name, 'Delete…');
    await press(page, `Delete ${noun}`);
    await expect(field(page, `Actions for ${name}`)).toHaveCount(0);
  };
  const drawnNodes = (page: Page) => page.locator('figure [aria-label="Hosts"] > li');
  const drawnVms = (page: Page) => drawnNodes(page).locator('a');

  test('draws the nodes with failed probes first, and finds one of 600 VMs', async ({ page, replica }) => {
    await replica.patch('networks.topology', async (real) => enlarge(await real()));
    await resetAndGoTo(page, '/networks');
    await expect(drawnNodes(page)).toHaveCount(12);
    await expect(drawnNodes(page).first()).toContainText(/node-19.*Cannot reach node-1\..*do not reach node-2\./);
    await field(page, 'Filter VMs').fill('10.92.5.118');
    await expect(drawnVms(page)).toHaveText(['vm-598']);
  });

  test('names the rule that allows a connection, and the group that denies one', async ({ page, replica }) => {
    for (const app of ['web', 'db']) await replica.createVm(`${app}1`, { powerState: 'stopped' }, { labels: { app } });
    await replica.api.securityGroups.create.mutate({
      metadata: { name: 'db' },
      spec: {
        selector: 'app=db',
        inbound: [{ protocol: 'tcp', ports: ['5432'], peer: { type: 'selector', selector: 'app=web' } }],
      },
    });
    await resetAndGoTo(page, '/networks?check=1&from=web1&to=db1&port=5432');
    await expect(page.getByRole('dialog')).toContainText(/on port 5432 is allowed.*Rule: tcp:5432 from app=web/);
    await expectAccessibleAndResponsive(page, 'connection-check');
    await field(page, 'Port').fill('80');
    await field(page, 'Port').press('Enter');
    await expect(page.getByRole('dialog')).toContainText(/on port 80 is denied.*Security groups: db/);
  });

  test('asks before it creates a network that overlaps with another', async ({ page, replica }) => {
    await resetAndGoTo(page, '/networks?new=1');
    await field(page, 'Name').fill('copy');
    await page.getByLabel('Subnet (CIDR)').fill('10.92.5.0/24');
    await press(page, 'Create');
    await expect(page.getByRole('alertdialog')).toContainText('overlaps with 10.92.0.0/16 of network default');
    expect((await replica.api.networks.list.query()).items).toHaveLength(1);
    await expectAccessibleAndResponsive(page, 'network-overlap');
    await submit(page, 'Create anyway');
    await expect(field(page, 'Actions for copy')).toBeVisible();
  });

  test('names the VMs that cannot be backends, and what prevents a deletion', async ({ page, replica }) => {
    await resetAndGoTo(page, '/networks?tab=load-balancers&new=1');
    await field(page, 'Name').fill('front');
    await page.getByLabel('Backend selector').fill('app=web');
    await expect(page.getByRole('dialog')).toContainText('Backends: web1.');
    await field(page, 'Network').selectOption('copy');
    await expect(page.getByRole('dialog')).toContainText('Backends: none yet. Left out: web1 (not in network copy).');
    await expectAccessibleAndResponsive(page, 'backends-preview');
    await submit(page, 'Create');

    await resetAndGoTo(page, '/networks');
    await selectAction(page, 'copy', 'Delete…');
    await expect(page.getByRole('alertdialog')).toContainText('is in use by these load balancers: front');
    await expect(page.getByRole('button', { name: 'Delete network' })).toBeDisabled();
    await expectAccessibleAndResponsive(page, 'network-in-use');
    await press(page, 'Cancel');
    await replica.api.loadBalancers.delete.mutate({ name: 'front' });
    await remove(page, 'network', 'copy');
  });

  test('applies a group to ticked VMs, and never to all VMs because its selector is empty', async ({
    page,
    replica,
  }) => {
    const listVms = async () =>
      (await replica.api.securityGroups.get.query({ name: 'logs' })).status.vms.map(({ name }) => name);
    await resetAndGoTo(page, '/networks?tab=security-groups&new=1');
    await field(page, 'Name').fill('logs');
    await page.getByRole('radio', { name: 'By label' }).check();
    await press(page, 'Create');
    await expect(field(page, 'Label selector')).toHaveAccessibleDescription(/Enter a selector/);
    await field(page, 'Label selector').fill('app=web');
    await submit(page, 'Create');
    await selectAction(page, 'logs', 'Edit…');
    await page.getByRole('radio', { name: 'Selected VMs' }).check();
    await expect(page.getByRole('checkbox', { name: 'web1' })).toBeChecked();
    await page.getByRole('checkbox', { name: 'db1' }).check();
    await expectAccessibleAndResponsive(page, 'security-group-vms');
    await submit(page, 'Save');
    expect(await listVms()).toEqual(['db1', 'web1']);
    await selectAction(page, 'logs', 'Edit…');
    await page.getByRole('checkbox', { name: 'db1' }).uncheck();
    await submit(page, 'Save');
    expect(await listVms()).toEqual(['web1']);
  });

  test('asks before a VM loses its last group, also on top of another dialog', async ({ page, replica }) => {
    const question = page.getByRole('alertdialog', { name: 'Accept the consequences?' });
    const getLabels = async () => (await replica.api.vms.get.query({ name: 'web1' })).metadata.labels;
    await resetAndGoTo(page, '/networks?tab=security-groups');
    await selectAction(page, 'logs', 'Edit…');
    await page.getByRole('checkbox', { name: 'web1' }).uncheck();
    await press(page, 'Save');
    await expect(question).toContainText('VM web1 loses the rules of security group logs');
    await expectAccessibleAndResponsive(page, 'consent');
    await page.keyboard.press('Escape');
    await expect(page.getByRole('dialog')).toContainText('these VMs were not changed: web1');
    expect(await getLabels()).toHaveProperty(['security-group/logs']);

    await resetAndGoTo(page, '/vms');
    await selectAction(page, 'web1', 'Edit labels…');
    await field(page, 'Labels').fill('app=web');
    await press(page, 'Save');
    await question.getByRole('button', { name: 'Go back' }).click();
    await expect(page.getByRole('dialog')).toContainText('The change was not applied');
    await press(page, 'Save');
    await question.getByRole('button', { name: 'Apply anyway' }).click();
    await expect(page.getByRole('dialog')).toHaveCount(0);
    expect(await getLabels()).toEqual({ app: 'web' });
  });

  test('creates a bridge network with a VLAN tag and an MTU', { tag: '@extended' }, async ({ page, replica }) => {
    await resetAndGoTo(page, '/networks?new=1');
    await field(page, 'Name').fill('storage');
    await field(page, 'Type').selectOption('bridge');
    await page.getByLabel('MTU').fill('9000');
    await page.getByLabel('VLAN tag').fill('40');
    await submit(page, 'Create');
    const { spec } = await replica.api.networks.get.query({ name: 'storage' });
    expect(spec).toMatchObject({ type: 'bridge', bridge: 'br0', mtu: 9_000, vlan: 40 });
    await expectAccessibleAndResponsive(page, 'networks');
  });

  test('expands a large drawing, and shows the backends of a load balancer', { tag: '@extended' }, async ({
    page,
    replica,
  }) => {
    await replica.patch('networks.topology', async (real) => enlarge(await real()));
    await resetAndGoTo(page, '/networks');
    await drawnNodes(page).first().waitFor();
    await expectAccessibleAndResponsive(page, 'network-large');
    await press(page, 'Show more hosts');
    await expect(drawnNodes(page)).toHaveCount(NODE_COUNT);
    await page.getByLabel('Show only its 2 backends').click();
    await expect(drawnVms(page)).toHaveText(['vm-599', 'vm-0']);
    await expectTabOrder(page);
  });

  test('creates, draws and deletes an overlay network', { tag: '@extended' }, async ({ page }) => {
    await resetAndGoTo(page, '/networks?new=1');
    await field(page, 'Name').fill('backend');
    await submit(page, 'Create');
    await page.getByRole('link', { name: 'backend', exact: true }).click();
    await expectText(page, /No VMs are attached.*backend\.internal/);
    await resetAndGoTo(page, '/networks');
    await remove(page, 'network', 'backend');
  });

  test('edits the rules of a group, and shows each error under its field', { tag: '@extended' }, async ({
    page,
    replica,
  }) => {
    const kept = {
      protocol: 'udp',
      ports: ['53'],
      peer: { type: 'selector', selector: 'app=web' },
      description: 'DNS',
    };
    const inbound = [{ protocol: 'icmp', peer: { type: 'any' } }, kept];
    const metadata = { labels: { team: 'ops' }, description: 'Resolvers' };
    const body = { metadata: { name: 'dns', ...metadata }, spec: { selector: '', inbound } };
    await replica.call({ method: 'POST', path: '/v1/security-groups', body });
    await resetAndGoTo(page, '/networks?tab=security-groups');
    await selectAction(page, 'dns', 'Edit…');
    await press(page, 'Remove inbound rule 1');
    await field(page, 'Restrict outbound traffic').check();
    await press(page, 'Add outbound rule');
    const ports = page.getByRole('group', { name: 'Outbound rule 1' }).getByLabel('Ports');
    await ports.fill('70000');
    await field(page, 'Destination').selectOption('Address range');
    await field(page, 'CIDR block').fill('10.0.0.1/8');
    await press(page, 'Save');
    await expect(ports).toHaveAccessibleDescription(/from 1 to 65535/);
    await expect(field(page, 'CIDR block')).toHaveAccessibleDescription(/network address/);
    await expectAccessibleAndResponsive(page, 'security-group-edit');
    await ports.fill('443, 8000-8099');
    await field(page, 'CIDR block').fill('10.0.0.0/8');
    const outbound = [{ protocol: 'tcp', ports: ['443', '8000-8099'], peer: { type: 'cidr', cidr: '10.0.0.0/8' } }];
    await submit(page, 'Save');
    expect(await replica.api.securityGroups.get.query({ name: 'dns' })).toMatchObject({
      metadata,
      spec: { selector: '', inbound: [kept], outbound },
    });
    await expectText(page, 'tcp:443,8000-8099 to 10.0.0.0/8');
    await expectAccessibleAndResponsive(page, 'security-group-list');
    await page.getByRole('searchbox').fill('team=ops');
    await expect(page.getByRole('rowheader')).toHaveText([/^dns/]);
    await selectAction(page, 'dns', 'Delete…');
    await press(page, 'Delete security group');
    await expect(page.getByRole('list', { name: 'Consequences' })).toContainText('VM web1 loses the rules');
    await press(page, 'Apply anyway');
    await expectText(page, 'No results for');
  });

  test('does not overwrite a value that another user has saved while the dialog was open', {
    tag: '@extended',
  }, async ({ openPage, replica }) => {
    // The shared page must not log the rejected request.
    const { page } = await openPage();
    await createSignInPage(page).signIn(`${replica.url}/networks?tab=security-groups`, replica.administrator);
    await selectAction(page, 'db', 'Edit…');
    await page.getByText('Advanced').click();
    await page.getByLabel('Description', { exact: true }).fill('Mine');
    await replica.call({ method: 'PATCH', path: '/v1/security-groups/db/metadata', body: { description: 'Newer' } });
    await expectText(page, 'Newer');
    await press(page, 'Save');
    await expect(page.getByRole('dialog')).toContainText('was changed by another request');
  });

  test('creates, edits, shows and deletes a load balancer', { tag: '@extended' }, async ({ page, replica }) => {
    const getBalancer = () => replica.api.loadBalancers.get.query({ name: 'api' });
    await resetAndGoTo(page, '/networks?tab=load-balancers&new=1');
    await field(page, 'Name').fill('api');
    await field(page, 'Backend selector').fill('app=web');
    await page.getByLabel('Publish a port').check();
    await press(page, 'Create');
    await expect(field(page, 'Published port')).toHaveAccessibleDescription(/from 1 to 65535/);
    await field(page, 'Published port').fill('30443');
    await field(page, 'Allowed sources').fill('192.0.2.0/24');
    await expectAccessibleAndResponsive(page, 'load-balancer-create');
    const spec = { selector: 'app=web', port: 80, published: { port: 30_443, allowedSources: ['192.0.2.0/24'] } };
    await submit(page, 'Create');
    expect(await getBalancer()).toMatchObject({ spec });
    await selectAction(page, 'api', 'Edit…');
    await field(page, 'Backend port').fill('8080');
    await page.getByRole('dialog').getByText('Advanced').click();
    await field(page, 'Health check port').fill('8008');
    for (const label of ['Use TLS', 'Close the connections', 'PROXY protocol']) await page.getByLabel(label).check();
    await expectAccessibleAndResponsive(page, 'load-balancer-edit');
    const healthCheck = { port: 8_008, tls: true, closeConnections: true };
    await submit(page, 'Save');
    expect(await getBalancer()).toMatchObject({
      spec: { ...spec, targetPort: 8_080, healthCheck, proxyProtocol: true },
    });
    await press(page, 'api');
    await expect(page.getByRole('dialog')).toContainText(/api\.default\.internal:80.*192\.0\.2\.0\/24/);
    await expectAccessibleAndResponsive(page, 'load-balancer-details');
    await press(page, 'Close');
    await remove(page, 'load balancer', 'api');
    await expectText(page, 'No load balancers');
  });

  test('finds a security group in the command palette', { tag: '@extended' }, async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    await page.keyboard.press('Control+k');
    await page.getByRole('combobox', { name: /^Search pages/ }).fill('db');
    await page.getByRole('option', { name: 'db Security groups' }).click();
    await expectText(page, 'tcp:5432 from app=web');
  });

  test('lets a viewer check a connection, but not change a group', { tag: '@extended' }, async ({
    openPage,
    replica,
  }) => {
    const { page: viewerPage } = await openPage();
    await createSignInPage(viewerPage).signIn(replica.url, await replica.createUser('vera', { role: 'viewer' }));
    await expect(viewerPage.getByRole('heading', { level: 1, name: 'Overview' })).toBeVisible();
    await resetAndGoTo(viewerPage, '/networks?check=1&from=web1&to=db1&port=5432');
    await viewerPage.getByRole('link', { name: 'db', exact: true }).click();
    await expect(viewerPage.getByRole('button', { name: 'Create security group' })).toBeDisabled();
    await expect(await openAction(viewerPage, 'db', 'Edit…')).toBeDisabled();
  });
});
