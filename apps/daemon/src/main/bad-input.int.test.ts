/** What strangers, thieves and slips of the hand send to a real replica: each gets a clear, coded refusal, nothing is reflected, nothing half done. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ListUsersOutputSchema, UserSchema } from '@quorate/core/api/access';
import { type SessionAnswer, SessionAnswerSchema } from '@quorate/core/api/session';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const PASSWORD = 'quartz-lantern-forty-two';
let replica: LocalReplica;
let url: string;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.33.10', 'n0');
  url = 'http://127.0.33.10:8080';
  await replica.serve();
}, 60_000);
afterAll(() => replica?.remove());

type Call = {
  readonly method?: string;
  readonly token?: string;
  readonly headers?: Record<string, string>;
  readonly body?: unknown;
  readonly text?: string;
};
const call = (path: string, { method = 'POST', token, headers = {}, body, text }: Call = {}) =>
  fetch(url + path, {
    method,
    headers: {
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      ...(method === 'GET' ? {} : { 'content-type': 'application/json' }),
      ...headers,
    },
    ...(text !== undefined ? { body: text } : body === undefined ? {} : { body: JSON.stringify(body) }),
  });
const refusal = async (response: Response) => {
  expect(response.headers.get('content-type')).toBe('application/problem+json');
  const problem = ProblemSchema.parse(await response.json());
  return [response.status, problem.code];
};
const cookieOf = (response: Response): string => response.headers.getSetCookie()[0]?.split(';')[0] ?? '';
const signIn = async (userName = 'ada', password = PASSWORD): Promise<{ session: SessionAnswer; cookie: string }> => {
  const response = await call('/v1/session', { body: { userName, password } });
  expect(response.status).toBe(201);
  return { session: SessionAnswerSchema.parse(await response.json()), cookie: cookieOf(response) };
};
const users = async (token: string) =>
  ListUsersOutputSchema.parse(await (await call('/v1/users', { method: 'GET', token })).json()).users;

describe('set-up', () => {
  it('is what everything else waits for, and takes the one secret alone', async () => {
    expect(await refusal(await call('/v1/cluster', { method: 'GET' }))).toEqual([409, 'SETUP_NEEDED']);
    const wish = { userName: 'ada', displayName: 'Ada <b>Lovelace</b>', password: PASSWORD };
    expect(await refusal(await call('/v1/session/setup', { body: { ...wish, secret: 'qrt_setup_guess' } }))).toEqual([
      401,
      'SETUP_SECRET_INVALID',
    ]);
    const secret = (await readFile(join(replica.dataDir, 'setup-secret'), 'utf8')).trim();
    expect(await refusal(await call('/v1/session/setup', { body: { ...wish, password: 'short', secret } }))).toEqual([
      400,
      'PASSWORD_REFUSED',
    ]);
    const done = await call('/v1/session/setup', { body: { ...wish, secret } });
    expect(done.status).toBe(201);
    expect(SessionAnswerSchema.parse(await done.json()).user).toMatchObject({
      userName: 'ada',
      displayName: 'Ada <b>Lovelace</b>',
      role: 'admin',
    });
    expect(await refusal(await call('/v1/session/setup', { body: { ...wish, userName: 'eve', secret } }))).toEqual([
      409,
      'SETUP_DONE',
    ]);
    expect(await refusal(await call('/v1/cluster', { method: 'GET' }))).toEqual([401, 'UNAUTHENTICATED']);
  });
});

describe('cookies and access tokens', () => {
  it('that were copied are worth nothing once their session has ended', async () => {
    const { session, cookie } = await signIn();
    const refreshed = await call('/v1/session/refresh', { headers: { cookie, origin: url } });
    expect([refreshed.status, cookieOf(refreshed)]).toEqual([200, cookie]);
    const stream = await fetch(`${url}/v1/events/watch`, {
      headers: { authorization: `Bearer ${session.accessToken}` },
    });
    expect((await call('/v1/session/end', { headers: { cookie }, body: {} })).status).toBe(200);
    expect(await refusal(await call('/v1/session/refresh', { headers: { cookie } }))).toEqual([401, 'UNAUTHENTICATED']);
    expect(await refusal(await call('/v1/cluster', { method: 'GET', token: session.accessToken }))).toEqual([
      401,
      'SESSION_EXPIRED',
    ]);
    expect(await refusal(await call('/v1/session/transfer', { body: { code: session.transferCode } }))).toEqual([
      401,
      'SESSION_EXPIRED',
    ]);
    expect(await stream.text()).toContain('SESSION_EXPIRED');
  });

  it('do not stand in for each other', async () => {
    const { session, cookie } = await signIn();
    const secret = cookie.slice(cookie.indexOf('=') + 1);
    expect(await refusal(await call('/v1/cluster', { method: 'GET', token: secret }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(await refusal(await call('/v1/cluster', { method: 'GET', token: session.transferCode }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(
      await refusal(
        await call('/v1/session/refresh', { headers: { cookie: `quorate-session=${session.accessToken}` } }),
      ),
    ).toEqual([401, 'UNAUTHENTICATED']);
    expect(
      await refusal(await call('/v1/users', { headers: { cookie }, body: { userName: 'eve', role: 'admin' } })),
    ).toEqual([401, 'UNAUTHENTICATED']);
  });

  it('may be anything at all without harm', async () => {
    for (const cookie of [
      'quorate-session',
      'quorate-session=;;;=',
      'quorate-session=%ff%00',
      `quorate-session=${'x'.repeat(4_000)}`,
      '=',
      '\u00e9=1',
    ])
      expect(await refusal(await call('/v1/session/refresh', { headers: { cookie } }))).toEqual([
        401,
        'UNAUTHENTICATED',
      ]);
    for (const authorization of [
      'Bearer',
      'Basic YTpi',
      'Bearer a b',
      `Bearer ${'x'.repeat(4_000)}`,
      'bearer qrt_api_aaaaaaaaaa_',
    ])
      expect(await refusal(await call('/v1/cluster', { method: 'GET', headers: { authorization } }))).toEqual([
        401,
        'UNAUTHENTICATED',
      ]);
  });
});

describe('forms of other sites', () => {
  it('change nothing, whatever type they declare and whatever the browser adds', async () => {
    const { session, cookie } = await signIn();
    for (const type of [
      'application/json',
      'text/plain',
      'application/x-www-form-urlencoded',
      'multipart/form-data; boundary=x',
      'application/json; charset=utf-16',
    ])
      for (const path of [
        '/v1/users',
        '/trpc/access.users.create',
        '/trpc/access.users.create?batch=1',
        '/v1/session/end',
      ]) {
        const headers = { origin: 'https://evil.example', cookie, 'content-type': type };
        expect(
          await refusal(
            await call(path, { token: session.accessToken, headers, text: '{"userName":"eve","role":"admin"}' }),
          ),
        ).toEqual([403, 'CROSS_SITE']);
      }
    expect((await users(session.accessToken)).map(({ userName }) => userName)).toEqual(['ada']);
  });
});

describe('names', () => {
  const WELCOME = [
    'Ада',
    '愛 🦊',
    "O'Brien",
    '<script>alert(1)</script>',
    '"><img src=x onerror=alert(1)>',
    '{{7*7}}',
    "'; drop table users --",
    '../../etc/passwd',
    '%00%0a',
  ];
  const REFUSED = [
    '',
    '   ',
    'a\nb',
    'a\u0000b',
    'a\u202Eb',
    'a\u200Bb',
    'a\uFEFFb',
    'a\u2028b',
    '\uD800',
    'x'.repeat(81),
  ];

  it('of people, tokens and invitations come back exactly as they were given, as data and never as a page', async () => {
    const { accessToken: token } = (await signIn()).session;
    for (const [index, name] of WELCOME.entries()) {
      const answers = [
        await call('/v1/users', { token, body: { userName: `user-${index}`, displayName: name, role: 'viewer' } }),
        await call('/v1/api-tokens', { token, body: { name, role: 'viewer' } }),
        await call('/v1/nodes/join-tokens', { token, body: { kind: 'cluster', name } }),
      ];
      for (const answer of answers) {
        expect([
          answer.status,
          answer.headers.get('content-type'),
          answer.headers.get('x-content-type-options'),
        ]).toEqual([201, 'application/json; charset=utf-8', 'nosniff']);
        expect(JSON.stringify(await answer.json())).toContain(JSON.stringify(name).slice(1, -1));
      }
    }
  });

  it('that hide or disguise what stands around them are refused by field, and not repeated', async () => {
    const { accessToken: token } = (await signIn()).session;
    const before = (await users(token)).length;
    for (const name of REFUSED)
      for (const [path, body] of [
        ['/v1/users', { userName: 'grace', displayName: name, role: 'viewer' }],
        ['/v1/api-tokens', { name, role: 'viewer' }],
        ['/v1/nodes/join-tokens', { kind: 'cluster', name }],
      ] as const) {
        const response = await call(path, { token, body });
        const text = await response.text();
        expect([response.status, ProblemSchema.parse(JSON.parse(text)).code]).toEqual([400, 'INVALID_INPUT']);
        expect(text).toMatch(/displayName|name/);
        if (name.trim().length > 2) expect(text).not.toContain(JSON.stringify(name).slice(1, -1));
      }
    for (const userName of ['Ada', 'ада', 'a b', '-a', 'a/../b', '<b>', '__proto__', 'x'.repeat(65)])
      expect(await refusal(await call('/v1/users', { token, body: { userName, role: 'viewer' } }))).toEqual([
        400,
        'INVALID_INPUT',
      ]);
    expect((await users(token)).length).toBe(before);
  });
});

describe('bodies', () => {
  it.each([
    ['too large', { text: JSON.stringify({ userName: 'x'.repeat(70_000) }) }, [413, 'PAYLOAD_TOO_LARGE']],
    ['cut off', { text: '{"userName":"eve",' }, [400, 'INVALID_INPUT']],
    ['no object', { text: '[]' }, [400, 'INVALID_INPUT']],
    ['nested beyond reason', { text: `${'['.repeat(30_000)}${']'.repeat(30_000)}` }, [400, 'INPUT_TOO_DEEP']],
    [
      'that reach for the prototype',
      { text: '{"userName":"eve","role":"viewer","__proto__":{"role":"admin"}}' },
      [400, 'INVALID_INPUT'],
    ],
    [
      'with keys nobody asked for',
      { body: { userName: 'eve', role: 'viewer', isAdmin: true } },
      [400, 'INVALID_INPUT'],
    ],
    ['with another type', { body: { userName: ['eve'], role: 'viewer' } }, [400, 'INVALID_INPUT']],
    ['that are no UTF-8', { text: '{"userName":"\\ud800","role":"viewer"}' }, [400, 'INVALID_INPUT']],
    [
      'declared as a form',
      { text: 'userName=eve', headers: { 'content-type': 'application/x-www-form-urlencoded' } },
      [415, 'UNSUPPORTED_MEDIA_TYPE'],
    ],
  ] as const)('that are %s are refused, over REST and tRPC alike', async (_name, given, expected) => {
    const { accessToken: token } = (await signIn()).session;
    expect(await refusal(await call('/v1/users', { token, ...given }))).toEqual(expected);
    expect((await call('/trpc/access.users.create', { token, ...given })).status).toBe(expected[0]);
    expect((await users(token)).some(({ userName }) => userName === 'eve')).toBe(false);
  });

  it('that reach for the prototype deep within a payload are refused too', async () => {
    const { accessToken: token } = (await signIn()).session;
    const text = '{"kind":"mail.send","payload":{"to":[{"__proto__":{"role":"admin"}}]}}';
    for (const path of ['/v1/jobs', '/trpc/jobs.enqueue']) expect((await call(path, { token, text })).status).toBe(400);
  });
});

describe('stale forms', () => {
  it('do not overwrite what somebody else saved meanwhile', async () => {
    const { accessToken: token } = (await signIn()).session;
    const made = UserSchema.parse(
      (
        (await (await call('/v1/users', { token, body: { userName: 'linus', role: 'viewer' } })).json()) as {
          user: unknown;
        }
      ).user,
    );
    const path = `/v1/users/${made.id}`;
    const shown = await call(path, { method: 'GET', token });
    const etag = shown.headers.get('etag') ?? '';
    const save = (role: string, ifMatch: string) =>
      call(path, { method: 'PATCH', token, headers: { 'if-match': ifMatch }, body: { role } });
    expect((await save('operator', etag)).status).toBe(200);
    expect(await refusal(await save('admin', etag))).toEqual([412, 'STALE_EDIT']);
    expect(await refusal(await call(path, { method: 'DELETE', token, headers: { 'if-match': etag } }))).toEqual([
      412,
      'STALE_EDIT',
    ]);
    const now = await call(path, { method: 'GET', token });
    expect(UserSchema.parse(((await now.json()) as { user: unknown }).user).role).toBe('operator');
    expect(
      (await call(path, { method: 'DELETE', token, headers: { 'if-match': now.headers.get('etag') ?? '' } })).status,
    ).toBe(200);
    expect(await refusal(await call(path, { method: 'GET', token }))).toEqual([404, 'NOT_FOUND']);
  });
});

describe('API tokens', () => {
  it('give nobody more than they hold, and nothing once they are revoked', async () => {
    const { accessToken: token } = (await signIn()).session;
    const mint = async (by: string, body: object) =>
      (await (await call('/v1/api-tokens', { token: by, body })).json()) as {
        plaintext: string;
        token: { id: string };
      };
    const viewer = await mint(token, { name: 'reader', role: 'viewer', scopes: ['cluster', 'access'] });
    expect(
      await refusal(await call('/v1/api-tokens', { token: viewer.plaintext, body: { name: 'more', role: 'admin' } })),
    ).toEqual([403, 'FORBIDDEN']);
    expect(await refusal(await call('/v1/events', { method: 'GET', token: viewer.plaintext }))).toEqual([
      403,
      'FORBIDDEN',
    ]);
    expect(await refusal(await call('/v1/users', { method: 'GET', token: viewer.plaintext }))).toEqual([
      403,
      'FORBIDDEN',
    ]);
    expect((await call('/v1/cluster', { method: 'GET', token: viewer.plaintext })).status).toBe(200);
    expect((await call(`/v1/api-tokens/${viewer.token.id}`, { method: 'DELETE', token })).status).toBe(200);
    expect(await refusal(await call('/v1/cluster', { method: 'GET', token: viewer.plaintext }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
  });
});

describe('wrong passwords', () => {
  it('are answered alike for names that exist and that do not, slow down, and keep the account closed for a while', async () => {
    const attempt = (userName: string) => call('/v1/session', { body: { userName, password: 'wrong, wrong, wrong' } });
    const [known, unknown] = [await attempt('user-0'), await attempt('nobody')].map(async (response) => ({
      ...ProblemSchema.parse(await response.json()),
      requestId: '',
    }));
    expect(await known).toEqual(await unknown);
    expect(await known).toMatchObject({ status: 401, code: 'SIGN_IN_REFUSED' });
    const codes = new Set<unknown>();
    for (let at = 0; at < 8; at += 1) {
      const response = await attempt('user-1');
      if (response.status === 429) expect(Number(response.headers.get('retry-after'))).toBeGreaterThan(0);
      codes.add((await refusal(response))[1]);
    }
    expect([...codes]).toEqual(['SIGN_IN_REFUSED', 'SIGN_IN_LOCKED']);
  });
});
