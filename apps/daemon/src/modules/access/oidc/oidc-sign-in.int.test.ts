import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { OidcConfigSchema } from '@quorate/core/config/oidc-schema';
import type { RecordEvent } from '@quorate/core/events/event';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createLogger, type Logger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { z } from 'zod';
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
import { CLIENT, OTHER_CLIENT, startTestProvider, type TestProvider } from './testing/test-provider';

const PUBLIC = ['http://127.0.39.21:8080', 'http://127.0.39.22:8080'];
const CALLBACK = `${PUBLIC[0]}/sign-in`;
type OidcInput = Partial<z.input<typeof OidcConfigSchema>>;

let server: TestEtcd;
let replicas: TestReplicas;
let provider: TestProvider;
let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-oidc-'));
  server = await startTestEtcd({ address: '127.0.39.11' });
  replicas = createTestReplicas(server.client);
  provider = await startTestProvider({ host: '127.0.39.12', redirectUris: PUBLIC.map((url) => `${url}/sign-in`) });
  const staff = (groups: unknown, part: object = {}) => ({ groups, ...part });
  provider.people.set(
    'grace',
    staff(['staff', 'admins'], { name: 'Grace Hopper', preferred_username: 'Grace.Hopper' }),
  );
  provider.people.set('bob', staff('staff', { preferred_username: 'bob' }));
  provider.people.set('impostor', staff(['staff'], { preferred_username: 'ada', email: 'ada@example.com' }));
  provider.people.set('eve', staff(['visitors'], { preferred_username: 'eve' }));
});
afterAll(async () => {
  await provider?.stop();
  await server?.stop();
  await rm(dir, { recursive: true, force: true });
});

let lines: string[];
let logger: Logger;
let events: Parameters<RecordEvent>[0][];
let one: TestReplica;
let two: TestReplica;
let ada: Actor;
beforeEach(async () => {
  lines = [];
  events = [];
  provider.tamper = null;
  logger = createLogger({ level: 'debug', stream: { write: (line) => lines.push(line) } });
  one = await start('n1');
  two = await start('n2');
  ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
});
afterEach(() => replicas.clear());

const start = (name: string, part: OidcInput = {}): Promise<TestReplica> =>
  replicas.start(name, {
    logger,
    recordEvent: (event) => events.push(event),
    replicas: () => PUBLIC.map((publicUrl, at) => ({ name: `n${at + 1}`, publicUrl, isSelf: name === `n${at + 1}` })),
    oidc: OidcConfigSchema.parse({
      ...CLIENT,
      issuer: provider.issuer,
      allow_insecure_issuer: true,
      label: 'Example ID',
      role_map: { staff: 'operator', admins: 'admin' },
      ...part,
    }),
  });
const begin = (at: TestReplica, returnTo = '/members') =>
  at.room.session.oidcStart({ returnTo, callbackUrl: CALLBACK }, NEVER);
const finish = (at: TestReplica, input: { callbackUrl: string; ticket: string }) =>
  at.room.session.oidcFinish(input, HERE, NEVER);
const signIn = async (login: string, at = one, finishAt = at) => {
  const { url, ticket } = await begin(at);
  return finish(finishAt, { callbackUrl: await provider.visit(url, login), ticket });
};
const refusalOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'not refused',
    (error: { code: string; message: string }) => `${error.code}: ${error.message}`,
  );
const userNamed = async (name: string) =>
  (await one.room.users.list({ limit: 50 })).users.find(({ userName }) => userName === name);

