import { randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { Secret, TOTP } from 'otpauth';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { createLossyEtcd } from '../../../platform/store/testing/lossy-etcd';
import {
  callerAt,
  change,
  codeOf,
  createTestReplicas,
  HERE,
  HOST,
  NEVER,
  PASSWORD,
  type TestReplica,
  type TestReplicas,
  until,
} from '../testing/two-replicas';
import { createPasswordHasher } from '../users/password-hash';

let server: TestEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.31.12' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let one: TestReplica;
let two: TestReplica;
let ada: Actor;
let adaCookie: string;
beforeEach(async () => {
  one = await replicas.start('n1');
  two = await replicas.start('n2');
  const { answer, cookie } = await replicas.setUp(one);
  ada = callerAt(one, answer.accessToken);
  adaCookie = cookie;
  await until(() => two.room.authenticate.byCookie(cookie, HERE));
});
afterEach(() => replicas.clear());

let addresses = 0;
/** Somewhere nobody was before. */
const elsewhere = () => {
  addresses += 1;
  return { from: `203.0.113.${addresses}`, agent: 'x' };
};
type Try = {
  at?: TestReplica;
  userName?: string;
  password?: string;
  code?: string;
  origin?: { from: string; agent: string };
};
const signIn = ({ at = one, userName = 'ada', password = PASSWORD, code, origin = elsewhere() }: Try = {}) =>
  at.room.session.signIn({ userName, password, ...(code === undefined ? {} : { code }) }, origin, NEVER);
const tryIt = (part: Try = {}) => codeOf(() => signIn(part));
const WRONG = { password: 'wrong, and long enough' };

describe('signing in', () => {
  it('answers alike for an unknown name, a wrong password and a disabled user', async () => {
    const bob = await one.room.users.create({ userName: 'bob', role: 'viewer' }, change(ada));
    await one.room.users.update({ id: bob.user.id, isDisabled: true }, change(ada));
    const errors = [];
    for (const part of [{ userName: 'nobody', ...WRONG }, WRONG, { userName: 'bob', password: bob.password ?? '' }])
      errors.push(await signIn(part).catch((error: unknown) => error));
    expect(errors).toMatchObject(
      Array.from({ length: 3 }, () => ({
        code: 'SIGN_IN_REFUSED',
        message: 'the username or password is incorrect',
        data: {},
      })),
    );
  });

  it('hashes as often for an unknown name as for a known one', async () => {
    const counted: string[] = [];
    const real = createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } });
    const verify = (password: string, stored: string | null) => {
      counted.push(stored === null ? 'nobody' : 'somebody');
      return real.verify(password, stored);
    };
    const hasher = { ...real, verify };
    const counting = await replicas.start('n3', { hasher });
    await tryIt({ at: counting, userName: 'nobody', ...WRONG });
    await tryIt({ at: counting, ...WRONG });
    expect(counted).toEqual(['nobody', 'somebody']);
  });

  it('takes a password whichever way its accents were typed', async () => {
    const password = 'caf\u00e9 de la gare';
    await one.room.account.changePassword({ current: PASSWORD, next: password }, change(ada));
    expect(await tryIt({ password: 'cafe\u0301 de la gare' })).toBeNull();
  });

  it('makes the stored password stronger when more work is asked for than at the time', async () => {
    const strict = await replicas.start('n3', { hasher: createPasswordHasher({ cost: { ln: 5, r: 8, p: 1 } }) });
    expect(await tryIt({ at: strict })).toBeNull();
    const stored = (await server.client.range({ prefix: '/quorate/v1/access/credentials/' })).kvs.map(({ value }) =>
      new TextDecoder().decode(value),
    );
    expect(stored.join()).toContain('$scrypt$ln=5,');
    expect(await tryIt()).toBeNull();
  });

  it('of one user at the same moment succeeds for all', async () => {
    const codes = await Promise.all([one, two, one, two].map((at) => tryIt({ at })));
    expect(codes).toEqual([null, null, null, null]);
  });

  it('is refused and leaves no session when the answer of the write is lost for good', async () => {
    const lost = createLossyEtcd(
      server.client,
      Array.from({ length: 60 }, () => 'lose' as const),
    );
    const cut = await replicas.start('n3', {
      etcd: { ...lost.etcd, range: server.client.range, watch: server.client.watch },
    });
    expect(['TIMEOUT', 'NO_QUORUM', 'ETCD_UNAVAILABLE']).toContain(await tryIt({ at: cut }));
    expect(one.room.sessions.list({ limit: 9, all: true }, HOST).sessions).toHaveLength(1);
  });
});

