// Tests the access service with several in-process replicas that share one real etcd server.

import { access, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../platform/store/keys';
import {
  authenticateOn,
  CLIENT_ORIGIN,
  createTestReplicas,
  errorCodeOf,
  LOCAL_ADMIN,
  NEVER_ABORTED,
  PASSWORD,
  requestBy,
  type TestReplicas,
  waitUntil,
} from './testing/test-replicas';

let server: ServiceEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.31.11' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());
afterEach(() => replicas.clear());

const exists = (file: string) =>
  access(file).then(
    () => true,
    () => false,
  );

describe('initial setup', () => {
  it('creates one setup secret per cluster, stores it in a file with mode 0600 and announces it', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    await replica1.service.ensureSetup(NEVER_ABORTED);
    await replica2.service.ensureSetup(NEVER_ABORTED);
    const secret = (await readFile(join(replica1.dataDir, 'setup-secret'), 'utf8')).trim();
    expect((await stat(join(replica1.dataDir, 'setup-secret'))).mode & 0o777).toBe(0o600);
    expect(replica1.announced).toEqual([secret]);
    expect(await exists(join(replica2.dataDir, 'setup-secret'))).toBe(false);
    const stored = new TextDecoder().decode((await server.client.get(keys.setup))?.value);
    expect(stored).not.toContain(secret.slice(-20));
    expect(replica1.service.session.options()).toEqual({ needsSetup: true, oidc: null });
  });

  it('creates and signs in the first administrator on any replica, and deletes the secret file', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    await replica1.service.ensureSetup(NEVER_ABORTED);
    const secret = await readFile(join(replica1.dataDir, 'setup-secret'), 'utf8');
    const signedIn = await replica2.service.session.setup(
      { secret, userName: 'ada', displayName: 'Ada', password: PASSWORD },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    expect(signedIn.response.user).toMatchObject({
      userName: 'ada',
      displayName: 'Ada',
      role: 'admin',
      mustChangePassword: false,
    });
    await waitUntil(async () => !(await exists(join(replica1.dataDir, 'setup-secret'))));
    expect(replica1.service.session.options().needsSetup).toBe(false);
    expect(await server.client.get(keys.setup)).toBeNull();
  });

  it('shows the administrator on a replica that starts later as soon as catchUp resolves', async () => {
    await replicas.setUp(await replicas.start('n1'));
    const late = await replicas.start('n2', { autoStart: false });
    const stopped = new AbortController();
    late.service.start(stopped.signal);
    await late.service.catchUp(stopped.signal);
    expect((await late.service.users.list({ limit: 10 })).users.map(({ userName }) => userName)).toEqual(['ada']);
    stopped.abort();
  });

  it('creates only one administrator when two callers use the secret concurrently', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    await replica1.service.ensureSetup(NEVER_ABORTED);
    const secret = await readFile(join(replica1.dataDir, 'setup-secret'), 'utf8');
    const codes = await Promise.all(
      [replica1, replica2].map(({ service }, index) =>
        errorCodeOf(() =>
          service.session.setup(
            { secret, userName: `admin${index}`, password: PASSWORD },
            CLIENT_ORIGIN,
            NEVER_ABORTED,
          ),
        ),
      ),
    );
    expect(codes.toSorted()).toEqual(['SETUP_DONE', null].toSorted());
    expect((await replica1.service.users.list({ limit: 10 })).users).toHaveLength(1);
  });

  it('rejects a wrong secret, a weak password and a second setup', async () => {
    const replica1 = await replicas.start('n1');
    await replica1.service.ensureSetup(NEVER_ABORTED);
    const secret = (await readFile(join(replica1.dataDir, 'setup-secret'), 'utf8')).trim();
    const wrong = `${secret.slice(0, -5)}${secret.at(-5) === 'a' ? 'b' : 'a'}${secret.slice(-4)}`;
    const setup = (overrides: object) =>
      errorCodeOf(() =>
        replica1.service.session.setup(
          { secret, userName: 'ada', password: PASSWORD, ...overrides },
          CLIENT_ORIGIN,
          NEVER_ABORTED,
        ),
      );
    expect(await setup({ secret: wrong })).toBe('SETUP_SECRET_INVALID');
    expect(await setup({ password: 'ada is my name' })).toBe('PASSWORD_REFUSED');
    expect(await setup({})).toBeNull();
    expect(await setup({})).toBe('SETUP_DONE');
  });

  it('needs no secret on the admin socket, and returns the same result for a retried request', async () => {
    const replica1 = await replicas.start('n1');
    await replica1.service.ensureSetup(NEVER_ABORTED);
    const first = await replica1.service.users.init({ userName: 'ada' }, requestBy(LOCAL_ADMIN, { key: 'k' }));
    expect(
      await replica1.service.users.init({ userName: 'ada' }, requestBy(LOCAL_ADMIN, { key: 'k', isRetry: true })),
    ).toEqual(first);
    expect(await errorCodeOf(() => replica1.service.users.init({ userName: 'bob' }, requestBy(LOCAL_ADMIN)))).toBe(
      'SETUP_DONE',
    );
    const signedIn = await replica1.service.session.signIn(
      { userName: 'ada', password: first.password ?? '' },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    expect(signedIn.response.user).toMatchObject({ role: 'admin', mustChangePassword: true });
    await waitUntil(async () => !(await exists(join(replica1.dataDir, 'setup-secret'))));
  });
});

