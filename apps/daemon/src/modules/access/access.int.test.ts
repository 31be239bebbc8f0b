import { access, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { Actor } from '../../platform/rpc/actor';
import { keys } from '../../platform/store/keys';
import {
  callerAt,
  change,
  codeOf,
  createTestReplicas,
  HERE,
  HOST,
  NEVER,
  PASSWORD,
  type TestReplicas,
  until,
} from './testing/two-replicas';

let server: TestEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.31.11' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());
afterEach(() => replicas.clear());

const exists = (file: string) =>
  access(file).then(
    () => true,
    () => false,
  );

describe('set-up', () => {
  it('makes one secret for a new cluster, in a file for root alone, and tells the terminal', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    await one.room.ensureSetup(NEVER);
    await two.room.ensureSetup(NEVER);
    const secret = (await readFile(join(one.dataDir, 'setup-secret'), 'utf8')).trim();
    expect((await stat(join(one.dataDir, 'setup-secret'))).mode & 0o777).toBe(0o600);
    expect(one.announced).toEqual([secret]);
    expect(await exists(join(two.dataDir, 'setup-secret'))).toBe(false);
    const stored = new TextDecoder().decode((await server.client.get(keys.setup))?.value);
    expect(stored).not.toContain(secret.slice(-20));
    expect(one.room.session.options()).toEqual({ needsSetup: true, oidc: null });
  });

  it('makes the first administrator at any replica, who is signed in at once; the file goes', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    await one.room.ensureSetup(NEVER);
    const secret = await readFile(join(one.dataDir, 'setup-secret'), 'utf8');
    const signedIn = await two.room.session.setup(
      { secret, userName: 'ada', displayName: 'Ada', password: PASSWORD },
      HERE,
      NEVER,
    );
    expect(signedIn.answer.user).toMatchObject({
      userName: 'ada',
      displayName: 'Ada',
      role: 'admin',
      mustChangePassword: false,
    });
    await until(async () => !(await exists(join(one.dataDir, 'setup-secret'))));
    expect(one.room.session.options().needsSetup).toBe(false);
    expect(await server.client.get(keys.setup)).toBeNull();
  });

  it('is known to a replica that starts later as soon as it has caught up, not some time after', async () => {
    await replicas.setUp(await replicas.start('n1'));
    const late = await replicas.start('n2', { isFollowing: false });
    const stopped = new AbortController();
    late.room.start(stopped.signal);
    await late.room.catchUp(stopped.signal);
    expect((await late.room.users.list({ limit: 10 })).users.map(({ userName }) => userName)).toEqual(['ada']);
    stopped.abort();
  });

  it('makes one administrator of two callers with the right secret', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    await one.room.ensureSetup(NEVER);
    const secret = await readFile(join(one.dataDir, 'setup-secret'), 'utf8');
    const codes = await Promise.all(
      [one, two].map(({ room }, at) =>
        codeOf(() => room.session.setup({ secret, userName: `admin${at}`, password: PASSWORD }, HERE, NEVER)),
      ),
    );
    expect(codes.toSorted()).toEqual(['SETUP_DONE', null].toSorted());
    expect((await one.room.users.list({ limit: 10 })).users).toHaveLength(1);
  });

  it('refuses a wrong secret, a bad password, and everything once it is done', async () => {
    const one = await replicas.start('n1');
    await one.room.ensureSetup(NEVER);
    const secret = (await readFile(join(one.dataDir, 'setup-secret'), 'utf8')).trim();
    const wrong = `${secret.slice(0, -5)}${secret.at(-5) === 'a' ? 'b' : 'a'}${secret.slice(-4)}`;
    const setup = (part: object) =>
      codeOf(() => one.room.session.setup({ secret, userName: 'ada', password: PASSWORD, ...part }, HERE, NEVER));
    expect(await setup({ secret: wrong })).toBe('SETUP_SECRET_INVALID');
    expect(await setup({ password: 'ada is my name' })).toBe('PASSWORD_REFUSED');
    expect(await setup({})).toBeNull();
    expect(await setup({})).toBe('SETUP_DONE');
  });

  it('from the host itself needs no secret, and a repeated request finds its own work', async () => {
    const one = await replicas.start('n1');
    await one.room.ensureSetup(NEVER);
    const first = await one.room.users.init({ userName: 'ada' }, change(HOST, { key: 'k' }));
    expect(await one.room.users.init({ userName: 'ada' }, change(HOST, { key: 'k', isRepeat: true }))).toEqual(first);
    expect(await codeOf(() => one.room.users.init({ userName: 'bob' }, change(HOST)))).toBe('SETUP_DONE');
    const signedIn = await one.room.session.signIn({ userName: 'ada', password: first.password ?? '' }, HERE, NEVER);
    expect(signedIn.answer.user).toMatchObject({ role: 'admin', mustChangePassword: true });
    await until(async () => !(await exists(join(one.dataDir, 'setup-secret'))));
  });
});

