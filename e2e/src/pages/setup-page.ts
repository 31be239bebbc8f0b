/** The page object for the setup page of a new host. */
import type { Page } from '@playwright/test';

type Recovery = {
  readonly endpoint: string;
  readonly bucket: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** The content of the recovery kit. */
  readonly kit: string;
  readonly passphrase: string;
};

export const createSetupPage = (page: Page) => ({
  /** Opens the page, enters the setup secret and selects a task. */
  open: async (url: string, secret: string, task: 'Join a cluster' | 'Recover a site'): Promise<void> => {
    await page.goto(url);
    await page.getByLabel('Setup secret').fill(secret);
    await page.getByRole('radio', { name: task }).check();
  },
  fillRecovery: async (recovery: Recovery): Promise<void> => {
    await page.getByLabel('Endpoint URL').fill(recovery.endpoint);
    await page.getByLabel('Bucket').fill(recovery.bucket);
    await page.getByLabel('Access key ID').fill(recovery.accessKeyId);
    await page.getByLabel('Secret access key').fill(recovery.secretAccessKey);
    const file = { name: 'kit.age', mimeType: 'text/plain', buffer: Buffer.from(recovery.kit) };
    await page.getByLabel('Recovery kit').setInputFiles(file);
    await page.getByLabel('Passphrase').fill(recovery.passphrase);
  },
  oldHostsAreOff: page.getByRole('checkbox', { name: 'All old hosts are permanently off' }),
});