describe('sessions', () => {
  it('accepts an access token on every replica until the user signs out', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const { response } = await replicas.setUp(replica1);
    expect(authenticateOn(replica2, response.accessToken)).toMatchObject({
      kind: 'session',
      name: 'ada',
      role: 'admin',
      sessionId: response.sessionId,
    });
    expect(
      await replica1.service.session.end(authenticateOn(replica1, response.accessToken), false, NEVER_ABORTED),
    ).toEqual({
      revoked: 1,
      provider: null,
    });
    expect(await errorCodeOf(() => authenticateOn(replica1, response.accessToken))).toBe('SESSION_EXPIRED');
    await waitUntil(
      async () => (await errorCodeOf(() => authenticateOn(replica2, response.accessToken))) === 'SESSION_EXPIRED',
    );
  });

  it('accepts a new session on a lagging replica and rejects a revoked one on an up-to-date replica', async () => {
    const replica1 = await replicas.start('n1');
    const late = await replicas.start('n2');
    late.stop();
    const { response } = await replicas.setUp(replica1);
    const bob = await replica1.service.users.create({ userName: 'bob', role: 'viewer' }, requestBy(LOCAL_ADMIN));
    const lagging = await replicas.start('n3');
    lagging.stop();
    const signedIn = await replica1.service.session.signIn(
      { userName: 'bob', password: bob.password ?? '' },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    expect(authenticateOn(lagging, signedIn.response.accessToken)).toMatchObject({
      name: 'bob',
      mustChangePassword: true,
    });
    await replica1.service.sessions.revoke(
      signedIn.response.sessionId,
      requestBy(authenticateOn(replica1, response.accessToken)),
    );
    const fresh = await replicas.start('n4');
    expect(await errorCodeOf(() => authenticateOn(fresh, signedIn.response.accessToken))).toBe('SESSION_EXPIRED');
  });

  it('authenticates the session cookie on every replica and rejects other values', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const { cookie, response, maxAgeSeconds } = await replicas.setUp(replica1);
    expect(maxAgeSeconds).toBeGreaterThan(7 * 86_400 - 60);
    await waitUntil(() => replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN) !== null);
    for (const text of ['', `${cookie}a`, cookie.replace('session', 'api'), response.accessToken])
      expect(replica2.service.authenticate.byCookie(text, CLIENT_ORIGIN)).toBeNull();
    expect(replica2.service.authenticate.byBearer(cookie, CLIENT_ORIGIN)).toBeNull();
  });

  it('refreshes a session on another replica with the same cookie, and identifies the caller', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const { response, cookie } = await replicas.setUp(replica1);
    const refreshed = await replica2.service.session.refresh(
      authenticateOn(replica2, response.accessToken),
      NEVER_ABORTED,
    );
    expect(refreshed.cookie).toBe(cookie);
    expect(refreshed.response.sessionId).toBe(response.sessionId);
    expect(replica2.service.session.whoAmI(authenticateOn(replica2, refreshed.response.accessToken))).toMatchObject({
      kind: 'session',
      name: 'ada',
      user: { userName: 'ada' },
    });
  });

  it('redeems a transfer code only once', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const { response } = await replicas.setUp(replica1);
    const redeem = (target: typeof replica1) =>
      target.service.session.redeemTransferCode(response.transferCode, CLIENT_ORIGIN, NEVER_ABORTED);
    const codes = await Promise.all([errorCodeOf(() => redeem(replica1)), errorCodeOf(() => redeem(replica2))]);
    expect(codes.toSorted()).toEqual(['SESSION_EXPIRED', null].toSorted());
    expect(await errorCodeOf(() => redeem(replica2))).toBe('SESSION_EXPIRED');
    expect(
      await errorCodeOf(() =>
        replica2.service.session.redeemTransferCode(response.accessToken, CLIENT_ORIGIN, NEVER_ABORTED),
      ),
    ).toBe('SESSION_EXPIRED');
    expect(replica2.service.authenticate.byBearer(response.transferCode, CLIENT_ORIGIN)).toBeNull();
  });

  it('redeems a transfer code again for a retry with the same idempotency key', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const { response } = await replicas.setUp(replica1);
    const redeem = (target: typeof replica1, key: string | null) =>
      target.service.session.redeemTransferCode(response.transferCode, { ...CLIENT_ORIGIN, key }, NEVER_ABORTED);
    await redeem(replica1, 'mine');
    expect((await redeem(replica2, 'mine')).response.sessionId).toBe(response.sessionId);
    expect([
      await errorCodeOf(() => redeem(replica2, 'another')),
      await errorCodeOf(() => redeem(replica2, null)),
    ]).toEqual(['SESSION_EXPIRED', 'SESSION_EXPIRED']);
  });

  it('expires an access token after 10 minutes, and a session after 12 idle hours or 7 days in total', async () => {
    const replica1 = await replicas.start('n1');
    const { response, cookie } = await replicas.setUp(replica1);
    replicas.clock.move(11 * 60_000);
    expect(await errorCodeOf(() => authenticateOn(replica1, response.accessToken))).toBe('SESSION_EXPIRED');
    expect(replica1.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).not.toBeNull();
    for (let used = 0; used < 14; used += 1) {
      replicas.clock.move(11.9 * 3_600_000);
      expect(replica1.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).not.toBeNull();
    }
    replicas.clock.move(11.9 * 3_600_000);
    expect(replica1.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toBeNull();
    const next = await replica1.service.session.signIn(
      { userName: 'ada', password: PASSWORD },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    replicas.clock.move(12.1 * 3_600_000);
    expect(replica1.service.authenticate.byCookie(next.cookie, CLIENT_ORIGIN)).toBeNull();
  });

  it('saves the last-used time, so that other replicas do not expire the session as idle', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const { cookie } = await replicas.setUp(replica1);
    replicas.clock.move(10 * 3_600_000);
    replica1.service.authenticate.byCookie(cookie, CLIENT_ORIGIN);
    await replica1.service.flushLastUses(NEVER_ABORTED);
    await waitUntil(
      () =>
        Date.parse(replica2.service.sessions.list({ limit: 9, all: true }, LOCAL_ADMIN).sessions[0]?.lastUsedAt ?? '') >
        replicas.clock.now() - 3_600_000,
    );
    replicas.clock.move(10 * 3_600_000);
    expect(replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).not.toBeNull();
  });

  it('lets users list and revoke their own sessions, and administrators all sessions', async () => {
    const replica1 = await replicas.start('n1');
    const ada = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
    const created = await replica1.service.users.create({ userName: 'bob', role: 'operator' }, requestBy(ada));
    const bob = authenticateOn(
      replica1,
      (
        await replica1.service.session.signIn(
          { userName: 'bob', password: created.password ?? '' },
          CLIENT_ORIGIN,
          NEVER_ABORTED,
        )
      ).response.accessToken,
    );
    expect(replica1.service.sessions.list({ limit: 9, all: false }, bob).sessions).toMatchObject([
      { userName: 'bob', isCurrent: true, agent: 'curl 8', from: CLIENT_ORIGIN.from },
    ]);
    expect(replica1.service.sessions.list({ limit: 9, all: true }, ada).sessions).toHaveLength(2);
    expect(await errorCodeOf(() => replica1.service.sessions.list({ limit: 9, all: true }, bob))).toBe('FORBIDDEN');
    expect(await errorCodeOf(() => replica1.service.sessions.revoke(ada.sessionId ?? '', requestBy(bob)))).toBe(
      'NOT_FOUND',
    );
    expect(await replica1.service.sessions.revoke(bob.sessionId ?? '', requestBy(ada))).toEqual({ revoked: 1 });
    expect(await errorCodeOf(() => replica1.service.sessions.revoke(bob.sessionId ?? '', requestBy(ada)))).toBe(
      'NOT_FOUND',
    );
    expect(await replica1.service.sessions.revoke(bob.sessionId ?? '', requestBy(ada, { isRetry: true }))).toEqual({
      revoked: 0,
    });
  });

  it('revokes all sessions of a user who signs out everywhere', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const first = await replicas.setUp(replica1);
    const second = await replica2.service.session.signIn(
      { userName: 'ada', password: PASSWORD },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    await waitUntil(() => replica1.service.authenticate.byCookie(second.cookie, CLIENT_ORIGIN));
    expect(
      await replica1.service.session.end(authenticateOn(replica1, first.response.accessToken), true, NEVER_ABORTED),
    ).toEqual({
      revoked: 2,
      provider: null,
    });
    await waitUntil(() => replica2.service.authenticate.byCookie(second.cookie, CLIENT_ORIGIN) === null);
    expect(replica1.service.authenticate.byCookie(first.cookie, CLIENT_ORIGIN)).toBeNull();
  });
});

