import type { PasskeyProof } from '@quorate/core/api/passkeys';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { URI } from 'otpauth';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { ADDRESS_LIMIT } from '../sessions/throttle';
import { createSoftAuthenticator } from '../testing/soft-authenticator';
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
} from '../testing/two-replicas';
import { PASSKEYS_MAX } from './own-passkeys';

const ONE = 'https://n1.example.net:8080';
const TWO = 'https://n2.example.net:8080';
const BALANCER = 'https://all.example.net';
type Told = { origin?: string; isVerified?: boolean; counter?: number };
type Key = ReturnType<typeof createSoftAuthenticator>;

let server: TestEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.107.61' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let one: TestReplica;
let two: TestReplica;
let ada: Actor;
beforeEach(async () => {
  const given = {
    passkeyDomain: 'example.net',
    replicas: () => [ONE, TWO].map((publicUrl) => ({ name: publicUrl, publicUrl, isSelf: false })),
  };
  one = await replicas.start('n1', given);
  two = await replicas.start('n2', given);
  ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
});
afterEach(() => replicas.clear());

const begin = (pageOrigin = ONE, password = PASSWORD) =>
  one.room.account.beginPasskey({ password, pageOrigin }, change(ada));
/** Begun at one replica and finished at the other, as is all that follows. */
const add = async ({ origin = ONE, ...told }: Told = {}): Promise<Key> => {
  const key = createSoftAuthenticator();
  await two.room.account.addPasskey(
    { name: 'laptop', credential: key.make(await begin(origin), { origin, ...told }) },
    change(ada),
  );
  return key;
};
const prove = (key: Key, { origin = ONE, ...told }: Told = {}) =>
  key.prove(one.room.session.passkeyStart(origin), { origin, ...told });
const finish = (proof: PasskeyProof, at = two) => at.room.session.passkeyFinish(proof, HERE, NEVER);
const list = async () => (await one.room.account.listPasskeys(change(ada))).passkeys;

