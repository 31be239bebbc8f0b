/** The access page: users with a password shown once, stale edits, the last administrator, API tokens, sessions, and what each role sees. */
// @module-tag extended
import type { Locator, Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

const MARKUP = '<script>alert(1)</script> Bø 雪';

describe.runIf(hasBrowser)('the access page', () => {
  const played = usePlayedReplica({ voters: 1, hasPast: false });
  let page: Page;
  let problems: readonly string[];

  beforeAll(async () => {
    ({ page, problems } = await played.signIn());
  });

  const dialog = (): Locator => page.getByRole('dialog').or(page.getByRole('alertdialog')).last();
  const user = (name: string): Locator =>
    page.getByRole('table', { name: 'Users' }).getByRole('row', { name, exact: true });
  const shown = async (label: string): Promise<string> =>
    (await dialog().getByRole('group', { name: label, exact: true }).locator('code').textContent()) ?? '';
  const tab = (name: string) =>
    page.getByRole('navigation', { name: 'Access control' }).getByRole('link', { name }).click();
  const createUser = async (name: string, role: string, displayName = ''): Promise<string> => {
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog().getByLabel('Username').fill(name);
    await dialog().getByLabel('Display name').fill(displayName);
    await dialog().getByRole('radio', { name: role }).check();
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    const password = await shown('Password');
    await dialog().getByRole('button', { name: 'Done' }).click();
    return password;
  };

  it('teaches whoever is alone, and tells the last administrator why they stay', async () => {
    const { name } = played.replica().administrator;
    await page.goto(`${played.replica().url}/access`);
    await expectPage(user(name)).toContainText('you');
    await expectPage(page.getByText('This is the only user.')).toBeVisible();
    await page.getByRole('button', { name: `Manage ${name}…` }).click();
    await expectPage(dialog().getByRole('button', { name: 'Delete…' })).toBeDisabled();
    await expectPage(dialog().getByRole('button', { name: 'Delete…' })).toHaveAccessibleDescription(
      /only enabled administrator/,
    );
    await dialog().getByRole('radio', { name: 'Viewer' }).check();
    await expectPage(dialog().getByRole('button', { name: 'Save' })).toBeDisabled();
    await takePicture(page, 'access-last-admin-light');
    await expectAccessible(page);
    await page.keyboard.press('Escape');
  });

  it('makes no recovery kit for whoever does not know their password', async () => {
    await page.goto(`${played.replica().url}/certificates`);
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
    await takePicture(page, 'recovery-kit-refused-light');
    await expectAccessible(page);
    await page.goto(`${played.replica().url}/access`);
  });

  it('creates users, with the password shown once and markup shown as text', async () => {
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog().getByLabel('Username').fill('Bad Name');
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog().getByLabel('Username')).toHaveAccessibleDescription(/Use lowercase letters/);
    await dialog().getByLabel('Username').fill(played.replica().administrator.name);
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog().getByLabel('Username')).toHaveAccessibleDescription(/already exists/i);
    await page.keyboard.press('Escape');
    expect((await createUser('bo', 'Operator', MARKUP)).length).toBeGreaterThan(11);
    await expectPage(user('bo')).toContainText(MARKUP);
    await expectPage(user('bo')).toContainText('Operator');
    await expectPage(user('bo')).toContainText('Must change password');
    await takePicture(page, 'access-users-light');
    await expectAccessible(page);
  });

  it('shows what somebody else changed meanwhile, and lets the reader choose', async () => {
    await page.getByRole('button', { name: 'Manage bo…' }).click();
    await expectPage(page).toHaveURL(/\?user=/);
    const id = new URL(page.url()).searchParams.get('user') ?? '';
    const form = page.getByRole('form', { name: 'Display name and role' });
    await form.getByLabel('Display name', { exact: true }).fill('Mine');
    const body = { role: 'viewer' };
    expectStatus('changing bo meanwhile', await played.call({ method: 'PATCH', path: `/v1/users/${id}`, body }), 200);
    await form.getByRole('button', { name: 'Save' }).click();
    const stale = page.getByRole('alert').filter({ hasText: 'This user was modified while you were editing' });
    await expectPage(stale.getByRole('row', { name: 'Role' })).toContainText('viewer');
    await expectPage(stale.getByRole('row', { name: 'Display name' })).toContainText('Mine');
    await takePicture(page, 'access-stale-light');
    await expectAccessible(page);
    await stale.getByRole('button', { name: 'Overwrite' }).click();
    await expectPage(form.getByRole('status')).toHaveText('Saved');
    await page.keyboard.press('Escape');
    await expectPage(user('bo')).toContainText('Mine');
  });

  it('resets a password, disables, enables and removes, each after it told what will happen', async () => {
    await page.getByRole('button', { name: 'Manage bo…' }).click();
    await page.getByRole('button', { name: 'Reset password…' }).click();
    await expectPage(dialog()).toContainText("all of the user's sessions are revoked");
    await dialog().getByRole('button', { name: 'Reset password' }).click();
    expect((await shown('Password')).length).toBeGreaterThan(11);
    await dialog().getByRole('button', { name: 'Done' }).click();
    await page.getByRole('button', { name: 'Disable…' }).click();
    await expectPage(dialog().getByRole('button', { name: 'Disable user' })).toBeDisabled();
    await dialog().getByRole('textbox').fill('bo');
    await takePicture(page, 'access-disable-light');
    await expectAccessible(page);
    await dialog().getByRole('button', { name: 'Disable user' }).click();
    await expectPage(page.getByRole('button', { name: 'Enable' })).toBeVisible();
    await page.getByRole('button', { name: 'Enable' }).click();
    await expectPage(page.getByRole('button', { name: 'Disable…' })).toBeVisible();
    await page.getByRole('button', { name: 'Delete…' }).click();
    await dialog().getByRole('textbox').fill('bo');
    await dialog().getByRole('button', { name: 'Delete user' }).click();
    await expectPage(user('bo')).toHaveCount(0);
    expect(problems.filter((problem) => !/40\d|412/.test(problem))).toEqual([]);
  });

  it('makes an API token with its plaintext shown once, tells its last use, and revokes it by name', async () => {
    await tab('API tokens');
    await page.getByRole('button', { name: 'Create API token' }).click();
    await dialog().getByLabel('Name', { exact: true }).fill('monitoring');
    await dialog().getByRole('radio', { name: 'Selected scopes' }).check();
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog().getByRole('alert')).toHaveText('Select at least one scope.');
    await dialog().getByRole('checkbox', { name: 'Cluster and replicas' }).check();
    await dialog().getByRole('radio', { name: 'Never' }).check();
    await expectPage(dialog().getByLabel('Current password')).toBeVisible();
    await takePicture(page, 'access-token-form-light');
    await dialog().getByRole('radio', { name: '90 days' }).check();
    await expectPage(dialog().getByLabel('Current password')).toBeHidden();
    await expectAccessible(page);
    await dialog().getByRole('button', { name: 'Create', exact: true }).click();
    const plaintext = await shown('API token');
    expect(plaintext).toMatch(/^qrt_api_/);
    await dialog().getByRole('button', { name: 'Done' }).click();
    await expect.poll(() => page.content()).not.toContain(plaintext);
    const token = page.getByRole('list', { name: 'API tokens' }).getByRole('listitem', { name: 'monitoring' });
    await expectPage(token).toContainText('Never used');
    expectStatus('using it', await played.call({ path: '/v1/cluster', token: plaintext }), 200);
    expectStatus('leaving its scope', await played.call({ path: '/v1/events', token: plaintext }), 403);
    await expectPage(token).toContainText('from 127.0.0.1');
    await takePicture(page, 'access-tokens-light');
    await token.getByRole('button', { name: 'Revoke monitoring…' }).click();
    await dialog().getByRole('textbox').fill('monitoring');
    await dialog().getByRole('button', { name: 'Revoke token' }).click();
    await expectPage(token).toContainText('Revoked');
    expectStatus('using it again', await played.call({ path: '/v1/cluster', token: plaintext }), 401);
  });

  it('shows a viewer their own, with the reason for the rest; and ends all sessions of a user', async () => {
    await tab('Users');
    const password = await createUser('vi', 'Viewer');
    const other = await played.browser().openPage({ colorScheme: 'dark' });
    await createSignInPage(other.page).signIn(played.replica().url, { name: 'vi', password });
    await other.page.getByLabel('New password').fill('a quite long phrase 7');
    await other.page.getByLabel('Confirm password').fill('a quite long phrase 7');
    await other.page.getByLabel('Current password').fill(password);
    await other.page.locator('form button[type=submit]').click();
    await expectPage(other.page.getByRole('region', { name: 'Failure tolerance' })).toBeVisible();
    await other.page.goto(`${played.replica().url}/access`);
    await expectPage(other.page.getByText('Only administrators can view users')).toBeVisible();
    await takePicture(other.page, 'access-viewer-dark');
    await expectAccessible(other.page);
    await other.page.goto(`${played.replica().url}/access?tab=tokens`);
    await other.page.getByRole('button', { name: 'Create API token' }).click();
    await expectPage(other.page.getByRole('dialog').getByRole('radio', { name: 'Viewer' })).toBeChecked();
    await expectPage(other.page.getByRole('dialog').getByRole('radio', { name: 'Operator' })).toHaveCount(0);
    await other.page.keyboard.press('Escape');
    await other.page.goto(`${played.replica().url}/join`);
    await expectPage(other.page.getByRole('button', { name: 'Create invitation' })).toHaveAccessibleDescription(
      /Your role is viewer/,
    );
    await tab('Sessions');
    const sessions = page.getByRole('region', { name: 'Sessions of vi' });
    await expectPage(sessions).toBeVisible();
    await takePicture(page, 'access-sessions-light');
    await expectAccessible(page);
    await page.getByRole('button', { name: 'Revoke all sessions of vi…' }).click();
    await dialog().getByRole('textbox').fill('vi');
    await dialog().getByRole('button', { name: 'Revoke all sessions' }).click();
    await expectPage(sessions).toHaveCount(0);
    await expectPage(createSignInPage(other.page).heading).toBeVisible();
  });
});
