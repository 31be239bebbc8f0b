// Tests account linking and sign-out with two in-process replicas, a real etcd server and a real OIDC provider.

import { OidcConfigSchema } from '@quorate/core/config/oidc-schema';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { lazy } from '@quorate/kit/lazy';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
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
import { CLIENT, startTestProvider, type TestProvider } from './testing/test-provider';

const PUBLIC_URLS = ['http://127.0.39.31:8080', 'http://127.0.39.32:8080'];
const CALLBACK = `${PUBLIC_URLS[0]}/sign-in`;

let server: ServiceEtcd;
let replicas: TestReplicas;
let provider: TestProvider;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.39.14' });
  replicas = createTestReplicas(server.client);
  provider = await startTestProvider({ host: '127.0.39.15', redirectUris: [CALLBACK] });
  provider.claimsByLogin.set('lovelace', { groups: ['staff'], preferred_username: 'lovelace' });
  provider.claimsByLogin.set('bob', { groups: ['staff'], preferred_username: 'bob' });
  provider.claimsByLogin.set('eve', { groups: ['visitors'], preferred_username: 'eve' });
});
afterAll(async () => {
  await provider?.stop();
  await server?.stop();
});

let replica1: TestReplica;
let replica2: TestReplica;
let ada: Actor;
beforeEach(async () => {
  replica1 = await start('n1');
  replica2 = await start('n2');
  ada = authenticateOn(replica1, (await replicas.setUp(replica1)).response.accessToken);
});
afterEach(() => replicas.clear());

const start = (name: string, issuer = provider.issuer): Promise<TestReplica> =>
  replicas.start(name, {
    replicas: () =>
      PUBLIC_URLS.map((publicUrl, index) => ({ name: `n${index + 1}`, publicUrl, isSelf: name === `n${index + 1}` })),
    oidc: lazy(() =>
      OidcConfigSchema.parse({
        ...CLIENT,
        issuer,
        allow_insecure_issuer: true,
        label: 'Example ID',
        role_map: { staff: 'operator' },
      }),
    ),
  });
const startLink = (actor = ada, password = PASSWORD) =>
  replica1.service.account.beginIdentityLink({ password, callbackUrl: CALLBACK }, requestBy(actor));
/** Links an identity, starting on the first replica and finishing on the second. */
const link = async (login: string, actor = ada) => {
  const { url, ticket } = await startLink(actor);
  return replica2.service.account.confirmIdentityLink(
    { callbackUrl: await provider.visit(url, login), ticket },
    requestBy(actor),
  );
};
const signInAtProvider = async (login: string, replica = replica1) => {
  const { url, ticket } = await replica.service.session.oidcStart(
    { returnTo: '/', callbackUrl: CALLBACK },
    NEVER_ABORTED,
  );
  return replica.service.session.oidcFinish(
    { callbackUrl: await provider.visit(url, login), ticket },
    CLIENT_ORIGIN,
    NEVER_ABORTED,
  );
};
const signIn = () =>
  replica1.service.session.signIn({ userName: 'ada', password: PASSWORD }, CLIENT_ORIGIN, NEVER_ABORTED);

