/**
 * Tests projects through the dashboard, against three real replicas with real QEMU. An administrator and a developer
 * each have a browser page. Each test builds on the previous one.
 */
import { text } from 'node:stream/consumers';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { openAction, selectAction } from '../pages/action-menu';
import { goTo, resetAndGoTo } from '../pages/all-pages';
import { createSignInPage } from '../pages/sign-in-page';
import { createVmsPage } from '../pages/vms-page';

const executablePath = chromiumPath();
const slow = { timeout: 180_000 };
const jobWait = { timeout: 40_000 };
const PASSWORD = 'orange kettle by the window';

const press = (page: Page, name: string) => createVmsPage(page).press(name);
const field = (page: Page, label: string) => page.getByRole('dialog').getByLabel(label, { exact: true });
const submit = async (page: Page, verb: string): Promise<void> => {
  await page.getByRole('dialog').getByRole('button', { name: verb, exact: true }).click();
  await expect.poll(() => page.getByRole('dialog').allInnerTexts(), { timeout: 15_000 }).toEqual([]);
};

describe.runIf(executablePath !== null && hasQemu())('projects in the dashboard', () => {
  const getCluster = useCluster('projects-page', {
    count: 3,
    founders: 3,
    block: 204,
    story: true,
    config: { node: { enabled: true, accel: 'tcg' } },
  });
  let browser: Browser;
  let admin: Page;
  let developer: Page;
  const rejected: string[] = [];
  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    admin = (await browser.openPage()).page;
    developer = (await browser.openPage()).page;
    developer.on('response', (response) => {
      if ([400, 403].includes(response.status())) rejected.push(`${response.status()} ${response.url()}`);
    });
    developer.on('pageerror', (error) => rejected.push(String(error)));
  }, 60_000);
  afterAll(() => browser?.close(), 30_000);
  beforeEach(() => {
    getCluster();
  });

  it('creates a project and a developer, who sees the project as soon as the role is granted', slow, async () => {
    const replica = await getCluster().bootstrap();
    await createSignInPage(admin).signIn(`${replica.publicUrl}/projects`, {
      name: ADMINISTRATOR,
      password: readPassword(replica),
    });
    await press(admin, 'Create project');
    await field(admin, 'Name').fill('shop');
    await field(admin, 'VMs').fill('2');
    await field(admin, 'Memory (GiB)').fill('0.5');
    await saveScreenshot(admin, 'projects-create');
    await submit(admin, 'Create');
    await expectPage(admin.getByRole('row', { name: /^shop/ })).toContainText('0 of 2');

    await goTo(admin, '/access?new=1');
    await field(admin, 'Username').fill('dana');
    await admin.getByRole('radio', { name: /^Member/ }).check();
    await saveScreenshot(admin, 'projects-user');
    await press(admin, 'Create');
    const password = (await admin.getByRole('group', { name: 'Password' }).locator('code').textContent()) ?? '';
    await createSignInPage(developer).signIn(replica.publicUrl, { name: 'dana', password });
    await developer.locator('[autocomplete="new-password"]').first().fill(PASSWORD);
    await developer.locator('[autocomplete="current-password"]').fill(password);
    await developer.locator('[autocomplete="new-password"]').last().fill(PASSWORD);
    await developer.keyboard.press('Enter');
    await expectPage(developer.getByText('You are not a member of any project')).toBeVisible(jobWait);

    await goTo(admin, '/projects');
    await selectAction(admin, 'shop', 'Manage members…');
    await field(admin, 'Username').fill('dana');
    await press(admin, 'Add member');
    await expectPage(admin.getByRole('row', { name: /^dana/ })).toContainText('Developer');
    await field(admin, 'Type').selectOption('group');
    await field(admin, 'Group name').fill('testers');
    await press(admin, 'Add member');
    await selectAction(admin, 'testers', 'Change role to viewer');
    await expectPage(admin.getByRole('row', { name: /^testers/ })).toContainText('Viewer');
    await saveScreenshot(admin, 'projects-members');
    await selectAction(admin, 'testers', 'Remove from project');
    await expectPage(admin.getByRole('row', { name: /^testers/ })).toHaveCount(0);
    await expectPage(developer.getByRole('region', { name: 'Project shop' })).toContainText('0 of 2', jobWait);
  });

  it('lets the developer create a VM, open its console, download its YAML and protect it', slow, async () => {
    await getCluster().replica(0).mutate('vms.create', { name: 'web', image: 'tiny', start: false });
    await press(developer, 'Create your first VM');
    await field(developer, 'Name').fill('web');
    await field(developer, 'Image').selectOption('tiny');
    await field(developer, 'Memory (MiB)').fill('1024');
    await expectPage(developer.getByText('This VM would exceed the quota for: Memory.')).toBeVisible();
    await saveScreenshot(developer, 'projects-quota');
    await field(developer, 'Memory (MiB)').fill('32');
    await submit(developer, 'Create and start');
    await expectPage(createVmsPage(developer).connection).toHaveText('connected', jobWait);

    await selectAction(developer, 'web.shop', 'View as YAML');
    const download = developer.waitForEvent('download');
    await press(developer, 'Download');
    expect(await text(await (await download).createReadStream())).toMatch(/kind: VM.*name: web\n.*project: shop/s);
    await developer.keyboard.press('Escape');

    await selectAction(developer, 'web.shop', 'Protect from deletion');
    await expectPage(developer.getByText('protected from deletion', { exact: true })).toBeVisible(jobWait);
    await expectPage(await openAction(developer, 'web.shop', 'Delete…')).toContainText('Remove the protection first');
  });

  it('creates networks, security groups and backups in the project', slow, async () => {
    await goTo(developer, '/networks?new=1');
    await field(developer, 'Name').fill('backend');
    await submit(developer, 'Create');
    await expectPage(developer.getByRole('link', { name: 'backend.shop' })).toBeVisible();

    await goTo(admin, '/networks?tab=security-groups&new=1');
    await field(admin, 'Project').selectOption('shop');
    await press(admin, 'Continue');
    await field(admin, 'Name').fill('all');
    await admin.getByText('Apply to all VMs').click();
    await expectPage(admin.getByText('Matching VMs: web.shop.')).toBeVisible();
    await submit(admin, 'Create');
    await expectPage(admin.getByRole('rowheader', { name: 'all.shop' })).toBeVisible();

    await goTo(developer, '/vms?name=web.shop&tab=backups');
    await press(developer, 'Back up now…');
    await developer.getByText('Verify the backup by booting').click();
    await submit(developer, 'Create backup');
    await expectPage(developer.getByText('Retained until')).toBeVisible(jobWait);
    await expectPage(await openAction(developer, /^Actions for backup/, 'Delete…')).toContainText(
      'Only an administrator',
    );
  });

  it('shows the developer only images of the project and public images', slow, async () => {
    for (const [page, name] of [
      [admin, 'base'],
      [developer, 'own'],
    ] as const) {
      await goTo(page, '/images?new=1');
      if (page === admin) await press(admin, 'Continue');
      await field(page, 'File').setInputFiles({
        name: `${name}.raw`,
        mimeType: 'application/octet-stream',
        buffer: Buffer.alloc(2 ** 20, name).fill('55aa', 510, 512, 'hex'),
      });
      await submit(page, 'Add');
      await expectPage(page.getByRole('row', { name: new RegExp(`^${name}`) })).toContainText('ready', jobWait);
    }
    const names = developer.getByRole('table', { name: 'Images', exact: true });
    await expectPage(names).toContainText('own@shop');
    await expectPage(names).not.toContainText('base');
    await selectAction(admin, 'base', 'Make public');
    await expectPage(names).toContainText('base');
  });

  it.each([
    ['Project', '/projects', 'shop'],
    ['Image', '/images', 'own@shop'],
    ['Network', '/networks', 'default.shop'],
    ['SecurityGroup', '/networks?tab=security-groups', 'all.shop'],
    ['Node', '/nodes', 'quorate-0'],
    ['StoragePool', '/storage', 'local'],
  ])('shows a manifest of the kind %s', slow, async (kind, path, name) => {
    await resetAndGoTo(admin, path);
    await selectAction(admin, name, 'View as YAML');
    await expectPage(admin.getByRole('dialog')).toContainText(`kind: ${kind}`);
  });

  it('never opens a VM of the selected project for a link to a VM of the default project', slow, async () => {
    await goTo(developer, '/vms?name=web');
    await expectPage(developer.getByText('You have no access to project default')).toBeVisible();

    await goTo(admin, '/vms');
    await expectPage(admin.getByRole('rowheader')).toHaveText([/web$/, /web\.shop$/]);
    await admin.getByLabel('Current project').selectOption('shop');
    await admin.reload();
    await expectPage(admin.getByRole('rowheader')).toHaveText([/web\.shop$/]);
    await goTo(admin, '/vms?name=web');
    await selectAction(admin, 'web', 'Protect from deletion');
    await expect
      .poll(() => getCluster().replica(0).query('vms.get', { name: 'web' }), jobWait)
      .toMatchObject({ name: 'web', deletionProtection: true });
  });

  it('sends no denied request on any page or tab of the developer', slow, async () => {
    const paths = new Set(['/', '/vms?name=web.shop', '/nodes']);
    // The loop also visits the paths that it adds.
    for (const path of paths) {
      await resetAndGoTo(developer, path);
      if (path !== '/account') await expectPage(developer.locator('main h1')).not.toHaveText('Account');
      await expectPage(developer.locator('main div[aria-hidden][class*="animate-pulse"]')).toHaveCount(0);
      expect.soft(await developer.getByRole('main').getByRole('alert').allInnerTexts(), path).toEqual([]);
      const links = await developer.locator('nav a').evaluateAll((all) => all.map((link) => link.getAttribute('href')));
      for (const link of links) paths.add(link ?? '/');
      await saveScreenshot(developer, `projects-page${path.replaceAll(/\W+/g, '-')}`);
    }
    expect(paths.size).toBeGreaterThan(20);
    await goTo(developer, '/jobs');
    await press(developer, 'vm.create');
    await expectPage(developer.getByRole('group', { name: 'Payload' })).toContainText('web.shop');
    await resetAndGoTo(developer, '/vms');
    await developer.keyboard.press('Control+k');
    await developer.getByRole('dialog').getByRole('combobox').fill('web');
    await expectPage(developer.getByRole('option', { name: /web\.shop/ })).toBeVisible();
    await developer.keyboard.press('Escape');
    expect(rejected).toEqual([]);
  });

  it('fails over to another replica for the developer', slow, async () => {
    await getCluster().replica(0).killAll();
    await expectPage(developer.getByRole('button', { name: /Dismiss/ })).toBeVisible(jobWait);
    await goTo(developer, '/networks?new=1');
    await field(developer, 'Name').fill('after-failover');
    await submit(developer, 'Create');
    await expectPage(developer.getByRole('link', { name: 'after-failover.shop' })).toBeVisible(jobWait);
    await saveScreenshot(developer, 'projects-failover');
    expect(rejected).toEqual([]);
  });
});