describe('a sign-in at the identity provider', () => {
  it('begun at one replica is finished at another, and makes the user with the highest role of its groups', async () => {
    expect(one.room.session.options()).toMatchObject({ oidc: { label: 'Example ID' } });
    const signedIn = await signIn('grace', one, two);
    expect(signedIn).toMatchObject({
      returnTo: '/members',
      answer: {
        user: {
          userName: 'grace.hopper',
          displayName: 'Grace Hopper',
          role: 'admin',
          hasPassword: false,
          mustChangePassword: false,
        },
      },
      change: { target: 'grace.hopper', after: { role: 'admin', oidcSubject: `${provider.issuer} grace` } },
    });
    expect(callerAt(one, signedIn.answer.accessToken)).toMatchObject({ name: 'grace.hopper', role: 'admin' });
    expect(events).toEqual([
      {
        type: 'user.created',
        subject: 'grace.hopper',
        detail: 'Created with the role admin at the first sign-in with Example ID',
      },
    ]);
    const [session] = two.room.sessions.list(
      { limit: 50, all: false },
      callerAt(two, signedIn.answer.accessToken),
    ).sessions;
    expect(session).toMatchObject({ method: 'oidc', from: HERE.from });
  });

  it('finds the same user again, whose role follows the groups', async () => {
    const first = await signIn('bob');
    expect(first.answer.user).toMatchObject({ userName: 'bob', role: 'operator', displayName: 'bob' });
    expect((await signIn('bob', two)).change).toBeNull();
    provider.people.set('bob', { groups: ['admins'] });
    try {
      const again = await signIn('bob', two);
      expect(again.answer.user).toMatchObject({ id: first.answer.user.id, userName: 'bob', role: 'admin' });
      expect(again.change).toMatchObject({ before: { role: 'operator' }, after: { role: 'admin' } });
    } finally {
      provider.people.set('bob', { groups: 'staff', preferred_username: 'bob' });
    }
    expect((await signIn('bob')).answer.user.role).toBe('operator');
    expect(events).toHaveLength(1);
  });

  it('leaves the role to administrators where no group is mapped', async () => {
    const plain = await start('n3', { role_map: undefined, default_role: 'viewer' });
    const { answer } = await signIn('bob', plain);
    expect(answer.user.role).toBe('viewer');
    await one.room.users.update({ id: answer.user.id, role: 'operator' }, change(HOST));
    expect((await signIn('bob', plain)).answer.user.role).toBe('operator');
  });

  it('never takes over a user with a password, whatever name and address the provider tells', async () => {
    const { answer } = await signIn('impostor');
    expect(answer.user).toMatchObject({ userName: 'ada-2', role: 'operator', hasPassword: false });
    expect(await userNamed('ada')).toMatchObject({ oidcSubject: null, hasPassword: true, role: 'admin' });
    expect((await one.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER)).answer.user.id).toBe(
      ada.id,
    );
  });

  it('makes one user of two first sign-ins at the same moment', async () => {
    const both = await Promise.all([signIn('bob', one), signIn('bob', two)]);
    expect(new Set(both.map(({ answer }) => answer.user.id)).size).toBe(1);
  });

  it('refuses people whom no group lets in, unless there is a role for everybody', async () => {
    expect(await refusalOf(signIn('eve'))).toMatch(/^OIDC_REFUSED: .* none of your groups has a role/);
    expect(await userNamed('eve')).toBeUndefined();
    const open = await start('n3', { default_role: 'viewer' });
    expect((await signIn('eve', open)).answer.user).toMatchObject({ userName: 'eve', role: 'viewer' });
  });

  it('refuses a disabled user, and does not make another one', async () => {
    const { answer } = await signIn('bob');
    await one.room.users.update({ id: answer.user.id, isDisabled: true }, change(HOST));
    expect(await refusalOf(signIn('bob', two))).toBe('OIDC_REFUSED: this account is disabled in Quorate');
  });

  it('does not demote the last administrator', async () => {
    const { answer } = await signIn('grace');
    await one.room.users.update({ id: ada.id ?? '', role: 'viewer' }, change(HOST));
    const before = provider.people.get('grace') ?? {};
    provider.people.set('grace', { ...before, groups: ['staff'] });
    try {
      expect((await signIn('grace', two)).answer.user).toMatchObject({ id: answer.user.id, role: 'admin' });
      expect(lines.join('')).toContain('this user is the last administrator');
    } finally {
      provider.people.set('grace', before);
    }
  });

  it('waits for set-up', async () => {
    await replicas.clear();
    const fresh = await start('n1');
    expect(await codeOf(() => signIn('grace', fresh))).toBe('SETUP_NEEDED');
  });
});

