/** Tests the dialogs that rename a VM and move it to another project, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const BLOCKER = {
  id: 'CONFLICT',
  verdict: 'fail',
  detail: 'the quota is exceeded',
  fix: 'Run "quorate project set".',
} as const;

test.describe('the name and the project of a VM', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  const moves: unknown[] = [];
  test.use({
    replicaOptions: {
      services: ({ projects, vms }) => ({
        projects: {
          ...projects,
          requireExisting: async () => undefined,
          list: async (...request) => {
            const { items, ...rest } = await projects.list(...request);
            const names = { name: 'shop', fullName: 'shop', id: 'shop', isBuiltIn: undefined };
            const others = items.map((project) => ({ ...project, metadata: { ...project.metadata, ...names } }));
            return { ...rest, items: [...items, ...others] };
          },
        },
        vms: {
          ...vms,
          planMove: async (input, signal) => ({
            ...(await vms.planMove(input, signal)),
            blockers: input.newName === 'taken' ? [BLOCKER] : [],
          }),
          move: (input, context) => {
            moves.push(input);
            return vms.move(input, context);
          },
        },
      }),
    },
  });
  const getButton = (page: Page, name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true });

  test('renames a running VM, and stays on the same tab of its page', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=web1&tab=hardware');
    await selectAction(page, 'web1', 'Rename…');
    await page.getByLabel('New name').fill('db1');
    await getButton(page, 'Rename').click();
    await expect(page.getByRole('dialog')).toContainText('db1 already exists');
    await page.getByLabel('New name').fill('front');
    await getButton(page, 'Rename').click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('front');
    await expect(page).toHaveURL(/name=front&tab=hardware$/);
  });

  test('moves a stopped VM only after a preview without blockers', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=old');
    await selectAction(page, 'old', 'Move to project…');
    await expect(getButton(page, 'Move')).toBeDisabled();
    await page.getByLabel('Target project', { exact: true }).selectOption('shop');
    const preview = page.getByRole('region', { name: 'Preview' });
    await expect(preview).toContainText('NIC 0 moves from default (10.92.0.18) to default.shop (10.92.0.18).');
    await expect(preview).toContainText('Project shop: VM count 0 to 1');

    await page.getByLabel('Name in the target project').fill('taken');
    await expect(preview).toContainText(BLOCKER.fix);
    await expect(preview.getByRole('link')).toHaveText(['Projects page']);
    await expect(getButton(page, 'Move')).toBeDisabled();
    await expectAccessibleAndResponsive(page, 'vm-move');

    await page.getByLabel('Name in the target project').fill('archive');
    await expect(getButton(page, 'Move')).toBeEnabled();
    await getButton(page, 'Move').click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('archive.shop');
    expect(moves).toEqual([{ name: 'old', toProject: 'shop', newName: 'archive', nics: [], resourceVersion: '1' }]);
  });
});
