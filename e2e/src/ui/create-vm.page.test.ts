/** Tests the Create VM page on a simulated replica. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f ada@laptop';

const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });

const expectText = (page: Page, text: string | RegExp) => expect(page.getByText(text).first()).toBeVisible();
const openForm = async (page: Page, { isAdvanced = false } = {}): Promise<void> => {
  await resetAndGoTo(page, '/vms?new=1');
  await page.getByRole('radio', { name: 'Ubuntu' }).check();
  if (isAdvanced) await page.getByText('Advanced options').click();
};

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

test.describe('the Create VM page', () => {
  test.use({ replicaOptions: { runsVms: true } });
  test.afterEach(({ replica }) => replica.clearPatches());
  /** The simulator has no model of catalog images, so most tests replace the response. */
  const CREATED = { name: 'vm-1', node: 'host-0', jobId: '01aaaaaaaaaaaaaaa' };

  test('shows the name, system, size, network, login and protection on one screen', async ({ page }) => {
    await page.setViewportSize({ width: 1440, height: 900 });
    await openForm(page);
    await saveScreenshots(page, 'vm-new');
    for (const label of ['Name', 'Network', 'Version', 'Size', 'Host', 'Password', 'SSH keys'])
      await expect(field(page, label)).toBeInViewport({ ratio: 1 });
    await expect(page.getByRole('checkbox', { name: /^High availability/ })).toBeInViewport();
    expect(await page.evaluate(() => document.documentElement.scrollHeight)).toBe(900);
    await page.getByText('Advanced options').click();
    await expectAccessibleAndResponsive(page, 'vm-new-advanced');
  });

  test('sends every part of the form in its request', async ({ page, vmsPage, replica }) => {
    const requests = await replica.spy('vms.create', CREATED);
    await openForm(page, { isAdvanced: true });
    await field(page, 'Version').selectOption('ubuntu/24.04');
    await field(page, 'Size').selectOption('Medium');
    await vmsPage.press('Add disk');
    await field(page, 'Pool').selectOption('shared');
    await vmsPage.press('Add NIC');
    await field(page, 'IP address').last().fill('10.0.2.50');
    await field(page, 'MAC address').last().fill('52:54:00:AB:00:01');
    await vmsPage.press('Remove NIC 0');
    await field(page, 'Port forwarding').fill('2222:22');
    await field(page, 'SSH keys').fill(SSH_KEY);
    await field(page, 'Labels').fill('app=web\nenv=prod');
    await page.getByRole('checkbox', { name: /^High availability/ }).check();
    await field(page, 'Required host labels').fill('zone in (a,b)');
    await field(page, 'Preferred anti-affinity').fill('app=web\n!canary');
    await field(page, 'Cloud-init user data').fill('#cloud-config\na: b\n');
    await field(page, 'Secure Boot').selectOption('on');
    const password = await field(page, 'Password').inputValue();

    await vmsPage.press('Create and start');
    await expect(page).toHaveURL(/name=vm-1&tab=console/);

    expect(requests[0]).not.toHaveProperty('spec.firmware');
    expect(requests[0]).toMatchObject({
      metadata: { labels: { app: 'web', env: 'prod' } },
      spec: {
        image: 'ubuntu/24.04',
        cpus: 2,
        memory: '4GiB',
        ha: true,
        secureBoot: true,
        disks: [{}, { size: '10GiB', pool: 'shared' }],
        nics: [{ network: 'default', address: '10.0.2.50', mac: '52:54:00:ab:00:01', forwards: [{ hostPort: 2222 }] }],
        placement: { requiredNodeSelectors: ['zone in (a,b)'], preferredAntiAffinity: ['app=web', '!canary'] },
        cloudInit: { user: 'ubuntu', password, sshKeys: [SSH_KEY], userData: '#cloud-config\na: b\n' },
      },
    });
  });

  test('shows a rule only when it is broken, also in the collapsed section', async ({ page, vmsPage }) => {
    await openForm(page, { isAdvanced: true });
    await expect(field(page, 'Name')).toHaveAccessibleDescription('');
    await field(page, 'Required host labels').fill('zone in');
    await page.getByText('Advanced options').click();
    await field(page, 'Name').fill('Web 1');
    await field(page, 'SSH keys').fill('not a key');
    await field(page, 'vCPUs').fill('0');
    await vmsPage.press('Create and start');
    await expect(field(page, 'Name')).toHaveAccessibleDescription(/lowercase letters/);
    await expect(field(page, 'vCPUs')).toHaveAccessibleDescription('The value must be at least 1.');
    await expect(field(page, 'SSH keys')).toHaveAccessibleDescription(/not an SSH public key/);
    await expect(field(page, 'Required host labels')).toBeVisible();
  });

  test('shows the error of a creation that has left no VM', async ({ page, vmsPage, replica }) => {
    const { job } = await replica.api.jobs.enqueue.mutate({ kind: 'mail.send', queue: 'mail' });
    const error = { code: 'POOL_FULL', message: 'the pool is full' };
    await replica.patch('jobs.show', async (real) => ({ ...(await real()), phase: 'failed', error }));
    await replica.spy('vms.create', { ...CREATED, jobId: job.id });
    await openForm(page);
    await vmsPage.press('Create and start');
    await expectText(page, 'The pool is full.');
    await expect(page.getByRole('link', { name: 'Back to the Create VM page' })).toBeVisible();
    await replica.api.jobs.cancel.mutate({ id: job.id });
  });

  test('explains why high availability is not possible, and why no VM can be created', async ({ page, replica }) => {
    const create = page.getByRole('button', { name: 'Create and start' });
    await openForm(page);
    await page.getByRole('checkbox', { name: /^High availability/ }).check();
    await field(page, 'Storage pool').selectOption('local');
    await expect(create).toHaveAccessibleDescription(/local is not shared/);
    await replica.patch('nodes.list', async (real) => ({ ...(await real()), items: [] }));
    await page.reload();
    await expect(create).toHaveAccessibleDescription('No host is ready to run VMs.');
    replica.clearPatches();
    await page.reload();
    await create.waitFor();
  });

  test('shows and sends the high availability that the server plans', async ({ page, vmsPage, replica }) => {
    const requests = await replica.spy('vms.create', CREATED);
    await replica.api.pools.update.mutate({ name: 'shared', spec: { default: true } });
    const ha = page.getByRole('checkbox', { name: /^High availability/ });
    await openForm(page, { isAdvanced: true });
    await expect(ha).toBeChecked();
    await field(page, 'Required host labels').fill('zone=moon');
    await expect(ha).not.toBeChecked();
    await field(page, 'Required host labels').clear();
    await expect(ha).toBeChecked();
    await vmsPage.press('Create and start');
    await expect.poll(() => requests).toMatchObject([{ spec: { ha: true } }]);
    await replica.api.pools.update.mutate({ name: 'shared', spec: { default: false } });
  });

  test('sends a request again after a lost response, and then shows the password and the warnings', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await replica.createVm('vm-1');
    await replica.spy('vms.create', { ...CREATED, warnings: [{ code: 'NO_LOGIN', message: 'No one can log in.' }] });
    await openForm(page);
    const { keys, release } = await loseResponses(page);
    const password = await field(page, 'Password').inputValue();
    await vmsPage.press('Create and start');
    await expectText(page, 'Result unknown, checking…');
    release();
    await expectText(page, password);
    expect(keys.size).toBe(1);
    await page
      .getByRole('status')
      .filter({ hasText: 'No one can log in.' })
      .getByRole('button', { name: 'Dismiss' })
      .click();
    await expect(page.getByText('No one can log in.')).toBeHidden();
  });

  test('reports an unknown result in the status line after the user has left the form', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await replica.spy('vms.create', CREATED);
    await openForm(page);
    const { release } = await loseResponses(page);
    await vmsPage.press('Create and start');
    await expectText(page, 'Result unknown, checking…');
    await vmsPage.press('Cancel');
    const messages = page.getByRole('region', { name: 'Status messages' });
    await expect(messages).toContainText('is not confirmed yet');
    release();
    await expect(messages).toContainText('Change applied');
  });

  test('saves an SSH key, and resets only the entered cloud-init settings of a VM', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await replica.createVm('keyed');
    const inputs = await replica.spy('vms.setCloudInit', { ...CREATED, name: 'keyed' });
    await resetAndGoTo(page, '/account');
    await vmsPage.press('Add SSH key…');
    await page.getByRole('dialog').getByLabel('Name').fill('laptop');
    await field(page, 'Public key').fill(SSH_KEY);
    await vmsPage.press('Save key');
    await expect(page.getByRole('list', { name: 'Your SSH keys' })).toContainText('SHA256:');
    await resetAndGoTo(page, '/vms');
    await selectAction(page, 'keyed', 'Reset keys or password…');
    await page.getByLabel('Use my saved keys (laptop)').check();
    await page.getByText('Advanced options').click();
    const buffer = Buffer.from([0x1f, 0x8b, 0, 0xff]);
    await page.getByLabel('User data file').setInputFiles({ name: 'a.gz', mimeType: 'application/gzip', buffer });
    await expect(field(page, 'Cloud-init user data')).toBeDisabled();
    await vmsPage.press('Save');
    await expect
      .poll(() => inputs)
      .toMatchObject([{ name: 'keyed', useSavedKeys: true, userDataBase64: buffer.toString('base64') }]);
    expect(inputs[0]).not.toHaveProperty('password');
  });
});