describe('a passkey', () => {
  it('signs in alone, at the name of any replica and where it was made', async () => {
    const key = await add({ origin: BALANCER });
    for (const origin of [ONE, TWO, BALANCER])
      expect((await finish(prove(key, { origin }))).answer.user.userName).toBe('ada');
    expect(await list()).toMatchObject([{ name: 'laptop', rpId: 'example.net', lastUsedAt: expect.any(String) }]);
    expect(two.room.sessions.list({ limit: 1, all: true }, ada).sessions[0]?.method).toBe('passkey');
  });

  it('opens nothing for another site below the same domain, however that names itself', async () => {
    const key = await add();
    const origin = 'https://wiki.example.net';
    await expect(finish(prove(key, { origin }))).rejects.toThrow(/neither the URL of a replica/);
    await expect(finish(key.prove(one.room.session.passkeyStart(ONE), { origin }))).rejects.toThrow(
      /not registered for any account/,
    );
  });

  it('answers a challenge once, also at two replicas at the same moment, and not after five minutes', async () => {
    const key = await add();
    const proof = prove(key);
    const late = prove(key);
    expect((await Promise.all([one, two, two].map((at) => codeOf(() => finish(proof, at))))).sort()).toEqual([
      'SIGN_IN_REFUSED',
      'SIGN_IN_REFUSED',
      null,
    ]);
    replicas.clock.move(301_000);
    await expect(finish(late)).rejects.toThrow(/5 minutes/);
  });

  it('is refused with the signature of another key, for another user, and with a ticket for adding one', async () => {
    const key = await add();
    const other = await add();
    const proof = prove(key);
    const forged = [
      { signature: other.prove({ ...one.room.session.passkeyStart(ONE) }, { origin: ONE }).signature },
      { userHandle: 'dS8uLg' },
      { userHandle: undefined },
    ];
    for (const part of forged)
      await expect(finish({ ...proof, ...part })).rejects.toThrow(/not registered for any account/);
    await expect(finish(key.prove(await begin(), { origin: ONE }))).rejects.toThrow(/challenge is invalid/);
    expect(await codeOf(() => finish(proof))).toBeNull();
  });

  it('is refused when it counts backwards', async () => {
    const key = await add({ counter: 1 });
    await finish(prove(key, { counter: 5 }));
    for (const counter of [5, 4, 0])
      await expect(finish(prove(key, { counter }))).rejects.toThrow(/may have been cloned/);
    expect(await codeOf(() => finish(prove(key, { counter: 6 })))).toBeNull();
  });

  it('does not do alone unless it asks who holds it, and did so when it was made', async () => {
    await expect(finish(prove(await add(), { isVerified: false }))).rejects.toThrow(/does not verify the user/);
    await expect(finish(prove(await add({ isVerified: false })))).rejects.toThrow(/does not verify the user/);
  });

  it('does in the place of the code behind the right password, once', async () => {
    const key = await add({ isVerified: false });
    const { uri } = await one.room.account.beginSecondFactor({ password: PASSWORD }, change(ada));
    await one.room.account.confirmSecondFactor(
      { code: URI.parse(uri).generate({ timestamp: replicas.clock.now() }) },
      change(ada),
    );
    const proof = prove(key, { isVerified: false });
    const signIn = (part: object) =>
      two.room.session.signIn({ userName: 'ada', password: PASSWORD, ...part }, HERE, NEVER);
    await expect(signIn({})).rejects.toMatchObject({
      code: 'TWO_FACTOR_REQUIRED',
      data: { passkeys: [proof.credentialId] },
    });
    expect(await codeOf(() => signIn({ assertion: proof, password: 'wrong, and long enough' }))).toBe(
      'SIGN_IN_REFUSED',
    );
    expect(await codeOf(() => signIn({ assertion: prove(createSoftAuthenticator()) }))).toBe('TWO_FACTOR_INVALID');
    expect(await codeOf(() => signIn({ assertion: proof }))).toBeNull();
    expect(await codeOf(() => signIn({ assertion: proof }))).toBe('TWO_FACTOR_INVALID');
  });

  it('costs the address an attempt when it is wrong', async () => {
    const key = await add();
    for (let tries = 0; tries < ADDRESS_LIMIT; tries += 1)
      expect(await codeOf(() => finish(prove(createSoftAuthenticator())))).toBe('SIGN_IN_REFUSED');
    expect(await codeOf(() => finish(prove(key), one))).toBe('RATE_LIMITED');
  });

  it('opens nothing once its user has changed the password', async () => {
    const planted = await add();
    await one.room.account.changePassword({ current: PASSWORD, next: `${PASSWORD}, and more` }, change(ada));
    expect(await codeOf(() => finish(prove(planted)))).toBe('SIGN_IN_REFUSED');
  });

  it('opens nothing once it is removed, its user is disabled, or the password is reset', async () => {
    const removed = await add();
    const kept = await add();
    const [{ id = '' } = {}] = await list();
    expect(await codeOf(() => one.room.account.removePasskey({ id, password: 'not the password' }, change(ada)))).toBe(
      'SIGN_IN_REFUSED',
    );
    expect(await list()).toHaveLength(2);
    await one.room.account.removePasskey({ id, password: PASSWORD }, change(ada));
    expect(await codeOf(() => one.room.account.renamePasskey({ id, name: 'gone' }, change(ada)))).toBe('NOT_FOUND');
    expect(await codeOf(() => finish(prove(removed)))).toBe('SIGN_IN_REFUSED');
    await one.room.users.create({ userName: 'grace', role: 'admin' }, change(HOST));
    const user = { id: ada.id ?? '' };
    await one.room.users.update({ ...user, isDisabled: true }, change(HOST));
    expect(await codeOf(() => finish(prove(kept)))).toBe('SIGN_IN_REFUSED');
    await one.room.users.update({ ...user, isDisabled: false }, change(HOST));
    expect(await codeOf(() => finish(prove(kept)))).toBeNull();
    const credential = createSoftAuthenticator().make(await begin(), { origin: ONE });
    const { password } = await one.room.users.resetPassword({ ...user, disableTwoFactor: false }, change(HOST));
    expect(await codeOf(() => finish(prove(kept)))).toBe('SIGN_IN_REFUSED');
    expect(await codeOf(() => two.room.account.addPasskey({ name: 'late', credential }, change(ada)))).toBe(
      'INVALID_INPUT',
    );
    expect(await codeOf(() => begin(ONE, password))).toBe('PASSWORD_CHANGE_REQUIRED');
    expect(await list()).toEqual([]);
  });
});

describe('adding a passkey', () => {
  it('takes the password, a name for the page, and a person', async () => {
    expect(await codeOf(() => begin(ONE, 'wrong, and long enough'))).toBe('SIGN_IN_REFUSED');
    await expect(begin('https://10.0.0.10:8080')).rejects.toThrow(/IP address/);
    expect(await codeOf(() => one.room.account.listPasskeys(change(HOST)))).toBe('FORBIDDEN');
  });

  it('is finished by the session that began, with one key; its repeat adds no second', async () => {
    const begun = await begin();
    const input = { name: 'laptop', credential: createSoftAuthenticator().make(begun, { origin: ONE }) };
    const attempt = (given: typeof input, by = change(ada)) => codeOf(() => two.room.account.addPasskey(given, by));
    expect(await attempt(input, change({ ...ada, sessionId: 'another' }))).toBe('INVALID_INPUT');
    expect(await attempt({ ...input, credential: { ...input.credential, attestation: 'AAAA' } })).toBe('INVALID_INPUT');
    expect(await attempt(input, change(ada, { key: 'k' }))).toBeNull();
    expect(await attempt(input, change(ada, { key: 'k', isRepeat: true }))).toBeNull();
    expect(await attempt({ name: 'second', credential: createSoftAuthenticator().make(begun, { origin: ONE }) })).toBe(
      'INVALID_INPUT',
    );
    expect(await list()).toHaveLength(1);
  });

  it('has an end', async () => {
    for (let count = 0; count < PASSKEYS_MAX; count += 1) await add();
    expect(await codeOf(add)).toBe('CONFLICT');
  });
});
