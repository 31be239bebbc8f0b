/**
 * Follows a user who has installed servers from the image, and then has only their consoles and a browser. Emulated
 * replicas are too slow for that, so the hosts are containers with the image's file system and the installer's files.
 * They have default settings. Each test builds on the previous one.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { Locator, Page } from '@playwright/test';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { repoRoot } from '../harness/paths';
import type { SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { selectAction } from '../pages/action-menu';
import { createDashboardPage } from '../pages/dashboard-page';
import { createSetupPage } from '../pages/setup-page';
import { createVmsPage } from '../pages/vms-page';
import { createInstalledHosts, type InstalledHosts } from './installed-hosts';

const TIMEOUT_MS = 600_000;
const PASSWORD = 'seven quiet harbors at noon';
const VM = 'vm-1';

let site: InstalledHosts;
let page: Page;
let dashboardUrl = '';
let login = { user: '', password: '' };
let hasFailed = false;

const getHost = (index: number) => site.hosts[index] as SystemdHost;
const open = (pagePath: string) => page.goto(dashboardUrl + pagePath);
const press = (name: string | RegExp) => page.getByRole('button', { name, exact: true }).last().click();
const waitForText = (locator: Locator, text: string | RegExp) => locator.filter({ hasText: text }).first().waitFor();
const getStorage = () => page.getByRole('region', { name: 'Replicated storage', exact: true });
const waitForConsole = (host: SystemdHost, pattern: RegExp) =>
  waitFor(() => pattern.exec(readFileSync(path.join(host.getRootDir(), 'run/issue.d/quorate.issue'), 'utf8')), {
    timeoutMs: TIMEOUT_MS,
    everyMs: 1_000,
    description: `the console of ${host.name} to show ${pattern}`,
  });
const readSetupData = async (host: SystemdHost) => {
  const [, url = '', secret = ''] = await waitForConsole(host, /Dashboard: (\S+).*Setup secret:\s+(\S+)/s);
  expect(url).toBe(`https://${host.address}:8080`);
  return { url, secret };
};

/** Enters the invitation that the dashboard shows on a host's setup page. */
const join = async (host: SystemdHost): Promise<void> => {
  const invitation = await page.getByRole('group', { name: 'Invitation', exact: true }).locator('code').textContent();
  const { url, secret } = await readSetupData(host);
  const { page: setup } = await site.browser.openPage();
  setup.setDefaultTimeout(TIMEOUT_MS);
  await createSetupPage(setup).open(url, secret, 'Join a cluster');
  await setup.getByLabel('Invitation').fill(invitation ?? '');
  await setup.getByRole('button', { name: 'Join cluster' }).click();
  const outcome = setup
    .getByText('This host has joined the cluster')
    .or(setup.getByRole('alert').filter({ hasText: /./ }));
  expect(await outcome.first().textContent()).toContain('This host has joined the cluster');
  await setup.context().close();
};

/** Selects each host's disk in the open dialog, accepts the warnings about the containers, and confirms. */
const eraseDisks = async (hosts: readonly SystemdHost[], button: string): Promise<void> => {
  for (const { disks } of hosts) await page.getByRole('checkbox', { name: disks[0]?.id ?? '' }).check();
  await press('Run checks');
  await page.getByLabel(/to confirm/).fill(hosts.length === 1 ? 'erase 1 disk' : `erase ${hosts.length} disks`);
  for (const box of await page.getByRole('checkbox', { name: 'Continue despite the warnings' }).all())
    await box.check();
  await saveScreenshot(page, `journey-erase-${hosts.length}`);
  await press(button);
  await page.getByRole('button', { name: button }).waitFor({ state: 'hidden' });
};

/** Logs in on the serial console of a guest that has just booted, and runs a command. */
const runInGuest = async (command: string, output: string): Promise<void> => {
  const vms = createVmsPage(page);
  const dialog = [
    [new RegExp(`${VM} login:\\s*$`), login.user],
    [/Password:\s*$/, login.password],
    [/\$\s*$/, command],
  ] as const;
  for (const [prompt, line] of dialog) {
    await waitForText(vms.terminal, prompt);
    await vms.type(line);
  }
  await waitForText(vms.terminal, output);
};

const waitForNodes = async (count: number): Promise<void> => {
  await open('/hosts');
  await createDashboardPage(page)
    .onlineVmHosts.nth(count - 1)
    .waitFor();
};
const waitForRedundancy = async (): Promise<void> => {
  await open('/');
  await waitForText(createDashboardPage(page).tolerance, 'Survives 1 more failure');
};

beforeAll(async () => {
  site = await createInstalledHosts(5);
  ({ page } = await site.browser.openPage());
  page.setDefaultTimeout(TIMEOUT_MS);
}, 8 * TIMEOUT_MS);
beforeEach(() => expect(hasFailed, 'an earlier step has failed').toBe(false));
afterEach(async ({ task }) => {
  if (hasFailed) return;
  await saveScreenshot(page, `journey-${task.name.replaceAll(/\W+/g, '-').slice(0, 30)}`);
  hasFailed = task.result?.state === 'fail';
  if (hasFailed) await site.printLogs(await page.locator('body').ariaSnapshot());
});
afterAll(() => site?.close(), TIMEOUT_MS);

