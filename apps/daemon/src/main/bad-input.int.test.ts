/**
 * Sends malicious and malformed requests to an in-process replica. Each must be rejected with an error code, without
 * echoing the input and without a partial change.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ListUsersOutputSchema, UserSchema } from '@quorate/core/api/access';
import { type SessionResponse, SessionResponseSchema } from '@quorate/core/api/session';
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

type RequestOptions = {
  readonly method?: string;
  readonly token?: string;
  readonly headers?: Record<string, string>;
  readonly body?: unknown;
  readonly text?: string;
};
const call = (path: string, { method = 'POST', token, headers = {}, body, text }: RequestOptions = {}) =>
  fetch(url + path, {
    method,
    headers: {
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      ...(method === 'GET' ? {} : { 'content-type': 'application/json' }),
      ...headers,
    },
    ...(text !== undefined ? { body: text } : body === undefined ? {} : { body: JSON.stringify(body) }),
  });
/** Asserts that the response is a problem document, and returns its HTTP status and error code. */
const readRejection = async (response: Response) => {
  expect(response.headers.get('content-type')).toBe('application/problem+json');
  const problem = ProblemSchema.parse(await response.json());
  return [response.status, problem.code];
};
const getCookie = (response: Response): string => response.headers.getSetCookie()[0]?.split(';')[0] ?? '';
const signIn = async (userName = 'ada', password = PASSWORD): Promise<{ session: SessionResponse; cookie: string }> => {
  const response = await call('/v1/session', { body: { userName, password } });
  expect(response.status).toBe(201);
  return { session: SessionResponseSchema.parse(await response.json()), cookie: getCookie(response) };
};
const listUsers = async (token: string) =>
  ListUsersOutputSchema.parse(await (await call('/v1/users', { method: 'GET', token })).json()).users;

describe('initial setup', () => {
  it('is required before any other request, and accepts only the setup secret', async () => {
    expect(await readRejection(await call('/v1/cluster', { method: 'GET' }))).toEqual([409, 'SETUP_NEEDED']);
    const setupInput = { userName: 'ada', displayName: 'Ada <b>Lovelace</b>', password: PASSWORD };
    expect(
      await readRejection(await call('/v1/session/setup', { body: { ...setupInput, secret: 'qrt_setup_guess' } })),
    ).toEqual([401, 'SETUP_SECRET_INVALID']);
    const secret = (await readFile(join(replica.dataDir, 'setup-secret'), 'utf8')).trim();
    expect(
      await readRejection(await call('/v1/session/setup', { body: { ...setupInput, password: 'short', secret } })),
    ).toEqual([400, 'PASSWORD_REFUSED']);
    const setupResponse = await call('/v1/session/setup', { body: { ...setupInput, secret } });
    expect(setupResponse.status).toBe(201);
    expect(SessionResponseSchema.parse(await setupResponse.json()).user).toMatchObject({
      userName: 'ada',
      displayName: 'Ada <b>Lovelace</b>',
      role: 'admin',
    });
    expect(
      await readRejection(await call('/v1/session/setup', { body: { ...setupInput, userName: 'eve', secret } })),
    ).toEqual([409, 'SETUP_DONE']);
    expect(await readRejection(await call('/v1/cluster', { method: 'GET' }))).toEqual([401, 'UNAUTHENTICATED']);
  });
});