describe('what is refused', () => {
  it('is an answer to another sign-in, at another address, or without the ticket of this browser', async () => {
    const mine = await begin(one);
    const theirs = await begin(one);
    const callbackUrl = await provider.visit(mine.url, 'bob');
    const other = await provider.visit(theirs.url, 'eve');
    const notMine =
      /^OIDC_REFUSED: the response from the identity provider does not match the sign-in that this browser started$/;
    expect(await refusalOf(finish(one, { callbackUrl: other, ticket: mine.ticket }))).toMatch(notMine);
    expect(
      await refusalOf(
        finish(one, { callbackUrl: callbackUrl.replace(PUBLIC[0] ?? '', 'http://evil.example'), ticket: mine.ticket }),
      ),
    ).toMatch(notMine);
    expect(await refusalOf(finish(one, { callbackUrl: `${callbackUrl}&state=x`, ticket: mine.ticket }))).toMatch(
      notMine,
    );
    expect(await refusalOf(finish(one, { callbackUrl: 'nonsense', ticket: mine.ticket }))).toMatch(notMine);
    for (const ticket of ['none', `${mine.ticket.slice(0, -3)}abc`])
      expect(await refusalOf(finish(one, { callbackUrl, ticket }))).toBe(
        'OIDC_REFUSED: this sign-in was not started in this browser tab',
      );
    // None of these used it up.
    expect((await finish(two, { callbackUrl, ticket: mine.ticket })).answer.user.userName).toBe('bob');
  });

  it('is an answer that was used before, at whichever replica', async () => {
    const { url, ticket } = await begin(one);
    const callbackUrl = await provider.visit(url, 'bob');
    const tries = await Promise.allSettled([one, two, one, two].map((at) => finish(at, { callbackUrl, ticket })));
    expect(tries.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    expect(await refusalOf(finish(two, { callbackUrl, ticket }))).toBe(
      'OIDC_REFUSED: this sign-in response from the identity provider was already used',
    );
  });

  it('is an answer that took longer than ten minutes', async () => {
    const { url, ticket } = await begin(one);
    const callbackUrl = await provider.visit(url, 'bob');
    replicas.clock.move(10 * 60_000);
    expect(await refusalOf(finish(one, { callbackUrl, ticket }))).toBe(
      'OIDC_REFUSED: the sign-in expired because it took longer than 10 minutes',
    );
  });

  it('is a ticket of a replica with another provider or client', async () => {
    const other = await start('n3', OTHER_CLIENT);
    const { url, ticket } = await begin(one);
    const callbackUrl = await provider.visit(url, 'bob');
    expect(await refusalOf(finish(other, { callbackUrl, ticket }))).toBe(
      'OIDC_REFUSED: this sign-in was not started in this browser tab',
    );
  });

  it('is what the provider answers instead of a code', async () => {
    const { url, ticket } = await begin(one);
    const callbackUrl = `${CALLBACK}?error=access_denied&error_description=secret-words&state=${new URL(url).searchParams.get('state')}&iss=${encodeURIComponent(provider.issuer)}`;
    expect(await refusalOf(finish(one, { callbackUrl, ticket }))).toBe(
      'OIDC_REFUSED: the identity provider returned an error or an invalid response (access_denied)',
    );
  });

  it('is a code that the provider did not give', async () => {
    const { url, ticket } = await begin(one);
    const callbackUrl = (await provider.visit(url, 'bob')).replace(/code=[^&]+/, 'code=guessed');
    expect(await refusalOf(finish(one, { callbackUrl, ticket }))).toContain(
      'OIDC_REFUSED: the identity provider returned an error or an invalid response (invalid_grant)',
    );
  });

  it('is an ID token with another nonce', async () => {
    const { url, ticket } = await begin(one);
    const callbackUrl = await provider.visit(url.replace(/nonce=[^&]+/, 'nonce=another'), 'bob');
    expect(await refusalOf(finish(one, { callbackUrl, ticket }))).toContain('OAUTH_JWT_CLAIM_COMPARISON_FAILED');
  });

  it('is a sign-in without the PKCE secret of the ticket', async () => {
    const { url, ticket } = await begin(one);
    const callbackUrl = await provider.visit(
      url.replace(/code_challenge=[^&]+/, `code_challenge=${'a'.repeat(43)}`),
      'bob',
    );
    expect(await refusalOf(finish(one, { callbackUrl, ticket }))).toContain('(invalid_grant)');
    expect(new URL(url).searchParams.get('code_challenge_method')).toBe('S256');
  });

  it('is an ID token for another client, with the right nonce and the right signature', async () => {
    const mine = await begin(one);
    const theirs = await begin(await start('n3', OTHER_CLIENT));
    const nonce = new URL(mine.url).searchParams.get('nonce');
    const theirCallback = await provider.visit(theirs.url.replace(/nonce=[^&]+/, `nonce=${nonce}`), 'grace');
    await finish(await start('n4', OTHER_CLIENT), { callbackUrl: theirCallback, ticket: theirs.ticket }).catch(
      () => undefined,
    );
    const stolen = provider.idTokens.at(-1) ?? '';
    provider.tamper = () => ({ id_token: stolen });
    const callbackUrl = await provider.visit(mine.url, 'bob');
    expect(await refusalOf(finish(one, { callbackUrl, ticket: mine.ticket }))).toContain(
      'OAUTH_JWT_CLAIM_COMPARISON_FAILED',
    );
    expect(await userNamed('grace.hopper')).toBeUndefined();
  });

  it('is an ID token whose content or signature was changed', async () => {
    provider.tamper = ({ id_token: token }) => {
      const [head, body = '', signature] = token.split('.');
      const claims = JSON.parse(Buffer.from(body, 'base64url').toString('utf8'));
      return {
        id_token: [
          head,
          Buffer.from(JSON.stringify({ ...claims, sub: 'grace' })).toString('base64url'),
          signature,
        ].join('.'),
      };
    };
    expect(await refusalOf(signIn('bob'))).toMatch(/^OIDC_REFUSED/);
    expect(await userNamed('grace.hopper')).toBeUndefined();
  });

  it('is an ID token that has ended', async () => {
    const { url, ticket } = await begin(one);
    provider.tamper = ({ id_token: token }) => {
      const [head, body = '', signature] = token.split('.');
      const claims = JSON.parse(Buffer.from(body, 'base64url').toString('utf8'));
      return {
        id_token: [head, Buffer.from(JSON.stringify({ ...claims, exp: 1_000 })).toString('base64url'), signature].join(
          '.',
        ),
      };
    };
    expect(await refusalOf(finish(one, { callbackUrl: await provider.visit(url, 'bob'), ticket }))).toContain(
      'OAUTH_JWT_TIMESTAMP_CHECK_FAILED',
    );
  });

  it('are addresses to come back to that are not ours, and paths that lead elsewhere', async () => {
    const startAt = (callbackUrl: string, returnTo: string) =>
      codeOf(() => one.room.session.oidcStart({ returnTo, callbackUrl }, NEVER));
    for (const callback of [
      'http://evil.example/sign-in',
      `${PUBLIC[0]}/other`,
      `${PUBLIC[0]}/sign-in?x=y`,
      'nonsense',
      `${PUBLIC[0]}.evil.example/sign-in`,
    ])
      expect(await startAt(callback, '/')).toBe('INVALID_INPUT');
    for (const path of [
      '//evil.example',
      '/\\evil.example',
      'https://evil.example',
      'evil',
      '',
      '/\t/evil.example',
      '/.//evil.example',
    ])
      expect(await startAt(CALLBACK, path), path).toBe('INVALID_INPUT');
    expect(await startAt(`${PUBLIC[1]}/sign-in`, '/members?x=//y')).toBeNull();
  });

  it('is a twenty-first attempt of one address within a minute', async () => {
    const codes: unknown[] = [];
    for (let tries = 0; tries < 21; tries += 1)
      codes.push(await codeOf(() => finish(tries % 2 ? one : two, { callbackUrl: CALLBACK, ticket: 'guessed' })));
    expect(codes.slice(0, 20).every((code) => code === 'OIDC_REFUSED')).toBe(true);
    expect(codes[20]).toBe('RATE_LIMITED');
  });
});

describe('a provider that is not as it should be', () => {
  it('is unavailable when it is down, and is there again once it is back', async () => {
    const gone = await startTestProvider({ host: '127.0.39.13', redirectUris: [CALLBACK] });
    const room = await start('n3', { issuer: gone.issuer });
    const { url, ticket } = await begin(room);
    const callbackUrl = await gone.visit(url, 'bob');
    await gone.stop();
    expect(await refusalOf(finish(room, { callbackUrl, ticket }))).toBe(
      'OIDC_UNAVAILABLE: the identity provider is currently unavailable',
    );
    expect(await refusalOf(begin(room))).toBe('OIDC_UNAVAILABLE: the identity provider is currently unavailable');
    expect(lines.join('')).toContain(`${gone.issuer}/.well-known/openid-configuration: refused`);
    const back = await startTestProvider({
      host: '127.0.39.13',
      port: Number(new URL(gone.issuer).port),
      redirectUris: [CALLBACK],
    });
    try {
      expect((await begin(room)).url).toContain(gone.issuer);
    } finally {
      await back.stop();
    }
  });

  it('is unavailable when it does not take the secret, and works with the right one in the file, without a restart', async () => {
    const file = join(dir, 'client-secret');
    await writeFile(file, 'not the secret\n');
    const room = await start('n3', { client_secret: undefined, client_secret_path: file });
    expect(await codeOf(() => signIn('bob', room))).toBe('OIDC_UNAVAILABLE');
    expect(lines.join('')).toContain('the identity provider does not accept this cluster as an OIDC client');
    await writeFile(file, `${CLIENT.client_secret}\n`);
    expect((await signIn('bob', room)).answer.user.userName).toBe('bob');
  });

  it('is unavailable when the file with the secret is not there, or its issuer is another', async () => {
    expect(
      await codeOf(async () =>
        begin(await start('n3', { client_secret: undefined, client_secret_path: join(dir, 'none') })),
      ),
    ).toBe('OIDC_UNAVAILABLE');
    expect(lines.join('')).toContain('access.oidc.client_secret_path');
    expect(await codeOf(async () => begin(await start('n4', { issuer: `${provider.issuer}/realm` })))).toBe(
      'OIDC_UNAVAILABLE',
    );
  });

  it('is offered by nobody where none is configured', async () => {
    const plain = await replicas.start('n3');
    expect(plain.room.session.options().oidc).toBeNull();
    expect(await codeOf(() => begin(plain))).toBe('OIDC_UNAVAILABLE');
  });
});

describe('the log', () => {
  const lastRejection = (): unknown =>
    lines.map((line) => JSON.parse(line)).findLast(({ msg }) => msg === 'sign-in at the identity provider failed');
  const changeClaims = (changes: object): void => {
    provider.tamper = ({ id_token: token }) => {
      const [head, body = '', signature] = token.split('.');
      const claims = { ...JSON.parse(Buffer.from(body, 'base64url').toString('utf8')), ...changes };
      return { id_token: [head, Buffer.from(JSON.stringify(claims)).toString('base64url'), signature].join('.') };
    };
  };

  it('lists the received and the expected groups', async () => {
    await refusalOf(signIn('eve'));
    expect(lastRejection()).toMatchObject({
      issuer: provider.issuer,
      received: { user: 'eve', values: ['visitors'] },
      expected: { claim: 'groups', anyOf: ['staff', 'admins'] },
    });
  });

  it('lists the names of the received claims if the role claim is missing', async () => {
    await refusalOf(signIn('bob', await start('n3', { role_claim: 'roles' })));
    expect(lastRejection()).toMatchObject({
      reason: expect.stringContaining('"roles" is missing'),
      received: { claimNames: expect.arrayContaining(['groups']) },
    });
  });

  it.each([
    ['ahead of', -7_200],
    ['behind', 7_200],
  ])('says how far the clock of this host is %s the clock of the provider', async (direction, offsetSeconds) => {
    const iat = Math.floor(Date.now() / 1_000) + offsetSeconds;
    changeClaims({ iat, nbf: iat, exp: iat + 300 });
    await refusalOf(signIn('bob'));
    expect(lastRejection()).toMatchObject({
      received: {
        issuedAt: new Date(iat * 1_000).toISOString(),
        clockDifferenceSeconds: expect.closeTo(-offsetSeconds, -3),
      },
      expected: { toleranceSeconds: 30 },
      hint: expect.stringContaining(`s ${direction} the clock of the provider`),
    });
  });

  it('shows the received and the expected issuer and audience', async () => {
    changeClaims({ iss: 'https://other.example' });
    await refusalOf(signIn('bob'));
    expect(lastRejection()).toMatchObject({
      received: { iss: 'https://other.example' },
      expected: { iss: provider.issuer },
    });
    changeClaims({ aud: ['account'] });
    await refusalOf(signIn('bob'));
    expect(lastRejection()).toMatchObject({ received: { aud: ['account'] }, expected: { aud: CLIENT.client_id } });
  });

  it('shows what discovery returned for a wrong issuer', async () => {
    await refusalOf(begin(await start('n3', { issuer: `${provider.issuer}/realm` })));
    expect(lastRejection()).toMatchObject({
      received: { status: 404, url: `${provider.issuer}/realm/.well-known/openid-configuration` },
    });
    await refusalOf(begin(await start('n4', { issuer: `${provider.issuer}//` })));
    expect(lastRejection()).toMatchObject({ hint: expect.stringContaining('access.oidc.issuer') });
  });

  it('shows the error of the provider, without a code that its description repeats', async () => {
    const { url, ticket } = await begin(one);
    const state = new URL(url).searchParams.get('state') ?? '';
    const query = new URLSearchParams({
      error: 'invalid_scope',
      error_description: 'no scope for hunter2',
      code: 'hunter2',
      state,
      iss: provider.issuer,
    });
    await refusalOf(finish(one, { callbackUrl: `${CALLBACK}?${query}`, ticket }));
    expect(lastRejection()).toMatchObject({
      received: { error: 'invalid_scope', description: 'no scope for [redacted]' },
      expected: { scopes: 'openid profile email' },
    });
    await refusalOf(signIn('bob', await start('n3', { client_secret: 'not the secret' })));
    expect(lastRejection()).toMatchObject({
      received: { error: 'invalid_client', status: 401 },
      expected: { clientId: CLIENT.client_id },
    });
  });

  it('explains a wrong address, a missing ticket and an expired sign-in', async () => {
    await refusalOf(
      one.room.session.oidcStart({ returnTo: '/', callbackUrl: 'https://balancer.example/sign-in' }, NEVER),
    );
    expect(lastRejection()).toMatchObject({
      received: { redirectUri: 'https://balancer.example/sign-in' },
      expected: { anyOf: expect.arrayContaining([CALLBACK]) },
    });
    await refusalOf(finish(one, { callbackUrl: CALLBACK, ticket: 'none' }));
    expect(lastRejection()).toMatchObject({ received: { hasTicket: false } });
    const { ticket } = await begin(one);
    replicas.clock.move(3_600_000);
    await refusalOf(finish(one, { callbackUrl: CALLBACK, ticket }));
    expect(lastRejection()).toMatchObject({
      received: { ageSeconds: expect.closeTo(3_600, -3) },
      expected: { maxAgeSeconds: 600 },
    });
  });

  it('holds no secret of a sign-in, good or bad', async () => {
    const good = await begin(one);
    const callbackUrl = await provider.visit(good.url, 'bob');
    const { answer } = await finish(one, { callbackUrl, ticket: good.ticket });
    provider.tamper = () => ({ id_token: `${provider.idTokens.at(-1)?.slice(0, -4)}AAAA` });
    const bad = await begin(two);
    const badCallback = await provider.visit(bad.url, 'bob');
    await finish(two, { callbackUrl: badCallback, ticket: bad.ticket }).catch(() => undefined);
    const codes = [callbackUrl, badCallback].map((url) => new URL(url).searchParams.get('code') ?? '');
    const text = lines.join('');
    expect(text).toContain('sign-in at the identity provider failed');
    for (const secret of [
      CLIENT.client_secret,
      good.ticket,
      bad.ticket,
      ...codes,
      ...provider.idTokens,
      answer.accessToken,
    ]) {
      expect(secret.length).toBeGreaterThan(10);
      expect(text).not.toContain(secret);
    }
  });
});
