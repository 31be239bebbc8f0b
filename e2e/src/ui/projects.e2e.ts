/**
 * Tests projects through the dashboard, against three real replicas with real QEMU. An administrator and a developer
 * each have a browser page. Each test builds on the previous one.
 */
import { text } from 'node:stream/consumers';
import { expect, type Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import { hasQemu } from '../harness/vm-processes';
import { openAction, selectAction } from '../pages/action-menu';
import { goTo, resetAndGoTo } from '../pages/all-pages';
import { createSignInPage } from '../pages/sign-in-page';
import { createVmsPage } from '../pages/vms-page';
import { test as base } from './testing/drill-fixtures';

const jobWait = { timeout: 40_000 };
const PASSWORD = 'orange kettle by the window';

const press = (page: Page, name: string) => createVmsPage(page).press(name);
const field = (page: Page, label: string) => page.getByRole('dialog').getByLabel(label, { exact: true });
const submit = async (page: Page, verb: string): Promise<void> => {
  await page.getByRole('dialog').getByRole('button', { name: verb, exact: true }).click();
  await expect.poll(() => page.getByRole('dialog').allInnerTexts(), { timeout: 15_000 }).toEqual([]);
};

type DeveloperFixtures = {
  readonly developer: Page;
  /** The rejected requests and uncaught exceptions of the developer's page. */
  readonly rejected: string[];
};

const test = base.extend<{ readonly admin: Page }, DeveloperFixtures>({
  admin: ({ page }, use) => use(page),
  rejected: [({}, use) => use([]), { scope: 'worker' }],
  developer: [
    async ({ browser, rejected }, use) => {
      const page = await browser.newPage();
      page.on('response', (response) => {
        if ([400, 403].includes(response.status())) rejected.push(`${response.status()} ${response.url()}`);
      });
      page.on('pageerror', (error) => rejected.push(String(error)));
      await use(page);
    },
    { scope: 'worker' },
  ],
});

test.use({
  clusterOptions: {
    name: 'projects-page',
    count: 3,
    founders: 3,
    block: 204,
    config: { node: { enabled: true, accel: 'tcg' } },
  },
});

test.describe('projects in the dashboard', () => {
  test.describe.configure({ mode: 'serial' });
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  test.skip(!hasQemu(), 'QEMU is not installed.');

  test('creates a project and a developer, who sees the project as soon as the role is granted', async ({
    admin,
    developer,
    cluster,
  }) => {
    const replica = await cluster.bootstrap();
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
    await expect(admin.getByRole('row', { name: /^shop/ })).toContainText('0 of 2');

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
    await expect(developer.getByText('You are not a member of any project')).toBeVisible(jobWait);

    await goTo(admin, '/projects');
    await selectAction(admin, 'shop', 'Manage members…');
    await field(admin, 'Username').fill('dana');
    await press(admin, 'Add member');
    await expect(admin.getByRole('row', { name: /^dana/ })).toContainText('Developer');
    await field(admin, 'Type').selectOption('group');
    await field(admin, 'Group name').fill('testers');
    await press(admin, 'Add member');
    await selectAction(admin, 'testers', 'Change role to viewer');
    await expect(admin.getByRole('row', { name: /^testers/ })).toContainText('Viewer');
    await saveScreenshot(admin, 'projects-members');
    await selectAction(admin, 'testers', 'Remove from project');
    await expect(admin.getByRole('row', { name: /^testers/ })).toHaveCount(0);
    await expect(developer.getByRole('region', { name: 'Project shop' })).toContainText('0 of 2', jobWait);
  });

  test('lets the developer create a VM, open its console, download its YAML and protect it', async ({
    developer,
    cluster,
  }) => {
    await cluster
      .replica(0)
      .mutate('vms.create', { metadata: { name: 'web' }, spec: { image: 'tiny', powerState: 'stopped' } });
    await press(developer, 'Create your first VM');
    await developer.getByLabel('Name', { exact: true }).fill('web');
    await expect(developer.getByRole('checkbox', { name: /^High availability/ })).toHaveAccessibleName(
      /Ask an administrator/,
    );
    await developer.getByRole('radio', { name: 'tiny', exact: true }).check();
    await developer.getByLabel('Memory (MiB)').fill('1024');
    await expect(developer.getByText('This VM would exceed the quota for: Memory.')).toBeVisible();
    await saveScreenshot(developer, 'projects-quota');
    await developer.getByLabel('Memory (MiB)').fill('32');
    await press(developer, 'Create and start');
    await expect(createVmsPage(developer).connection).toHaveText('connected', jobWait);

    await selectAction(developer, 'web.shop', 'View as YAML');
    const download = developer.waitForEvent('download');
    await press(developer, 'Download');
    expect(await text(await (await download).createReadStream())).toMatch(/kind: VM.*name: web\n.*project: shop/s);

    await press(developer, 'Edit');
    const editor = developer.getByRole('textbox', { name: 'YAML' });
    await editor.fill((await editor.inputValue()).replace('metadata:\n', 'metadata:\n  description: edited\n'));
    await press(developer, 'Preview changes');
    await expect(developer.getByRole('list', { name: 'Changes' })).toContainText(/metadata\.description.*edited/);
    await press(developer, 'Apply');
    await expect(developer.getByText('Applied the manifest: 1 updated')).toBeVisible(jobWait);
    await developer.getByRole('list', { name: 'Changes' }).getByRole('link', { name: 'web.shop' }).click();

    await selectAction(developer, 'web.shop', 'Protect from deletion');
    await expect(developer.getByText('protected from deletion', { exact: true })).toBeVisible(jobWait);
    await expect(await openAction(developer, 'web.shop', 'Delete…')).toContainText('Remove the protection first');
  });

  test('creates networks, security groups and backups in the project', async ({ admin, developer }) => {
    await goTo(developer, '/networks?new=1');
    await field(developer, 'Name').fill('backend');
    await submit(developer, 'Create');
    await expect(developer.getByRole('link', { name: 'backend.shop' })).toBeVisible();

    await goTo(admin, '/networks?tab=security-groups&new=1');
    await field(admin, 'Project').selectOption('shop');
    await press(admin, 'Continue');
    await field(admin, 'Name').fill('all');
    await admin.getByRole('radio', { name: 'All VMs' }).check();
    await expect(admin.getByText('Matching VMs: web.shop.')).toBeVisible();
    await submit(admin, 'Create');
    await expect(admin.getByRole('rowheader', { name: 'all.shop' })).toBeVisible();

    await goTo(developer, '/vms?name=web.shop&tab=backups');
    await press(developer, 'Back up now…');
    await developer.getByText('Verify the backup by booting').click();
    await submit(developer, 'Create backup');
    await expect(developer.getByRole('button', { name: /^Restore backup of/ })).toBeVisible(jobWait);
    await expect(await openAction(developer, /^Actions for backup/, 'Delete…')).toContainText('Only an administrator');
  });

  test('shows the developer only images of the project and public images', async ({ admin, developer }) => {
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
      await expect(page.getByRole('row', { name: new RegExp(`^${name}`) })).toContainText('ready', jobWait);
    }
    const names = developer.getByRole('table', { name: 'Images', exact: true });
    await expect(names).toContainText('own@shop');
    await expect(names).not.toContainText('base');
    await selectAction(admin, 'base', 'Make public');
    await expect(names).toContainText('base');
  });

  for (const [kind, path, name] of [
    ['Project', '/projects', 'shop'],
    ['Image', '/images', 'own@shop'],
    ['Network', '/networks', 'default.shop'],
    ['SecurityGroup', '/networks?tab=security-groups', 'all.shop'],
    ['StoragePool', '/storage', 'local'],
  ] as const) {
    test(`shows a manifest of the kind ${kind}`, async ({ admin }) => {
      await resetAndGoTo(admin, path);
      await selectAction(admin, name, 'View as YAML');
      await expect(admin.getByRole('dialog')).toContainText(`kind: ${kind}`);
    });
  }

  test('shows a manifest of the kind Node', async ({ admin }) => {
    await resetAndGoTo(admin, '/hosts?name=quorate-0&tab=configuration');
    await press(admin, 'View as YAML');
    await expect(admin.getByRole('dialog')).toContainText('kind: Node');
    await admin.keyboard.press('Escape');
  });

  test('never opens a VM of the selected project for a link to a VM of the default project', async ({
    admin,
    developer,
    cluster,
  }) => {
    await goTo(developer, '/vms?name=web');
    await expect(developer.getByText('You have no access to project default')).toBeVisible();

    await goTo(admin, '/vms');
    await expect(admin.getByRole('rowheader')).toHaveText([/web$/, /web\.shop$/]);
    await admin.getByLabel('Current project').selectOption('shop');
    await admin.reload();
    await expect(admin.getByRole('rowheader')).toHaveText([/web\.shop$/]);
    await goTo(admin, '/vms?name=web');
    await selectAction(admin, 'web', 'Protect from deletion');
    await expect
      .poll(() => cluster.replica(0).query('vms.get', { name: 'web' }), jobWait)
      .toMatchObject({ metadata: { fullName: 'web' }, spec: { deletionProtection: true } });
  });

  test('sends no denied request on any page or tab of the developer', async ({ developer, rejected }) => {
    const paths = new Set(['/', '/vms?name=web.shop', '/hosts']);
    // The loop also visits the paths that it adds.
    for (const path of paths) {
      await resetAndGoTo(developer, path);
      if (path !== '/account') await expect(developer.locator('main h1')).not.toHaveText('Account');
      await expect(developer.locator('main div[aria-hidden][class*="animate-pulse"]')).toHaveCount(0);
      expect.soft(await developer.getByRole('main').getByRole('alert').allInnerTexts(), path).toEqual([]);
      const links = await developer.locator('nav a').evaluateAll((all) => all.map((link) => link.getAttribute('href')));
      for (const link of links) paths.add(link ?? '/');
      await saveScreenshot(developer, `projects-page${path.replaceAll(/\W+/g, '-')}`);
    }
    // These are the three first paths, ten other pages and tabs, and the six tabs of the VM.
    expect(paths.size).toBeGreaterThanOrEqual(19);
    await goTo(developer, '/jobs');
    await press(developer, 'vm.create');
    await expect(developer.getByRole('group', { name: 'Payload' })).toContainText('web.shop');
    await resetAndGoTo(developer, '/vms');
    await developer.keyboard.press('Control+k');
    await developer.getByRole('dialog').getByRole('combobox').fill('web');
    await expect(developer.getByRole('option', { name: 'web.shop VMs' })).toBeVisible();
    await developer.keyboard.press('Escape');
    expect(rejected).toEqual([]);
  });

  test('fails over to another replica for the developer', async ({ developer, cluster, rejected }) => {
    await cluster.replica(0).killAll();
    await expect(developer.getByRole('button', { name: /Dismiss/ })).toBeVisible(jobWait);
    await goTo(developer, '/networks?new=1');
    await field(developer, 'Name').fill('after-failover');
    await submit(developer, 'Create');
    await expect(developer.getByRole('link', { name: 'after-failover.shop' })).toBeVisible(jobWait);
    await saveScreenshot(developer, 'projects-failover');
    expect(rejected).toEqual([]);
  });
});