describe('a session', () => {
  it('made at one replica is accepted at the other, by access token, and its end is known there at once', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const { answer } = await replicas.setUp(one);
    expect(callerAt(two, answer.accessToken)).toMatchObject({
      kind: 'session',
      name: 'ada',
      role: 'admin',
      sessionId: answer.sessionId,
    });
    expect(await one.room.session.end(callerAt(one, answer.accessToken), false, NEVER)).toEqual({
      revoked: 1,
      provider: null,
    });
    expect(await codeOf(() => callerAt(one, answer.accessToken))).toBe('SESSION_EXPIRED');
    await until(async () => (await codeOf(() => callerAt(two, answer.accessToken))) === 'SESSION_EXPIRED');
  });

  it('is accepted by a replica that has not heard of it yet, and not by one that heard of its end', async () => {
    const one = await replicas.start('n1');
    const late = await replicas.start('n2');
    late.stop();
    const { answer } = await replicas.setUp(one);
    const bob = await one.room.users.create({ userName: 'bob', role: 'viewer' }, change(HOST));
    const behind = await replicas.start('n3');
    behind.stop();
    const signedIn = await one.room.session.signIn({ userName: 'bob', password: bob.password ?? '' }, HERE, NEVER);
    expect(callerAt(behind, signedIn.answer.accessToken)).toMatchObject({ name: 'bob', mustChangePassword: true });
    await one.room.sessions.revoke(signedIn.answer.sessionId, change(callerAt(one, answer.accessToken)));
    const fresh = await replicas.start('n4');
    expect(await codeOf(() => callerAt(fresh, signedIn.answer.accessToken))).toBe('SESSION_EXPIRED');
  });

  it('is proven by its cookie, at every replica, and by no other text', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const { cookie, answer, maxAgeSeconds } = await replicas.setUp(one);
    expect(maxAgeSeconds).toBeGreaterThan(7 * 86_400 - 60);
    await until(() => two.room.authenticate.byCookie(cookie, HERE) !== null);
    for (const text of ['', `${cookie}a`, cookie.replace('session', 'api'), answer.accessToken])
      expect(two.room.authenticate.byCookie(text, HERE)).toBeNull();
    expect(two.room.authenticate.byBearer(cookie, HERE)).toBeNull();
  });

  it('is refreshed at another replica with the same cookie, and tells who one is', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const { answer, cookie } = await replicas.setUp(one);
    const again = await two.room.session.refresh(callerAt(two, answer.accessToken), NEVER);
    expect(again.cookie).toBe(cookie);
    expect(again.answer.sessionId).toBe(answer.sessionId);
    expect(two.room.session.whoAmI(callerAt(two, again.answer.accessToken))).toMatchObject({
      kind: 'session',
      name: 'ada',
      user: { userName: 'ada' },
    });
  });

  it('goes on elsewhere by its hand-over code, once', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const { answer } = await replicas.setUp(one);
    const redeem = (at: typeof one) => at.room.session.redeemHandOver(answer.transferCode, HERE, NEVER);
    const codes = await Promise.all([codeOf(() => redeem(one)), codeOf(() => redeem(two))]);
    expect(codes.toSorted()).toEqual(['SESSION_EXPIRED', null].toSorted());
    expect(await codeOf(() => redeem(two))).toBe('SESSION_EXPIRED');
    expect(await codeOf(() => two.room.session.redeemHandOver(answer.accessToken, HERE, NEVER))).toBe(
      'SESSION_EXPIRED',
    );
    expect(two.room.authenticate.byBearer(answer.transferCode, HERE)).toBeNull();
  });

  it('goes on for whoever repeats that very request elsewhere, because its answer was lost', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const { answer } = await replicas.setUp(one);
    const redeem = (at: typeof one, key: string | null) =>
      at.room.session.redeemHandOver(answer.transferCode, { ...HERE, key }, NEVER);
    await redeem(one, 'mine');
    expect((await redeem(two, 'mine')).answer.sessionId).toBe(answer.sessionId);
    expect([await codeOf(() => redeem(two, 'another')), await codeOf(() => redeem(two, null))]).toEqual([
      'SESSION_EXPIRED',
      'SESSION_EXPIRED',
    ]);
  });

  it('ends when it is idle for twelve hours, and in any case after seven days; an access token after ten minutes', async () => {
    const one = await replicas.start('n1');
    const { answer, cookie } = await replicas.setUp(one);
    replicas.clock.move(11 * 60_000);
    expect(await codeOf(() => callerAt(one, answer.accessToken))).toBe('SESSION_EXPIRED');
    expect(one.room.authenticate.byCookie(cookie, HERE)).not.toBeNull();
    for (let used = 0; used < 14; used += 1) {
      replicas.clock.move(11.9 * 3_600_000);
      expect(one.room.authenticate.byCookie(cookie, HERE)).not.toBeNull();
    }
    replicas.clock.move(11.9 * 3_600_000);
    expect(one.room.authenticate.byCookie(cookie, HERE)).toBeNull();
    const next = await one.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER);
    replicas.clock.move(12.1 * 3_600_000);
    expect(one.room.authenticate.byCookie(next.cookie, HERE)).toBeNull();
  });

  it('tells other replicas of its use within minutes, so that it does not end as idle there', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const { cookie } = await replicas.setUp(one);
    replicas.clock.move(10 * 3_600_000);
    one.room.authenticate.byCookie(cookie, HERE);
    await one.room.flushLastUses(NEVER);
    await until(
      () =>
        Date.parse(two.room.sessions.list({ limit: 9, all: true }, HOST).sessions[0]?.lastUsedAt ?? '') >
        replicas.clock.now() - 3_600_000,
    );
    replicas.clock.move(10 * 3_600_000);
    expect(two.room.authenticate.byCookie(cookie, HERE)).not.toBeNull();
  });

  it('is listed to its user, and all to an administrator; ended by both and by nobody else', async () => {
    const one = await replicas.start('n1');
    const ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
    const made = await one.room.users.create({ userName: 'bob', role: 'operator' }, change(ada));
    const bob = callerAt(
      one,
      (await one.room.session.signIn({ userName: 'bob', password: made.password ?? '' }, HERE, NEVER)).answer
        .accessToken,
    );
    expect(one.room.sessions.list({ limit: 9, all: false }, bob).sessions).toMatchObject([
      { userName: 'bob', isCurrent: true, agent: 'curl 8', from: HERE.from },
    ]);
    expect(one.room.sessions.list({ limit: 9, all: true }, ada).sessions).toHaveLength(2);
    expect(await codeOf(() => one.room.sessions.list({ limit: 9, all: true }, bob))).toBe('FORBIDDEN');
    expect(await codeOf(() => one.room.sessions.revoke(ada.sessionId ?? '', change(bob)))).toBe('NOT_FOUND');
    expect(await one.room.sessions.revoke(bob.sessionId ?? '', change(ada))).toEqual({ revoked: 1 });
    expect(await codeOf(() => one.room.sessions.revoke(bob.sessionId ?? '', change(ada)))).toBe('NOT_FOUND');
    expect(await one.room.sessions.revoke(bob.sessionId ?? '', change(ada, { isRepeat: true }))).toEqual({
      revoked: 0,
    });
  });

  it('ends with all others of its user when the user says so', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const first = await replicas.setUp(one);
    const second = await two.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER);
    await until(() => one.room.authenticate.byCookie(second.cookie, HERE));
    expect(await one.room.session.end(callerAt(one, first.answer.accessToken), true, NEVER)).toEqual({
      revoked: 2,
      provider: null,
    });
    await until(() => two.room.authenticate.byCookie(second.cookie, HERE) === null);
    expect(one.room.authenticate.byCookie(first.cookie, HERE)).toBeNull();
  });
});

