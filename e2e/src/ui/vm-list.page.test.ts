/** Tests the VM list on a simulated cluster with long names, many labels, a pending change and a dead host. */
import { expect, type Page } from '@playwright/test';
import { AppError } from '@quorate/core/errors/app-error';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import {
  DEFAULT_VIEWPORT,
  expectAccessibleAndResponsive,
  NARROW_VIEWPORT,
  saveScreenshots,
} from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const getRows = (page: Page) => page.locator('table[aria-label="VMs"] tbody tr');
const getRow = (page: Page, name: string) =>
  getRows(page).filter({ has: page.getByRole('link', { name, exact: true }) });
const select = async (page: Page, ...names: string[]): Promise<void> => {
  for (const name of names) await page.getByLabel(`Select ${name}`, { exact: true }).check();
};
const selectBulkAction = (page: Page, action: string) => selectAction(page, 'the selected VMs', action);

test.describe('the list of VMs', () => {
  test.use({ replicaOptions: { sampleData: 'untidy' } });
  test.afterEach(async ({ page, replica }) => {
    replica.clearPatches();
    await page.setViewportSize(DEFAULT_VIEWPORT);
  });

  test('shows at least 18 VMs at 1440 × 900 below the incident of a dead host', async ({ page, problems }) => {
    await page.setViewportSize({ width: 1440, height: 900 });
    await resetAndGoTo(page, '/vms');
    await expect(page.getByRole('region', { name: 'Status messages' })).toContainText('host-3');
    await expect(getRow(page, 'legacy-erp')).toContainText(/unreachable.*app=customer-portal.*\+5/);
    await expect(getRow(page, 'legacy-erp').getByRole('button', { name: /Last known state: running/ })).toBeVisible();
    await expect(getRow(page, 'db1').getByRole('button', { name: /^Changes are pending/ })).toBeVisible();
    await expect(page.getByText(/iB allocated to disks/)).toBeVisible();
    await saveScreenshots(page, 'vm-list');
    const boxes = await getRows(page).evaluateAll((rows) => rows.map((row) => row.getBoundingClientRect().toJSON()));
    expect(boxes.filter(({ bottom }) => bottom <= 900).length).toBeGreaterThanOrEqual(18);
    expect(Math.max(...boxes.map(({ height }) => height))).toBeLessThanOrEqual(33);
    await expect(page.getByRole('button', { name: 'Actions for db1' })).toBeInViewport({ ratio: 1 });
    await expectAccessibleAndResponsive(page, 'vm-list');
    expect(problems).toEqual([]);
  });

  test('sorts names naturally, and keeps another order in the URL', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?search=worker-');
    await expect(getRows(page).getByRole('rowheader')).toHaveText(
      Array.from({ length: 16 }, (_, index) => `worker-${index + 1}`),
    );
    await resetAndGoTo(page, '/vms');
    await vmsPage.press('HA');
    await expect(page).toHaveURL(/sort=ha/);
    await resetAndGoTo(page, '/vms?sort=-name');
    await expect(getRows(page).first()).toContainText('worker-16');
  });

  test('accepts a name or a label selector in one field, and adds up the matching VMs', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    const search = page.getByRole('searchbox');
    await search.fill('app in (');
    await expect(search).toHaveAccessibleDescription(/is not valid/);
    await search.fill('app in (web,customer-portal)');
    await expect(page.getByText(/^3 VMs · 3 vCPUs/)).toBeVisible();
    await search.fill('mail');
    await expect(getRows(page)).toHaveText([/mail1/]);
    await expect(page).toHaveURL(/\?search=mail$/);
    await search.clear();
    await page.getByLabel('Host', { exact: true }).selectOption('host-3');
    await expect(getRow(page, 'legacy-erp')).toBeVisible();
    await expect(getRow(page, 'db1')).toHaveCount(0);
  });

  test('keeps the page in the URL, and returns to the first page for a new search', async ({ page, replica }) => {
    await replica.patch('vms.list', async (real, { cursor }) => ({
      ...(await real()),
      total: 10_000,
      nextCursor: cursor ? null : 'worker-9',
    }));
    await resetAndGoTo(page, '/vms?state=running');
    await page.getByRole('button', { name: 'Next', exact: true }).click();
    await expect(page.getByText('Page 2 of 100')).toBeVisible();
    await expect(getRows(page).first()).toContainText('worker-10');
    await expect(page).toHaveURL(/after=worker-9$/);
    await page.getByRole('searchbox').fill('web');
    await expect(page).toHaveURL(/\?state=running&search=web$/);
  });

  test('shows the whole menu of the last row, and collapses the filters on a phone', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms');
    await vmsPage.press('Actions for worker-16');
    await expect(page.getByRole('group', { name: 'Power' })).toBeVisible();
    for (const item of await page.getByRole('menuitem').all()) await expect(item).toBeInViewport({ ratio: 0.9 });
    await page.keyboard.press('Escape');
    await page.setViewportSize(NARROW_VIEWPORT);
    await resetAndGoTo(page, '/vms');
    await expect(page.getByRole('list', { name: 'VMs' }).getByRole('link', { name: 'web1' })).toBeInViewport();
    await expect(page.getByLabel('State', { exact: true })).toBeHidden();
    await vmsPage.press('Filters');
    await expect(page.getByLabel('State', { exact: true })).toBeVisible();
  });

  test('sets and removes labels of the selected VMs, and keeps their other labels', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await resetAndGoTo(page, '/vms');
    await select(page, 'worker-1', 'worker-2');
    await selectBulkAction(page, 'Label…');
    const labels = page.getByLabel('Labels to set');
    await labels.fill('not a key');
    await expect(page.getByRole('button', { name: 'Label 2 VMs' })).toBeDisabled();
    await labels.fill('tier=gold, environment-');
    await saveScreenshots(page, 'vm-bulk-labels');
    await vmsPage.press('Label 2 VMs');
    await vmsPage.press('Done');
    const { items } = await replica.api.vms.list.query({ selector: 'tier=gold' });
    expect(items.map(({ metadata }) => metadata.labels)).toEqual(Array(2).fill({ app: 'worker', tier: 'gold' }));
  });

  test('creates snapshots and backups of the selected VMs, and plans their protection', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await resetAndGoTo(page, '/vms');
    await select(page, 'worker-3', 'worker-4', 'legacy-erp');
    await selectBulkAction(page, 'Snapshot…');
    await vmsPage.press('Snapshot 2 VMs');
    await vmsPage.press('Done');
    const getSnapshots = async () => (await replica.api.vms.get.query({ name: 'worker-4' })).status.snapshots;
    await expect.poll(getSnapshots).toMatchObject([{ name: 'snapshot-1' }]);

    const backups = await replica.spy('vmBackups.create', { id: 'backup000000', jobId: '01aaaaaaaaaaaaaaa' });
    await select(page, 'worker-5');
    await selectBulkAction(page, 'Back up…');
    await vmsPage.press('Back up 1 VM');
    await vmsPage.press('Done');
    expect(backups).toMatchObject([{ vm: 'worker-5' }]);

    await select(page, 'worker-6', 'worker-7');
    await vmsPage.press('Protect…');
    await expect(page.getByRole('list', { name: 'Plan' })).toContainText(/worker-6.*worker-7/);
  });

  test('reboots the selected VMs that are running, and lists a VM that was rejected', async ({
    page,
    vmsPage,
    replica,
  }) => {
    await replica.patch('vms.reboot', (real, { name }) => {
      if (name === 'worker-9') throw new AppError('VM_BUSY', { message: 'VM worker-9 is being migrated' });
      return real();
    });
    await resetAndGoTo(page, '/vms');
    await select(page, 'build1', 'worker-8', 'worker-9');
    await selectBulkAction(page, 'Reboot…');
    await vmsPage.press('Reboot 2 VMs');
    await expect(page.getByRole('alert').filter({ hasText: '1 of 2 VMs rebooting' })).toBeVisible();
    await expect(page.getByRole('list', { name: 'Failed' })).toContainText('VM worker-9 is being migrated');
  });

  test('names the selected VMs that an action leaves out, and why', async ({ page, replica }) => {
    await replica.api.vms.update.mutate({ name: 'worker-11', spec: { deletionProtection: true } });
    await resetAndGoTo(page, '/vms');
    await select(page, 'worker-11', 'worker-12');
    await selectBulkAction(page, 'Delete…');
    await expect(page.getByRole('alertdialog', { name: 'Delete 1 of 2 VMs?' })).toBeVisible();
    await expect(page.getByRole('list', { name: 'Left out' })).toContainText(/worker-11.*protect/);
    await expect(page.getByRole('list', { name: 'Selected items' })).toContainText(/worker-12.*deleted with 1 disk/);
    await saveScreenshots(page, 'vm-bulk-delete');
  });

  test('migrates, powers off and starts the selected VMs, and deletes them after "delete" is typed', async ({
    page,
    vmsPage,
  }) => {
    await resetAndGoTo(page, '/vms?search=worker-10');
    const selectAll = () => page.getByLabel('Select all 1 listed').check();
    const finish = async (verb: string, expected: RegExp) => {
      await vmsPage.press(`${verb} 1 VM`);
      await vmsPage.press('Done');
      await expect(getRows(page)).toHaveText([expected]);
      await expect(getRows(page).getByRole('button', { name: /…$/ })).toHaveCount(0);
      await selectAll();
    };
    await selectAll();
    await selectBulkAction(page, 'Power off…');
    await finish('Power off', /stopped/);
    await selectBulkAction(page, 'Migrate…');
    await finish('Migrate', /host-[12]/);
    await vmsPage.press('Start…');
    await finish('Start', /running/);
    await selectBulkAction(page, 'Delete…');
    await vmsPage.confirm('delete', 'Delete 1 VM');
    await vmsPage.press('Done');
    await expect(page.getByText('No VMs match the filters')).toBeVisible();
  });
});
