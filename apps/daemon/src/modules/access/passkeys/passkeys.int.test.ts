// Tests passkeys with a software authenticator and two in-process replicas that share one real etcd server.

import type { PasskeyAssertion } from '@quorate/core/api/passkeys';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { URI } from 'otpauth';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { ADDRESS_LIMIT } from '../sessions/throttle';
import { createSoftAuthenticator } from '../testing/soft-authenticator';
import {
  authenticateOn,
  CLIENT_ORIGIN,
  createTestReplicas,
  errorCodeOf,
  LOCAL_ADMIN,
  NEVER_ABORTED,
  PASSWORD,
  requestBy,
  type TestReplica,
  type TestReplicas,
} from '../testing/test-replicas';
import { MAX_PASSKEYS } from './account-passkeys';

const REPLICA1_URL = 'https://n1.example.net:8080';
const REPLICA2_URL = 'https://n2.example.net:8080';
const BALANCER_URL = 'https://all.example.net';
type ResponseOptions = { origin?: string; isVerified?: boolean; counter?: number };
type Authenticator = ReturnType<typeof createSoftAuthenticator>;

let server: ServiceEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.107.61' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let replica1: TestReplica;
let replica2: TestReplica;
let ada: Actor;
beforeEach(async () => {
  const options = {
    passkeyDomain: () => 'example.net',
    replicas: () => [REPLICA1_URL, REPLICA2_URL].map((publicUrl) => ({ name: publicUrl, publicUrl, isSelf: false })),
  };
  replica1 = await replicas.start('n1', options);
  replica2 = await replicas.start('n2', options);
  ada = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
});
afterEach(() => replicas.clear());

const startRegistration = (pageOrigin = REPLICA1_URL, password = PASSWORD) =>
  replica1.service.account.beginPasskey({ password, pageOrigin }, requestBy(ada));
/** Registers a passkey. Like the sign-in helpers below, it starts on the first replica and finishes on the second. */
const registerPasskey = async ({ origin = REPLICA1_URL, ...options }: ResponseOptions = {}): Promise<Authenticator> => {
  const key = createSoftAuthenticator();
  await replica2.service.account.addPasskey(
    { name: 'laptop', credential: key.register(await startRegistration(origin), { origin, ...options }) },
    requestBy(ada),
  );
  return key;
};
const createAssertion = (key: Authenticator, { origin = REPLICA1_URL, ...options }: ResponseOptions = {}) =>
  key.authenticate(replica1.service.session.passkeyStart(origin), { origin, ...options });
const finishSignIn = (assertion: PasskeyAssertion, replica = replica2) =>
  replica.service.session.passkeyFinish(assertion, CLIENT_ORIGIN, NEVER_ABORTED);
const list = async () => (await replica1.service.account.listPasskeys(requestBy(ada))).passkeys;

