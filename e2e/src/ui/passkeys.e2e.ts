/**
 * Tests passkeys with Chromium's virtual WebAuthn authenticator, against three real replicas that each have a host name
 * in one domain. Each test builds on the previous one.
 */
import { createHmac } from 'node:crypto';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { afterAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { LOCAL_BINARIES } from '../harness/binaries';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { parseJsonBody } from '../harness/http';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';

/** Browsers treat names that end in `.localhost` as a secure context, even without TLS. */
const DOMAIN = 'cluster.localhost';
const AUTHENTICATOR = {
  protocol: 'ctap2',
  transport: 'internal',
  hasResidentKey: true,
  hasUserVerification: true,
  isUserVerified: true,
} as const;
const uiWait = { timeout: 15_000 };
const executablePath = chromiumPath();
const getHostNameUrl = ({ name, address }: Replica): string => `http://${name}.${DOMAIN}:${address.publicPort}`;

describe.runIf(executablePath !== null)('passkeys', () => {
  const getCluster = useCluster('passkeys', { count: 3, founders: 3, block: 173, story: true });
  let browser: Browser;
  let page: Page;
  let recoveryCodes: string[] = [];
  afterAll(() => browser?.close(), 30_000);

  const press = (name: string) => page.getByRole('button', { name, exact: true }).click(uiWait);
  const credentials = () => ({ name: ADMINISTRATOR, password: readPassword(getCluster().replica(0)) });
  const expectSignedIn = () =>
    expectPage(page.getByRole('button', { name: `Account: ${ADMINISTRATOR}` })).toBeVisible(uiWait);
  const addPasskey = async (name: string) => {
    await press('Add passkey…');
    await page.getByRole('dialog').getByLabel('Name').fill(name);
    await page.getByRole('dialog').getByLabel('Password').fill(credentials().password);
    await press('Continue');
  };
  const passkeyItems = () => page.getByRole('list', { name: 'Your passkeys' }).getByRole('listitem');

  it('cannot be added at an IP address, but can be added and renamed at a host name', {
    timeout: 120_000,
  }, async () => {
    const { replicas } = getCluster();
    for (const replica of replicas) {
      replica.ensureConfig();
      writeFileSync(
        replica.configFile,
        readFileSync(replica.configFile, 'utf8').replace(
          '  public:\n',
          `$&    advertise_url: ${getHostNameUrl(replica)}\n`,
        ),
      );
      appendFileSync(replica.configFile, `access:\n  passkey_domain: ${DOMAIN}\n`);
    }
    const first = await getCluster().bootstrap();
    browser = await launchBrowser(executablePath ?? '', [
      `--host-resolver-rules=${replicas.map(({ name, address }) => `MAP ${name}.${DOMAIN} ${address.host}`).join()}`,
    ]);
    ({ page } = await browser.openPage());
    const devtools = await page.context().newCDPSession(page);
    await devtools.send('WebAuthn.enable');
    await devtools.send('WebAuthn.addVirtualAuthenticator', { options: AUTHENTICATOR });

    await createSignInPage(page).signIn(`${first.publicUrl}/account`, credentials());
    await expectPage(page.getByRole('region', { name: 'Passkeys' })).toContainText(
      'Browsers do not allow passkeys on an IP address',
      uiWait,
    );
    await saveScreenshot(page, 'passkeys-at-an-address');

    await createSignInPage(page).signIn(`${getHostNameUrl(first)}/account`, credentials());
    await addPasskey('laptop');
    await expectPage(passkeyItems()).toHaveText([/laptop.*Registered for cluster\.localhost\. Never used/], uiWait);
    await addPasskey('the same again');
    await expectPage(page.getByRole('dialog')).toContainText('already has a passkey for your account', uiWait);
    await expectAccessible(page);
    await saveScreenshot(page, 'passkeys-twice');
    await press('Cancel');
    await press('Rename laptop');
    await page.getByRole('dialog').getByLabel('Name').fill('old laptop');
    await press('Rename');
    await expectPage(passkeyItems()).toHaveText([/old laptop/], uiWait);
    await expectAccessible(page);
    await saveScreenshot(page, 'passkeys');
  });

  it('work on another replica, even if the replica that issued the challenge fails before the response', async () => {
    const failingReplica = getCluster().replica(2);
    await page.goto(getHostNameUrl(failingReplica));
    await createSignInPage(page).submit(credentials());
    await expectSignedIn();
    await createSignInPage(page).signOut();
    await saveScreenshot(page, 'passkeys-sign-in');
    await page.exposeFunction('beforeAnswer', () => failingReplica.killAll());
    await page.evaluate(`{
      const get = navigator.credentials.get.bind(navigator.credentials);
      navigator.credentials.get = (options) => beforeAnswer().then(() => get(options));
    }`);
    await press('Use a passkey');
    await expectSignedIn();
    expect(failingReplica.isRunning()).toBe(false);
    const log = parseJsonBody(
      await getCluster().replica(1).call({ path: '/v1/audit?limit=50', token: getCluster().adminToken() }),
    ) as { entries: object[] };
    expect(log.entries).toEqual(
      expect.arrayContaining([
        expect.objectContaining({
          action: 'session.passkeyFinish',
          actor: expect.objectContaining({ name: ADMINISTRATOR }),
          input: '{"assertion":"[redacted]"}',
        }),
        expect.objectContaining({
          action: 'account.passkeys.add',
          target: 'laptop',
          input: '{"name":"laptop","credential":"[redacted]"}',
        }),
      ]),
    );
  });

  it('work as a second factor', async () => {
    const replica = getCluster().replica(1);
    const { password } = credentials();
    const post = async (path: string, body: object, token?: string) =>
      parseJsonBody(await replica.call({ method: 'POST', path, body, ...(token ? { token } : {}) }));
    const { accessToken } = (await post('/v1/session', { userName: ADMINISTRATOR, password })) as {
      accessToken: string;
    };
    const { secret } = (await post('/v1/account/2fa', { password }, accessToken)) as { secret: string };
    ({ recoveryCodes } = (await post('/v1/account/2fa/confirm', { code: computeTotp(secret) }, accessToken)) as {
      recoveryCodes: string[];
    });
    await createSignInPage(page).signIn(`${getHostNameUrl(replica)}/account`, credentials());
    await expectPage(page.getByLabel('Code')).toBeVisible(uiWait);
    await press('Use a passkey');
    await expectPage(passkeyItems()).toHaveText([/old laptop.*Last used/], uiWait);
    await expectPage(page.getByText(/password and 2FA/)).toBeVisible();
  });

  it('are listed by the CLI, and are rejected after they are deleted', async () => {
    const replica = getCluster().replica(1);
    const args = [
      '--endpoint',
      replica.publicUrl,
      'account',
      'passkey',
      'list',
      '--user',
      ADMINISTRATOR,
      '--password-stdin',
      '--code',
      recoveryCodes[0] ?? '',
    ];
    const result = await runCommand([process.execPath, LOCAL_BINARIES.executable('quorate'), ...args], {
      env: LOCAL_BINARIES.childEnv(),
      stdin: credentials().password,
    });
    expect(expectSuccess('the command that lists passkeys', result).stdout).toMatch(
      /[0-9a-f]{12} +old laptop +cluster\.localhost +\d{4}-/,
    );
    await press('Delete old laptop');
    await page.getByRole('alertdialog').getByLabel('Password', { exact: true }).fill(credentials().password);
    await press('Delete passkey');
    await expectPage(page.getByText('You have no passkeys.')).toBeVisible(uiWait);
    await createSignInPage(page).signOut();
    await press('Use a passkey');
    await expectPage(
      page.getByRole('alert').filter({ hasText: 'This passkey is not registered for any account' }),
    ).toBeVisible(uiWait);
  });
});

/** Computes the current TOTP code (RFC 6238) for a base32 secret. */
const computeTotp = (secret: string): string => {
  const bits = [...secret.replaceAll(' ', '')]
    .map((letter) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'.indexOf(letter).toString(2).padStart(5, '0'))
    .join('');
  const counter = Buffer.alloc(8);
  counter.writeUInt32BE(Math.floor(Date.now() / 30_000), 4);
  const mac = createHmac('sha1', Buffer.from((bits.match(/.{8}/g) ?? []).map((byte) => Number.parseInt(byte, 2))))
    .update(counter)
    .digest();
  return String((mac.readUInt32BE(mac.readUInt8(19) & 15) & 0x7fff_ffff) % 1_000_000).padStart(6, '0');
};
