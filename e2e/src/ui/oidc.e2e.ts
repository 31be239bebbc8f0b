/**
 * Tests single sign-on (OpenID Connect) in Chromium against three real replicas and a local identity provider. The
 * first test starts the cluster and the provider.
 */
import { readFileSync } from 'node:fs';
import { expect, type Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import { parseJsonBody } from '../harness/http';
import { type IdentityProvider, startIdentityProvider } from '../harness/identity-provider';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';
import type { OpenPage } from './testing/browser-fixtures';
import { test } from './testing/drill-fixtures';

/** Each return from the provider loads the whole dashboard, while the service worker may still be caching all pages. */
const UI_TIMEOUT_MS = 60_000;

test.use({ clusterOptions: { name: 'oidc', count: 3, founders: 3, block: 39, first: 41 } });

test.describe('single sign-on with OIDC', () => {
  test.describe.configure({ mode: 'serial' });
  let provider: IdentityProvider;
  const authorizationCodes: string[] = [];

  test.afterAll(async () => {
    await provider?.close();
  });

  /** Opens a page in a new browser context, and records every authorization code in its request URLs. */
  const openRecordedPage = async (openPage: OpenPage): Promise<Page> => {
    const { page } = await openPage();
    page.on('request', (request) => {
      const code = new URL(request.url()).searchParams.get('code');
      if (code !== null) authorizationCodes.push(code);
    });
    return page;
  };
  const ssoButton = (page: Page) => page.getByRole('button', { name: 'Continue with Example ID' });
  const signInAtProvider = async (page: Page, login: string): Promise<void> => {
    await page.getByPlaceholder('Enter any login').fill(login);
    await page.getByPlaceholder('and password').fill('anything');
    await page.getByRole('button', { name: 'Sign-in' }).click();
    await page.getByRole('button', { name: 'Continue' }).waitFor();
  };
  const consent = (page: Page): Promise<void> => page.getByRole('button', { name: 'Continue' }).click();

  test('redirects to the provider and back to the requested page', async ({ openPage, cluster }) => {
    provider = await startIdentityProvider({
      host: cluster.replica(0).address.host,
      replicas: cluster.replicas,
      users: {
        grace: { name: 'Grace Hopper', preferred_username: 'grace', groups: ['staff', 'admins'] },
        lovelace: { preferred_username: 'lovelace', groups: ['staff'] },
        eve: { preferred_username: 'eve', groups: ['visitors'] },
      },
    });
    for (const replica of cluster.replicas) provider.configure(replica);
    const first = await cluster.bootstrap();
    const page = await openRecordedPage(openPage);
    await page.goto(`${first.publicUrl}/control-plane`);
    await expect(ssoButton(page)).toBeVisible({ timeout: UI_TIMEOUT_MS });
    await saveScreenshot(page, 'oidc-card-light');
    await ssoButton(page).click();
    await signInAtProvider(page, 'grace');
    await consent(page);
    await expect(page.getByRole('button', { name: 'Account: Grace Hopper' })).toBeVisible({
      timeout: UI_TIMEOUT_MS,
    });
    expect(new URL(page.url()).pathname).toMatch(/^\/control-plane/);
    expect(page.url()).not.toContain('code=');
    const { entries } = parseJsonBody(
      await first.call({ path: '/v1/audit?limit=50', token: cluster.adminToken() }),
    ) as {
      entries: { action: string; actor: { name: string }; target: string; input: string }[];
    };
    const entry = entries.find(({ action }) => action === 'session.oidcFinish');
    expect(entry).toMatchObject({ actor: { name: 'grace' }, target: 'grace' });
    expect(entry?.input).toBe('{"callbackUrl":"[redacted]","ticket":"[redacted]"}');
    const events = await cluster.events(first);
    expect(events.find(({ type }) => type === 'user.created')).toMatchObject({ subject: 'grace' });
  });

  test('links a local account to the provider, signs in with it, and offers to sign out of the provider', async ({
    openPage,
    cluster,
  }) => {
    const first = cluster.replica(0);
    const page = await openRecordedPage(openPage);
    const signInPage = createSignInPage(page);
    const account = page.getByRole('button', { name: `Account: ${ADMINISTRATOR}` });
    const panel = page.getByRole('region', { name: 'Single sign-on' });
    await signInPage.signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expect(account).toBeVisible({ timeout: UI_TIMEOUT_MS });
    await page.goto(`${first.publicUrl}/account`);
    await expect(panel).toContainText('Not linked', { timeout: UI_TIMEOUT_MS });
    await panel.getByRole('button', { name: 'Link…' }).click();
    await page.getByRole('dialog').getByLabel('Password').fill(readPassword(first));
    await page.getByRole('dialog').getByRole('button', { name: 'Continue' }).click();
    await signInAtProvider(page, 'lovelace');
    await consent(page);
    await expect(panel.getByRole('status')).toContainText('Your account is linked to Example ID', {
      timeout: UI_TIMEOUT_MS,
    });
    expect(page.url()).toBe(`${first.publicUrl}/account`);
    await expectAccessible(page);
    await saveScreenshot(page, 'oidc-linked-light');

    await signInPage.signOut();
    await ssoButton(page).click();
    await expect(account).toBeVisible({ timeout: UI_TIMEOUT_MS });
    await signInPage.signOut();
    const popupEvent = page.context().waitForEvent('page');
    await page.getByRole('link', { name: 'Sign out of Example ID' }).click({ timeout: UI_TIMEOUT_MS });
    await saveScreenshot(page, 'oidc-signed-out-light');
    const providerPage = await popupEvent;
    await providerPage.getByRole('button', { name: 'Yes, sign me out' }).click();
    await expect(providerPage.getByText('Sign-out Success')).toBeVisible({ timeout: UI_TIMEOUT_MS });
    await ssoButton(page).click();
    await expect(page.getByPlaceholder('Enter any login')).toBeVisible({ timeout: UI_TIMEOUT_MS });
  });

  test('rejects a user whose groups have no role, and offers to try again', async ({ openPage, cluster }) => {
    const page = await openRecordedPage(openPage);
    await page.goto(cluster.replica(0).publicUrl);
    await ssoButton(page).click();
    await signInAtProvider(page, 'eve');
    await consent(page);
    await expect(
      page.getByRole('alert').filter({ hasText: 'none of your groups has a role in this cluster' }),
    ).toBeVisible({ timeout: UI_TIMEOUT_MS });
    await saveScreenshot(page, 'oidc-refused-light');
    await page.getByRole('button', { name: 'Try again' }).click();
    await expect(createSignInPage(page).heading).toBeVisible();
  });

  test('rejects a callback URL from a sign-in that another browser started', async ({ openPage, cluster }) => {
    const page = await openRecordedPage(openPage);
    await page.goto(cluster.replica(0).publicUrl);
    await ssoButton(page).click();
    await signInAtProvider(page, 'grace');
    // The attacker intercepts the callback URL instead of following it, and sends the URL to the victim.
    const callbackRequest = page.waitForRequest(/\/sign-in\?/);
    await page.route(/\/sign-in\?/, (route) => route.abort());
    await consent(page).catch(() => undefined);
    const victim = await openRecordedPage(openPage);
    await victim.goto((await callbackRequest).url());
    await expect(victim.getByRole('alert').filter({ hasText: 'was not started in this browser tab' })).toBeVisible({
      timeout: UI_TIMEOUT_MS,
    });
  });

  test('finishes the sign-in on another replica if the original replica fails during it', async ({
    openPage,
    cluster,
  }) => {
    const failingReplica = cluster.replica(2);
    const page = await openRecordedPage(openPage);
    const account = page.getByRole('button', { name: 'Account: Grace Hopper' });
    await page.goto(failingReplica.publicUrl);
    await ssoButton(page).click();
    await signInAtProvider(page, 'grace');
    await consent(page);
    await expect(account).toBeVisible({ timeout: UI_TIMEOUT_MS });
    // The service worker now caches the dashboard, and the provider has a session for the user, so the next sign-in
    // needs no input.
    await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
    await createSignInPage(page).signOut();
    await expect(ssoButton(page)).toBeVisible({ timeout: UI_TIMEOUT_MS });
    await page.route(/\/auth\?/, async (route) => {
      await failingReplica.killAll();
      await route.continue();
    });
    await ssoButton(page).click();
    await expect(account).toBeVisible({ timeout: 2 * UI_TIMEOUT_MS });
    expect(new URL(page.url()).origin).toBe(failingReplica.publicUrl);
    expect(failingReplica.isRunning()).toBe(false);
  });

  test('does not log the client secret or any authorization code', ({ cluster }) => {
    expect(authorizationCodes.length).toBeGreaterThan(2);
    for (const { logFile } of cluster.replicas) {
      const log = readFileSync(logFile, 'utf8');
      for (const secret of [provider.clientSecret, ...authorizationCodes]) expect(log).not.toContain(secret);
    }
  });
});