describe('signing in with a passkey', () => {
  it('works without a password at the URL of any replica and at the registration origin', async () => {
    const key = await registerPasskey({ origin: BALANCER_URL });
    for (const origin of [REPLICA1_URL, REPLICA2_URL, BALANCER_URL])
      expect((await finishSignIn(createAssertion(key, { origin }))).response.user.userName).toBe('ada');
    expect(await list()).toMatchObject([{ name: 'laptop', rpId: 'example.net', lastUsedAt: expect.any(String) }]);
    expect(replica2.service.sessions.list({ limit: 1, all: true }, ada).sessions[0]?.method).toBe('passkey');
  });

  it('rejects another site in the same domain, regardless of the origin that the site claims', async () => {
    const key = await registerPasskey();
    const origin = 'https://wiki.example.net';
    await expect(finishSignIn(createAssertion(key, { origin }))).rejects.toThrow(/neither the URL of a host/);
    await expect(
      finishSignIn(key.authenticate(replica1.service.session.passkeyStart(REPLICA1_URL), { origin })),
    ).rejects.toThrow(/not registered for any account/);
  });

  it('accepts a challenge only once across replicas, and only within five minutes', async () => {
    const key = await registerPasskey();
    const assertion = createAssertion(key);
    const late = createAssertion(key);
    expect(
      (
        await Promise.all(
          [replica1, replica2, replica2].map((replica) => errorCodeOf(() => finishSignIn(assertion, replica))),
        )
      ).sort(),
    ).toEqual(['SIGN_IN_REFUSED', 'SIGN_IN_REFUSED', null]);
    replicas.clock.move(301_000);
    await expect(finishSignIn(late)).rejects.toThrow(/5 minutes/);
  });

  it('rejects a wrong signature, a wrong user handle and a registration ticket', async () => {
    const key = await registerPasskey();
    const other = await registerPasskey();
    const assertion = createAssertion(key);
    const forged = [
      {
        signature: other.authenticate(
          { ...replica1.service.session.passkeyStart(REPLICA1_URL) },
          { origin: REPLICA1_URL },
        ).signature,
      },
      { userHandle: 'dS8uLg' },
      { userHandle: undefined },
    ];
    for (const overrides of forged)
      await expect(finishSignIn({ ...assertion, ...overrides })).rejects.toThrow(/not registered for any account/);
    await expect(finishSignIn(key.authenticate(await startRegistration(), { origin: REPLICA1_URL }))).rejects.toThrow(
      /challenge is invalid/,
    );
    expect(await errorCodeOf(() => finishSignIn(assertion))).toBeNull();
  });

  it('rejects a signature counter that did not increase', async () => {
    const key = await registerPasskey({ counter: 1 });
    await finishSignIn(createAssertion(key, { counter: 5 }));
    for (const counter of [5, 4, 0])
      await expect(finishSignIn(createAssertion(key, { counter }))).rejects.toThrow(/may have been cloned/);
    expect(await errorCodeOf(() => finishSignIn(createAssertion(key, { counter: 6 })))).toBeNull();
  });

  it('requires user verification both at registration and at sign-in', async () => {
    await expect(finishSignIn(createAssertion(await registerPasskey(), { isVerified: false }))).rejects.toThrow(
      /does not verify the user/,
    );
    await expect(finishSignIn(createAssertion(await registerPasskey({ isVerified: false })))).rejects.toThrow(
      /does not verify the user/,
    );
  });

  it('accepts a passkey response once as the second factor after a correct password', async () => {
    const key = await registerPasskey({ isVerified: false });
    const { uri } = await replica1.service.account.beginSecondFactor({ password: PASSWORD }, requestBy(ada));
    await replica1.service.account.confirmSecondFactor(
      { code: URI.parse(uri).generate({ timestamp: replicas.clock.now() }) },
      requestBy(ada),
    );
    const assertion = createAssertion(key, { isVerified: false });
    const signIn = (overrides: object) =>
      replica2.service.session.signIn(
        { userName: 'ada', password: PASSWORD, ...overrides },
        CLIENT_ORIGIN,
        NEVER_ABORTED,
      );
    await expect(signIn({})).rejects.toMatchObject({
      code: 'TWO_FACTOR_REQUIRED',
      data: { passkeys: [assertion.credentialId] },
    });
    expect(await errorCodeOf(() => signIn({ assertion, password: 'wrong, and long enough' }))).toBe('SIGN_IN_REFUSED');
    expect(await errorCodeOf(() => signIn({ assertion: createAssertion(createSoftAuthenticator()) }))).toBe(
      'TWO_FACTOR_INVALID',
    );
    expect(await errorCodeOf(() => signIn({ assertion }))).toBeNull();
    expect(await errorCodeOf(() => signIn({ assertion }))).toBe('TWO_FACTOR_INVALID');
  });

  it('counts failures toward the rate limit of the IP address', async () => {
    const key = await registerPasskey();
    for (let attempts = 0; attempts < ADDRESS_LIMIT; attempts += 1)
      expect(await errorCodeOf(() => finishSignIn(createAssertion(createSoftAuthenticator())))).toBe('SIGN_IN_REFUSED');
    expect(await errorCodeOf(() => finishSignIn(createAssertion(key), replica1))).toBe('RATE_LIMITED');
  });

  it('rejects a passkey after the user has changed the password', async () => {
    const planted = await registerPasskey();
    await replica1.service.account.changePassword({ current: PASSWORD, next: `${PASSWORD}, and more` }, requestBy(ada));
    expect(await errorCodeOf(() => finishSignIn(createAssertion(planted)))).toBe('SIGN_IN_REFUSED');
  });

  it('rejects a passkey after it is deleted, the user is disabled or the password is reset', async () => {
    const removed = await registerPasskey();
    const remaining = await registerPasskey();
    const [{ id = '' } = {}] = await list();
    expect(
      await errorCodeOf(() =>
        replica1.service.account.removePasskey({ id, password: 'not the password' }, requestBy(ada)),
      ),
    ).toBe('SIGN_IN_REFUSED');
    expect(await list()).toHaveLength(2);
    await replica1.service.account.removePasskey({ id, password: PASSWORD }, requestBy(ada));
    expect(await errorCodeOf(() => replica1.service.account.renamePasskey({ id, name: 'gone' }, requestBy(ada)))).toBe(
      'NOT_FOUND',
    );
    expect(await errorCodeOf(() => finishSignIn(createAssertion(removed)))).toBe('SIGN_IN_REFUSED');
    await replica1.service.users.create({ userName: 'grace', role: 'admin' }, requestBy(LOCAL_ADMIN));
    const user = { id: ada.id ?? '' };
    await replica1.service.users.update({ ...user, isDisabled: true }, requestBy(LOCAL_ADMIN));
    expect(await errorCodeOf(() => finishSignIn(createAssertion(remaining)))).toBe('SIGN_IN_REFUSED');
    await replica1.service.users.update({ ...user, isDisabled: false }, requestBy(LOCAL_ADMIN));
    expect(await errorCodeOf(() => finishSignIn(createAssertion(remaining)))).toBeNull();
    const credential = createSoftAuthenticator().register(await startRegistration(), { origin: REPLICA1_URL });
    const { password } = await replica1.service.users.resetPassword(
      { ...user, disableTwoFactor: false },
      requestBy(LOCAL_ADMIN),
    );
    expect(await errorCodeOf(() => finishSignIn(createAssertion(remaining)))).toBe('SIGN_IN_REFUSED');
    expect(
      await errorCodeOf(() => replica2.service.account.addPasskey({ name: 'late', credential }, requestBy(ada))),
    ).toBe('INVALID_INPUT');
    expect(await errorCodeOf(() => startRegistration(REPLICA1_URL, password))).toBe('PASSWORD_CHANGE_REQUIRED');
    expect(await list()).toEqual([]);
  });
});

