/** The page object that browser tests use to sign in to the dashboard and to sign out. */
import type { Locator, Page } from '@playwright/test';

export type SignInPage = {
  readonly heading: Locator;
  /** Opens a replica's dashboard and signs in with a username and password. */
  readonly signIn: (publicUrl: string, user: { readonly name: string; readonly password: string }) => Promise<void>;
  /** Fills in and submits the sign-in form that the page already shows, without navigating. */
  readonly submit: (user: { readonly name: string; readonly password: string }) => Promise<void>;
  /** Signs out through the account menu. */
  readonly signOut: () => Promise<void>;
};

export const createSignInPage = (page: Page): SignInPage => ({
  heading: page.getByRole('heading', { name: 'Sign in to Quorate' }),
  signIn: async (publicUrl, user) => {
    await page.goto(publicUrl);
    await submitCredentials(page, user);
  },
  submit: (user) => submitCredentials(page, user),
  signOut: async () => {
    await page.getByRole('button', { name: 'Account:' }).click();
    await page.getByRole('button', { name: 'Sign out', exact: true }).click();
  },
});

const submitCredentials = async (
  page: Page,
  { name, password }: { readonly name: string; readonly password: string },
): Promise<void> => {
  await page.getByLabel('Username').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Sign in' }).click();
};
