/** Submits the ACME dialog to a real replica, which accepts it only with TLS and certbot. No CA is needed for that. */

import { expect } from '@playwright/test';
import { hasAcmePrograms } from '../harness/acme-servers';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { createSignInPage } from '../pages/sign-in-page';
import { byButton, type FormCase, submitForms } from '../pages/submit-form';
import { test } from './testing/drill-fixtures';

/** Nothing listens on this port, so the order fails without contacting a public CA. */
const DIRECTORY_URL = 'https://127.0.0.1:9/directory';

const ACME_FORM: FormCase = {
  form: 'certificates/AcmeSettingsDialog',
  path: '/certificates',
  open: byButton('Set up ACME'),
  fields: {
    'Domain names': 'quorate.example.test',
    Challenge: 'rfc2136',
    'Name server IP address': '127.0.0.1',
    'Key name': 'acme',
    'TSIG key': 'c2VjcmV0LWtleQ==',
  },
  beforeSubmit: async (form) => {
    await form.getByText('Advanced options').last().click();
    await form.getByLabel('Directory URL').fill(DIRECTORY_URL);
    await form.getByText("I accept the CA's terms of service").click();
  },
  submit: 'Save',
  procedure: 'acme.set',
};

test.use({ clusterOptions: { name: 'forms-acme', count: 1, block: 212, config: { hasTls: true } } });

test.describe('the ACME dialog', () => {
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  test.skip(!hasAcmePrograms, 'certbot is not installed.');

  test('is accepted by a real replica', async ({ browser, cluster }) => {
    const replica = await cluster.bootstrap();
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    await createSignInPage(page).signIn(replica.publicUrl, { name: ADMINISTRATOR, password: readPassword(replica) });
    await page.getByRole('button', { name: 'Account:' }).waitFor();
    await submitForms(page, replica, [ACME_FORM]);
    await page.close();
    expect(await replica.query('acme.get')).toMatchObject({
      settings: { domains: ['quorate.example.test'], directoryUrl: DIRECTORY_URL, dns: { provider: 'rfc2136' } },
    });
  });
});