describe('registering a passkey', () => {
  it('requires the password, a DNS name as the origin, and a signed-in user', async () => {
    expect(await errorCodeOf(() => startRegistration(REPLICA1_URL, 'wrong, and long enough'))).toBe('SIGN_IN_REFUSED');
    await expect(startRegistration('https://10.0.0.10:8080')).rejects.toThrow(/IP address/);
    expect(await errorCodeOf(() => replica1.service.account.listPasskeys(requestBy(LOCAL_ADMIN)))).toBe('FORBIDDEN');
  });

  it('must finish in the same session, and registers only one passkey per challenge', async () => {
    const registration = await startRegistration();
    const input = {
      name: 'laptop',
      credential: createSoftAuthenticator().register(registration, { origin: REPLICA1_URL }),
    };
    const attempt = (options: typeof input, request = requestBy(ada)) =>
      errorCodeOf(() => replica2.service.account.addPasskey(options, request));
    expect(await attempt(input, requestBy({ ...ada, sessionId: 'another' }))).toBe('INVALID_INPUT');
    expect(await attempt({ ...input, credential: { ...input.credential, attestation: 'AAAA' } })).toBe('INVALID_INPUT');
    expect(await attempt(input, requestBy(ada, { key: 'k' }))).toBeNull();
    expect(await attempt(input, requestBy(ada, { key: 'k', isRetry: true }))).toBeNull();
    expect(
      await attempt({
        name: 'second',
        credential: createSoftAuthenticator().register(registration, { origin: REPLICA1_URL }),
      }),
    ).toBe('INVALID_INPUT');
    expect(await list()).toHaveLength(1);
  });

  it('limits the number of passkeys per user', async () => {
    for (let count = 0; count < MAX_PASSKEYS; count += 1) await registerPasskey();
    expect(await errorCodeOf(registerPasskey)).toBe('CONFLICT');
  });
});
