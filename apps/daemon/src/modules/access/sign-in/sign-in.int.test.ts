// Tests password sign-in, throttling and two-factor authentication with two in-process replicas that share one real
// etcd server.

import { randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { Secret, TOTP } from 'otpauth';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { createLossyEtcd } from '../../../platform/store/testing/lossy-etcd';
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
  waitUntil,
} from '../testing/test-replicas';
import { createPasswordHasher } from '../users/password-hash';

let server: ServiceEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.31.12' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let replica1: TestReplica;
let replica2: TestReplica;
let ada: Actor;
let adaCookie: string;
beforeEach(async () => {
  replica1 = await replicas.start('n1');
  replica2 = await replicas.start('n2');
  const { response, cookie } = await replicas.setUp(replica1);
  ada = authenticateOn(replica1, response.accessToken);
  adaCookie = cookie;
  await waitUntil(() => replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN));
});
afterEach(() => replicas.clear());

let addresses = 0;
/** Returns an origin with an IP address that no test has used yet. */
const newOrigin = () => {
  addresses += 1;
  return { from: `203.0.113.${addresses}`, agent: 'x' };
};
type SignInOptions = {
  replica?: TestReplica;
  userName?: string;
  password?: string;
  code?: string;
  origin?: { from: string; agent: string };
};
const signIn = ({
  replica = replica1,
  userName = 'ada',
  password = PASSWORD,
  code,
  origin = newOrigin(),
}: SignInOptions = {}) =>
  replica.service.session.signIn(
    { userName, password, ...(code === undefined ? {} : { code }) },
    origin,
    NEVER_ABORTED,
  );
const trySignIn = (overrides: SignInOptions = {}) => errorCodeOf(() => signIn(overrides));
const WRONG_PASSWORD = { password: 'wrong, and long enough' };

describe('password sign-in', () => {
  it('returns the same error for an unknown user, a wrong password and a disabled user', async () => {
    const bob = await replica1.service.users.create({ userName: 'bob', role: 'viewer' }, requestBy(ada));
    await replica1.service.users.update({ id: bob.user.id, isDisabled: true }, requestBy(ada));
    const errors = [];
    for (const overrides of [
      { userName: 'nobody', ...WRONG_PASSWORD },
      WRONG_PASSWORD,
      { userName: 'bob', password: bob.password ?? '' },
    ])
      errors.push(await signIn(overrides).catch((error: unknown) => error));
    expect(errors).toMatchObject(
      Array.from({ length: 3 }, () => ({
        code: 'SIGN_IN_REFUSED',
        message: 'the username or password is incorrect',
        data: {},
      })),
    );
  });

  it('verifies a hash for unknown users as well as for known users', async () => {
    const counted: string[] = [];
    const real = createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } });
    const verify = (password: string, stored: string | null) => {
      counted.push(stored === null ? 'nobody' : 'somebody');
      return real.verify(password, stored);
    };
    const hasher = { ...real, verify };
    const counting = await replicas.start('n3', { hasher });
    await trySignIn({ replica: counting, userName: 'nobody', ...WRONG_PASSWORD });
    await trySignIn({ replica: counting, ...WRONG_PASSWORD });
    expect(counted).toEqual(['nobody', 'somebody']);
  });

  it('accepts a password with composed or decomposed accents', async () => {
    const password = 'caf\u00e9 de la gare';
    await replica1.service.account.changePassword({ current: PASSWORD, next: password }, requestBy(ada));
    expect(await trySignIn({ password: 'cafe\u0301 de la gare' })).toBeNull();
  });

  it('rehashes the password if the configured cost has increased', async () => {
    const strict = await replicas.start('n3', { hasher: createPasswordHasher({ cost: { ln: 5, r: 8, p: 1 } }) });
    expect(await trySignIn({ replica: strict })).toBeNull();
    const stored = (await server.client.range({ prefix: '/quorate/v1/access/credentials/' })).kvs.map(({ value }) =>
      new TextDecoder().decode(value),
    );
    expect(stored.join()).toContain('$scrypt$ln=5,');
    expect(await trySignIn()).toBeNull();
  });

  it('accepts concurrent sign-ins of the same user', async () => {
    const codes = await Promise.all([replica1, replica2, replica1, replica2].map((replica) => trySignIn({ replica })));
    expect(codes).toEqual([null, null, null, null]);
  });

  it('fails without creating a session if all writes to etcd are lost', async () => {
    const lost = createLossyEtcd(
      server.client,
      Array.from({ length: 60 }, () => 'lose' as const),
    );
    const partitioned = await replicas.start('n3', {
      etcd: { ...lost.etcd, range: server.client.range, watch: server.client.watch },
    });
    expect(['TIMEOUT', 'NO_QUORUM', 'ETCD_UNAVAILABLE']).toContain(await trySignIn({ replica: partitioned }));
    expect(replica1.service.sessions.list({ limit: 9, all: true }, LOCAL_ADMIN).sessions).toHaveLength(1);
  });
});