describe('a replica without the cluster key', () => {
  it('sends people to another one, and still knows API tokens and cookies', async () => {
    const one = await replicas.start('n1');
    const learner = await replicas.start('n2', { key: () => null });
    const { answer, cookie } = await replicas.setUp(one);
    const { plaintext } = await one.room.apiTokens.create({ name: 'ci', role: 'viewer' }, change(HOST));
    for (const work of [
      () => callerAt(learner, answer.accessToken),
      () => learner.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER),
      () => learner.room.session.redeemHandOver(answer.transferCode, HERE, NEVER),
    ])
      expect(await codeOf(work)).toBe('LEARNER_READ_ONLY');
    await until(() => learner.room.authenticate.byBearer(plaintext, HERE));
    expect(learner.room.authenticate.byCookie(cookie, HERE)).toMatchObject({ name: 'ada' });
  });
});

describe('an API token', () => {
  it('made at one replica is good at the other until it is revoked', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
    const { plaintext, token } = await one.room.apiTokens.create(
      { name: 'terraform', role: 'operator', scopes: ['join-tokens'] },
      change(ada),
    );
    await until(() => two.room.authenticate.byBearer(plaintext, HERE));
    expect(two.room.authenticate.byBearer(plaintext, HERE)).toEqual({
      kind: 'api-token',
      name: 'terraform',
      from: HERE.from,
      role: 'operator',
      scopes: ['join-tokens'],
      id: token.id,
      sessionId: null,
      mustChangePassword: false,
    });
    expect(await two.room.apiTokens.revoke(token.id, change(ada))).toMatchObject({ state: 'revoked' });
    await until(() => one.room.authenticate.byBearer(plaintext, HERE) === null);
    expect(one.room.apiTokens.list({ limit: 9 }, ada).tokens).toMatchObject([{ id: token.id, state: 'revoked' }]);
    const stored = new TextDecoder().decode((await server.client.get(keys.apiToken(token.id)))?.value);
    expect(stored).not.toContain(plaintext.slice(-20));
  });

  it('is the same when its making is repeated, also elsewhere', async () => {
    const one = await replicas.start('n1');
    const two = await replicas.start('n2');
    const input = { name: 'ci', role: 'viewer' as const };
    const first = await one.room.apiTokens.create(input, change(HOST, { key: 'same' }));
    replicas.clock.move(1_000);
    expect(await two.room.apiTokens.create(input, change(HOST, { key: 'same', isRepeat: true }))).toEqual(first);
    expect(one.room.apiTokens.list({ limit: 9 }, HOST).tokens).toHaveLength(1);
  });

  it('may do no more than whoever made it, then and later', async () => {
    const one = await replicas.start('n1');
    const ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
    const made = await one.room.users.create({ userName: 'bob', role: 'operator' }, change(ada));
    const bob = callerAt(
      one,
      (await one.room.session.signIn({ userName: 'bob', password: made.password ?? '' }, HERE, NEVER)).answer
        .accessToken,
    );
    expect(await codeOf(() => one.room.apiTokens.create({ name: 'x', role: 'admin' }, change(bob)))).toBe('FORBIDDEN');
    const { plaintext, token } = await one.room.apiTokens.create({ name: 'bob’s', role: 'operator' }, change(bob));
    await one.room.users.update({ id: made.user.id, role: 'viewer' }, change(ada));
    expect(one.room.authenticate.byBearer(plaintext, HERE)).toMatchObject({ role: 'viewer' });
    await one.room.users.update({ id: made.user.id, isDisabled: true }, change(ada));
    expect(one.room.authenticate.byBearer(plaintext, HERE)).toBeNull();
    expect(one.room.apiTokens.list({ limit: 9 }, ada).tokens).toMatchObject([{ id: token.id, state: 'revoked' }]);
  });

  it('with scopes makes none that is wider', async () => {
    const one = await replicas.start('n1');
    const { plaintext } = await one.room.apiTokens.create(
      { name: 'narrow', role: 'admin', scopes: ['access', 'events'] },
      change(HOST),
    );
    const narrow = callerAt(one, plaintext);
    expect(
      await codeOf(() => one.room.apiTokens.create({ name: 'x', role: 'viewer', scopes: ['cluster'] }, change(narrow))),
    ).toBe('FORBIDDEN');
    const { token } = await one.room.apiTokens.create({ name: 'y', role: 'viewer' }, change(narrow));
    expect(token.scopes).toEqual(['access', 'events']);
  });

  it('ends with the token that made it, however far back, and no later than that', async () => {
    const one = await replicas.start('n1');
    const first = await one.room.apiTokens.create({ name: 'leaked', role: 'admin', ttl: 300_000 }, change(HOST));
    const second = await one.room.apiTokens.create(
      { name: 'its own', role: 'admin', ttl: null },
      change(callerAt(one, first.plaintext)),
    );
    const third = await one.room.apiTokens.create(
      { name: 'and its', role: 'viewer' },
      change(callerAt(one, second.plaintext)),
    );
    expect([second.token, third.token]).toMatchObject([
      { parentId: first.token.id, expiresAt: first.token.expiresAt },
      { parentId: second.token.id, expiresAt: first.token.expiresAt },
    ]);
    await one.room.apiTokens.revoke(first.token.id, change(HOST));
    expect([second, third].map(({ plaintext }) => one.room.authenticate.byBearer(plaintext, HERE))).toEqual([
      null,
      null,
    ]);
    expect(one.room.apiTokens.list({ limit: 9 }, HOST).tokens.map(({ state }) => state)).toEqual([
      'revoked',
      'revoked',
      'revoked',
    ]);
  });

  it('makes others only as long as few stand behind it', async () => {
    const one = await replicas.start('n1');
    let maker: Actor = HOST;
    for (let made = 0; made < 9; made += 1)
      maker = callerAt(
        one,
        (await one.room.apiTokens.create({ name: `${made}`, role: 'viewer' }, change(maker))).plaintext,
      );
    expect(await codeOf(() => one.room.apiTokens.create({ name: 'one more', role: 'viewer' }, change(maker)))).toBe(
      'FORBIDDEN',
    );
  });

  it('with scopes gives nobody a role that reaches further: users have none', async () => {
    const one = await replicas.start('n1');
    const ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
    const narrow = callerAt(
      one,
      (await one.room.apiTokens.create({ name: 'narrow', role: 'admin', scopes: ['access'] }, change(HOST))).plaintext,
    );
    const { users } = one.room;
    expect(await codeOf(() => users.create({ userName: 'eve', role: 'admin' }, change(narrow)))).toBe('FORBIDDEN');
    const { user } = await users.create({ userName: 'bob', role: 'viewer' }, change(narrow));
    expect(await codeOf(() => users.update({ id: user.id, role: 'operator' }, change(narrow)))).toBe('FORBIDDEN');
    expect(await codeOf(() => users.resetPassword({ id: ada.id ?? '', disableTwoFactor: true }, change(narrow)))).toBe(
      'FORBIDDEN',
    );
    expect((await users.resetPassword({ id: user.id, disableTwoFactor: false }, change(narrow))).password).not.toBe('');
  });

  it('expires, stays listed, and tells when and from where it was used', async () => {
    const one = await replicas.start('n1');
    const { plaintext, token } = await one.room.apiTokens.create(
      { name: 'ci', role: 'viewer', ttl: 300_000 },
      change(HOST),
    );
    expect(token.lastUsedAt).toBeNull();
    callerAt(one, plaintext);
    await one.room.flushLastUses(NEVER);
    const listed = one.room.apiTokens.list({ limit: 9 }, HOST).tokens[0];
    expect(listed).toMatchObject({
      state: 'active',
      lastUsedFrom: HERE.from,
      lastUsedAt: expect.stringMatching(/:00\.000Z$/),
    });
    const stored = new TextDecoder().decode((await server.client.get(keys.apiToken(token.id)))?.value);
    expect(stored).toContain(`"lastUsedFrom":"${HERE.from}"`);
    replicas.clock.move(301_000);
    expect(one.room.authenticate.byBearer(plaintext, HERE)).toBeNull();
    expect(one.room.apiTokens.list({ limit: 9 }, HOST).tokens[0]).toMatchObject({ state: 'expired' });
  });

  it('is listed in pages, the newest first', async () => {
    const one = await replicas.start('n1');
    for (const name of ['a', 'b', 'c']) {
      await one.room.apiTokens.create({ name, role: 'viewer', ttl: null }, change(HOST));
      replicas.clock.move(5);
    }
    const first = one.room.apiTokens.list({ limit: 2 }, HOST);
    expect(first.tokens.map(({ name }) => name)).toEqual(['c', 'b']);
    const second = one.room.apiTokens.list({ limit: 2, cursor: first.nextCursor ?? '' }, HOST);
    expect(second).toMatchObject({ tokens: [{ name: 'a', expiresAt: null }], nextCursor: null });
  });
});

