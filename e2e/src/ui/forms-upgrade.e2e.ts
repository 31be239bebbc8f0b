/** Submits the upgrade dialog to a real replica, whose installed files have been replaced with a newer version. */

import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { createUpgradableInstallation, superviseUpgrade, waitForVersion } from '../harness/upgradable-installation';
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
  await goTo(page, '/hosts');
  await page.getByRole('button', { name: 'Upgrade Quorate…' }).click();

  const dialog = page.getByRole('alertdialog', { name: `Upgrade all hosts to Quorate ${NEXT_VERSION}?` });
  const start = dialog.getByRole('button', { name: 'Upgrade', exact: true });
  await expect(start).not.toHaveAttribute('aria-disabled', 'true', uiWait);
  const [response] = await Promise.all([
    page.waitForResponse((candidate) => new URL(candidate.url()).pathname === '/trpc/hostOperations.start', uiWait),
    start.click(),
  ]);
  expect(response.ok(), await response.text()).toBe(true);

  expect(await superviseUpgrade(cluster)).toMatchObject({
    state: 'succeeded',
    startedBy: expect.stringContaining(ADMINISTRATOR),
  });
  await waitForVersion(cluster, 'quorateVersion', NEXT_VERSION);
  await expect(dialog).toBeHidden(uiWait);
  await expect(page.getByRole('region', { name: /^Upgrade of/ })).toContainText('Succeeded', uiWait);
});