describe('a replica without the cluster key', () => {
  it('rejects requests that need the key, but still accepts API tokens and cookies', async () => {
    const replica1 = await replicas.start('n1');
    const learner = await replicas.start('n2', { key: () => null });
    const { response, cookie } = await replicas.setUp(replica1);
    const { plaintext } = await replica1.service.apiTokens.create(
      { name: 'ci', role: 'viewer' },
      requestBy(LOCAL_ADMIN),
    );
    for (const operation of [
      () => authenticateOn(learner, response.accessToken),
      () => learner.service.session.signIn({ userName: 'ada', password: PASSWORD }, CLIENT_ORIGIN, NEVER_ABORTED),
      () => learner.service.session.redeemTransferCode(response.transferCode, CLIENT_ORIGIN, NEVER_ABORTED),
    ])
      expect(await errorCodeOf(operation)).toBe('LEARNER_READ_ONLY');
    await waitUntil(() => learner.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN));
    expect(learner.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toMatchObject({ name: 'ada' });
  });
});

describe('API tokens', () => {
  it('accepts a token on every replica until it is revoked', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const ada = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
    const { plaintext, token } = await replica1.service.apiTokens.create(
      { name: 'terraform', role: 'operator', scopes: ['join-tokens'] },
      requestBy(ada),
    );
    await waitUntil(() => replica2.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN));
    expect(replica2.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN)).toEqual({
      kind: 'api-token',
      name: 'terraform',
      from: CLIENT_ORIGIN.from,
      role: 'operator',
      projectRoles: {},
      scopes: ['join-tokens'],
      id: token.id,
      cpuOwner: token.id,
      sessionId: null,
      mustChangePassword: false,
    });
    expect(await replica2.service.apiTokens.revoke(token.id, requestBy(ada))).toMatchObject({ state: 'revoked' });
    await waitUntil(() => replica1.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN) === null);
    expect(replica1.service.apiTokens.list({ limit: 9 }, ada).tokens).toMatchObject([
      { id: token.id, state: 'revoked' },
    ]);
    const stored = new TextDecoder().decode((await server.client.get(keys.apiToken(token.id)))?.value);
    expect(stored).not.toContain(plaintext.slice(-20));
  });

  it('returns the same token when the request is retried on another replica', async () => {
    const replica1 = await replicas.start('n1');
    const replica2 = await replicas.start('n2');
    const input = { name: 'ci', role: 'viewer' as const };
    const first = await replica1.service.apiTokens.create(input, requestBy(LOCAL_ADMIN, { key: 'same' }));
    replicas.clock.move(1_000);
    expect(
      await replica2.service.apiTokens.create(input, requestBy(LOCAL_ADMIN, { key: 'same', isRetry: true })),
    ).toEqual(first);
    expect(replica1.service.apiTokens.list({ limit: 9 }, LOCAL_ADMIN).tokens).toHaveLength(1);
  });

  it('limits a token to the current role of its owner', async () => {
    const replica1 = await replicas.start('n1');
    const ada = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
    const created = await replica1.service.users.create({ userName: 'bob', role: 'operator' }, requestBy(ada));
    const bob = authenticateOn(
      replica1,
      (
        await replica1.service.session.signIn(
          { userName: 'bob', password: created.password ?? '' },
          CLIENT_ORIGIN,
          NEVER_ABORTED,
        )
      ).response.accessToken,
    );
    expect(
      await errorCodeOf(() => replica1.service.apiTokens.create({ name: 'x', role: 'admin' }, requestBy(bob))),
    ).toBe('FORBIDDEN');
    const { plaintext, token } = await replica1.service.apiTokens.create(
      { name: 'bob’s', role: 'operator' },
      requestBy(bob),
    );
    await replica1.service.users.update({ id: created.user.id, role: 'viewer' }, requestBy(ada));
    expect(replica1.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN)).toMatchObject({ role: 'viewer' });
    await replica1.service.users.update({ id: created.user.id, isDisabled: true }, requestBy(ada));
    expect(replica1.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN)).toBeNull();
    expect(replica1.service.apiTokens.list({ limit: 9 }, ada).tokens).toMatchObject([
      { id: token.id, state: 'revoked' },
    ]);
  });

  it("requires the scope access for other users' sessions", async () => {
    const replica1 = await replicas.start('n1');
    const { sessionId } = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
    const { sessions } = replica1.service;
    const narrow = { ...LOCAL_ADMIN, scopes: ['kv'] as const };
    expect(() => sessions.list({ all: true, limit: 9 }, narrow)).toThrow('only administrators');
    expect(await errorCodeOf(() => sessions.revoke(sessionId ?? '', requestBy(narrow)))).toBe('NOT_FOUND');
    expect(await sessions.revoke(sessionId ?? '', requestBy({ ...narrow, scopes: ['access'] }))).toEqual({
      revoked: 1,
    });
  });

  it('records the time and address of the last use, and keeps an expired token listed', async () => {
    const replica1 = await replicas.start('n1');
    const { plaintext, token } = await replica1.service.apiTokens.create(
      { name: 'ci', role: 'viewer', ttl: 300_000 },
      requestBy(LOCAL_ADMIN),
    );
    expect(token.lastUsedAt).toBeNull();
    authenticateOn(replica1, plaintext);
    await replica1.service.flushLastUses(NEVER_ABORTED);
    const listed = replica1.service.apiTokens.list({ limit: 9 }, LOCAL_ADMIN).tokens[0];
    expect(listed).toMatchObject({
      state: 'active',
      lastUsedFrom: CLIENT_ORIGIN.from,
      lastUsedAt: expect.stringMatching(/:00\.000Z$/),
    });
    const stored = new TextDecoder().decode((await server.client.get(keys.apiToken(token.id)))?.value);
    expect(stored).toContain(`"lastUsedFrom":"${CLIENT_ORIGIN.from}"`);
    replicas.clock.move(301_000);
    expect(replica1.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN)).toBeNull();
    expect(replica1.service.apiTokens.list({ limit: 9 }, LOCAL_ADMIN).tokens[0]).toMatchObject({ state: 'expired' });
  });

  it('paginates tokens, newest first', async () => {
    const replica1 = await replicas.start('n1');
    for (const name of ['a', 'b', 'c']) {
      await replica1.service.apiTokens.create({ name, role: 'viewer', ttl: null }, requestBy(LOCAL_ADMIN));
      replicas.clock.move(5);
    }
    const first = replica1.service.apiTokens.list({ limit: 2 }, LOCAL_ADMIN);
    expect(first.tokens.map(({ name }) => name)).toEqual(['c', 'b']);
    const second = replica1.service.apiTokens.list({ limit: 2, cursor: first.nextCursor ?? '' }, LOCAL_ADMIN);
    expect(second).toMatchObject({ tokens: [{ name: 'a', expiresAt: null }], nextCursor: null });
  });
});