describe('an account that is linked to an OIDC identity', () => {
  it('can sign in with either method, keeps its role and is shown as linked', async () => {
    const { change: auditChange } = await link('lovelace');
    expect(auditChange).toMatchObject({
      target: 'ada',
      before: { oidcSubject: null },
      after: { oidcSubject: `${provider.issuer} lovelace` },
    });
    const signedIn = await signInAtProvider('lovelace');
    expect(signedIn.response.user).toMatchObject({
      id: ada.id,
      userName: 'ada',
      role: 'admin',
      hasPassword: true,
      hasIdentity: true,
    });
    expect((await signIn()).response.user.id).toBe(ada.id);
    expect(replica1.service.users.get(ada.id ?? '')).toMatchObject({
      oidcSubject: `${provider.issuer} lovelace`,
      hasPassword: true,
    });
  });

  it('has its other sessions revoked when it is linked and when it is unlinked', async () => {
    const otherSession = authenticateOn(replica1, (await signIn()).response.accessToken);
    expect((await link('lovelace')).revoked).toBe(1);
    expect(await errorCodeOf(() => replica1.service.session.refresh(otherSession, NEVER_ABORTED))).toBe(
      'SESSION_EXPIRED',
    );
    const byProvider = authenticateOn(replica1, (await signInAtProvider('lovelace')).response.accessToken);
    expect((await replica1.service.account.removeIdentityLink({ password: PASSWORD }, requestBy(ada))).revoked).toBe(1);
    expect(await errorCodeOf(() => replica1.service.session.refresh(byProvider, NEVER_ABORTED))).toBe(
      'SESSION_EXPIRED',
    );
    expect((await replica1.service.session.refresh(ada, NEVER_ABORTED)).response.user.hasIdentity).toBe(false);
    // The identity is no longer linked, so signing in with it creates a new user.
    expect((await signInAtProvider('lovelace')).response.user.userName).toBe('lovelace');
  });

  it('is unlinked when an administrator resets its password', async () => {
    await link('lovelace');
    const { user } = await replica2.service.users.resetPassword(
      { id: ada.id ?? '', disableTwoFactor: false },
      requestBy(LOCAL_ADMIN),
    );
    expect(user.oidcSubject).toBeNull();
    expect((await signInAtProvider('lovelace')).response.user.id).not.toBe(ada.id);
  });

  it('accepts a retry of the request that linked it', async () => {
    const { url, ticket } = await startLink();
    const input = { callbackUrl: await provider.visit(url, 'lovelace'), ticket };
    await replica1.service.account.confirmIdentityLink(input, requestBy(ada, { key: 'k' }));
    expect(
      await replica2.service.account.confirmIdentityLink(input, requestBy(ada, { key: 'k', isRetry: true })),
    ).toEqual({
      revoked: 0,
      change: null,
    });
  });
});

