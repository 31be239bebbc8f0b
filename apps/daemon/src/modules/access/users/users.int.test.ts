// Tests user administration with two in-process replicas that share one real etcd server.

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { keys } from '../../../platform/store/keys';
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

let server: ServiceEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.31.13' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let replica1: TestReplica;
let replica2: TestReplica;
let ada: Actor;
beforeEach(async () => {
  replica1 = await replicas.start('n1');
  replica2 = await replicas.start('n2');
  ada = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
});
afterEach(() => replicas.clear());

const createUser = (userName: string, role: 'viewer' | 'operator' | 'admin' = 'viewer') =>
  replica1.service.users.create({ userName, role }, requestBy(ada));
const signIn = (replica: TestReplica, userName: string, password: string) =>
  replica.service.session.signIn({ userName, password }, CLIENT_ORIGIN, NEVER_ABORTED);

describe('user administration', () => {
  it("creates a user with a temporary password, and flags the user's session until it is changed", async () => {
    const { user, password } = await createUser('bob', 'operator');
    expect(user).toMatchObject({
      userName: 'bob',
      displayName: 'bob',
      role: 'operator',
      state: 'active',
      mustChangePassword: true,
      createdBy: 'ada',
      hasPassword: true,
    });
    const { response } = await signIn(replica2, 'bob', password ?? '');
    const bob = authenticateOn(replica2, response.accessToken);
    expect(bob.mustChangePassword).toBe(true);
    await replica2.service.account.changePassword({ current: password ?? '', next: PASSWORD }, requestBy(bob));
    expect(authenticateOn(replica2, response.accessToken).mustChangePassword).toBe(false);
  });

  it('validates a supplied password and does not return it', async () => {
    const { password } = await replica1.service.users.create(
      { userName: 'bob', role: 'viewer', password: PASSWORD },
      requestBy(ada),
    );
    expect(password).toBeNull();
    expect(
      await errorCodeOf(() =>
        replica1.service.users.create({ userName: 'eve', role: 'viewer', password: 'eve eve eve eve' }, requestBy(ada)),
      ),
    ).toBe('PASSWORD_REFUSED');
  });

  it('keeps usernames unique under concurrency, and returns the same user for a retry', async () => {
    const input = { userName: 'bob', role: 'viewer' as const };
    const codes = await Promise.all(
      [replica1, replica2].map(({ service }) => errorCodeOf(() => service.users.create(input, requestBy(ada)))),
    );
    expect(codes.toSorted()).toEqual(['USER_NAME_TAKEN', null].toSorted());
    const eve = { userName: 'eve', role: 'admin' as const };
    const first = await replica1.service.users.create(eve, requestBy(ada, { key: 'k' }));
    expect(await replica2.service.users.create(eve, requestBy(ada, { key: 'k', isRetry: true }))).toEqual(first);
    expect((await replica1.service.users.list({ limit: 9 })).users.map(({ userName }) => userName)).toEqual([
      'ada',
      'bob',
      'eve',
    ]);
  });

  it('paginates users by name', async () => {
    for (const name of ['cy', 'bo', 'di']) await createUser(name);
    const first = await replica1.service.users.list({ limit: 3 });
    expect(first.users.map(({ userName }) => userName)).toEqual(['ada', 'bo', 'cy']);
    const second = await replica1.service.users.list({ limit: 3, cursor: first.nextCursor ?? '' });
    expect(second.users.map(({ userName }) => userName)).toEqual(['di']);
    expect(second.nextCursor).toBeNull();
  });

  it('rejects cursors of the wrong format for users, sessions and API tokens', async () => {
    for (const cursor of ['bo', 'name.', 'name.<b>', '9999999999999.x']) {
      expect(await errorCodeOf(() => replica1.service.users.list({ limit: 3, cursor }))).toBe('INVALID_INPUT');
    }
    for (const cursor of ['garbage', 'name.bo', '1.x']) {
      expect(await errorCodeOf(async () => replica1.service.sessions.list({ limit: 3, cursor, all: true }, ada))).toBe(
        'INVALID_INPUT',
      );
      expect(await errorCodeOf(async () => replica1.service.apiTokens.list({ limit: 3, cursor }, ada))).toBe(
        'INVALID_INPUT',
      );
    }
    expect((await replica1.service.users.list({ limit: 3, cursor: 'name.zz' })).users).toEqual([]);
  });

  it('rejects an update or deletion with an outdated etag', async () => {
    const { user } = await createUser('bob');
    const changed = await replica1.service.users.update(
      { id: user.id, displayName: 'Bob', ifMatch: user.etag },
      requestBy(ada),
    );
    expect(changed).toMatchObject({ displayName: 'Bob' });
    expect(changed.etag).not.toBe(user.etag);
    expect(
      await errorCodeOf(() =>
        replica2.service.users.update({ id: user.id, role: 'admin', ifMatch: user.etag }, requestBy(ada)),
      ),
    ).toBe('STALE_EDIT');
    expect(
      await errorCodeOf(() => replica2.service.users.remove({ id: user.id, ifMatch: user.etag }, requestBy(ada))),
    ).toBe('STALE_EDIT');
    await waitUntil(() => replica2.service.users.get(user.id).etag === changed.etag);
    expect(
      await replica2.service.users.update(
        { id: user.id, displayName: 'Bob', ifMatch: user.etag },
        requestBy(ada, { isRetry: true }),
      ),
    ).toEqual(changed);
  });

  it('does not change the etag when the user signs in', async () => {
    const { user, password } = await createUser('bob');
    await signIn(replica1, 'bob', password ?? '');
    expect(replica1.service.users.get(user.id)).toMatchObject({ etag: user.etag, lastSignInAt: expect.any(String) });
  });

  it('revokes the sessions of a disabled user, who must sign in again after being enabled', async () => {
    const { user, password } = await createUser('bob');
    const { cookie } = await signIn(replica2, 'bob', password ?? '');
    await replica1.service.users.update({ id: user.id, isDisabled: true }, requestBy(ada));
    await waitUntil(() => replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN) === null);
    await replica1.service.users.update({ id: user.id, isDisabled: false }, requestBy(ada));
    expect(replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toBeNull();
    expect(await errorCodeOf(() => signIn(replica2, 'bob', password ?? ''))).toBeNull();
  });

  it('invalidates the sessions and API tokens of a deleted user, and frees the username', async () => {
    const { user, password } = await createUser('bob', 'admin');
    const { cookie, response } = await signIn(replica2, 'bob', password ?? '');
    const created = await replica2.service.apiTokens.create(
      { name: 'bob’s', role: 'viewer', ttl: null },
      requestBy(authenticateOn(replica2, response.accessToken)),
    );
    await waitUntil(() => replica1.service.authenticate.byBearer(created.plaintext, CLIENT_ORIGIN));
    expect(await replica1.service.users.remove({ id: user.id }, requestBy(ada))).toMatchObject({ userName: 'bob' });
    await waitUntil(() => replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN) === null);
    expect(replica2.service.authenticate.byBearer(created.plaintext, CLIENT_ORIGIN)).toBeNull();
    expect(replica2.service.apiTokens.list({ limit: 9 }, LOCAL_ADMIN).tokens).toMatchObject([
      { id: created.token.id, state: 'revoked' },
    ]);
    expect((await server.client.range({ prefix: keys.session('') })).kvs).toHaveLength(1);
    expect(await errorCodeOf(() => replica2.service.users.get(user.id))).toBe('NOT_FOUND');
    expect(
      await errorCodeOf(() => replica1.service.users.update({ id: user.id, role: 'viewer' }, requestBy(ada))),
    ).toBe('NOT_FOUND');
    expect((await createUser('bob')).user.id).not.toBe(user.id);
  });

  it('resets a password idempotently and revokes all sessions', async () => {
    const { user, password } = await createUser('bob');
    const { cookie } = await signIn(replica2, 'bob', password ?? '');
    const reset = await replica1.service.users.resetPassword(
      { id: user.id, disableTwoFactor: true },
      requestBy(LOCAL_ADMIN, { key: 'r' }),
    );
    expect(
      await replica2.service.users.resetPassword(
        { id: user.id, disableTwoFactor: true },
        requestBy(LOCAL_ADMIN, { key: 'r', isRetry: true }),
      ),
    ).toMatchObject({
      password: reset.password,
    });
    await waitUntil(() => replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN) === null);
    expect(await errorCodeOf(() => signIn(replica1, 'bob', password ?? ''))).toBe('SIGN_IN_REFUSED');
    expect((await signIn(replica1, 'bob', reset.password)).response.user.mustChangePassword).toBe(true);
  });
});

