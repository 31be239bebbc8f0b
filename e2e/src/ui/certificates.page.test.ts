// Tests the Certificates page. The simulator has no ACME CA, so the results of the orders are patched.

import { expect } from '@playwright/test';
import type { AcmeSettings, AcmeStatus } from '@quorate/core/api/acme';
import { saveScreenshot } from '../harness/browser';
import { goTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const OFF: AcmeStatus = { phase: 'off', settings: null, certificate: null, nextOrderAt: null, failure: null };

/** An order fails for a domain that ends with `.invalid`. */
const order = (settings: AcmeSettings): AcmeStatus => {
  const [domain = ''] = settings.domains;
  const at = new Date().toISOString();
  const later = new Date(Date.now() + 60 * 86_400_000).toISOString();
  const failure = { message: `no A record for ${domain}`, at, replica: 'host-0', attempts: 1 };
  if (domain.endsWith('.invalid')) return { ...OFF, phase: 'failed', settings, nextOrderAt: later, failure };
  const names = { subject: domain, issuer: 'Example CA', hosts: [domain], fingerprint: `sha256:${'ac'.repeat(32)}` };
  const certificate = { ...names, use: 'acme', notBefore: at, notAfter: later, isRenewed: true } as const;
  return { ...OFF, phase: 'valid', settings, certificate, nextOrderAt: later };
};

test.describe('the Certificates page', () => {
  test.afterEach(({ replica }) => replica.clearPatches());

  test('lists the certificates and the CA, and names a host that did not respond', async ({ page, replica }) => {
    await goTo(page, '/certificates');
    await expect(page.getByRole('row', { name: 'Server of host-0' })).toContainText(/\d+ days.*Automatic/);
    await expect(page.getByRole('region', { name: 'Cluster CA', exact: true })).toContainText(/sha256:[0-9a-f]{64}/);
    await saveScreenshots(page, 'certificates');
    await replica.patch('certificates.list', async (real) => {
      const list = await real();
      return { ...list, replicas: list.replicas.map((item) => ({ ...item, certificates: null })) };
    });
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expect(page.getByText('host-0 did not respond')).toBeVisible();
  });

  test('shows help in a tooltip, until Escape is pressed', async ({ page }) => {
    await page
      .getByLabel(/^About /)
      .first()
      .hover();
    await expect(page.getByRole('tooltip')).toHaveText(/\w/);
    await page.keyboard.press('Escape');
    await expect(page.getByRole('tooltip')).toBeHidden();
  });

  test('sets up ACME, shows a failed order, keeps the stored secret in an edit, and deletes it', async ({
    page,
    replica,
  }) => {
    let status = OFF;
    await replica.patch('acme.get', () => status);
    await replica.patch('acme.renew', () => status);
    await replica.patch('acme.set', (_real, input) => {
      const omitted = ['secret', 'ifMatch', 'ifNoneMatch'];
      status = order(JSON.parse(JSON.stringify(input, (key, value) => (omitted.includes(key) ? undefined : value))));
      return status;
    });
    await replica.patch('acme.delete', () => {
      status = OFF;
      return status;
    });
    await page.goto(`${replica.url}/certificates`);
    const panel = page.getByRole('region', { name: 'ACME certificate' });
    const dialog = page.getByRole('dialog');
    const save = async (): Promise<string | null> => {
      const request = page.waitForRequest(/acme\.set/);
      await dialog.getByRole('button', { name: 'Save' }).click();
      return (await request).postData();
    };
    await panel.getByRole('button', { name: 'Set up ACME' }).click();
    await dialog.getByLabel('Domain names').fill('*.example.invalid');
    await dialog.getByRole('button', { name: 'Save' }).click();
    await expect(dialog).toContainText('A wildcard requires a DNS-01 challenge.');
    await expect(dialog).toContainText('Accept the terms of service to continue.');

    await dialog.getByLabel('Challenge', { exact: true }).selectOption('rfc2136');
    await dialog.getByLabel('Name server IP address').fill('192.0.2.53');
    await dialog.getByLabel('Key name').fill('acme');
    await dialog.getByLabel('TSIG key').fill('c2VjcmV0LWtleQ==');
    await dialog.getByText("I accept the CA's terms of service").click();
    await saveScreenshot(page, 'acme-dialog');
    expect(await save()).toContain('"secret":"c2VjcmV0LWtleQ=="');
    await expect(panel).toContainText('no A record for *.example.invalid');
    await expect(panel).toContainText('Next retry');
    await saveScreenshot(page, 'acme-failed');

    await panel.getByRole('button', { name: 'Edit' }).click();
    await dialog.getByLabel('Domain names').fill('quorate.example.net');
    const edit = await save();
    expect(edit).toContain('"server":"192.0.2.53"');
    expect(edit).not.toContain('secret');
    await expect(panel).toContainText('quorate.example.net (Example CA)');
    await expectAccessible(page);
    await saveScreenshot(page, 'acme-valid');

    const confirmation = page.getByRole('alertdialog');
    await panel.getByRole('button', { name: 'Renew now' }).click();
    const renewal = page.waitForResponse(/acme\.renew/);
    await confirmation.getByRole('button', { name: 'Renew' }).click();
    expect((await renewal).status()).toBe(200);

    await panel.getByRole('button', { name: 'Delete' }).click();
    await confirmation.getByRole('textbox').fill('dashboard');
    await confirmation.getByRole('button', { name: 'Delete certificate' }).click();
    await expect(panel).toContainText('Not set up');
  });

  test('says before any input that a host without TLS accepts no certificate', async ({ page, replica }) => {
    await page.goto(`${replica.url}/certificates`);
    for (const name of ['Upload certificate', 'Set up ACME'])
      await expect(page.getByRole('button', { name })).toHaveAccessibleDescription(/listeners\.public\.tls is off/);
  });

  test('starts a rotation of the CA after a confirmation, and pauses it on request', async ({ page, replica }) => {
    await page.goto(`${replica.url}/certificates`);
    await page.getByRole('button', { name: 'Rotate CA' }).click();
    const dialog = page.getByRole('alertdialog');
    const start = dialog.getByRole('button', { name: 'Rotate CA' });
    await expect(dialog).toContainText('With fewer than three hosts, writes are unavailable');
    await dialog.getByRole('checkbox', { name: /^Pause after the first step/ }).check();
    await expect(start).toBeDisabled();
    await dialog.getByRole('textbox').fill('rotate');
    await start.click();
    await expect(dialog).toBeHidden();
    await replica.hosts.skip(60);
    await page.reload();
    await expect(page.getByText('give your clients both CA certificates')).toBeVisible();
    const task = page.getByRole('region', { name: 'Rotation of the CA' });
    await expect(task.getByRole('button', { name: 'Resume' })).toBeEnabled();
  });
});