describe('rejected linking and unlinking', () => {
  it('rejects a wrong password, a caller without an account, and an account that is already linked', async () => {
    expect(await errorCodeOf(() => startLink(ada, 'not the password'))).toBe('SIGN_IN_REFUSED');
    expect(await errorCodeOf(() => startLink(LOCAL_ADMIN))).toBe('FORBIDDEN');
    await link('lovelace');
    expect(await errorCodeOf(() => startLink())).toBe('CONFLICT');
    expect(
      await errorCodeOf(() =>
        replica1.service.account.removeIdentityLink({ password: 'not the password' }, requestBy(ada)),
      ),
    ).toBe('SIGN_IN_REFUSED');
  });

  it('rejects a linking ticket in another session and in a sign-in', async () => {
    const { url, ticket } = await startLink();
    const input = { callbackUrl: await provider.visit(url, 'lovelace'), ticket };
    const other = authenticateOn(replica1, (await signIn()).response.accessToken);
    expect(await errorCodeOf(() => replica1.service.account.confirmIdentityLink(input, requestBy(other)))).toBe(
      'OIDC_REFUSED',
    );
    expect(await errorCodeOf(() => replica1.service.session.oidcFinish(input, CLIENT_ORIGIN, NEVER_ABORTED))).toBe(
      'OIDC_REFUSED',
    );
    // Neither attempt consumed the ticket.
    expect((await replica1.service.account.confirmIdentityLink(input, requestBy(ada))).change).not.toBeNull();
  });

  it('rejects a sign-in ticket', async () => {
    const { url, ticket } = await replica1.service.session.oidcStart(
      { returnTo: '/', callbackUrl: CALLBACK },
      NEVER_ABORTED,
    );
    const input = { callbackUrl: await provider.visit(url, 'lovelace'), ticket };
    expect(await errorCodeOf(() => replica1.service.account.confirmIdentityLink(input, requestBy(ada)))).toBe(
      'OIDC_REFUSED',
    );
  });

  it('rejects an identity that belongs to another user or has no role', async () => {
    await signInAtProvider('bob');
    expect(await errorCodeOf(() => link('bob'))).toBe('IDENTITY_TAKEN');
    expect(await errorCodeOf(() => link('eve'))).toBe('OIDC_REFUSED');
  });

  it('rejects one of two users who link the same identity concurrently', async () => {
    const { user, password } = await replica1.service.users.create(
      { userName: 'grace', role: 'viewer' },
      requestBy(LOCAL_ADMIN),
    );
    const signedIn = await replica1.service.session.signIn(
      { userName: 'grace', password: password ?? '' },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    const grace = authenticateOn(replica1, signedIn.response.accessToken);
    // The temporary password is also known to the administrator who set it.
    expect(await errorCodeOf(() => startLink(grace, password ?? ''))).toBe('PASSWORD_CHANGE_REQUIRED');
    await replica1.service.account.changePassword(
      { current: password ?? '', next: 'seven red kites' },
      requestBy(grace),
    );
    const startedLinks = [
      { actor: ada, replica: replica1, ...(await startLink()) },
      { actor: grace, replica: replica2, ...(await startLink(grace, 'seven red kites')) },
    ];
    const attempts = startedLinks.map(async ({ actor, replica, url, ticket }) => {
      const callbackUrl = await provider.visit(url, 'lovelace');
      return errorCodeOf(() => replica.service.account.confirmIdentityLink({ callbackUrl, ticket }, requestBy(actor)));
    });
    expect((await Promise.all(attempts)).sort()).toEqual(['IDENTITY_TAKEN', null]);
    const linked = [ada.id ?? '', user.id].filter((id) => replica1.service.users.get(id).oidcSubject !== null);
    expect(linked).toHaveLength(1);
  });

  it('rejects unlinking an account that has no password', async () => {
    const bob = authenticateOn(replica1, (await signInAtProvider('bob')).response.accessToken);
    expect(
      await errorCodeOf(() => replica1.service.account.removeIdentityLink({ password: 'anything' }, requestBy(bob))),
    ).toBe('CONFLICT');
  });
});

describe('sign-out', () => {
  it("returns the provider's sign-out URL only for a session that started with OIDC", async () => {
    const bob = authenticateOn(replica1, (await signInAtProvider('bob')).response.accessToken);
    const { revoked, provider: providerSignOut } = await replica2.service.session.end(bob, false, NEVER_ABORTED);
    expect([revoked, providerSignOut?.label]).toEqual([1, 'Example ID']);
    const page = await fetch(providerSignOut?.url ?? '');
    expect([page.status, await page.text()]).toEqual([200, expect.stringContaining('/session/end/confirm')]);
    expect(new URL(providerSignOut?.url ?? '').searchParams.get('id_token_hint')).toBe(provider.idTokens.at(-1));
    expect(await replica1.service.session.end(ada, false, NEVER_ABORTED)).toEqual({ revoked: 1, provider: null });
  });

  it('succeeds without a URL if the provider has no sign-out endpoint or is down', async () => {
    const providerWithoutSignOut = await startTestProvider({
      host: '127.0.39.16',
      redirectUris: [CALLBACK],
      supportsSignOut: false,
    });
    const replica = await start('n3', providerWithoutSignOut.issuer);
    const signInAsBob = async () => {
      const { url, ticket } = await replica.service.session.oidcStart(
        { returnTo: '/', callbackUrl: CALLBACK },
        NEVER_ABORTED,
      );
      providerWithoutSignOut.claimsByLogin.set('bob', { groups: ['staff'] });
      return authenticateOn(
        replica,
        (
          await replica.service.session.oidcFinish(
            { callbackUrl: await providerWithoutSignOut.visit(url, 'bob'), ticket },
            CLIENT_ORIGIN,
            NEVER_ABORTED,
          )
        ).response.accessToken,
      );
    };
    const first = await signInAsBob();
    const second = await signInAsBob();
    expect(await replica.service.session.end(first, false, NEVER_ABORTED)).toEqual({ revoked: 1, provider: null });
    await providerWithoutSignOut.stop();
    const fresh = await start('n4', providerWithoutSignOut.issuer);
    expect(await fresh.service.session.end(second, false, NEVER_ABORTED)).toEqual({ revoked: 1, provider: null });
  });
});
