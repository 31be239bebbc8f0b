/** Passkeys as a person uses them, with Chromium's own virtual authenticator, at three replicas that have a name each. */
import { createHmac } from 'node:crypto';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { afterAll, describe, expect, it } from 'vitest';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { jsonOf } from '../harness/http';
import { OWN_PROGRAMS } from '../harness/programs';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';

/** Browsers take what ends with "localhost" for secure without a certificate. */
const DOMAIN = 'cluster.localhost';
const AUTHENTICATOR = {
  protocol: 'ctap2',
  transport: 'internal',
  hasResidentKey: true,
  hasUserVerification: true,
  isUserVerified: true,
} as const;
const within = { timeout: 15_000 };
const executablePath = chromiumPath();
const urlOf = ({ name, address }: Replica): string => `http://${name}.${DOMAIN}:${address.publicPort}`;

describe.runIf(executablePath !== null)('passkeys', () => {
  const present = useCluster('passkeys', { count: 3, founders: 3, block: 173, story: true });
  let browser: Browser;
  let page: Page;
  let recoveryCodes: string[] = [];
  afterAll(() => browser?.close(), 30_000);

  const press = (name: string) => page.getByRole('button', { name, exact: true }).click(within);
  const person = () => ({ name: ADMINISTRATOR, password: readPassword(present().replica(0)) });
  const signedIn = () =>
    expectPage(page.getByRole('button', { name: `Account: ${ADMINISTRATOR}` })).toBeVisible(within);
  const add = async (name: string) => {
    await press('Add passkey…');
    await page.getByRole('dialog').getByLabel('Name').fill(name);
    await page.getByRole('dialog').getByLabel('Password').fill(person().password);
    await press('Continue');
  };
  const listed = () => page.getByRole('list', { name: 'Your passkeys' }).getByRole('listitem');

  it('are said not to work at an IP address, and are added at a name', { timeout: 120_000 }, async () => {
    const { replicas } = present();
    for (const replica of replicas) {
      replica.ensureConfig();
      writeFileSync(
        replica.configFile,
        readFileSync(replica.configFile, 'utf8').replace('  public:\n', `$&    advertise_url: ${urlOf(replica)}\n`),
      );
      appendFileSync(replica.configFile, `access:\n  passkey_domain: ${DOMAIN}\n`);
    }
    const first = await present().found();
    browser = await launchBrowser(executablePath ?? '', [
      `--host-resolver-rules=${replicas.map(({ name, address }) => `MAP ${name}.${DOMAIN} ${address.host}`).join()}`,
    ]);
    ({ page } = await browser.openPage());
    const devtools = await page.context().newCDPSession(page);
    await devtools.send('WebAuthn.enable');
    await devtools.send('WebAuthn.addVirtualAuthenticator', { options: AUTHENTICATOR });

    await createSignInPage(page).signIn(`${first.publicUrl}/account`, person());
    await expectPage(page.getByRole('region', { name: 'Passkeys' })).toContainText(
      'Browsers do not allow passkeys on an IP address',
      within,
    );
    await takePicture(page, 'passkeys-at-an-address');

    await createSignInPage(page).signIn(`${urlOf(first)}/account`, person());
    await add('laptop');
    await expectPage(listed()).toHaveText([/laptop.*Registered for cluster\.localhost\. Never used/], within);
    await add('the same again');
    await expectPage(page.getByRole('dialog')).toContainText('already has a passkey for your account', within);
    await expectAccessible(page);
    await takePicture(page, 'passkeys-twice');
    await press('Cancel');
    await press('Rename laptop');
    await page.getByRole('dialog').getByLabel('Name').fill('old laptop');
    await press('Rename');
    await expectPage(listed()).toHaveText([/old laptop/], within);
    await expectAccessible(page);
    await takePicture(page, 'passkeys');
  });

  it('sign in at another name, also when the replica that gave the challenge dies before the answer', async () => {
    const dying = present().replica(2);
    await page.goto(urlOf(dying));
    await createSignInPage(page).again(person());
    await signedIn();
    await createSignInPage(page).signOut();
    await takePicture(page, 'passkeys-sign-in');
    await page.exposeFunction('beforeAnswer', () => dying.killAll());
    await page.evaluate(`{
      const get = navigator.credentials.get.bind(navigator.credentials);
      navigator.credentials.get = (options) => beforeAnswer().then(() => get(options));
    }`);
    await press('Use a passkey');
    await signedIn();
    expect(dying.isRunning()).toBe(false);
    const log = jsonOf(
      await present().replica(1).call({ path: '/v1/audit?limit=50', token: present().adminToken() }),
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

  it('do as the second factor', async () => {
    const replica = present().replica(1);
    const { password } = person();
    const post = async (path: string, body: object, token?: string) =>
      jsonOf(await replica.call({ method: 'POST', path, body, ...(token ? { token } : {}) }));
    const { accessToken } = (await post('/v1/session', { userName: ADMINISTRATOR, password })) as {
      accessToken: string;
    };
    const { secret } = (await post('/v1/account/2fa', { password }, accessToken)) as { secret: string };
    ({ recoveryCodes } = (await post('/v1/account/2fa/confirm', { code: codeNow(secret) }, accessToken)) as {
      recoveryCodes: string[];
    });
    await createSignInPage(page).signIn(`${urlOf(replica)}/account`, person());
    await expectPage(page.getByLabel('Code')).toBeVisible(within);
    await press('Use a passkey');
    await expectPage(listed()).toHaveText([/old laptop.*Last used/], within);
    await expectPage(page.getByText(/password and 2FA/)).toBeVisible();
  });

  it('are listed by the command, and open nothing once they are removed', async () => {
    const replica = present().replica(1);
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
    const result = await runCommand([process.execPath, OWN_PROGRAMS.executable('quorate'), ...args], {
      env: OWN_PROGRAMS.childEnv(),
      stdin: person().password,
    });
    expect(expectSuccess('list', result).stdout).toMatch(/[0-9a-f]{12} +old laptop +cluster\.localhost +\d{4}-/);
    await press('Delete old laptop');
    await page.getByRole('alertdialog').getByLabel('Password', { exact: true }).fill(person().password);
    await press('Delete passkey');
    await expectPage(page.getByText('You have no passkeys.')).toBeVisible(within);
    await createSignInPage(page).signOut();
    await press('Use a passkey');
    await expectPage(
      page.getByRole('alert').filter({ hasText: 'This passkey is not registered for any account' }),
    ).toBeVisible(within);
  });
});

/** RFC 6238, from a secret in base32. */
const codeNow = (secret: string): string => {
  const bits = [...secret.replaceAll(' ', '')]
    .map((letter) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'.indexOf(letter).toString(2).padStart(5, '0'))
    .join('');
  const step = Buffer.alloc(8);
  step.writeUInt32BE(Math.floor(Date.now() / 30_000), 4);
  const mac = createHmac('sha1', Buffer.from((bits.match(/.{8}/g) ?? []).map((byte) => Number.parseInt(byte, 2))))
    .update(step)
    .digest();
  return String((mac.readUInt32BE(mac.readUInt8(19) & 15) & 0x7fff_ffff) % 1_000_000).padStart(6, '0');
};
