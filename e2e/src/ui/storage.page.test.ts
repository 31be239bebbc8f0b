/** Tests storage pools, images and catalogs in Chromium. */

import { expect } from '@playwright/test';
import { AppError } from '@quorate/core/errors/app-error';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

test.describe('pools and images', () => {
  test.use({ replicaOptions: { sampleData: 'untidy' } });
  /** Records the inputs of a procedure that has no model, and rejects them. */
  const createRecorder = () => {
    const inputs: unknown[] = [];
    const record = (_: unknown, input: unknown): never => {
      inputs.push(input);
      throw new AppError('CONFLICT', { message: 'the request was recorded' });
    };
    return { inputs, record };
  };

  test('names the dead host of a pool in one line, and shows what fills a pool', async ({ page }) => {
    await resetAndGoTo(page, '/storage');
    const row = page.getByRole('row', { name: /^local/ });
    await expect(row).toContainText('3 of 4 hostsNo response on host-3');
    expect((await row.boundingBox())?.height).toBeLessThan(35);
    await expectAccessibleAndResponsive(page, 'pools');
    await page.getByRole('link', { name: 'local', exact: true }).click();
    await page.getByRole('combobox', { name: 'Host' }).selectOption('host-1');
    await expect(page.getByRole('region', { name: 'Usage' }).getByRole('listitem')).toHaveText([
      /^host-1.*Disks.*Free/,
    ]);
    await expect(page.getByRole('table', { name: 'Contents' })).toContainText('VM db1');
    await expectAccessibleAndResponsive(page, 'pool');
  });

  test('does not upload an empty file as an image', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/images?new=1');
    await vmsPage.press('Continue');
    const dialog = page.getByRole('dialog');
    await dialog
      .locator('input[type=file]')
      .setInputFiles({ name: 'empty.img', mimeType: 'application/octet-stream', buffer: Buffer.alloc(0) });
    await expect(dialog.getByRole('button', { name: 'Add', exact: true })).toHaveAccessibleDescription(
      'The file is empty.',
    );
  });

  test('warns about a host that is not trusted, and shows why a pool was rejected', async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/storage?new=1');
    const dialog = page.getByRole('dialog');
    const warning = dialog.getByText('which are not trusted: host-3');
    await dialog.getByRole('checkbox', { name: 'host-3' }).check();
    await expect(warning).toBeHidden();
    await dialog.getByRole('checkbox', { name: /shared/i }).check();
    await expect(warning).toBeVisible();
    await dialog.getByRole('checkbox', { name: 'host-3' }).uncheck();
    await expect(warning).toBeHidden();
    await dialog.getByLabel('Name').fill('fast');
    await dialog.getByLabel('Directory', { exact: true }).fill('/mnt/away/');
    await vmsPage.press('Check and create');
    await expect(dialog.getByRole('alert')).toContainText('/mnt/away');
  });

  test('sends the settings of a Ceph pool', { tag: '@extended' }, async ({ page, replica, vmsPage }) => {
    const { inputs, record } = createRecorder();
    await replica.patch('pools.create', record);
    const ceph = { monitors: ['10.0.0.5', '10.0.0.6'], user: 'quorate', secret: `${'A'.repeat(38)}==` };
    await resetAndGoTo(page, '/storage?new=1');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name').fill('rbd');
    await dialog.getByLabel('Type').selectOption('Ceph RBD');
    await dialog.getByLabel('Ceph pool').fill('vms');
    await dialog.getByLabel('Monitors').fill(ceph.monitors.join(', '));
    await dialog.getByLabel('Ceph user').fill('client.quorate');
    await dialog.getByLabel('Key').fill(ceph.secret);
    await vmsPage.press('Check and create');
    await expect.poll(() => inputs).toMatchObject([{ spec: { type: 'rbd', path: 'vms', ceph } }]);
  });

  test('keeps the key of a Ceph pool in an edit', { tag: '@extended' }, async ({ page, replica, vmsPage }) => {
    const { inputs, record } = createRecorder();
    const ceph = { monitors: ['10.0.0.5'], user: 'quorate' };
    await replica.patchEach('pools', (pool) => ({ ...pool, spec: { ...pool.spec, type: 'rbd', ceph } }));
    await replica.patch('pools.update', record);
    await page.goto(`${replica.url}/storage`);
    await selectAction(page, 'shared', 'Edit…');
    await page.getByLabel('Monitors').fill('10.0.0.5, 10.0.0.6');
    await vmsPage.press('Check and save');
    await expect
      .poll(() => inputs)
      .toMatchObject([{ name: 'shared', spec: { ceph: { ...ceph, monitors: ['10.0.0.5', '10.0.0.6'] } } }]);
    expect(JSON.stringify(inputs)).not.toContain('secret');
    replica.clearPatches();
    await page.reload();
    // The next test navigates on the client side, which needs the loaded page.
    await expect(page.getByRole('row', { name: /^shared/ })).toBeVisible();
  });

  test('imports an image from a URL with a SHA-512 checksum', async ({ page, replica, vmsPage }) => {
    const { inputs, record } = createRecorder();
    await replica.patch('images.create', record);
    const url = 'https://images.example/Router.vmdk.xz';
    await resetAndGoTo(page, '/images?new=1');
    await vmsPage.press('Continue');
    await page.getByRole('radio', { name: 'Download from a URL' }).check();
    await page.getByRole('textbox', { name: 'URL' }).fill(url);
    await page.getByRole('textbox', { name: 'Checksum' }).fill('A'.repeat(128));
    await vmsPage.press('Add');
    await expect.poll(() => inputs).toMatchObject([{ spec: { url, sha512: 'a'.repeat(128) } }]);
  });

  test('adds and deletes a catalog, and rejects invalid custom images', { tag: '@extended' }, async ({
    page,
    vmsPage,
  }) => {
    await resetAndGoTo(page, '/images');
    await vmsPage.press('Add catalog');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name').fill('inhouse');
    await dialog.getByLabel('URL').fill('https://images.example/inhouse');
    await dialog.getByLabel('Custom images').fill('[{"version": "11"}]');
    await vmsPage.press('Save');
    await expect(dialog.getByLabel('Custom images')).toHaveAttribute('aria-invalid', 'true');
    await dialog.getByLabel('Custom images').clear();
    await vmsPage.press('Save');
    await expect(page.getByRole('row', { name: /^inhouse/ })).toContainText('Custom');
    await expectAccessibleAndResponsive(page, 'images');
    await vmsPage.press('Delete inhouse…');
    await vmsPage.press('Delete catalog');
    await expect(page.getByRole('row', { name: /^inhouse/ })).toHaveCount(0);
  });

  test('adds an image as a raw disk', async ({ page, vmsPage, replica }) => {
    const inputs = await replica.spy('images.create', { name: 'data', jobId: '01aaaaaaaaaaaaaaa' });
    await resetAndGoTo(page, '/images?new=1');
    await vmsPage.press('Continue');
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('radio', { name: 'Download from a URL' }).check();
    await dialog.getByRole('textbox', { name: 'URL' }).fill('https://images.example/data.img');
    await dialog.getByRole('textbox', { name: 'Checksum' }).fill('a'.repeat(64));
    await dialog.getByRole('checkbox', { name: /format to raw/ }).check();
    await dialog.getByRole('button', { name: 'Add', exact: true }).click();
    await expect.poll(() => inputs).toMatchObject([{ metadata: { name: 'data' }, spec: { format: 'raw' } }]);
  });
});