describe('the last administrator', () => {
  it('cannot be demoted, disabled or deleted', async () => {
    const id = ada.id ?? '';
    for (const operation of [
      () => replica1.service.users.update({ id, role: 'operator' }, requestBy(ada)),
      () => replica1.service.users.update({ id, isDisabled: true }, requestBy(LOCAL_ADMIN)),
      () => replica1.service.users.remove({ id }, requestBy(LOCAL_ADMIN)),
    ])
      expect(await errorCodeOf(operation)).toBe('LAST_ADMIN');
    expect(replica1.service.users.get(id)).toMatchObject({ role: 'admin', state: 'active' });
  });

  it('is protected when two administrators are demoted or disabled concurrently', async () => {
    for (let round = 0; round < 5; round += 1) {
      const { user: other } = await createUser(`bob${round}`, 'admin');
      const codes = await Promise.all([
        errorCodeOf(() => replica1.service.users.update({ id: other.id, role: 'viewer' }, requestBy(ada))),
        errorCodeOf(() =>
          replica2.service.users.update({ id: ada.id ?? '', isDisabled: true }, requestBy(LOCAL_ADMIN)),
        ),
      ]);
      expect(codes.toSorted()).toEqual(['LAST_ADMIN', null].toSorted());
      await replica2.service.users.update({ id: ada.id ?? '', isDisabled: false }, requestBy(LOCAL_ADMIN));
      await replica2.service.users.update({ id: other.id, role: 'viewer' }, requestBy(LOCAL_ADMIN));
    }
  });

  it('is determined without counting disabled administrators', async () => {
    const { user } = await createUser('bob', 'admin');
    await replica1.service.users.update({ id: user.id, isDisabled: true }, requestBy(ada));
    expect(await errorCodeOf(() => replica1.service.users.remove({ id: ada.id ?? '' }, requestBy(LOCAL_ADMIN)))).toBe(
      'LAST_ADMIN',
    );
    await replica1.service.users.update({ id: user.id, isDisabled: false }, requestBy(ada));
    expect(
      await errorCodeOf(() => replica1.service.users.remove({ id: ada.id ?? '' }, requestBy(LOCAL_ADMIN))),
    ).toBeNull();
  });
});
