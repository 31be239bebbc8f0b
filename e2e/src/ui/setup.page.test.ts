/** Tests joining a cluster and recovering a site on the setup page, against a simulated cluster. */
import { expect } from '@playwright/test';
import type { SetupStatus } from '@quorate/core/api/setup';
import { AppError } from '@quorate/core/errors/app-error';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { createSetupPage } from '../pages/setup-page';
import { test } from './testing/simulated-fixtures';

const RUNNING: SetupStatus = { phase: 'running', lines: [], error: null };
const RECOVERY = {
  endpoint: 'https://s3.example.com',
  bucket: 'backups',
  accessKeyId: 'id',
  secretAccessKey: 'key',
  kit: 'the kit',
  passphrase: 'four words of a poem',
};

test.describe('the setup page', () => {
  let secret = '';
  let status = RUNNING;
  let statusError: AppError | null = null;
  test.afterEach(() => {
    statusError = null;
  });
  const recoveries: unknown[] = [];
  test.use({ replicaOptions: { isSetUp: false } });
  test.beforeAll(async ({ replica }) => {
    secret = (await replica.hosts.readFile('host-0', '/var/lib/quorate/setup-secret')).trim();
    await replica.patch('setup.join', () => ({
      name: 'host-0',
      role: 'replica',
      clusterUrl: 'https://192.0.2.1:8080',
    }));
    await replica.patch('setup.status', () => (statusError === null ? status : Promise.reject(statusError)));
    await replica.patch('setup.recover', (_, input) => {
      recoveries.push(input);
      return status;
    });
  });

  test('links to the cluster during a join, and returns to the form if the join fails', async ({
    openPage,
    replica,
  }) => {
    const { page } = await openPage({ serviceWorkers: 'block' });
    status = RUNNING;
    await createSetupPage(page).open(replica.url, secret, 'Join a cluster');
    await page.getByLabel('Invitation').fill('qri_example');
    await expectAccessibleAndResponsive(page, 'set-up-join');
    await page.getByRole('button', { name: 'Join cluster' }).click();
    const link = page.getByRole('link', { name: "Open the cluster's dashboard" });
    await expect(link).toHaveAttribute('href', 'https://192.0.2.1:8080/hosts');
    await expect(page.getByText('gets a new certificate')).toBeVisible();
    await expectAccessibleAndResponsive(page, 'set-up-joining');
    status = { ...RUNNING, phase: 'failed', error: { code: 'JOIN_ROLLED_BACK', message: 'too slow', hint: 'Retry.' } };
    await expect(page.getByRole('alert').filter({ hasText: 'Failed to join the cluster' })).toContainText('Too slow.');
    await expect(page.getByLabel('Invitation')).toHaveValue('qri_example');
    // Further requests would count as guesses of the secret of a cluster that has no administrator yet.
    statusError = new AppError('SETUP_SECRET_INVALID', { message: 'the setup secret is incorrect' });
    await page.getByRole('button', { name: 'Join cluster' }).click();
    await expect(page.getByText('This host has joined the cluster')).toBeVisible();
  });

  test('recovers a site only after a confirmation, and continues without a response', async ({ openPage, replica }) => {
    const { page } = await openPage({ serviceWorkers: 'block' });
    const setupPage = createSetupPage(page);
    status = { ...RUNNING, lines: ['reading bucket backups', 'replaying the continuous backup'] };
    await setupPage.open(replica.url, secret, 'Recover a site');
    await setupPage.fillRecovery(RECOVERY);
    await page.getByRole('button', { name: 'Recover site' }).click();
    await expect(page.getByText('Confirm that the old hosts are off.')).toBeVisible();
    await expectAccessibleAndResponsive(page, 'set-up-recover');
    expect(recoveries).toEqual([]);
    await setupPage.oldHostsAreOff.check();
    await page.getByRole('button', { name: 'Recover site' }).click();
    await expect(page.getByRole('list', { name: 'Steps' })).toContainText('Replaying the continuous backup');
    expect(recoveries).toMatchObject([{ kit: 'the kit', s3: { bucket: 'backups', secret_access_key: 'key' } }]);
    const link = page.getByRole('link', { name: 'Continue to site recovery' });
    await expect(link).toBeHidden();
    // A browser blocks all requests once the host has its new certificate.
    await page.route('**/*', (route) => route.abort());
    await expect(link).toBeVisible({ timeout: 15_000 });
    await expectAccessibleAndResponsive(page, 'set-up-recovering');
  });
});
