/** Submits the upgrade dialog to a real replica, whose installed files have been replaced with a newer version. */

import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { createUpgradableInstallation, superviseUpgrade } from '../harness/upgradable-installation';
import { goTo } from '../pages/all-pages';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/drill-fixtures';

const NEXT_VERSION = '9.9.9';
const uiWait = { timeout: 60_000 };
const installation = createUpgradableInstallation('forms-upgrade');

test.use({ clusterOptions: { name: 'forms-upgrade', count: 1, block: 235, binaries: installation.binaries } });

test.beforeAll(() => {
  installation.install();
  installation.installDashboard();
});
test.afterAll(() => installation.remove());

test('the upgrade dialog upgrades a real replica', async ({ page, cluster }) => {
  const replica = await cluster.bootstrap();
  installation.installVersion(NEXT_VERSION);
  await createSignInPage(page).signIn(replica.publicUrl, { name: ADMINISTRATOR, password: readPassword(replica) });
  await page.getByRole('button', { name: 'Account:' }).waitFor();
  await goTo(page, '/replicas');
  const panel = page.getByRole('region', { name: 'Upgrade', exact: true });
  await panel.getByRole('button', { name: 'Plan upgrade', exact: true }).click();

  const dialog = page.getByRole('alertdialog');
  await expect(dialog.getByRole('list', { name: 'Upgrade steps' })).toContainText(`Quorate ${NEXT_VERSION}`, uiWait);
  await dialog.getByLabel(/to confirm/).fill('upgrade');
  const start = dialog.getByRole('button', { name: 'Start upgrade', exact: true });
  await expect(start).not.toHaveAttribute('aria-disabled', 'true', uiWait);
  const [response] = await Promise.all([
    page.waitForResponse((candidate) => new URL(candidate.url()).pathname === '/trpc/upgrade.start', uiWait),
    start.click(),
  ]);
  expect(response.ok(), await response.text()).toBe(true);

  expect(await superviseUpgrade(cluster)).toMatchObject({
    state: 'done',
    startedBy: expect.stringContaining(ADMINISTRATOR),
    replicas: [{ quorate: NEXT_VERSION }],
  });
  await expect(dialog).toBeHidden(uiWait);
  await expect(panel.getByText('Last upgrade').locator('..')).toContainText('Completed', uiWait);
});
