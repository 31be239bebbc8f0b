/** Tests the project switcher, the Projects page and the view of a member against a fake replica. */
// @module-tag extended
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { createVmsPage } from '../pages/vms-page';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

describe.runIf(hasBrowser)('projects', () => {
  const fake = useFakeReplica();
  let page: Page;
  beforeAll(async () => {
    ({ page } = await fake.signIn());
  });
  const press = (name: string) => createVmsPage(page).press(name);
  const field = (label: string) => page.getByRole('dialog').getByLabel(label, { exact: true });
  const switcher = () => page.getByLabel('Current project');

  it('shows the switcher only after a project has been created, and validates the form', async () => {
    await resetAndGoTo(page, '/projects');
    await expectPage(page.getByRole('rowheader', { name: 'default' })).toBeVisible();
    await expectPage(switcher()).toHaveCount(0);
    await press('Create project');
    await field('Name').fill('shop');
    await field('vCPUs').fill('many');
    await press('Create');
    await expectPage(field('vCPUs')).toHaveAttribute('aria-invalid', 'true');
    await expectAccessible(page);
    await field('vCPUs').fill('8');
    await press('Create');
    await expectPage(switcher().locator('option')).toHaveText(['All projects', 'default', 'shop']);
  });

  it('keeps the other limits when a project is edited', async () => {
    await selectAction(page, 'shop', 'Edit…');
    await field('Published ports').fill('443, 8000-8099');
    await press('Save');
    await expectPage(page.getByRole('row', { name: /^shop/ })).toContainText(/0 of 8.*Ports: 443, 8000-8099/);
  });

  it('switches with the keyboard, and follows a link to a VM in another project', async () => {
    await resetAndGoTo(page, '/vms');
    const listed = page.waitForRequest(
      (request) => request.url().includes('vms.list') && request.headers()['quorate-project'] === 'shop',
    );
    await switcher().press('End');
    await listed;
    await resetAndGoTo(page, '/vms?name=web1');
    await expectPage(switcher()).toHaveValue('default');
    const edited = page.waitForRequest(/vms\.edit/);
    await selectAction(page, 'web1', 'Protect from deletion');
    expect((await edited).postDataJSON()).toEqual({ name: 'web1', deletionProtection: true });
    expect((await edited).headers()).not.toHaveProperty('quorate-project');
    await switcher().selectOption('shop');
    await expectPage(page.getByRole('heading', { level: 1 })).toHaveText('VMs');
    await expectPage(switcher()).toHaveValue('shop');
  });

  it('gives a project viewer a read-only view without cluster administration', async () => {
    await resetAndGoTo(page, '/access?tab=tokens&new=1');
    await field('Name').fill('reader');
    await page.getByRole('radio', { name: /^Member/ }).check();
    await field('default').selectOption('viewer');
    await press('Create');
    const token = await page.getByRole('group', { name: 'API token', exact: true }).locator('code').textContent();

    const { page: member, problems } = await fake.browser().openPage({ colorScheme: 'dark' });
    await member.goto(`${fake.replica().url}/#token=${token}`);
    await expectPage(member.getByRole('navigation', { name: 'Pages' }).getByRole('link')).toHaveText([
      'Overview',
      'VMs',
      'Images',
      'Networks',
      'VM backups',
      'Tasks',
      'Events',
      'API tokens',
      'Account',
    ]);
    await expectPage(member.getByRole('button', { name: 'Create VM' })).toBeDisabled();
    await expectAccessible(member);
    await saveScreenshot(member, 'projects-member-dark');
    await expectPage(await openAction(member, 'web1', 'Edit…')).toContainText('developer role in project default');
    await resetAndGoTo(member, '/replicas');
    await expectPage(member.getByRole('heading', { level: 1 })).toHaveText('Page not available');
    expect(problems).toEqual([]);
  });

  it('fits the switcher into narrow windows', async () => {
    await resetAndGoTo(page, '/projects');
    for (const width of [360, 768, 1024]) {
      await page.setViewportSize({ width, height: 800 });
      await expectPage(page.getByRole('table', { name: 'Projects' })).toBeVisible();
      await saveScreenshot(page, `projects-width-${width}`);
      expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width);
    }
  });

  it('shows all VMs again after the selected project has been deleted', async () => {
    await selectAction(page, 'shop', 'Delete…');
    await createVmsPage(page).confirm('shop', 'Delete project');
    await expectPage(switcher()).toHaveCount(0);
    const listed = page.waitForRequest(/vms\.list/);
    await resetAndGoTo(page, '/vms');
    expect((await listed).headers()).not.toHaveProperty('quorate-project');
  });
});