describe('wrong passwords', () => {
  const fail = async (times: number, part: Try = {}) => {
    const codes = [];
    for (let at = 0; at < times; at += 1) codes.push(await tryIt({ at: at % 2 === 0 ? one : two, ...WRONG, ...part }));
    return codes;
  };

  it('make the account wait from the fifth on, at every replica, also for the right password', async () => {
    expect(await fail(5)).toEqual(Array.from({ length: 5 }, () => 'SIGN_IN_REFUSED'));
    const error = await signIn({ at: two }).catch((caught: unknown) => caught);
    expect(error).toMatchObject({
      code: 'SIGN_IN_LOCKED',
      message: expect.stringContaining('in 1 s'),
      data: { retryAfterSeconds: 1 },
    });
    await until(() => two.room.users.get(ada.id ?? '').state === 'locked');
    replicas.clock.move(1_100);
    expect(await tryIt({ at: two })).toBeNull();
  });

  it('make it wait ever longer, and never for more than a quarter of an hour', async () => {
    const longer = [];
    await fail(4);
    for (let at = 0; at < 12; at += 1) {
      await fail(1);
      const error = await signIn().catch((caught: { data?: { retryAfterSeconds?: number } }) => caught);
      const seconds = 'data' in error ? (error.data?.retryAfterSeconds ?? 0) : 0;
      longer.push(seconds);
      replicas.clock.move(seconds * 1_000);
    }
    expect(longer).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900]);
  });

  it('are counted one by one, however many come at once at however many replicas', async () => {
    const codes = await Promise.all(
      Array.from({ length: 12 }, (_, at) => tryIt({ at: at % 2 === 0 ? one : two, ...WRONG })),
    );
    expect(codes.filter((code) => code === 'SIGN_IN_REFUSED').length).toBeLessThanOrEqual(5);
    expect(
      codes.every((code) => code === 'SIGN_IN_REFUSED' || code === 'SIGN_IN_LOCKED' || code === 'RATE_LIMITED'),
    ).toBe(true);
  });

  it('for a name that nobody has make that name wait alike', async () => {
    expect(await fail(6, { userName: 'nobody' })).toEqual([
      ...Array.from({ length: 5 }, () => 'SIGN_IN_REFUSED'),
      'SIGN_IN_LOCKED',
    ]);
  });

  it('of strangers do not keep out who has a session where the sign-in comes from', async () => {
    await fail(5);
    expect(await tryIt({ at: two })).toBe('SIGN_IN_LOCKED');
    expect(await tryIt({ at: two, origin: HERE })).toBeNull();
    await fail(5, { origin: HERE });
    expect(await tryIt({ origin: HERE })).toBe('SIGN_IN_LOCKED');
  });

  it('from one address are limited, whatever names they are for', async () => {
    const origin = elsewhere();
    const codes = [];
    for (let at = 0; at < 21; at += 1)
      codes.push(await tryIt({ at: at % 2 === 0 ? one : two, userName: `user${at}`, ...WRONG, origin }));
    expect(codes.slice(0, 20)).toEqual(Array.from({ length: 20 }, () => 'SIGN_IN_REFUSED'));
    expect(codes[20]).toBe('RATE_LIMITED');
    expect(await tryIt({ origin })).toBe('RATE_LIMITED');
    expect(await tryIt()).toBeNull();
    replicas.clock.move(60_000);
    expect(await tryIt({ origin })).toBeNull();
  });

  it('from one IPv6 network are limited together', async () => {
    for (let at = 0; at < 20; at += 1)
      await tryIt({ userName: `user${at}`, ...WRONG, origin: { from: `2001:db8:1:2::${at}`, agent: '' } });
    expect(await tryIt({ origin: { from: '2001:db8:1:2:ffff::1', agent: '' } })).toBe('RATE_LIMITED');
    expect(await tryIt({ origin: { from: '2001:db8:1:3::1', agent: '' } })).toBeNull();
  });

  it('are forgiven by an administrator', async () => {
    await fail(6);
    expect(await one.room.users.unlock(ada.id ?? '', change(HOST))).toMatchObject({
      state: 'active',
      lockedUntil: null,
    });
    expect(await tryIt({ at: two })).toBeNull();
  });

  it('are not what a replica makes of being too busy', async () => {
    const busy = new AppError('RATE_LIMITED', { message: 'too many people are signing in' });
    const full = await replicas.start('n3', {
      hasher: { ...createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }), verify: () => Promise.reject(busy) },
    });
    for (let at = 0; at < 6; at += 1) expect(await tryIt({ at: full })).toBe('RATE_LIMITED');
    expect(await tryIt()).toBeNull();
  });

  it('are not counted for sign-ins that succeed: a busy address is none that guesses', async () => {
    const origin = elsewhere();
    for (let at = 0; at < 25; at += 1) expect(await tryIt({ origin })).toBeNull();
  });
});