describe('servers that were installed from the image', { timeout: 3 * TIMEOUT_MS }, () => {
  it('form a cluster of three', async () => {
    const { url, secret } = await readSetupData(getHost(0));
    dashboardUrl = url;
    await open('/');
    await page.getByLabel('Setup secret').fill(secret);
    await page.getByLabel('Username').fill('ada');
    for (const label of ['New password', 'Confirm password'])
      await page.getByLabel(label, { exact: true }).fill(PASSWORD);
    await press('Create administrator');
    await page.getByRole('button', { name: 'Account:' }).waitFor();
    for (const host of [getHost(1), getHost(2)]) {
      await open('/add-host');
      await press('Create invitation');
      await join(host);
      await waitForConsole(host, /\(voter and node\)/);
    }
    await waitForNodes(3);
    await waitForRedundancy();
  });

  it('set up replicated storage', async () => {
    await open('/storage');
    await press('Set up replicated storage…');
    await eraseDisks(site.hosts.slice(0, 3), 'Erase and set up');
    await waitForText(getStorage(), 'All data has three copies.');
    await page.getByRole('button', { name: 'Create recovery kit' }).waitFor();
  });

  it('run a Linux VM from an uploaded image', async () => {
    await open('/images');
    await press('Add image');
    await page
      .getByLabel('File', { exact: true })
      .setInputFiles(path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2'));
    await press('Add');
    await waitForText(page.getByRole('row', { name: /tiny-linux/ }), 'ready');
    await open('/vms');
    await press('Create your first VM');
    const read = (label: string) => page.getByLabel(label, { exact: true }).inputValue();
    login = { user: await read('User'), password: await read('Password') };
    await page.getByLabel('Host', { exact: true }).selectOption('host-2');
    // Overlay networks need WireGuard, which the image's kernel has, but a container's kernel may lack.
    await page.getByLabel('Network', { exact: true }).selectOption('lan');
    await saveScreenshot(page, 'journey-create-vm');
    await press('Create and start');
    await runInGuest('echo $((6 * 7)) > note; sync; echo saved-$(cat note)', 'saved-42');
  });

  it('restart the VM with its data when its host is lost', async () => {
    await getHost(2).powerCut();
    // The host's network namespace would still answer on its address.
    await getHost(2).setPartitioned(true);
    await runInGuest('echo found-$(cat note); BOOT=second', 'found-42');
  });

  it('replace the lost host, while the VM keeps running', async () => {
    const vmUrl = page.url();
    const blank = getHost(3);
    await open('/hosts');
    await selectAction(page, 'host-2', 'Replace…');
    await page.getByRole('alertdialog').getByRole('textbox').fill('host-2');
    await saveScreenshot(page, 'journey-replace');
    await press('Remove old host');
    await join(blank);
    await press('Done');
    const panel = page.getByRole('region', { name: 'New host host-2' });
    await panel.getByRole('button', { name: 'Finish…' }).click();
    await saveScreenshot(page, 'journey-finish');
    await press('Finish replacement');
    await page.getByRole('alertdialog').waitFor({ state: 'hidden' });
    await panel.waitFor({ state: 'hidden' });
    await waitForConsole(blank, /Dashboard: https:\/\/10\.0\.0\.12:.*This host: host-2 \(voter and node\)/s);
    await waitForNodes(3);

    await open('/storage');
    const oldDisk = page.getByRole('row', { name: getHost(2).disks[0]?.id ?? '' });
    await oldDisk.waitFor();
    await saveScreenshot(page, 'journey-degraded');
    await press('Add disks…');
    await eraseDisks([blank], 'Erase and add');
    await waitForText(getStorage(), 'All data has three copies.');
    await oldDisk.waitFor({ state: 'hidden' });
    await saveScreenshot(page, 'journey-healthy');
    await waitForRedundancy();
    await saveScreenshot(page, 'journey-overview');

    await page.goto(vmUrl);
    const vms = createVmsPage(page);
    await waitForText(vms.connection, /^connected$/);
    await vms.type('echo $BOOT-$(cat note)');
    await waitForText(vms.terminal, 'second-42');
  });

  it('add a host as a node, which returns after a power cut', async () => {
    const host = getHost(4);
    await open('/hosts');
    await press('Add host');
    await press('Create invitation');
    await join(host);
    await waitForConsole(host, /This host: host-4 \(node\)/);
    await waitForNodes(4);
    await host.powerCut();
    await page.getByRole('row', { name: 'host-4' }).getByText('Down', { exact: true }).waitFor();
    expect(await createDashboardPage(page).onlineVmHosts.count()).toBe(3);
    await host.boot();
    await waitForNodes(4);
    await waitForConsole(host, /This host: host-4 \(node\)/);
  });
});
