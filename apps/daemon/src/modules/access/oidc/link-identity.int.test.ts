import { OidcConfigSchema } from '@quorate/core/config/oidc-schema';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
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
import { CLIENT, startTestProvider, type TestProvider } from './testing/test-provider';

const PUBLIC = ['http://127.0.39.31:8080', 'http://127.0.39.32:8080'];
const CALLBACK = `${PUBLIC[0]}/sign-in`;

let server: TestEtcd;
let replicas: TestReplicas;
let provider: TestProvider;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.39.14' });
  replicas = createTestReplicas(server.client);
  provider = await startTestProvider({ host: '127.0.39.15', redirectUris: [CALLBACK] });
  provider.people.set('lovelace', { groups: ['staff'], preferred_username: 'lovelace' });
  provider.people.set('bob', { groups: ['staff'], preferred_username: 'bob' });
  provider.people.set('eve', { groups: ['visitors'], preferred_username: 'eve' });
});
afterAll(async () => {
  await provider?.stop();
  await server?.stop();
});

let one: TestReplica;
let two: TestReplica;
let ada: Actor;
beforeEach(async () => {
  one = await start('n1');
  two = await start('n2');
  ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
});
afterEach(() => replicas.clear());

const start = (name: string, issuer = provider.issuer): Promise<TestReplica> =>
  replicas.start(name, {
    replicas: () => PUBLIC.map((publicUrl, at) => ({ name: `n${at + 1}`, publicUrl, isSelf: name === `n${at + 1}` })),
    oidc: OidcConfigSchema.parse({
      ...CLIENT,
      issuer,
      allow_insecure_issuer: true,
      label: 'Example ID',
      role_map: { staff: 'operator' },
    }),
  });
const begin = (who = ada, password = PASSWORD) =>
  one.room.account.beginIdentityLink({ password, callbackUrl: CALLBACK }, change(who));
/** The whole way: begun at one replica, ended at the other. */
const link = async (login: string, who = ada) => {
  const { url, ticket } = await begin(who);
  return two.room.account.confirmIdentityLink({ callbackUrl: await provider.visit(url, login), ticket }, change(who));
};
const signInAtProvider = async (login: string, at = one) => {
  const { url, ticket } = await at.room.session.oidcStart({ returnTo: '/', callbackUrl: CALLBACK }, NEVER);
  return at.room.session.oidcFinish({ callbackUrl: await provider.visit(url, login), ticket }, HERE, NEVER);
};
const signIn = () => one.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER);

describe('an account that is linked to an identity', () => {
  it('opens with either, keeps its role, and is shown as linked', async () => {
    const { change: written } = await link('lovelace');
    expect(written).toMatchObject({
      target: 'ada',
      before: { oidcSubject: null },
      after: { oidcSubject: `${provider.issuer} lovelace` },
    });
    const signedIn = await signInAtProvider('lovelace');
    expect(signedIn.answer.user).toMatchObject({
      id: ada.id,
      userName: 'ada',
      role: 'admin',
      hasPassword: true,
      hasIdentity: true,
    });
    expect((await signIn()).answer.user.id).toBe(ada.id);
    expect(one.room.users.get(ada.id ?? '')).toMatchObject({
      oidcSubject: `${provider.issuer} lovelace`,
      hasPassword: true,
    });
  });

  it('has no other session left than the one that made the link, and none again when it is undone', async () => {
    const elsewhere = callerAt(one, (await signIn()).answer.accessToken);
    expect((await link('lovelace')).revoked).toBe(1);
    expect(await codeOf(() => one.room.session.refresh(elsewhere, NEVER))).toBe('SESSION_EXPIRED');
    const byProvider = callerAt(one, (await signInAtProvider('lovelace')).answer.accessToken);
    expect((await one.room.account.removeIdentityLink({ password: PASSWORD }, change(ada))).revoked).toBe(1);
    expect(await codeOf(() => one.room.session.refresh(byProvider, NEVER))).toBe('SESSION_EXPIRED');
    expect((await one.room.session.refresh(ada, NEVER)).answer.user.hasIdentity).toBe(false);
    // The identity leads to nobody now: whoever comes with it is somebody new.
    expect((await signInAtProvider('lovelace')).answer.user.userName).toBe('lovelace');
  });

  it('is linked to nothing any more once an administrator resets its password', async () => {
    await link('lovelace');
    const { user } = await two.room.users.resetPassword({ id: ada.id ?? '', disableTwoFactor: false }, change(HOST));
    expect(user.oidcSubject).toBeNull();
    expect((await signInAtProvider('lovelace')).answer.user.id).not.toBe(ada.id);
  });

  it('gets the same answer when the request that linked it is repeated', async () => {
    const { url, ticket } = await begin();
    const input = { callbackUrl: await provider.visit(url, 'lovelace'), ticket };
    await one.room.account.confirmIdentityLink(input, change(ada, { key: 'k' }));
    expect(await two.room.account.confirmIdentityLink(input, change(ada, { key: 'k', isRepeat: true }))).toEqual({
      revoked: 0,
      change: null,
    });
  });
});