describe('the second factor', () => {
  const STEP_MS = 30_000;
  let totp: TOTP;
  let recoveryCodes: string[];
  const codeNow = (steps = 0) => totp.generate({ timestamp: replicas.clock.now() + steps * STEP_MS });
  beforeEach(async () => {
    const { uri, secret } = await one.room.account.beginSecondFactor({ password: PASSWORD }, change(ada));
    expect(uri).toContain('otpauth://totp/Quorate:ada?');
    totp = new TOTP({ secret: Secret.fromBase32(secret.replaceAll(' ', '')) });
    ({ recoveryCodes } = await one.room.account.confirmSecondFactor({ code: codeNow() }, change(ada)));
    replicas.clock.move(2 * STEP_MS);
  });

  it('is asked for, and its code lets in, once, also at another replica', async () => {
    expect(await tryIt()).toBe('TWO_FACTOR_REQUIRED');
    const code = codeNow();
    const codes = await Promise.all([tryIt({ code }), tryIt({ at: two, code })]);
    expect(codes.toSorted()).toEqual(['TWO_FACTOR_INVALID', null].toSorted());
    expect(await tryIt({ at: two, code })).toBe('TWO_FACTOR_INVALID');
  });

  it('allows a telephone to be one step off, not two, and none that lies before one used', async () => {
    expect(await tryIt({ code: codeNow(-2) })).toBe('TWO_FACTOR_INVALID');
    expect(await tryIt({ code: codeNow(2) })).toBe('TWO_FACTOR_INVALID');
    expect(await tryIt({ code: codeNow(1) })).toBeNull();
    expect(await tryIt({ code: codeNow() })).toBe('TWO_FACTOR_INVALID');
    expect(await tryIt({ code: codeNow(-1) })).toBe('TWO_FACTOR_INVALID');
  });

  it('is not asked for after a wrong password, whatever the code', async () => {
    expect(await tryIt({ ...WRONG, code: codeNow() })).toBe('SIGN_IN_REFUSED');
  });

  it('cannot be guessed: wrong codes count, and asking for it does not start afresh', async () => {
    for (let at = 0; at < 5; at += 1) {
      expect(await tryIt({ code: '000000' })).toBe('TWO_FACTOR_INVALID');
      if (at < 4) expect(await tryIt()).toBe('TWO_FACTOR_REQUIRED');
    }
    expect(await tryIt({ at: two, code: codeNow() })).toBe('SIGN_IN_LOCKED');
  });

  it('can be passed with each recovery code once, however it is written', async () => {
    expect(new Set(recoveryCodes).size).toBe(10);
    const [first = '', second = ''] = recoveryCodes;
    expect(await tryIt({ code: first.toUpperCase().replaceAll('-', ' ') })).toBeNull();
    expect(await tryIt({ at: two, code: first })).toBe('TWO_FACTOR_INVALID');
    expect(await tryIt({ at: two, code: second })).toBeNull();
  });

  it('is stored sealed, its recovery codes as digests', async () => {
    const stored = (await server.client.range({ prefix: '/quorate/v1/access/credentials/' })).kvs
      .map(({ value }) => new TextDecoder().decode(value))
      .join();
    expect(stored).not.toContain(totp.secret.base32);
    for (const code of recoveryCodes) expect(stored).not.toContain(code);
  });

  it('shows the same recovery codes when its confirmation is repeated', async () => {
    const bobs = await one.room.users.create({ userName: 'bob', role: 'viewer' }, change(ada));
    const bob = callerAt(one, (await signIn({ userName: 'bob', password: bobs.password ?? '' })).answer.accessToken);
    const begun = await one.room.account.beginSecondFactor(
      { password: bobs.password ?? '' },
      change(bob, { key: 'b' }),
    );
    const again = await one.room.account.beginSecondFactor(
      { password: bobs.password ?? '' },
      change(bob, { key: 'b', isRepeat: true }),
    );
    expect(again).toEqual(begun);
    const code = new TOTP({ secret: Secret.fromBase32(begun.secret.replaceAll(' ', '')) }).generate({
      timestamp: replicas.clock.now(),
    });
    const first = await one.room.account.confirmSecondFactor({ code }, change(bob, { key: 'c' }));
    expect(await two.room.account.confirmSecondFactor({ code }, change(bob, { key: 'c', isRepeat: true }))).toEqual(
      first,
    );
  });

  it('gives new recovery codes, which void the old, and is removed, each for the password', async () => {
    expect(await codeOf(() => one.room.account.newRecoveryCodes(WRONG, change(ada)))).toBe('SIGN_IN_REFUSED');
    const fresh = await one.room.account.newRecoveryCodes({ password: PASSWORD }, change(ada));
    expect(await tryIt({ code: recoveryCodes[0] ?? '' })).toBe('TWO_FACTOR_INVALID');
    expect(await tryIt({ code: fresh.recoveryCodes[0] ?? '' })).toBeNull();
    expect(await codeOf(() => one.room.account.beginSecondFactor({ password: PASSWORD }, change(ada)))).toBe(
      'CONFLICT',
    );
    await one.room.account.disableTwoFactor({ password: PASSWORD }, change(ada));
    expect(await tryIt()).toBeNull();
  });

  it('is not begun by a code of another secret, nor confirmed when nothing was begun', async () => {
    await one.room.account.disableTwoFactor({ password: PASSWORD }, change(ada));
    expect(await codeOf(() => one.room.account.confirmSecondFactor({ code: codeNow() }, change(ada)))).toBe('CONFLICT');
    await one.room.account.beginSecondFactor({ password: PASSWORD }, change(ada));
    expect(await codeOf(() => one.room.account.confirmSecondFactor({ code: codeNow() }, change(ada)))).toBe(
      'TWO_FACTOR_INVALID',
    );
    expect(await tryIt()).toBeNull();
  });
});