describe('sign-in throttling', () => {
  const fail = async (times: number, overrides: SignInOptions = {}) => {
    const codes = [];
    for (let index = 0; index < times; index += 1)
      codes.push(await trySignIn({ replica: index % 2 === 0 ? replica1 : replica2, ...WRONG_PASSWORD, ...overrides }));
    return codes;
  };

  it('locks the account on every replica after five failures, even for the correct password', async () => {
    expect(await fail(5)).toEqual(Array.from({ length: 5 }, () => 'SIGN_IN_REFUSED'));
    const error = await signIn({ replica: replica2 }).catch((caught: unknown) => caught);
    expect(error).toMatchObject({
      code: 'SIGN_IN_LOCKED',
      message: expect.stringContaining('in 1 s'),
      data: { retryAfterSeconds: 1 },
    });
    await waitUntil(() => replica2.service.users.get(ada.id ?? '').state === 'locked');
    replicas.clock.move(1_100);
    expect(await trySignIn({ replica: replica2 })).toBeNull();
  });

  it('doubles the lockout with each failure, up to 15 minutes', async () => {
    const lockoutSeconds = [];
    await fail(4);
    for (let index = 0; index < 12; index += 1) {
      await fail(1);
      const error = await signIn().catch((caught: { data?: { retryAfterSeconds?: number } }) => caught);
      const seconds = 'data' in error ? (error.data?.retryAfterSeconds ?? 0) : 0;
      lockoutSeconds.push(seconds);
      replicas.clock.move(seconds * 1_000);
    }
    expect(lockoutSeconds).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900]);
  });

  it('counts concurrent failures on different replicas individually', async () => {
    const codes = await Promise.all(
      Array.from({ length: 12 }, (_, index) =>
        trySignIn({ replica: index % 2 === 0 ? replica1 : replica2, ...WRONG_PASSWORD }),
      ),
    );
    expect(codes.filter((code) => code === 'SIGN_IN_REFUSED').length).toBeLessThanOrEqual(5);
    expect(
      codes.every((code) => code === 'SIGN_IN_REFUSED' || code === 'SIGN_IN_LOCKED' || code === 'RATE_LIMITED'),
    ).toBe(true);
  });

  it('locks an unknown username in the same way', async () => {
    expect(await fail(6, { userName: 'nobody' })).toEqual([
      ...Array.from({ length: 5 }, () => 'SIGN_IN_REFUSED'),
      'SIGN_IN_LOCKED',
    ]);
  });

  it('counts failures separately for an IP address at which the user has a session', async () => {
    await fail(5);
    expect(await trySignIn({ replica: replica2 })).toBe('SIGN_IN_LOCKED');
    expect(await trySignIn({ replica: replica2, origin: CLIENT_ORIGIN })).toBeNull();
    await fail(5, { origin: CLIENT_ORIGIN });
    expect(await trySignIn({ origin: CLIENT_ORIGIN })).toBe('SIGN_IN_LOCKED');
  });

  it('rate-limits an IP address across usernames', async () => {
    const origin = newOrigin();
    const codes = [];
    for (let index = 0; index < 21; index += 1)
      codes.push(
        await trySignIn({
          replica: index % 2 === 0 ? replica1 : replica2,
          userName: `user${index}`,
          ...WRONG_PASSWORD,
          origin,
        }),
      );
    expect(codes.slice(0, 20)).toEqual(Array.from({ length: 20 }, () => 'SIGN_IN_REFUSED'));
    expect(codes[20]).toBe('RATE_LIMITED');
    expect(await trySignIn({ origin })).toBe('RATE_LIMITED');
    expect(await trySignIn()).toBeNull();
    replicas.clock.move(60_000);
    expect(await trySignIn({ origin })).toBeNull();
  });

  it('rate-limits an IPv6 /64 network as one address', async () => {
    for (let index = 0; index < 20; index += 1)
      await trySignIn({
        userName: `user${index}`,
        ...WRONG_PASSWORD,
        origin: { from: `2001:db8:1:2::${index}`, agent: '' },
      });
    expect(await trySignIn({ origin: { from: '2001:db8:1:2:ffff::1', agent: '' } })).toBe('RATE_LIMITED');
    expect(await trySignIn({ origin: { from: '2001:db8:1:3::1', agent: '' } })).toBeNull();
  });

  it('lets an administrator unlock an account', async () => {
    await fail(6);
    expect(await replica1.service.users.unlock(ada.id ?? '', requestBy(LOCAL_ADMIN))).toMatchObject({
      state: 'active',
      lockedUntil: null,
    });
    expect(await trySignIn({ replica: replica2 })).toBeNull();
  });

  it('does not count an attempt that fails because the replica is overloaded', async () => {
    const busy = new AppError('RATE_LIMITED', { message: 'too many people are signing in' });
    const overloaded = await replicas.start('n3', {
      hasher: { ...createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }), verify: () => Promise.reject(busy) },
    });
    for (let index = 0; index < 6; index += 1) expect(await trySignIn({ replica: overloaded })).toBe('RATE_LIMITED');
    expect(await trySignIn()).toBeNull();
  });

  it('does not count successful sign-ins toward the limit of an IP address', async () => {
    const origin = newOrigin();
    for (let index = 0; index < 25; index += 1) expect(await trySignIn({ origin })).toBeNull();
  });
});

