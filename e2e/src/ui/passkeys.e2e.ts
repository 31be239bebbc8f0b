/**
 * Tests passkeys with Chromium's virtual WebAuthn authenticator, against three real replicas that each have a host name
 * in one domain. Each test builds on the previous one.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { expect, type Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { LOCAL_BINARIES } from '../harness/binaries';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { parseJsonBody } from '../harness/http';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { computeTotp } from '../harness/totp';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage } from '../pages/sign-in-page';
import { test as base } from './testing/drill-fixtures';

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
const getHostNameUrl = ({ name, address }: Replica): string => `http://${name}.${DOMAIN}:${address.publicPort}`;

const test = base.extend({
  launchOptions: async ({ launchOptions, cluster }, use) => {
    const rules = cluster.replicas.map(({ name, address }) => `MAP ${name}.${DOMAIN} ${address.host}`);
    await use({ ...launchOptions, args: [...(launchOptions.args ?? []), `--host-resolver-rules=${rules.join()}`] });
  },
});

test.use({ clusterOptions: { name: 'passkeys', count: 3, founders: 3, block: 173 } });

test.describe('passkeys', () => {
  test.describe.configure({ mode: 'serial' });
  let recoveryCodes: string[] = [];

  const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click(uiWait);
  const credentials = (cluster: Cluster) => ({ name: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });
  const expectSignedIn = (page: Page) =>
    expect(page.getByRole('button', { name: `Account: ${ADMINISTRATOR}` })).toBeVisible(uiWait);
  const addPasskey = async (page: Page, cluster: Cluster, name: string) => {
    await press(page, 'Add passkey…');
    await page.getByRole('dialog').getByLabel('Name').fill(name);
    await page.getByRole('dialog').getByLabel('Password').fill(credentials(cluster).password);
    await press(page, 'Continue');
  };
  const passkeyItems = (page: Page) => page.getByRole('list', { name: 'Your passkeys' }).getByRole('listitem');

  test('cannot be added at an IP address, but can be added and renamed at a host name', async ({ page, cluster }) => {
    const { replicas } = cluster;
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
    const first = await cluster.bootstrap();
    const devtools = await page.context().newCDPSession(page);
    await devtools.send('WebAuthn.enable');
    await devtools.send('WebAuthn.addVirtualAuthenticator', { options: AUTHENTICATOR });

    await createSignInPage(page).signIn(`${first.publicUrl}/account`, credentials(cluster));
    await expect(page.getByRole('region', { name: 'Passkeys' })).toContainText(
      'Browsers do not allow passkeys on an IP address',
      uiWait,
    );
    await saveScreenshot(page, 'passkeys-at-an-address');

    await createSignInPage(page).signIn(`${getHostNameUrl(first)}/account`, credentials(cluster));
    await addPasskey(page, cluster, 'laptop');
    await expect(passkeyItems(page)).toHaveText([/laptop.*Registered for cluster\.localhost\. Never used/], uiWait);
    await addPasskey(page, cluster, 'the same again');
    await expect(page.getByRole('dialog')).toContainText('already has a passkey for your account', uiWait);
    await expectAccessible(page);
    await saveScreenshot(page, 'passkeys-twice');
    await press(page, 'Cancel');
    await press(page, 'Rename laptop');
    await page.getByRole('dialog').getByLabel('Name').fill('old laptop');
    await press(page, 'Rename');
    await expect(passkeyItems(page)).toHaveText([/old laptop/], uiWait);
    await expectAccessible(page);
    await saveScreenshot(page, 'passkeys');
  });

  test('work on another replica, even if the replica that issued the challenge fails before the response', async ({
    page,
    cluster,
  }) => {
    const failingReplica = cluster.replica(2);
    await page.goto(getHostNameUrl(failingReplica));
    await createSignInPage(page).submit(credentials(cluster));
    await expectSignedIn(page);
    await createSignInPage(page).signOut();
    await saveScreenshot(page, 'passkeys-sign-in');
    await page.exposeFunction('beforeAnswer', () => failingReplica.killAll());
    await page.evaluate(`{
      const get = navigator.credentials.get.bind(navigator.credentials);
      navigator.credentials.get = (options) => beforeAnswer().then(() => get(options));
    }`);
    await press(page, 'Use a passkey');
    await expectSignedIn(page);
    expect(failingReplica.isRunning()).toBe(false);
    const log = parseJsonBody(
      await cluster.replica(1).call({ path: '/v1/audit?limit=50', token: cluster.adminToken() }),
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

  test('work as a second factor', async ({ page, cluster }) => {
    const replica = cluster.replica(1);
    const { password } = credentials(cluster);
    const post = async (path: string, body: object, token?: string) =>
      parseJsonBody(await replica.call({ method: 'POST', path, body, ...(token ? { token } : {}) }));
    const { accessToken } = (await post('/v1/session', { userName: ADMINISTRATOR, password })) as {
      accessToken: string;
    };
    const { secret } = (await post('/v1/account/2fa', { password }, accessToken)) as { secret: string };
    ({ recoveryCodes } = (await post('/v1/account/2fa/confirm', { code: computeTotp(secret) }, accessToken)) as {
      recoveryCodes: string[];
    });
    await createSignInPage(page).signIn(`${getHostNameUrl(replica)}/account`, credentials(cluster));
    await expect(page.getByLabel('Code')).toBeVisible(uiWait);
    await press(page, 'Use a passkey');
    await expect(passkeyItems(page)).toHaveText([/old laptop.*Last used/], uiWait);
    await expect(page.getByText(/password and 2FA/)).toBeVisible();
  });

  test('are listed by the CLI, and are rejected after they are deleted', async ({ page, cluster }) => {
    const replica = cluster.replica(1);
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
      stdin: credentials(cluster).password,
    });
    expect(expectSuccess('the command that lists passkeys', result).stdout).toMatch(
      /[0-9a-f]{12} +old laptop +cluster\.localhost +\d{4}-/,
    );
    await press(page, 'Delete old laptop');
    await page.getByRole('alertdialog').getByLabel('Password', { exact: true }).fill(credentials(cluster).password);
    await press(page, 'Delete passkey');
    await expect(page.getByText('You have no passkeys.')).toBeVisible(uiWait);
    await createSignInPage(page).signOut();
    await press(page, 'Use a passkey');
    await expect(
      page.getByRole('alert').filter({ hasText: 'This passkey is not registered for any account' }),
    ).toBeVisible(uiWait);
  });
});
