import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { keys } from '../../../platform/store/keys';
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

let server: TestEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.31.13' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let one: TestReplica;
let two: TestReplica;
let ada: Actor;
beforeEach(async () => {
  one = await replicas.start('n1');
  two = await replicas.start('n2');
  ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
});
afterEach(() => replicas.clear());

const make = (userName: string, role: 'viewer' | 'operator' | 'admin' = 'viewer') =>
  one.room.users.create({ userName, role }, change(ada));
const signIn = (at: TestReplica, userName: string, password: string) =>
  at.room.session.signIn({ userName, password }, HERE, NEVER);

describe('a user', () => {
  it('is made with a password that must be changed, and before that is told apart', async () => {
    const { user, password } = await make('bob', 'operator');
    expect(user).toMatchObject({
      userName: 'bob',
      displayName: 'bob',
      role: 'operator',
      state: 'active',
      mustChangePassword: true,
      createdBy: 'ada',
      hasPassword: true,
    });
    const { answer } = await signIn(two, 'bob', password ?? '');
    const bob = callerAt(two, answer.accessToken);
    expect(bob.mustChangePassword).toBe(true);
    await two.room.account.changePassword({ current: password ?? '', next: PASSWORD }, change(bob));
    expect(callerAt(two, answer.accessToken).mustChangePassword).toBe(false);
  });

  it('with a chosen password is answered without it', async () => {
    const { password } = await one.room.users.create(
      { userName: 'bob', role: 'viewer', password: PASSWORD },
      change(ada),
    );
    expect(password).toBeNull();
    expect(
      await codeOf(() =>
        one.room.users.create({ userName: 'eve', role: 'viewer', password: 'eve eve eve eve' }, change(ada)),
      ),
    ).toBe('PASSWORD_REFUSED');
  });

  it('has a name of its own, also when two are made at once; a repeated request makes none anew', async () => {
    const input = { userName: 'bob', role: 'viewer' as const };
    const codes = await Promise.all([one, two].map(({ room }) => codeOf(() => room.users.create(input, change(ada)))));
    expect(codes.toSorted()).toEqual(['USER_NAME_TAKEN', null].toSorted());
    const eve = { userName: 'eve', role: 'admin' as const };
    const first = await one.room.users.create(eve, change(ada, { key: 'k' }));
    expect(await two.room.users.create(eve, change(ada, { key: 'k', isRepeat: true }))).toEqual(first);
    expect((await one.room.users.list({ limit: 9 })).users.map(({ userName }) => userName)).toEqual([
      'ada',
      'bob',
      'eve',
    ]);
  });

  it('is shown in pages, by name', async () => {
    for (const name of ['cy', 'bo', 'di']) await make(name);
    const first = await one.room.users.list({ limit: 3 });
    expect(first.users.map(({ userName }) => userName)).toEqual(['ada', 'bo', 'cy']);
    const second = await one.room.users.list({ limit: 3, cursor: first.nextCursor ?? '' });
    expect(second.users.map(({ userName }) => userName)).toEqual(['di']);
    expect(second.nextCursor).toBeNull();
  });

  it('is listed behind a cursor of this list alone: any other text is refused, for sessions and API tokens too', async () => {
    for (const cursor of ['bo', 'name.', 'name.<b>', '9999999999999.x']) {
      expect(await codeOf(() => one.room.users.list({ limit: 3, cursor }))).toBe('INVALID_INPUT');
    }
    for (const cursor of ['garbage', 'name.bo', '1.x']) {
      expect(await codeOf(async () => one.room.sessions.list({ limit: 3, cursor, all: true }, ada))).toBe(
        'INVALID_INPUT',
      );
      expect(await codeOf(async () => one.room.apiTokens.list({ limit: 3, cursor }, ada))).toBe('INVALID_INPUT');
    }
    expect((await one.room.users.list({ limit: 3, cursor: 'name.zz' })).users).toEqual([]);
  });

  it('is changed by whoever saw its present state, not by a stale form', async () => {
    const { user } = await make('bob');
    const changed = await one.room.users.update({ id: user.id, displayName: 'Bob', ifMatch: user.etag }, change(ada));
    expect(changed).toMatchObject({ displayName: 'Bob' });
    expect(changed.etag).not.toBe(user.etag);
    expect(
      await codeOf(() => two.room.users.update({ id: user.id, role: 'admin', ifMatch: user.etag }, change(ada))),
    ).toBe('STALE_EDIT');
    expect(await codeOf(() => two.room.users.remove({ id: user.id, ifMatch: user.etag }, change(ada)))).toBe(
      'STALE_EDIT',
    );
    await until(() => two.room.users.get(user.id).etag === changed.etag);
    expect(
      await two.room.users.update(
        { id: user.id, displayName: 'Bob', ifMatch: user.etag },
        change(ada, { isRepeat: true }),
      ),
    ).toEqual(changed);
  });

  it('does not look changed because somebody signed in', async () => {
    const { user, password } = await make('bob');
    await signIn(one, 'bob', password ?? '');
    expect(one.room.users.get(user.id)).toMatchObject({ etag: user.etag, lastSignInAt: expect.any(String) });
  });

  it('that is disabled is out everywhere, and in again once enabled, with a new sign-in', async () => {
    const { user, password } = await make('bob');
    const { cookie } = await signIn(two, 'bob', password ?? '');
    await one.room.users.update({ id: user.id, isDisabled: true }, change(ada));
    await until(() => two.room.authenticate.byCookie(cookie, HERE) === null);
    await one.room.users.update({ id: user.id, isDisabled: false }, change(ada));
    expect(two.room.authenticate.byCookie(cookie, HERE)).toBeNull();
    expect(await codeOf(() => signIn(two, 'bob', password ?? ''))).toBeNull();
  });

  it('that is removed is out everywhere, and the name is free', async () => {
    const { user, password } = await make('bob', 'admin');
    const { cookie, answer } = await signIn(two, 'bob', password ?? '');
    const made = await two.room.apiTokens.create(
      { name: 'bob’s', role: 'viewer', ttl: null },
      change(callerAt(two, answer.accessToken)),
    );
    await until(() => one.room.authenticate.byBearer(made.plaintext, HERE));
    expect(await one.room.users.remove({ id: user.id }, change(ada))).toMatchObject({ userName: 'bob' });
    await until(() => two.room.authenticate.byCookie(cookie, HERE) === null);
    expect(two.room.authenticate.byBearer(made.plaintext, HERE)).toBeNull();
    expect(two.room.apiTokens.list({ limit: 9 }, HOST).tokens).toMatchObject([{ id: made.token.id, state: 'revoked' }]);
    expect((await server.client.range({ prefix: keys.session('') })).kvs).toHaveLength(1);
    expect(await codeOf(() => two.room.users.get(user.id))).toBe('NOT_FOUND');
    expect(await codeOf(() => one.room.users.update({ id: user.id, role: 'viewer' }, change(ada)))).toBe('NOT_FOUND');
    expect((await make('bob')).user.id).not.toBe(user.id);
  });

  it('gets a new password from an administrator, shown once, and all sessions end', async () => {
    const { user, password } = await make('bob');
    const { cookie } = await signIn(two, 'bob', password ?? '');
    const reset = await one.room.users.resetPassword(
      { id: user.id, disableTwoFactor: true },
      change(HOST, { key: 'r' }),
    );
    expect(
      await two.room.users.resetPassword(
        { id: user.id, disableTwoFactor: true },
        change(HOST, { key: 'r', isRepeat: true }),
      ),
    ).toMatchObject({
      password: reset.password,
    });
    await until(() => two.room.authenticate.byCookie(cookie, HERE) === null);
    expect(await codeOf(() => signIn(one, 'bob', password ?? ''))).toBe('SIGN_IN_REFUSED');
    expect((await signIn(one, 'bob', reset.password)).answer.user.mustChangePassword).toBe(true);
  });
});

