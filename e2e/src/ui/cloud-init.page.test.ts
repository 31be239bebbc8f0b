// @module-tag extended
/** Tests saved SSH keys, user data, resets and warnings in the dashboard, against a fake replica. */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

const KEY = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)} ada`;
const warnings = [{ code: 'NO_LOGIN', message: 'No one can log in.' }];

describe.runIf(hasBrowser)('cloud-init in the dashboard', () => {
  const inputs: unknown[] = [];
  const fake = useFakeReplica({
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
  });
  let page: Page;
  beforeAll(async () => {
    ({ page } = await fake.signIn());
  });
  const press = (name: string) => page.getByRole('button', { name, exact: true }).click();

  it('explains a key in another format, and saves a valid key', async () => {
    await resetAndGoTo(page, '/account');
    await press('Add SSH key…');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name').fill('laptop');
    await dialog.getByLabel('Public key').fill('---- BEGIN SSH2 PUBLIC KEY ----\nAAAA');
    await press('Save key');
    await expectPage(dialog).toContainText('ssh-keygen -i');
    await dialog.getByLabel('Public key').fill(KEY);
    await press('Save key');
    await expectPage(page.getByRole('list', { name: 'Your SSH keys' })).toContainText('SHA256:');
  });

  it('resets only the settings that were entered', async () => {
    await resetAndGoTo(page, '/vms');
    await selectAction(page, 'web1', 'Reset keys or password…');
    await page.getByLabel('Use my saved keys (laptop)').check();
    await page.getByText('Advanced options').click();
    await expectAccessibleAndResponsive(page, 'vm-cloud-init');
    await press('Save');
    await expect.poll(() => inputs.at(-1)).toEqual({ name: 'web1', useSavedKeys: true });
  });

  it('sends user data unchanged, and shows the warnings of the response until they are dismissed', async () => {
    await resetAndGoTo(page, '/vms');
    await page.getByRole('button', { name: /^Create VM/ }).click();
    await page.getByText('Advanced options').click();
    await page.getByLabel('Cloud-init user data').fill('#cloud-config\na: b\n');
    await press('Create and start');
    await expectPage(page.getByText('No one can log in.')).toBeVisible();
    expect(inputs.at(-1)).toMatchObject({ cloudInit: { userData: '#cloud-config\na: b\n' } });
    await press('Dismiss');
    await expectPage(page.getByText('No one can log in.')).toBeHidden();
  });
});
