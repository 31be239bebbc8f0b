/** Tests the notice of an instant restore in Chromium, against a fake replica. */

import { expect } from '@playwright/test';
import type { VmRestoreStatus } from '@quorate/core/api/vm-instant-restore';
import type { Vm } from '@quorate/core/api/vms';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

const COPYING: VmRestoreStatus = { backup: 'b1', state: 'copying', percent: 40, detail: null, canUndo: false };

test.describe('a VM that is being restored', () => {
  test.describe.configure({ mode: 'serial' });
  let status: Partial<Vm['status']> = {};
  let undoInput: unknown;
  const withStatus = (vm: Vm): Vm => ({ ...vm, status: { ...vm.status, ...status } });
  test.use({
    replicaOptions: {
      services: ({ vms }) => ({
        vms: {
          ...vms,
          get: (name, signal) => vms.get(name, signal).then(withStatus),
          undoRestore: (input, context) => {
            undoInput = input;
            return vms.undoRestore(input, context);
          },
        },
      }),
    },
  });

  test('shows the progress, and undoes a failed restore in place', async ({ page }) => {
    const undo = page.getByRole('button', { name: 'Undo the restore' });
    status = { restore: COPYING };
    await resetAndGoTo(page, '/vms?name=web1');
    await expect(page.getByRole('progressbar', { name: 'Disk copy progress' })).toHaveAttribute('aria-valuenow', '40');
    await expect(undo).toHaveCount(0);

    const restore: VmRestoreStatus = { ...COPYING, state: 'failed', detail: 'a pack is missing', canUndo: true };
    status = { state: 'stopped', pid: null, restore };
    await page.reload();
    await expect(page.getByText('The copy cannot finish (40%): a pack is missing.')).toBeVisible();
    await undo.click();
    const dialog = page.getByRole('alertdialog');
    await dialog.getByRole('textbox').fill('web1');
    await dialog.getByRole('button', { name: 'Undo the restore' }).click();
    await expect.poll(() => undoInput).toMatchObject({ name: 'web1', confirm: 'web1' });
  });
});