describe('cookies and access tokens', () => {
  it('are rejected after their session has been signed out', async () => {
    const { session, cookie } = await signIn();
    const refreshed = await call('/v1/session/refresh', { headers: { cookie, origin: url } });
    expect([refreshed.status, getCookie(refreshed)]).toEqual([200, cookie]);
    const stream = await fetch(`${url}/v1/events/watch`, {
      headers: { authorization: `Bearer ${session.accessToken}` },
    });
    expect((await call('/v1/session/end', { headers: { cookie }, body: {} })).status).toBe(200);
    expect(await readRejection(await call('/v1/session/refresh', { headers: { cookie } }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(await readRejection(await call('/v1/cluster', { method: 'GET', token: session.accessToken }))).toEqual([
      401,
      'SESSION_EXPIRED',
    ]);
    expect(await readRejection(await call('/v1/session/transfer', { body: { code: session.transferCode } }))).toEqual([
      401,
      'SESSION_EXPIRED',
    ]);
    expect(await stream.text()).toContain('SESSION_EXPIRED');
  });

  it('cannot be used in place of each other', async () => {
    const { session, cookie } = await signIn();
    const secret = cookie.slice(cookie.indexOf('=') + 1);
    expect(await readRejection(await call('/v1/cluster', { method: 'GET', token: secret }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(await readRejection(await call('/v1/cluster', { method: 'GET', token: session.transferCode }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(
      await readRejection(
        await call('/v1/session/refresh', { headers: { cookie: `quorate-session=${session.accessToken}` } }),
      ),
    ).toEqual([401, 'UNAUTHENTICATED']);
    expect(
      await readRejection(await call('/v1/users', { headers: { cookie }, body: { userName: 'eve', role: 'admin' } })),
    ).toEqual([401, 'UNAUTHENTICATED']);
  });

  it('are rejected cleanly when they are malformed', async () => {
    for (const cookie of [
      'quorate-session',
      'quorate-session=;;;=',
      'quorate-session=%ff%00',
      `quorate-session=${'x'.repeat(4_000)}`,
      '=',
      '\u00e9=1',
    ])
      expect(await readRejection(await call('/v1/session/refresh', { headers: { cookie } }))).toEqual([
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
      expect(await readRejection(await call('/v1/cluster', { method: 'GET', headers: { authorization } }))).toEqual([
        401,
        'UNAUTHENTICATED',
      ]);
  });
});

describe('cross-site requests', () => {
  it('are rejected for every content type, even with valid credentials', async () => {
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
          await readRejection(
            await call(path, { token: session.accessToken, headers, text: '{"userName":"eve","role":"admin"}' }),
          ),
        ).toEqual([403, 'CROSS_SITE']);
      }
    expect((await listUsers(session.accessToken)).map(({ userName }) => userName)).toEqual(['ada']);
  });
});

describe('names', () => {
  const VALID_NAMES = [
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
  const INVALID_NAMES = [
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

  it('of users, API tokens and join tokens are returned unchanged, as JSON and never as HTML', async () => {
    const { accessToken: token } = (await signIn()).session;
    for (const [index, name] of VALID_NAMES.entries()) {
      const responses = [
        await call('/v1/users', { token, body: { userName: `user-${index}`, displayName: name, role: 'viewer' } }),
        await call('/v1/api-tokens', { token, body: { name, role: 'viewer' } }),
        await call('/v1/nodes/join-tokens', { token, body: { kind: 'cluster', name } }),
      ];
      for (const response of responses) {
        expect([
          response.status,
          response.headers.get('content-type'),
          response.headers.get('x-content-type-options'),
        ]).toEqual([201, 'application/json; charset=utf-8', 'nosniff']);
        expect(JSON.stringify(await response.json())).toContain(JSON.stringify(name).slice(1, -1));
      }
    }
  });

  it('that are blank, too long or contain invisible characters are rejected, and the error names the field but not the value', async () => {
    const { accessToken: token } = (await signIn()).session;
    const before = (await listUsers(token)).length;
    for (const name of INVALID_NAMES)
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
      expect(await readRejection(await call('/v1/users', { token, body: { userName, role: 'viewer' } }))).toEqual([
        400,
        'INVALID_INPUT',
      ]);
    expect((await listUsers(token)).length).toBe(before);
  });
});

describe('request bodies', () => {
  it.each([
    ['too large', { text: JSON.stringify({ userName: 'x'.repeat(70_000) }) }, [413, 'PAYLOAD_TOO_LARGE']],
    ['truncated', { text: '{"userName":"eve",' }, [400, 'INVALID_INPUT']],
    ['not an object', { text: '[]' }, [400, 'INVALID_INPUT']],
    ['nested too deeply', { text: `${'['.repeat(30_000)}${']'.repeat(30_000)}` }, [400, 'INPUT_TOO_DEEP']],
    [
      'a __proto__ key',
      { text: '{"userName":"eve","role":"viewer","__proto__":{"role":"admin"}}' },
      [400, 'INVALID_INPUT'],
    ],
    ['unknown keys', { body: { userName: 'eve', role: 'viewer', isAdmin: true } }, [400, 'INVALID_INPUT']],
    ['a field of the wrong type', { body: { userName: ['eve'], role: 'viewer' } }, [400, 'INVALID_INPUT']],
    ['invalid Unicode', { text: '{"userName":"\\ud800","role":"viewer"}' }, [400, 'INVALID_INPUT']],
    [
      'form-encoded',
      { text: 'userName=eve', headers: { 'content-type': 'application/x-www-form-urlencoded' } },
      [415, 'UNSUPPORTED_MEDIA_TYPE'],
    ],
  ] as const)('are rejected over both REST and tRPC: %s', async (_name, request, expected) => {
    const { accessToken: token } = (await signIn()).session;
    expect(await readRejection(await call('/v1/users', { token, ...request }))).toEqual(expected);
    expect((await call('/trpc/access.users.create', { token, ...request })).status).toBe(expected[0]);
    expect((await listUsers(token)).some(({ userName }) => userName === 'eve')).toBe(false);
  });

  it('are rejected if a nested payload contains __proto__', async () => {
    const { accessToken: token } = (await signIn()).session;
    const text = '{"kind":"mail.send","payload":{"to":[{"__proto__":{"role":"admin"}}]}}';
    for (const path of ['/v1/jobs', '/trpc/jobs.enqueue']) expect((await call(path, { token, text })).status).toBe(400);
  });
});

describe('updates with a stale ETag', () => {
  it('do not overwrite a concurrent change', async () => {
    const { accessToken: token } = (await signIn()).session;
    const user = UserSchema.parse(
      (
        (await (await call('/v1/users', { token, body: { userName: 'linus', role: 'viewer' } })).json()) as {
          user: unknown;
        }
      ).user,
    );
    const path = `/v1/users/${user.id}`;
    const original = await call(path, { method: 'GET', token });
    const etag = original.headers.get('etag') ?? '';
    const save = (role: string, ifMatch: string) =>
      call(path, { method: 'PATCH', token, headers: { 'if-match': ifMatch }, body: { role } });
    expect((await save('operator', etag)).status).toBe(200);
    expect(await readRejection(await save('admin', etag))).toEqual([412, 'STALE_EDIT']);
    expect(await readRejection(await call(path, { method: 'DELETE', token, headers: { 'if-match': etag } }))).toEqual([
      412,
      'STALE_EDIT',
    ]);
    const updated = await call(path, { method: 'GET', token });
    expect(UserSchema.parse(((await updated.json()) as { user: unknown }).user).role).toBe('operator');
    expect(
      (await call(path, { method: 'DELETE', token, headers: { 'if-match': updated.headers.get('etag') ?? '' } }))
        .status,
    ).toBe(200);
    expect(await readRejection(await call(path, { method: 'GET', token }))).toEqual([404, 'NOT_FOUND']);
  });
});

describe('API tokens', () => {
  it('cannot exceed their role and scopes, and are rejected after revocation', async () => {
    const { accessToken: token } = (await signIn()).session;
    const createToken = async (callerToken: string, body: object) =>
      (await (await call('/v1/api-tokens', { token: callerToken, body })).json()) as {
        plaintext: string;
        token: { id: string };
      };
    const viewer = await createToken(token, { name: 'reader', role: 'viewer', scopes: ['cluster', 'access'] });
    expect(
      await readRejection(
        await call('/v1/api-tokens', { token: viewer.plaintext, body: { name: 'more', role: 'admin' } }),
      ),
    ).toEqual([403, 'FORBIDDEN']);
    expect(await readRejection(await call('/v1/events', { method: 'GET', token: viewer.plaintext }))).toEqual([
      403,
      'FORBIDDEN',
    ]);
    expect(await readRejection(await call('/v1/users', { method: 'GET', token: viewer.plaintext }))).toEqual([
      403,
      'FORBIDDEN',
    ]);
    expect((await call('/v1/cluster', { method: 'GET', token: viewer.plaintext })).status).toBe(200);
    expect((await call(`/v1/api-tokens/${viewer.token.id}`, { method: 'DELETE', token })).status).toBe(200);
    expect(await readRejection(await call('/v1/cluster', { method: 'GET', token: viewer.plaintext }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
  });
});

describe('wrong passwords', () => {
  it('get the same response for existing and unknown users, and temporarily lock the account when repeated', async () => {
    const attempt = (userName: string) => call('/v1/session', { body: { userName, password: 'wrong, wrong, wrong' } });
    const [known, unknown] = [await attempt('user-0'), await attempt('nobody')].map(async (response) => ({
      ...ProblemSchema.parse(await response.json()),
      requestId: '',
    }));
    expect(await known).toEqual(await unknown);
    expect(await known).toMatchObject({ status: 401, code: 'SIGN_IN_REFUSED' });
    const codes = new Set<unknown>();
    for (let index = 0; index < 8; index += 1) {
      const response = await attempt('user-1');
      if (response.status === 429) expect(Number(response.headers.get('retry-after'))).toBeGreaterThan(0);
      codes.add((await readRejection(response))[1]);
    }
    expect([...codes]).toEqual(['SIGN_IN_REFUSED', 'SIGN_IN_LOCKED']);
  });
});
