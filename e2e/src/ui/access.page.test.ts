/**
 * Tests the "Access control" page in Chromium against a fake replica: users, concurrent edits, API tokens, sessions and
 * what each role can see. The tests share one page and depend on their order.
 */
// @module-tag extended
import type { Locator, Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

const MARKUP = '<script>alert(1)</script> Bø 雪';

describe.runIf(hasBrowser)('the Access control page', () => {
  const fake = useFakeReplica({ voters: 1, hasSampleData: false });
  let page: Page;
  let problems: readonly string[];

  beforeAll(async () => {
    ({ page, problems } = await fake.signIn());
  });

  const dialog = (): Locator => page.getByRole('dialog').or(page.getByRole('alertdialog')).last();
  const userRow = (name: string): Locator =>
    page.getByRole('table', { name: 'Users' }).getByRole('row', { name, exact: true });
  const readCodeBlock = async (label: string): Promise<string> =>
    (await dialog().getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  const openTab = (name: string) =>
    page.getByRole('navigation', { name: 'Access control' }).getByRole('link', { name }).click();
  const createUser = async (name: string, role: string, displayName = ''): Promise<string> => {
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog().getByLabel('Username').fill(name);
    await dialog().getByLabel('Display name').fill(displayName);
    await dialog().getByRole('radio', { name: role }).check();
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    const password = await readCodeBlock('Password');
    await dialog().getByRole('button', { name: 'Done' }).click();
    return password;
  };

  it('prevents deleting or demoting the last administrator, and explains why', async () => {
    const { name } = fake.replica().administrator;
    await page.goto(`${fake.replica().url}/access`);
    await expectPage(userRow(name)).toContainText('you');
    await expectPage(page.getByText('This is the only user.')).toBeVisible();
    await page.getByRole('button', { name: `Manage ${name}…` }).click();
    await expectPage(dialog().getByRole('button', { name: 'Delete…' })).toBeDisabled();
    await expectPage(dialog().getByRole('button', { name: 'Delete…' })).toHaveAccessibleDescription(
      /only enabled administrator/,
    );
    await dialog().getByRole('radio', { name: 'Viewer' }).check();
    await expectPage(dialog().getByRole('button', { name: 'Save' })).toBeDisabled();
    await saveScreenshot(page, 'access-last-admin-light');
    await expectAccessible(page);
    await page.keyboard.press('Escape');
  });

  it('rejects creating a recovery kit with a wrong account password', async () => {
    await page.goto(`${fake.replica().url}/certificates`);
    await expectPage(page.getByRole('region', { name: 'Recovery kit' })).toContainText('Not created');
    await page.getByRole('button', { name: 'Create recovery kit' }).click();
    await dialog().getByLabel('Kit passphrase').fill('five grey herons and a cat');
    await dialog().getByLabel('Confirm passphrase').fill('another');
    await expectPage(dialog().getByLabel('Confirm passphrase')).toHaveAccessibleDescription(
      'The passphrases do not match.',
    );
    await dialog().getByLabel('Confirm passphrase').fill('five grey herons and a cat');
    await dialog().getByLabel('Current password').fill('wrong, and long enough');
    await dialog().getByRole('button', { name: 'Create and download' }).click();
    await expectPage(dialog().getByText('Failed to create the recovery kit')).toBeVisible();
    await saveScreenshot(page, 'recovery-kit-refused-light');
    await expectAccessible(page);
    await page.goto(`${fake.replica().url}/access`);
  });

  it('creates a user, shows the password once and displays markup as text', async () => {
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog().getByLabel('Username').fill('Bad Name');
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog().getByLabel('Username')).toHaveAccessibleDescription(/Use lowercase letters/);
    await dialog().getByLabel('Username').fill(fake.replica().administrator.name);
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog().getByLabel('Username')).toHaveAccessibleDescription(/already exists/i);
    await page.keyboard.press('Escape');
    expect((await createUser('bo', 'Operator', MARKUP)).length).toBeGreaterThan(11);
    await expectPage(userRow('bo')).toContainText(MARKUP);
    await expectPage(userRow('bo')).toContainText('Operator');
    await expectPage(userRow('bo')).toContainText('Must change password');
    await saveScreenshot(page, 'access-users-light');
    await expectAccessible(page);
  });

  it('shows a conflicting concurrent edit, and lets the user overwrite it', async () => {
    await page.getByRole('button', { name: 'Manage bo…' }).click();
    await expectPage(page).toHaveURL(/\?user=/);
    const id = new URL(page.url()).searchParams.get('user') ?? '';
    const form = page.getByRole('form', { name: 'Display name and role' });
    await form.getByLabel('Display name', { exact: true }).fill('Mine');
    const body = { role: 'viewer' };
    expectStatus(
      'the concurrent update of bo',
      await fake.call({ method: 'PATCH', path: `/v1/users/${id}`, body }),
      200,
    );
    await form.getByRole('button', { name: 'Save' }).click();
    const conflictAlert = page.getByRole('alert').filter({ hasText: 'This user was modified while you were editing' });
    await expectPage(conflictAlert.getByRole('row', { name: 'Role' })).toContainText('viewer');
    await expectPage(conflictAlert.getByRole('row', { name: 'Display name' })).toContainText('Mine');
    await saveScreenshot(page, 'access-stale-light');
    await expectAccessible(page);
    await conflictAlert.getByRole('button', { name: 'Overwrite' }).click();
    await expectPage(form.getByRole('status')).toHaveText('Saved');
    await page.keyboard.press('Escape');
    await expectPage(userRow('bo')).toContainText('Mine');
  });

  it('resets the password of a user, and then disables, enables and deletes the user', async () => {
    await page.getByRole('button', { name: 'Manage bo…' }).click();
    await page.getByRole('button', { name: 'Reset password…' }).click();
    await expectPage(dialog()).toContainText("all of the user's sessions are revoked");
    await dialog().getByRole('button', { name: 'Reset password' }).click();
    expect((await readCodeBlock('Password')).length).toBeGreaterThan(11);
    await dialog().getByRole('button', { name: 'Done' }).click();
    await page.getByRole('button', { name: 'Disable…' }).click();
    await expectPage(dialog().getByRole('button', { name: 'Disable user' })).toBeDisabled();
    await dialog().getByRole('textbox').fill('bo');
    await saveScreenshot(page, 'access-disable-light');
    await expectAccessible(page);
    await dialog().getByRole('button', { name: 'Disable user' }).click();
    await expectPage(page.getByRole('button', { name: 'Enable' })).toBeVisible();
    await page.getByRole('button', { name: 'Enable' }).click();
    await expectPage(page.getByRole('button', { name: 'Disable…' })).toBeVisible();
    await page.getByRole('button', { name: 'Delete…' }).click();
    await dialog().getByRole('textbox').fill('bo');
    await dialog().getByRole('button', { name: 'Delete user' }).click();
    await expectPage(userRow('bo')).toHaveCount(0);
    expect(problems.filter((problem) => !/40\d|412/.test(problem))).toEqual([]);
  });

  it('creates an API token, shows the secret once, reports the last use and revokes the token', async () => {
    await openTab('API tokens');
    await page.getByRole('button', { name: 'Create API token' }).click();
    await dialog().getByLabel('Name', { exact: true }).fill('monitoring');
    await dialog().getByRole('radio', { name: 'Selected scopes' }).check();
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog().getByRole('alert')).toHaveText('Select at least one scope.');
    await dialog().getByRole('checkbox', { name: 'Cluster and replicas' }).check();
    await dialog().getByRole('radio', { name: 'Never' }).check();
    await expectPage(dialog().getByLabel('Current password')).toBeVisible();
    await saveScreenshot(page, 'access-token-form-light');
    await dialog().getByRole('radio', { name: '90 days' }).check();
    await expectPage(dialog().getByLabel('Current password')).toBeHidden();
    await expectAccessible(page);
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    const plaintext = await readCodeBlock('API token');
    expect(plaintext).toMatch(/^qrt_api_/);
    await dialog().getByRole('button', { name: 'Done' }).click();
    await expect.poll(() => page.content()).not.toContain(plaintext);
    const token = page.getByRole('list', { name: 'API tokens' }).getByRole('listitem', { name: 'monitoring' });
    await expectPage(token).toContainText('Never used');
    expectStatus('using the token', await fake.call({ path: '/v1/cluster', token: plaintext }), 200);
    expectStatus('using the token outside its scope', await fake.call({ path: '/v1/events', token: plaintext }), 403);
    await expectPage(token).toContainText('from 127.0.0.1');
    await saveScreenshot(page, 'access-tokens-light');
    await token.getByRole('button', { name: 'Revoke monitoring…' }).click();
    await dialog().getByRole('textbox').fill('monitoring');
    await dialog().getByRole('button', { name: 'Revoke token' }).click();
    await expectPage(token).toContainText('Revoked');
    expectStatus('using the token again', await fake.call({ path: '/v1/cluster', token: plaintext }), 401);
  });

  it('restricts what a viewer can do, and lets an administrator revoke all sessions of the viewer', async () => {
    await openTab('Users');
    const password = await createUser('vi', 'Viewer');
    const viewerSession = await fake.browser().openPage({ colorScheme: 'dark' });
    await createSignInPage(viewerSession.page).signIn(fake.replica().url, { name: 'vi', password });
    await viewerSession.page.getByLabel('New password').fill('a quite long phrase 7');
    await viewerSession.page.getByLabel('Confirm password').fill('a quite long phrase 7');
    await viewerSession.page.getByLabel('Current password').fill(password);
    await viewerSession.page.locator('form button[type=submit]').click();
    await expectPage(viewerSession.page.getByRole('region', { name: 'Failure tolerance' })).toBeVisible();
    await viewerSession.page.goto(`${fake.replica().url}/access`);
    await expectPage(viewerSession.page.getByText('Only administrators can view users')).toBeVisible();
    await saveScreenshot(viewerSession.page, 'access-viewer-dark');
    await expectAccessible(viewerSession.page);
    await viewerSession.page.goto(`${fake.replica().url}/access?tab=tokens`);
    await viewerSession.page.getByRole('button', { name: 'Create API token' }).click();
    await expectPage(viewerSession.page.getByRole('dialog').getByRole('radio', { name: 'Viewer' })).toBeChecked();
    await expectPage(viewerSession.page.getByRole('dialog').getByRole('radio', { name: 'Operator' })).toHaveCount(0);
    await viewerSession.page.keyboard.press('Escape');
    await viewerSession.page.goto(`${fake.replica().url}/join`);
    await expectPage(viewerSession.page.getByRole('button', { name: 'Create invitation' })).toHaveAccessibleDescription(
      /Your role is viewer/,
    );
    await openTab('Sessions');
    const sessions = page.getByRole('region', { name: 'Sessions of vi' });
    await expectPage(sessions).toBeVisible();
    await saveScreenshot(page, 'access-sessions-light');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Revoke all sessions of vi…' }).click();
    await dialog().getByRole('textbox').fill('vi');
    await dialog().getByRole('button', { name: 'Revoke all sessions' }).click();
    await expectPage(sessions).toHaveCount(0);
    await expectPage(createSignInPage(viewerSession.page).heading).toBeVisible();
  });
});
