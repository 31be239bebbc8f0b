/** Tests the Account page in Chromium. */

import { expect } from '@playwright/test';
import { createSignInPage } from '../pages/sign-in-page';
import { test } from './testing/simulated-fixtures';

const NEW_PASSWORD = 'seven ferries at midnight';

test('removes the other sessions from the list after a password change', async ({ openPage, replica }) => {
  const { page } = await openPage();
  const { page: otherPage } = await openPage();
  for (const each of [otherPage, page]) {
    await createSignInPage(each).signIn(`${replica.url}/account`, replica.administrator);
    await expect(each.getByRole('list', { name: 'Your sessions' })).toBeVisible();
  }
  const sessions = page.getByRole('list', { name: 'Your sessions' }).getByRole('listitem');
  await expect(sessions.nth(1)).toBeVisible();
  await page.getByLabel('Current password').fill(replica.administrator.password);
  await page.getByLabel('New password').fill(NEW_PASSWORD);
  await page.getByLabel('Confirm password').fill(NEW_PASSWORD);
  await page.getByRole('button', { name: 'Change password' }).click();
  await expect(sessions).toHaveCount(1);
  await expect(otherPage.getByRole('status').filter({ hasText: 'You have been signed out' })).toContainText(
    'was signed out. Sign in again.',
    { timeout: 30_000 },
  );
});