describe('the last administrator', () => {
  it('can be neither demoted, disabled nor removed', async () => {
    const id = ada.id ?? '';
    for (const work of [
      () => one.room.users.update({ id, role: 'operator' }, change(ada)),
      () => one.room.users.update({ id, isDisabled: true }, change(HOST)),
      () => one.room.users.remove({ id }, change(HOST)),
    ])
      expect(await codeOf(work)).toBe('LAST_ADMIN');
    expect(one.room.users.get(id)).toMatchObject({ role: 'admin', state: 'active' });
  });

  it('stays one of two who demote each other, or leave, at the same moment', async () => {
    for (let round = 0; round < 5; round += 1) {
      const { user: other } = await make(`bob${round}`, 'admin');
      const codes = await Promise.all([
        codeOf(() => one.room.users.update({ id: other.id, role: 'viewer' }, change(ada))),
        codeOf(() => two.room.users.update({ id: ada.id ?? '', isDisabled: true }, change(HOST))),
      ]);
      expect(codes.toSorted()).toEqual(['LAST_ADMIN', null].toSorted());
      await two.room.users.update({ id: ada.id ?? '', isDisabled: false }, change(HOST));
      await two.room.users.update({ id: other.id, role: 'viewer' }, change(HOST));
    }
  });

  it('that is disabled does not count', async () => {
    const { user } = await make('bob', 'admin');
    await one.room.users.update({ id: user.id, isDisabled: true }, change(ada));
    expect(await codeOf(() => one.room.users.remove({ id: ada.id ?? '' }, change(HOST)))).toBe('LAST_ADMIN');
    await one.room.users.update({ id: user.id, isDisabled: false }, change(ada));
    expect(await codeOf(() => one.room.users.remove({ id: ada.id ?? '' }, change(HOST)))).toBeNull();
  });
});