describe('two-factor authentication', () => {
  const STEP_MS = 30_000;
  let totp: TOTP;
  let recoveryCodes: string[];
  const codeNow = (steps = 0) => totp.generate({ timestamp: replicas.clock.now() + steps * STEP_MS });
  beforeEach(async () => {
    const { uri, secret } = await replica1.service.account.beginSecondFactor({ password: PASSWORD }, requestBy(ada));
    expect(uri).toContain('otpauth://totp/Quorate:ada?');
    totp = new TOTP({ secret: Secret.fromBase32(secret.replaceAll(' ', '')) });
    ({ recoveryCodes } = await replica1.service.account.confirmSecondFactor({ code: codeNow() }, requestBy(ada)));
    replicas.clock.move(2 * STEP_MS);
  });

  it('requires a code, and accepts each code only once across replicas', async () => {
    expect(await trySignIn()).toBe('TWO_FACTOR_REQUIRED');
    const code = codeNow();
    const codes = await Promise.all([trySignIn({ code }), trySignIn({ replica: replica2, code })]);
    expect(codes.toSorted()).toEqual(['TWO_FACTOR_INVALID', null].toSorted());
    expect(await trySignIn({ replica: replica2, code })).toBe('TWO_FACTOR_INVALID');
  });

  it('tolerates one time step of clock skew, and rejects codes older than the last used one', async () => {
    expect(await trySignIn({ code: codeNow(-2) })).toBe('TWO_FACTOR_INVALID');
    expect(await trySignIn({ code: codeNow(2) })).toBe('TWO_FACTOR_INVALID');
    expect(await trySignIn({ code: codeNow(1) })).toBeNull();
    expect(await trySignIn({ code: codeNow() })).toBe('TWO_FACTOR_INVALID');
    expect(await trySignIn({ code: codeNow(-1) })).toBe('TWO_FACTOR_INVALID');
  });

  it('rejects a wrong password even with a correct code', async () => {
    expect(await trySignIn({ ...WRONG_PASSWORD, code: codeNow() })).toBe('SIGN_IN_REFUSED');
  });

  it('counts wrong codes, and does not reset the count when the password is correct', async () => {
    for (let index = 0; index < 5; index += 1) {
      expect(await trySignIn({ code: '000000' })).toBe('TWO_FACTOR_INVALID');
      if (index < 4) expect(await trySignIn()).toBe('TWO_FACTOR_REQUIRED');
    }
    expect(await trySignIn({ replica: replica2, code: codeNow() })).toBe('SIGN_IN_LOCKED');
  });

  it('accepts each recovery code once, ignoring case and separators', async () => {
    expect(new Set(recoveryCodes).size).toBe(10);
    const [first = '', second = ''] = recoveryCodes;
    expect(await trySignIn({ code: first.toUpperCase().replaceAll('-', ' ') })).toBeNull();
    expect(await trySignIn({ replica: replica2, code: first })).toBe('TWO_FACTOR_INVALID');
    expect(await trySignIn({ replica: replica2, code: second })).toBeNull();
  });

  it('stores the TOTP secret encrypted and the recovery codes as digests', async () => {
    const stored = (await server.client.range({ prefix: '/quorate/v1/access/credentials/' })).kvs
      .map(({ value }) => new TextDecoder().decode(value))
      .join();
    expect(stored).not.toContain(totp.secret.base32);
    for (const code of recoveryCodes) expect(stored).not.toContain(code);
  });

  it('returns the same recovery codes when the confirmation is retried', async () => {
    const createdBob = await replica1.service.users.create({ userName: 'bob', role: 'viewer' }, requestBy(ada));
    const bob = authenticateOn(
      replica1,
      (await signIn({ userName: 'bob', password: createdBob.password ?? '' })).response.accessToken,
    );
    const enrollment = await replica1.service.account.beginSecondFactor(
      { password: createdBob.password ?? '' },
      requestBy(bob, { key: 'b' }),
    );
    const retried = await replica1.service.account.beginSecondFactor(
      { password: createdBob.password ?? '' },
      requestBy(bob, { key: 'b', isRetry: true }),
    );
    expect(retried).toEqual(enrollment);
    const code = new TOTP({ secret: Secret.fromBase32(enrollment.secret.replaceAll(' ', '')) }).generate({
      timestamp: replicas.clock.now(),
    });
    const first = await replica1.service.account.confirmSecondFactor({ code }, requestBy(bob, { key: 'c' }));
    expect(
      await replica2.service.account.confirmSecondFactor({ code }, requestBy(bob, { key: 'c', isRetry: true })),
    ).toEqual(first);
  });

  it('requires the password to replace the recovery codes, and can be disabled', async () => {
    expect(await errorCodeOf(() => replica1.service.account.newRecoveryCodes(WRONG_PASSWORD, requestBy(ada)))).toBe(
      'SIGN_IN_REFUSED',
    );
    const fresh = await replica1.service.account.newRecoveryCodes({ password: PASSWORD }, requestBy(ada));
    expect(await trySignIn({ code: recoveryCodes[0] ?? '' })).toBe('TWO_FACTOR_INVALID');
    expect(await trySignIn({ code: fresh.recoveryCodes[0] ?? '' })).toBeNull();
    expect(
      await errorCodeOf(() => replica1.service.account.beginSecondFactor({ password: PASSWORD }, requestBy(ada))),
    ).toBe('CONFLICT');
    await replica1.service.account.disableTwoFactor({ password: PASSWORD }, requestBy(ada));
    expect(await trySignIn()).toBeNull();
  });

  it('rejects a confirmation without a pending setup or with a code for another secret', async () => {
    await replica1.service.account.disableTwoFactor({ password: PASSWORD }, requestBy(ada));
    expect(
      await errorCodeOf(() => replica1.service.account.confirmSecondFactor({ code: codeNow() }, requestBy(ada))),
    ).toBe('CONFLICT');
    await replica1.service.account.beginSecondFactor({ password: PASSWORD }, requestBy(ada));
    // The user has no recovery codes yet.
    await expect(
      replica1.service.account.confirmSecondFactor({ code: codeNow() }, requestBy(ada)),
    ).rejects.toMatchObject({
      code: 'TWO_FACTOR_INVALID',
      hint: expect.not.stringContaining('recovery code'),
    });
    expect(await trySignIn()).toBeNull();
  });
});

