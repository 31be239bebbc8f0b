/** Tests the project switcher, the Projects page and the view of a member. */

import { expect, type Page } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { createVmsPage } from '../pages/vms-page';
import { test } from './testing/simulated-fixtures';

/** Returns a list that grows by each call that the page sends, over HTTP or on its WebSocket. */
const recordCalls = async (page: Page) => {
  const calls: { readonly path?: string; readonly project?: string | undefined; readonly input?: unknown }[] = [];
  page.on('request', (request) => {
    const { pathname, searchParams } = new URL(request.url());
    const project = request.headers()['quorate-project'];
    calls.push({ path: pathname.replace('/trpc/', ''), project, input: searchParams.get('input') });
  });
  const session = await page.context().newCDPSession(page);
  session.on('Network.webSocketFrameSent', ({ response }) => {
    if (response.opcode === 1) calls.push(JSON.parse(response.payloadData));
  });
  await session.send('Network.enable');
  return calls;
};

test.describe('projects', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { runsVms: true } });
  const press = (page: Page, name: string) => createVmsPage(page).press(name);
  const field = (page: Page, label: string) => page.getByRole('dialog').getByLabel(label, { exact: true });
  const switcher = (page: Page) => page.getByLabel('Current project');

  test('shows the switcher only after a project has been created, and validates the form', async ({
    page,
    replica,
  }) => {
    await replica.createVm('web1');
    await resetAndGoTo(page, '/projects');
    await expect(page.getByRole('rowheader', { name: 'default' })).toBeVisible();
    await expect(switcher(page)).toHaveCount(0);
    await press(page, 'Create project');
    await field(page, 'Name').fill('shop');
    await field(page, 'vCPUs').fill('many');
    await press(page, 'Create');
    await expect(field(page, 'vCPUs')).toHaveAttribute('aria-invalid', 'true');
    await expectAccessible(page);
    await field(page, 'vCPUs').fill('8');
    await press(page, 'Create');
    await expect(switcher(page).locator('option')).toHaveText(['All projects', 'default', 'shop']);
  });

  test('keeps the other limits when a project is edited', async ({ page }) => {
    await selectAction(page, 'shop', 'Edit…');
    await field(page, 'Published ports').fill('443, 8000-8099');
    await press(page, 'Save');
    await expect(page.getByRole('row', { name: /^shop/ })).toContainText(/0 of 8.*Ports: 443, 8000-8099/);
  });

  test('changes a budget, and keeps the quota', async ({ page }) => {
    await selectAction(page, 'shop', 'Budgets…');
    await field(page, 'Stored records').fill('32MiB');
    const saved = page.waitForRequest((request) => request.url().includes('projects.update'));
    await press(page, 'Save');
    expect((await saved).postDataJSON().spec).toMatchObject({ budgets: { recordBytes: '32MiB' }, quota: { cpus: 8 } });
    await expect(page.getByRole('dialog')).toBeHidden();
  });

  test('switches with the keyboard, and follows a link to a VM in another project', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    await expect(page.getByRole('link', { name: 'web1' })).toBeVisible();
    await switcher(page).press('End');
    await expect(page.getByText('No VMs yet')).toBeVisible();
    await resetAndGoTo(page, '/vms?name=web1');
    await expect(switcher(page)).toHaveValue('default');
    const edited = page.waitForRequest(/vms\.update/);
    await selectAction(page, 'web1', 'Protect from deletion');
    expect((await edited).postDataJSON()).toEqual({ name: 'web1', spec: { deletionProtection: true } });
    expect((await edited).headers()).not.toHaveProperty('quorate-project');
    await switcher(page).selectOption('shop');
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('VMs');
    await expect(switcher(page)).toHaveValue('shop');
  });

  test('limits events, jobs and the audit log to the project, and marks cluster-wide pages', async ({ page }) => {
    await switcher(page).selectOption('shop');
    const mark = page.getByText('Cluster-wide, not only shop');
    const calls = await recordCalls(page);
    const findCall = (path: string) => calls.findLast((call) => call.path === path);
    for (const [path, procedure] of [
      ['/events', 'events.list'],
      ['/jobs', 'jobs.list'],
      ['/hosts?name=host-0&tab=vms', 'vms.list'],
    ] as const) {
      await resetAndGoTo(page, path);
      await expect.poll(() => findCall(procedure)?.project).toBe('shop');
      await expect(mark).toHaveCount(0);
    }
    await resetAndGoTo(page, '/events?only=requests');
    await expect.poll(() => JSON.stringify(findCall('audit.list')?.input ?? null)).toContain('shop');
    await resetAndGoTo(page, '/hosts');
    await expect(mark).toBeVisible();
  });

  test('gives a project viewer a read-only view without cluster administration', async ({
    page,
    openPage,
    replica,
  }) => {
    await resetAndGoTo(page, '/access?tab=tokens&new=1');
    await field(page, 'Name').fill('reader');
    await page.getByRole('radio', { name: /^Member/ }).check();
    await field(page, 'default').selectOption('viewer');
    await press(page, 'Create');
    const token = await page.getByRole('group', { name: 'API token', exact: true }).locator('code').textContent();

    const { page: member, problems } = await openPage({ colorScheme: 'dark' });
    await member.goto(`${replica.url}/#token=${token}`);
    await expect(member.getByRole('navigation', { name: 'Pages' }).getByRole('link')).toHaveText([
      'Overview',
      'VMs',
      'Images',
      'Networks',
      'Backups',
      'Activity',
      'API access',
    ]);
    await expect(member.getByRole('button', { name: 'Create VM' })).toBeDisabled();
    await expectAccessible(member);
    await saveScreenshot(member, 'projects-member-dark');
    await expect(await openAction(member, 'web1', 'Change size…')).toContainText('developer role in project default');
    await resetAndGoTo(member, '/control-plane');
    await expect(member.getByRole('heading', { level: 1 })).toHaveText('Page not available');
    expect(problems).toEqual([]);
  });

  test('fits the switcher into narrow windows', async ({ page }) => {
    await resetAndGoTo(page, '/projects');
    for (const width of [360, 768, 1024]) {
      await page.setViewportSize({ width, height: 800 });
      await expect(page.getByRole('table', { name: 'Projects' })).toBeVisible();
      await saveScreenshot(page, `projects-width-${width}`);
      expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width);
    }
  });

  test('shows all VMs again after the selected project has been deleted', async ({ page }) => {
    await selectAction(page, 'shop', 'Delete…');
    await createVmsPage(page).confirm('shop', 'Delete project');
    await expect(switcher(page)).toHaveCount(0);
    await resetAndGoTo(page, '/vms');
    await expect(page.getByRole('link', { name: 'web1' })).toBeVisible();
  });
});

test.describe('a member of two projects', () => {
  test.use({ replicaOptions: { runsVms: true } });

  test('sees which of the selected VMs Protect leaves out', async ({ openPage, replica }) => {
    await replica.api.projects.create.mutate({ metadata: { name: 'shop' }, spec: { pools: ['*'] } });
    await replica.createVm('web', { powerState: 'stopped' });
    await replica.createVm('app', { powerState: 'stopped' }, { project: 'shop' });
    const projectRoles = { shop: 'developer', default: 'viewer' } as const;
    const { plaintext } = await replica.api.access.tokens.create.mutate({ name: 'dev', role: 'member', projectRoles });
    const { page } = await openPage({});
    await page.goto(`${replica.url}/vms#token=${plaintext}`);
    await page.getByLabel('Current project').selectOption({ label: 'All projects' });
    await page.getByLabel('Select all 2 listed').check();
    await createVmsPage(page).press('Protect…');
    await expect(page.getByRole('list', { name: 'Left out' })).toContainText(/web.*role/);
    await expect(page.getByRole('list', { name: 'Plan' }).getByRole('listitem')).toHaveText([/^app/]);
  });
});
