/**
 * Signing in at an identity provider, as a person does it: the button, the provider's own pages, and back; also where the replica that began
 * has died meanwhile.
 */
import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { jsonOf } from '../harness/http';
import { type IdentityProvider, startIdentityProvider } from '../harness/identity-provider';
import { useCluster } from '../harness/test-cluster';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';

const WITHIN_MS = 15_000;
const executablePath = chromiumPath();
const where = executablePath ?? 'nowhere: no Chromium found, install it or name it in CHROME_PATH';

describe.runIf(executablePath !== null)(`signing in at an identity provider, looked at with ${where}`, () => {
  const present = useCluster('oidc', { count: 3, founders: 3, block: 39, first: 41, story: true });
  let browser: Browser;
  let provider: IdentityProvider;
  const codes: string[] = [];

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
  }, 30_000);
  afterAll(async () => {
    await browser?.close();
    await provider?.close();
  }, 30_000);

  /** A page of a person of its own, from whose address every code is noted. */
  const openPage = async (): Promise<Page> => {
    const { page } = await browser.openPage();
    page.on('request', (request) => {
      const code = new URL(request.url()).searchParams.get('code');
      if (code !== null) codes.push(code);
    });
    return page;
  };
  const button = (page: Page) => page.getByRole('button', { name: 'Continue with Example ID' });
  const signInAtProvider = async (page: Page, login: string): Promise<void> => {
    await page.getByPlaceholder('Enter any login').fill(login);
    await page.getByPlaceholder('and password').fill('anything');
    await page.getByRole('button', { name: 'Sign-in' }).click();
    await page.getByRole('button', { name: 'Continue' }).waitFor();
  };
  const consent = (page: Page): Promise<void> => page.getByRole('button', { name: 'Continue' }).click();

  it('leads to the provider and back to the page that was asked for', { timeout: 180_000 }, async () => {
    const cluster = present();
    provider = await startIdentityProvider({
      host: cluster.replica(0).address.host,
      replicas: cluster.replicas,
      people: {
        grace: { name: 'Grace Hopper', preferred_username: 'grace', groups: ['staff', 'admins'] },
        lovelace: { preferred_username: 'lovelace', groups: ['staff'] },
        eve: { preferred_username: 'eve', groups: ['visitors'] },
      },
    });
    for (const replica of cluster.replicas) provider.configure(replica);
    const first = await cluster.found();
    const page = await openPage();
    await page.goto(`${first.publicUrl}/replicas`);
    await expectPage(button(page)).toBeVisible({ timeout: WITHIN_MS });
    await takePicture(page, 'oidc-card-light');
    await button(page).click();
    await signInAtProvider(page, 'grace');
    await consent(page);
    await expectPage(page.getByRole('button', { name: 'Account: Grace Hopper' })).toBeVisible({ timeout: WITHIN_MS });
    expect(new URL(page.url()).pathname).toMatch(/^\/replicas/);
    expect(page.url()).not.toContain('code=');
    const { entries } = jsonOf(await first.call({ path: '/v1/audit?limit=50', token: cluster.adminToken() })) as {
      entries: { action: string; actor: { name: string }; target: string; input: string }[];
    };
    const entry = entries.find(({ action }) => action === 'session.oidcFinish');
    expect(entry).toMatchObject({ actor: { name: 'grace' }, target: 'grace' });
    expect(entry?.input).toBe('{"callbackUrl":"[redacted]","ticket":"[redacted]"}');
    const events = await cluster.events(first);
    expect(events.find(({ type }) => type === 'user.created')).toMatchObject({ subject: 'grace' });
  });

  it('links an account with a password, opens it, and offers to sign out there as well', {
    timeout: 90_000,
  }, async () => {
    const first = present().replica(0);
    const page = await openPage();
    const door = createSignInPage(page);
    const account = page.getByRole('button', { name: `Account: ${ADMINISTRATOR}` });
    const panel = page.getByRole('region', { name: 'Single sign-on' });
    await door.signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expectPage(account).toBeVisible({ timeout: WITHIN_MS });
    await page.goto(`${first.publicUrl}/account`);
    await expectPage(panel).toContainText('Not linked', { timeout: WITHIN_MS });
    await panel.getByRole('button', { name: 'Link…' }).click();
    await page.getByRole('dialog').getByLabel('Password').fill(readPassword(first));
    await page.getByRole('dialog').getByRole('button', { name: 'Continue' }).click();
    await signInAtProvider(page, 'lovelace');
    await consent(page);
    await expectPage(panel.getByRole('status')).toContainText('Your account is linked to Example ID', {
      timeout: WITHIN_MS,
    });
    expect(page.url()).toBe(`${first.publicUrl}/account`);
    await expectAccessible(page);
    await takePicture(page, 'oidc-linked-light');

    await door.signOut();
    await button(page).click();
    await expectPage(account).toBeVisible({ timeout: WITHIN_MS });
    await door.signOut();
    const elsewhere = page.context().waitForEvent('page');
    await page.getByRole('link', { name: 'Sign out of Example ID' }).click({ timeout: WITHIN_MS });
    await takePicture(page, 'oidc-signed-out-light');
    const there = await elsewhere;
    await there.getByRole('button', { name: 'Yes, sign me out' }).click();
    await expectPage(there.getByText('Sign-out Success')).toBeVisible({ timeout: WITHIN_MS });
    await button(page).click();
    await expectPage(page.getByPlaceholder('Enter any login')).toBeVisible({ timeout: WITHIN_MS });
  });

  it('tells somebody whom no group lets in why, and begins again', { timeout: 60_000 }, async () => {
    const page = await openPage();
    await page.goto(present().replica(0).publicUrl);
    await button(page).click();
    await signInAtProvider(page, 'eve');
    await consent(page);
    await expectPage(
      page.getByRole('alert').filter({ hasText: 'none of your groups has a role in this cluster' }),
    ).toBeVisible({ timeout: WITHIN_MS });
    await takePicture(page, 'oidc-refused-light');
    await page.getByRole('button', { name: 'Try again' }).click();
    await expectPage(createSignInPage(page).heading).toBeVisible();
  });

  it('signs nobody in with an answer that another browser fetched', { timeout: 60_000 }, async () => {
    const page = await openPage();
    await page.goto(present().replica(0).publicUrl);
    await button(page).click();
    await signInAtProvider(page, 'grace');
    // The thief keeps the answer instead of using it, and gives it to somebody else.
    const answered = page.waitForRequest(/\/sign-in\?/);
    await page.route(/\/sign-in\?/, (route) => route.abort());
    await consent(page).catch(() => undefined);
    const victim = await openPage();
    await victim.goto((await answered).url());
    await expectPage(victim.getByRole('alert').filter({ hasText: 'was not started in this browser tab' })).toBeVisible({
      timeout: WITHIN_MS,
    });
  });

  it('goes on at another replica when the one that began has died meanwhile', { timeout: 90_000 }, async () => {
    const dying = present().replica(2);
    const page = await openPage();
    const account = page.getByRole('button', { name: 'Account: Grace Hopper' });
    await page.goto(dying.publicUrl);
    await button(page).click();
    await signInAtProvider(page, 'grace');
    await consent(page);
    await expectPage(account).toBeVisible({ timeout: WITHIN_MS });
    // The page is kept by the browser from here on, and the provider knows the person: it asks for nothing again.
    await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
    await createSignInPage(page).signOut();
    await expectPage(button(page)).toBeVisible({ timeout: WITHIN_MS });
    await page.route(/\/auth\?/, async (route) => {
      await dying.killAll();
      await route.continue();
    });
    await button(page).click();
    await expectPage(account).toBeVisible({ timeout: 2 * WITHIN_MS });
    expect(new URL(page.url()).origin).toBe(dying.publicUrl);
    expect(dying.isRunning()).toBe(false);
  });

  it('leaves no secret in any log', () => {
    expect(codes.length).toBeGreaterThan(2);
    for (const { logFile } of present().replicas) {
      const log = readFileSync(logFile, 'utf8');
      for (const secret of [provider.clientSecret, ...codes]) expect(log).not.toContain(secret);
    }
  });
});