describe('changing the password', () => {
  it('requires the current password and revokes all other sessions', async () => {
    const other = await signIn({ replica: replica2 });
    expect(
      await errorCodeOf(() =>
        replica1.service.account.changePassword(
          { current: 'not this one, no', next: 'some other herons' },
          requestBy(ada),
        ),
      ),
    ).toBe('SIGN_IN_REFUSED');
    expect(
      await errorCodeOf(() =>
        replica1.service.account.changePassword({ current: PASSWORD, next: PASSWORD }, requestBy(ada)),
      ),
    ).toBe('PASSWORD_REFUSED');
    expect(
      await errorCodeOf(() =>
        replica1.service.account.changePassword({ current: PASSWORD, next: 'short' }, requestBy(ada)),
      ),
    ).toBe('PASSWORD_REFUSED');
    await waitUntil(() => replica1.service.authenticate.byCookie(other.cookie, CLIENT_ORIGIN));
    const next = 'some other herons';
    expect(
      await replica1.service.account.changePassword({ current: PASSWORD, next }, requestBy(ada, { key: 'p' })),
    ).toEqual({
      revoked: 1,
    });
    expect(
      await replica1.service.account.changePassword(
        { current: PASSWORD, next },
        requestBy(ada, { key: 'p', isRetry: true }),
      ),
    ).toEqual({ revoked: 0 });
    await waitUntil(() => replica2.service.authenticate.byCookie(other.cookie, CLIENT_ORIGIN) === null);
    expect(replica2.service.authenticate.byCookie(adaCookie, CLIENT_ORIGIN)).toMatchObject({ name: 'ada' });
    expect(await trySignIn({ password: next })).toBeNull();
    expect(await trySignIn()).toBe('SIGN_IN_REFUSED');
  });

  it('rejects the admin socket and API tokens', async () => {
    const { plaintext } = await replica1.service.apiTokens.create({ name: 'ci', role: 'admin' }, requestBy(ada));
    for (const actor of [LOCAL_ADMIN, authenticateOn(replica1, plaintext)])
      expect(
        await errorCodeOf(() =>
          replica1.service.account.changePassword(
            { current: PASSWORD, next: randomBytes(20).toString('hex') },
            requestBy(actor),
          ),
        ),
      ).toBe('FORBIDDEN');
  });
});