describe('the access cache of a replica that is waiting for a quorum', () => {
  it('authenticates callers from the cache file, which contains no secrets', async () => {
    const replica1 = await replicas.start('n1');
    const { response, cookie } = await replicas.setUp(replica1);
    const { plaintext } = await replica1.service.apiTokens.create(
      { name: 'ci', role: 'viewer' },
      requestBy(LOCAL_ADMIN),
    );
    const file = join(replica1.dataDir, 'access-cache.json');
    await waitUntil(async () => (await readFile(file, 'utf8').catch(() => '')).includes('"ci"'));
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const text = await readFile(file, 'utf8');
    for (const secret of [cookie, plaintext, PASSWORD]) expect(text).not.toContain(secret.slice(-16));
    expect(text).not.toContain('$scrypt$');
    const restarted = await replicas.start('n1', { dataDir: replica1.dataDir, autoStart: false });
    expect(restarted.service.authenticate.isKnown()).toBe(false);
    await restarted.service.loadCache();
    expect(restarted.service.authenticate.isKnown()).toBe(true);
    expect(restarted.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toMatchObject({ name: 'ada' });
    expect(restarted.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN)).toMatchObject({ name: 'ci' });
    expect(authenticateOn(restarted, response.accessToken)).toMatchObject({ name: 'ada' });
    expect(restarted.service.session.options().needsSetup).toBe(false);
  });

  it('ignores the cache file of a different cluster', async () => {
    const replica1 = await replicas.start('n1');
    const { cookie } = await replicas.setUp(replica1);
    await waitUntil(async () =>
      (await readFile(join(replica1.dataDir, 'access-cache.json'), 'utf8').catch(() => '')).includes('"ada"'),
    );
    const otherClusterReplica = await replicas.start('n1', {
      dataDir: replica1.dataDir,
      clusterId: 'fedcba9876543210',
      autoStart: false,
    });
    await otherClusterReplica.service.loadCache();
    expect(otherClusterReplica.service.authenticate.isKnown()).toBe(false);
    expect(otherClusterReplica.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toBeNull();
  });

  it('ignores a corrupt cache file', async () => {
    const replica1 = await replicas.start('n1', { autoStart: false });
    for (const text of ['', '{', '{"v":1}', '[]']) {
      await writeFile(join(replica1.dataDir, 'access-cache.json'), text);
      await replica1.service.loadCache();
      expect(replica1.service.authenticate.isKnown()).toBe(false);
    }
  });
});