describe('a replica that waits for its quorum', () => {
  it('knows its callers by what the last run remembers, and nothing in that file opens anything', async () => {
    const one = await replicas.start('n1');
    const { answer, cookie } = await replicas.setUp(one);
    const { plaintext } = await one.room.apiTokens.create({ name: 'ci', role: 'viewer' }, change(HOST));
    const file = join(one.dataDir, 'access-cache.json');
    await until(async () => (await readFile(file, 'utf8').catch(() => '')).includes('"ci"'));
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const text = await readFile(file, 'utf8');
    for (const secret of [cookie, plaintext, PASSWORD]) expect(text).not.toContain(secret.slice(-16));
    expect(text).not.toContain('$scrypt$');
    const restarted = await replicas.start('n1', { dataDir: one.dataDir, isFollowing: false });
    expect(restarted.room.authenticate.isKnown()).toBe(false);
    await restarted.room.loadCache();
    expect(restarted.room.authenticate.isKnown()).toBe(true);
    expect(restarted.room.authenticate.byCookie(cookie, HERE)).toMatchObject({ name: 'ada' });
    expect(restarted.room.authenticate.byBearer(plaintext, HERE)).toMatchObject({ name: 'ci' });
    expect(callerAt(restarted, answer.accessToken)).toMatchObject({ name: 'ada' });
    expect(restarted.room.session.options().needsSetup).toBe(false);
  });

  it('knows nobody of a cluster that its host belonged to before', async () => {
    const one = await replicas.start('n1');
    const { cookie } = await replicas.setUp(one);
    await until(async () =>
      (await readFile(join(one.dataDir, 'access-cache.json'), 'utf8').catch(() => '')).includes('"ada"'),
    );
    const moved = await replicas.start('n1', {
      dataDir: one.dataDir,
      clusterId: 'fedcba9876543210',
      isFollowing: false,
    });
    await moved.room.loadCache();
    expect(moved.room.authenticate.isKnown()).toBe(false);
    expect(moved.room.authenticate.byCookie(cookie, HERE)).toBeNull();
  });

  it('takes a damaged file for none', async () => {
    const one = await replicas.start('n1', { isFollowing: false });
    for (const text of ['', '{', '{"v":1}', '[]']) {
      await writeFile(join(one.dataDir, 'access-cache.json'), text);
      await one.room.loadCache();
      expect(one.room.authenticate.isKnown()).toBe(false);
    }
  });
});
