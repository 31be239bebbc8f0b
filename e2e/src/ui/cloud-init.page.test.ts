/** Tests saved SSH keys, user data, resets and warnings in the dashboard, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const KEY = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)} ada`;
const warnings = [{ code: 'NO_LOGIN', message: 'No one can log in.' }];

test.describe('cloud-init in the dashboard', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  const inputs: unknown[] = [];
  test.use({
    replicaOptions: {
      services: ({ vms }) => ({
        vms: {
          ...vms,
          create: async (input, context) => {
            inputs.push(input);
            return { ...(await vms.create(input, context)), warnings };
          },
          setCloudInit: (input, context) => {
            inputs.push(input);
            return vms.setCloudInit(input, context);
          },
        },
      }),
    },
  });
  const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();

  test('explains a key in another format, and saves a valid key', async ({ page }) => {
    await resetAndGoTo(page, '/account');
    await press(page, 'Add SSH key…');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name').fill('laptop');
    await dialog.getByLabel('Public key').fill('---- BEGIN SSH2 PUBLIC KEY ----\nAAAA');
    await press(page, 'Save key');
    await expect(dialog).toContainText('ssh-keygen -i');
    await dialog.getByLabel('Public key').fill(KEY);
    await press(page, 'Save key');
    await expect(page.getByRole('list', { name: 'Your SSH keys' })).toContainText('SHA256:');
  });

  test('resets only the settings that were entered', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    await selectAction(page, 'web1', 'Reset keys or password…');
    await page.getByLabel('Use my saved keys (laptop)').check();
    await page.getByText('Advanced options').click();
    await expectAccessibleAndResponsive(page, 'vm-cloud-init');
    await press(page, 'Save');
    await expect.poll(() => inputs.at(-1)).toEqual({ name: 'web1', useSavedKeys: true });
  });

  test('sends a binary file as user data', async ({ page }) => {
    await resetAndGoTo(page, '/vms');
    await selectAction(page, 'web1', 'Reset keys or password…');
    await page.getByText('Advanced options').click();
    const buffer = Buffer.from([0x1f, 0x8b, 0, 0xff]);
    await page.getByLabel('User data file').setInputFiles({ name: 'a.gz', mimeType: 'application/gzip', buffer });
    await expect(page.getByLabel('Cloud-init user data', { exact: true })).toBeDisabled();
    await expectAccessibleAndResponsive(page, 'vm-cloud-init-file');
    await press(page, 'Save');
    await expect.poll(() => inputs.at(-1)).toEqual({ name: 'web1', userDataBase64: buffer.toString('base64') });
  });

  test('sends user data unchanged, and shows the warnings of the response until they are dismissed', async ({
    page,
  }) => {
    await resetAndGoTo(page, '/vms');
    await page.getByRole('button', { name: /^Create VM/ }).click();
    await page.getByText('Advanced options').click();
    await page.getByLabel('Cloud-init user data').fill('#cloud-config\na: b\n');
    await press(page, 'Create and start');
    await expect(page.getByText('No one can log in.')).toBeVisible();
    expect(inputs.at(-1)).toMatchObject({ spec: { cloudInit: { userData: '#cloud-config\na: b\n' } } });
    await press(page, 'Dismiss');
    await expect(page.getByText('No one can log in.')).toBeHidden();
  });
});