describe('a change of the password', () => {
  it('asks for the present one, ends all other sessions and keeps this one', async () => {
    const other = await signIn({ at: two });
    expect(
      await codeOf(() =>
        one.room.account.changePassword({ current: 'not this one, no', next: 'some other herons' }, change(ada)),
      ),
    ).toBe('SIGN_IN_REFUSED');
    expect(
      await codeOf(() => one.room.account.changePassword({ current: PASSWORD, next: PASSWORD }, change(ada))),
    ).toBe('PASSWORD_REFUSED');
    expect(await codeOf(() => one.room.account.changePassword({ current: PASSWORD, next: 'short' }, change(ada)))).toBe(
      'PASSWORD_REFUSED',
    );
    await until(() => one.room.authenticate.byCookie(other.cookie, HERE));
    const next = 'some other herons';
    expect(await one.room.account.changePassword({ current: PASSWORD, next }, change(ada, { key: 'p' }))).toEqual({
      revoked: 1,
    });
    expect(
      await one.room.account.changePassword({ current: PASSWORD, next }, change(ada, { key: 'p', isRepeat: true })),
    ).toEqual({ revoked: 0 });
    await until(() => two.room.authenticate.byCookie(other.cookie, HERE) === null);
    expect(two.room.authenticate.byCookie(adaCookie, HERE)).toMatchObject({ name: 'ada' });
    expect(await tryIt({ password: next })).toBeNull();
    expect(await tryIt()).toBe('SIGN_IN_REFUSED');
  });

  it('is for people alone', async () => {
    const { plaintext } = await one.room.apiTokens.create({ name: 'ci', role: 'admin' }, change(ada));
    for (const actor of [HOST, callerAt(one, plaintext)])
      expect(
        await codeOf(() =>
          one.room.account.changePassword({ current: PASSWORD, next: randomBytes(20).toString('hex') }, change(actor)),
        ),
      ).toBe('FORBIDDEN');
  });
});