describe('a link is refused', () => {
  it('without the password, or for an account that has one', async () => {
    expect(await codeOf(() => begin(ada, 'not the password'))).toBe('SIGN_IN_REFUSED');
    expect(await codeOf(() => begin(HOST))).toBe('FORBIDDEN');
    await link('lovelace');
    expect(await codeOf(() => begin())).toBe('CONFLICT');
    expect(await codeOf(() => one.room.account.removeIdentityLink({ password: 'not the password' }, change(ada)))).toBe(
      'SIGN_IN_REFUSED',
    );
  });

  it('in another session than the one that began it, and as a sign-in', async () => {
    const { url, ticket } = await begin();
    const input = { callbackUrl: await provider.visit(url, 'lovelace'), ticket };
    const other = callerAt(one, (await signIn()).answer.accessToken);
    expect(await codeOf(() => one.room.account.confirmIdentityLink(input, change(other)))).toBe('OIDC_REFUSED');
    expect(await codeOf(() => one.room.session.oidcFinish(input, HERE, NEVER))).toBe('OIDC_REFUSED');
    // Neither used it up.
    expect((await one.room.account.confirmIdentityLink(input, change(ada))).change).not.toBeNull();
  });

  it('with the ticket of a sign-in', async () => {
    const { url, ticket } = await one.room.session.oidcStart({ returnTo: '/', callbackUrl: CALLBACK }, NEVER);
    const input = { callbackUrl: await provider.visit(url, 'lovelace'), ticket };
    expect(await codeOf(() => one.room.account.confirmIdentityLink(input, change(ada)))).toBe('OIDC_REFUSED');
  });

  it('to an identity that another user has, and to one that may not come in', async () => {
    await signInAtProvider('bob');
    expect(await codeOf(() => link('bob'))).toBe('IDENTITY_TAKEN');
    expect(await codeOf(() => link('eve'))).toBe('OIDC_REFUSED');
  });

  it('to one of two users who link the same identity at the same moment', async () => {
    const { user, password } = await one.room.users.create({ userName: 'grace', role: 'viewer' }, change(HOST));
    const signedIn = await one.room.session.signIn({ userName: 'grace', password: password ?? '' }, HERE, NEVER);
    const grace = callerAt(one, signedIn.answer.accessToken);
    // Whoever gave that password knows it.
    expect(await codeOf(() => begin(grace, password ?? ''))).toBe('PASSWORD_CHANGE_REQUIRED');
    await one.room.account.changePassword({ current: password ?? '', next: 'seven red kites' }, change(grace));
    const begun = [
      { who: ada, at: one, ...(await begin()) },
      { who: grace, at: two, ...(await begin(grace, 'seven red kites')) },
    ];
    const tries = begun.map(async ({ who, at, url, ticket }) => {
      const callbackUrl = await provider.visit(url, 'lovelace');
      return codeOf(() => at.room.account.confirmIdentityLink({ callbackUrl, ticket }, change(who)));
    });
    expect((await Promise.all(tries)).sort()).toEqual(['IDENTITY_TAKEN', null]);
    const linked = [ada.id ?? '', user.id].filter((id) => one.room.users.get(id).oidcSubject !== null);
    expect(linked).toHaveLength(1);
  });

  it('to be removed where it is the only way in', async () => {
    const bob = callerAt(one, (await signInAtProvider('bob')).answer.accessToken);
    expect(await codeOf(() => one.room.account.removeIdentityLink({ password: 'anything' }, change(bob)))).toBe(
      'CONFLICT',
    );
  });
});

describe('signing out', () => {
  it('tells where the session at the provider ends too, for one that began there alone', async () => {
    const bob = callerAt(one, (await signInAtProvider('bob')).answer.accessToken);
    const { revoked, provider: there } = await two.room.session.end(bob, false, NEVER);
    expect([revoked, there?.label]).toEqual([1, 'Example ID']);
    const page = await fetch(there?.url ?? '');
    expect([page.status, await page.text()]).toEqual([200, expect.stringContaining('/session/end/confirm')]);
    expect(new URL(there?.url ?? '').searchParams.get('id_token_hint')).toBe(provider.idTokens.at(-1));
    expect(await one.room.session.end(ada, false, NEVER)).toEqual({ revoked: 1, provider: null });
  });

  it('offers nothing where the provider has no such address, and succeeds where it is gone', async () => {
    const plain = await startTestProvider({ host: '127.0.39.16', redirectUris: [CALLBACK], endsSessions: false });
    const at = await start('n3', plain.issuer);
    const enter = async () => {
      const { url, ticket } = await at.room.session.oidcStart({ returnTo: '/', callbackUrl: CALLBACK }, NEVER);
      plain.people.set('bob', { groups: ['staff'] });
      return callerAt(
        at,
        (await at.room.session.oidcFinish({ callbackUrl: await plain.visit(url, 'bob'), ticket }, HERE, NEVER)).answer
          .accessToken,
      );
    };
    const first = await enter();
    const second = await enter();
    expect(await at.room.session.end(first, false, NEVER)).toEqual({ revoked: 1, provider: null });
    await plain.stop();
    const fresh = await start('n4', plain.issuer);
    expect(await fresh.room.session.end(second, false, NEVER)).toEqual({ revoked: 1, provider: null });
  });
});
