/** Edits the cluster settings in Chromium. The replica's configuration file overrides `node.heartbeat`. */
import { expect } from '@playwright/test';
import { goTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

test.use({ replicaOptions: { settings: { node: { heartbeat: '2s' } } } });

test('shows an override, and saves a delay after it has explained an invalid one', async ({ page }) => {
  await goTo(page, '/settings');
  const failover = page.getByRole('region', { name: 'Failover' });
  await expect(failover).toContainText('Overridden on host-0 by /etc/quorate/quorate.yaml:1: 2s');
  await failover.getByRole('button', { name: 'Edit' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('HA failover delay').fill('1s');
  await expect(dialog).toContainText('also applies to running HA VMs');
  await page.keyboard.press('Enter');
  await expect(dialog).toContainText('between 6s and 10m');
  await dialog.getByLabel('HA failover delay').fill('1m');
  await dialog.getByRole('button', { name: 'Save' }).click();
  await expect(failover.getByRole('definition').first()).toHaveText('1m');
  await expectAccessibleAndResponsive(page, 'cluster-settings');
});

test('shows and accepts sizes with units', async ({ page }) => {
  await goTo(page, '/settings');
  const section = page.getByRole('region', { name: 'Data and jobs' });
  await expect(section).toContainText(/Space for files\s*32 GiB/);
  await section.getByRole('button', { name: 'Edit' }).click();
  await page.getByRole('dialog').getByLabel('Space for files').fill('64GiB');
  await page.keyboard.press('Enter');
  await expect(section).toContainText(/Space for files\s*64 GiB/);
});

test('sets up single sign-on, keeps its secret in an edit, and removes it', { tag: '@extended' }, async ({ page }) => {
  await goTo(page, '/settings');
  const section = page.getByRole('region', { name: 'Single sign-on (OIDC)' });
  const dialog = page.getByRole('dialog');
  const edit = async (values: Record<string, string>): Promise<void> => {
    await section.getByRole('button', { name: 'Edit' }).click();
    for (const [key, value] of Object.entries(values)) await dialog.getByLabel(key, { exact: true }).fill(value);
  };
  const save = async (): Promise<void> => {
    await dialog.getByRole('button', { name: 'Save' }).click();
    await expect(dialog).toBeHidden();
  };
  await edit({
    'Issuer URL': 'https://id.example.com',
    'Client ID': 'q',
    'Client secret': 'x',
    'Role map': '{"a":"admin"}',
  });
  await expectAccessibleAndResponsive(page, 'cluster-settings-oidc');
  await save();
  await expect(section).toContainText('(hidden)');
  await edit({ 'Button label': 'Example ID' });
  await save();
  await expect(section).toContainText(/\(hidden\).*Example ID/);
  await edit({});
  await dialog.getByRole('checkbox', { name: /^Enabled/ }).uncheck();
  await save();
  await expect(section).toContainText('Not configured.');
});
