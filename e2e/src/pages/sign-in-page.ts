/** The card in front of the dashboard, by what a person reads on it. */
import type { Locator, Page } from '@playwright/test';

export type SignInPage = {
  readonly heading: Locator;
  /** Opens the page of a replica and signs in with name and password. */
  readonly signIn: (publicUrl: string, user: { readonly name: string; readonly password: string }) => Promise<void>;
  /** Signs in where the page asks for it, at the address where it is. */
  readonly again: (user: { readonly name: string; readonly password: string }) => Promise<void>;
  /** By the account menu. */
  readonly signOut: () => Promise<void>;
};

export const createSignInPage = (page: Page): SignInPage => ({
  heading: page.getByRole('heading', { name: 'Sign in to Quorate' }),
  signIn: async (publicUrl, user) => {
    await page.goto(publicUrl);
    await fillIn(page, user);
  },
  again: (user) => fillIn(page, user),
  signOut: async () => {
    await page.getByRole('button', { name: 'Account:' }).click();
    await page.getByRole('button', { name: 'Sign out', exact: true }).click();
  },
});

const fillIn = async (
  page: Page,
  { name, password }: { readonly name: string; readonly password: string },
): Promise<void> => {
  await page.getByLabel('Username').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Sign in' }).click();
};
