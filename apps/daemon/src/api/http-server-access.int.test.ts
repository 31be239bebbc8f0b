// Tests authorization, the session cookie, CORS and ETags on a real public listener.

import { AppError } from '@quorate/core/errors/app-error';
import { ProblemSchema } from '@quorate/core/errors/problem';
import type { FastifyRequest } from 'fastify';
import { describe, expect, it, vi } from 'vitest';
import { ADA, useRealApi } from '../main/testing/real-api';
import { lookUpCaller } from './http/authenticate';

const OTHER_REPLICA = 'https://n2.example:8080';
const api = useRealApi('127.0.60.2');
const serve: typeof api.serve = (deps) =>
  api.serve({ publicUrls: () => ['https://n1.example:8080', `${OTHER_REPLICA}/`], ...deps });

const createUser = async (userName: string) =>
  (await api.replica.call('mutation', 'access.users.create', { userName, role: 'admin' })) as {
    user: { id: string; etag: string };
    password: string;
  };
const post = (url: string, headers: Record<string, string>, body: unknown = {}) =>
  fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
const readProblem = async (response: Response) => {
  const problem = ProblemSchema.parse(await response.json());
  return [response.status, problem.code];
};

describe('roles and scopes on the public listener', () => {
  it('enforces the role of each caller and reports the required role', async () => {
    const { url } = await serve();
    const create = vi.spyOn(api.services.tokens, 'create');
    const createJoinToken = (caller: Record<string, string>) =>
      post(`${url}/v1/nodes/join-tokens`, caller, { kind: 'cluster' });
    expect((await fetch(`${url}/v1/cluster`, { headers: api.as.viewer })).status).toBe(200);
    expect(await readProblem(await createJoinToken(api.as.viewer))).toEqual([403, 'FORBIDDEN']);
    expect(ProblemSchema.parse(await (await createJoinToken(api.as.operator)).json())).toMatchObject({
      code: 'FORBIDDEN',
      hint: expect.stringContaining('membership.admission_role: operator'),
      data: { neededRole: 'admin', setting: 'membership.admission_role' },
    });
    expect((await createJoinToken(api.as.admin)).status).toBe(201);
    const rejected = ProblemSchema.parse(await (await fetch(`${url}/v1/users`, { headers: api.as.operator })).json());
    expect(rejected).toMatchObject({ code: 'FORBIDDEN', data: { neededRole: 'admin', role: 'operator' } });
    expect(create).toHaveBeenCalledOnce();
  });

  it('lets operators create join tokens if the admission role is operator', async () => {
    const { url } = await serve();
    const status = api.services.cluster.status();
    vi.spyOn(api.services.cluster, 'status').mockReturnValue({ ...status, admissionRole: 'operator' });
    expect((await post(`${url}/v1/nodes/join-tokens`, api.as.operator, { kind: 'cluster' })).status).toBe(201);
    expect(await readProblem(await post(`${url}/v1/nodes/join-tokens`, api.as.viewer, { kind: 'cluster' }))).toEqual([
      403,
      'FORBIDDEN',
    ]);
  });

  it('limits an API token to its scopes', async () => {
    const { url } = await serve();
    expect((await post(`${url}/v1/nodes/join-tokens`, api.as.scoped, { kind: 'cluster' })).status).toBe(201);
    const rejected = await fetch(`${url}/v1/cluster`, { headers: api.as.scoped });
    expect([rejected.status, await rejected.json()]).toMatchObject([403, { code: 'FORBIDDEN' }]);
    expect((await fetch(`${url}/v1/session`, { headers: api.as.scoped })).status).toBe(200);
  });

  it('allows only a password change after a password reset', async () => {
    const { password } = await createUser('grace');
    const { headers } = await api.signIn({ userName: 'grace', password });
    const { url } = await serve();
    expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers }))).toEqual([403, 'PASSWORD_CHANGE_REQUIRED']);
    expect(
      (await post(`${url}/v1/account/password`, headers, { current: password, next: 'seven ferries at midnight' }))
        .status,
    ).toBe(200);
  });

  it('returns SETUP_NEEDED to an unauthenticated client until the first user exists', async () => {
    vi.spyOn(api.services.session, 'options').mockReturnValue({ needsSetup: true, oidc: null });
    const { url } = await serve();
    expect(await readProblem(await fetch(`${url}/v1/cluster`))).toEqual([409, 'SETUP_NEEDED']);
    expect(await (await fetch(`${url}/v1/session/start`)).json()).toEqual({ needsSetup: true, oidc: null });
  });

  it('rejects access.init, which creates the first administrator', async () => {
    const { url } = await serve();
    const init = vi.spyOn(api.services.users, 'init');
    const response = await post(`${url}/trpc/access.init`, api.as.admin, {
      userName: 'eve',
      password: 'long enough, is it',
    });
    expect(response.status).toBe(403);
    expect(init).not.toHaveBeenCalled();
  });

  it('returns STARTING instead of UNAUTHENTICATED until users and tokens are loaded', async () => {
    vi.spyOn(api.services.authenticate, 'isKnown').mockReturnValue(false);
    const { url } = await serve();
    expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: api.as.operator }))).toEqual([
      503,
      'STARTING',
    ]);
    expect(await readProblem(await post(`${url}/v1/session`, {}, ADA))).toEqual([503, 'STARTING']);
  });

  it('gives requests and open streams the reason why all credentials are blocked', async () => {
    const reason = new AppError('STARTING', { message: 'waiting for n1' });
    vi.spyOn(api.services.authenticate, 'isKnown').mockReturnValue(false);
    vi.spyOn(api.services.authenticate, 'getBlockReason').mockReturnValue(reason);
    const { url } = await serve();
    const response = await fetch(`${url}/v1/cluster`, { headers: api.as.operator });
    expect(await response.json()).toMatchObject({ code: 'STARTING', detail: reason.message });
    // A stream looks its caller up again. Without an error, it would end with `SESSION_EXPIRED`, which is final.
    const request = { headers: api.as.operator } as FastifyRequest;
    expect(lookUpCaller(request, api.services).error).toBe(reason);
  });

  it('returns SESSION_EXPIRED for an ended session without counting a failed authentication', async () => {
    const ended = await api.signIn();
    await ended.end();
    await expect.poll(async () => (await fetch(`${api.url}/v1/cluster`, { headers: ended.headers })).status).toBe(401);
    const { url } = await serve({ limits: { failuresPerMinute: 2 } });
    for (let attempt = 0; attempt < 4; attempt += 1)
      expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: ended.headers }))).toEqual([
        401,
        'SESSION_EXPIRED',
      ]);
    // The token of an ended session must not prevent a new sign-in.
    expect((await post(`${url}/v1/session`, ended.headers, ADA)).status).toBe(201);
  });

  it('returns UNAUTHENTICATED for an expired access token without rate limiting, and allows a refresh', async () => {
    const session = await api.signIn();
    vi.spyOn(api.services.authenticate, 'byBearer').mockImplementation(() => {
      const data = { reason: 'access-token-expired' };
      throw new AppError('SESSION_EXPIRED', { message: 'the access token has expired', data });
    });
    const { url } = await serve({ limits: { failuresPerMinute: 2 } });
    for (let attempt = 0; attempt < 4; attempt += 1)
      expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: session.headers }))).toEqual([
        401,
        'UNAUTHENTICATED',
      ]);
    const cookie = { cookie: session.cookie, ...session.headers };
    expect((await fetch(`${url}/v1/session/refresh`, { method: 'POST', headers: cookie })).status).toBe(200);
  });

  it('closes the event stream of a session that an administrator has ended', async () => {
    const session = await api.signIn();
    const watch = vi.spyOn(api.services.cluster, 'watch');
    const text = (await fetch(`${api.url}/v1/cluster/watch`, { headers: session.headers })).text();
    await expect.poll(() => watch.mock.calls).toHaveLength(1);
    await session.end();
    expect(await text).toMatch(/event: problem\ndata: .*SESSION_EXPIRED/);
    await expect.poll(() => watch.mock.calls[0]?.[0].aborted).toBe(true);
  });
});

describe('session cookie', () => {
  it('is HttpOnly and SameSite=Strict, and never appears in the response body', async () => {
    const { url } = await serve();
    const response = await post(`${url}/v1/session`, {}, ADA);
    expect(response.headers.getSetCookie()).toEqual([
      expect.stringMatching(
        /^quorate-session=qrt_session_[^;]+; Max-Age=604\d{3}; Path=\/; HttpOnly; SameSite=Strict$/,
      ),
    ]);
    expect(await response.text()).not.toContain('qrt_session_');
  });

  it('has the __Host- prefix and the Secure attribute if the browser uses TLS', async () => {
    const { url } = await serve({ behindProxy: true });
    const [cookie] = (
      await post(`${url}/v1/session`, { 'x-forwarded-proto': 'https', 'x-forwarded-host': 'ha.example' }, ADA)
    ).headers.getSetCookie();
    expect(cookie).toMatch(
      /^__Host-quorate-session=qrt_session_[^;]+; Max-Age=604\d{3}; Path=\/; HttpOnly; Secure; SameSite=Strict$/,
    );
  });

  it('is also set by a sign-in over tRPC', async () => {
    const { url } = await serve();
    expect((await post(`${url}/trpc/session.signIn`, {}, ADA)).headers.getSetCookie()[0]).toContain('qrt_session_');
  });

  it('is not set by a failed sign-in', async () => {
    const { url } = await serve();
    for (const path of ['/v1/session', '/trpc/session.signIn']) {
      const response = await post(url + path, {}, { ...ADA, password: 'wrong' });
      expect([response.status, response.headers.getSetCookie()]).toEqual([401, []]);
    }
  });

  it('is accepted only for refreshing its session and signing out', async () => {
    const { url } = await serve();
    const cookie = { cookie: (await api.signIn()).cookie };
    expect((await post(`${url}/v1/session/refresh`, cookie, { more: 1 })).status).toBe(400);
    expect((await fetch(`${url}/v1/session/refresh`, { method: 'POST', headers: cookie })).status).toBe(200);
    expect(await readProblem(await post(`${url}/v1/nodes/join-tokens`, cookie, { kind: 'cluster' }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: cookie }))).toEqual([401, 'UNAUTHENTICATED']);
    expect(await readProblem(await fetch(`${url}/v1/session`, { headers: cookie }))).toEqual([401, 'UNAUTHENTICATED']);
    const ended = await post(`${url}/v1/session/end`, { ...cookie, origin: url });
    expect(ended.headers.getSetCookie()[0]).toMatch(/^quorate-session=; Max-Age=0;/);
    await expect.poll(async () => (await post(`${url}/v1/session/refresh`, cookie)).status).toBe(401);
  });

  it('is rejected after its session has ended, or if another origin sends it', async () => {
    const { url } = await serve();
    const session = await api.signIn();
    const cookie = { cookie: session.cookie };
    const service = vi.spyOn(api.services.session, 'refresh');
    const refresh = (headers: Record<string, string>) =>
      fetch(`${url}/v1/session/refresh`, { method: 'POST', headers });
    expect(await readProblem(await refresh({ ...cookie, origin: OTHER_REPLICA }))).toEqual([401, 'UNAUTHENTICATED']);
    expect(await readProblem(await refresh({ ...cookie, origin: 'https://evil.example' }))).toEqual([
      403,
      'CROSS_SITE',
    ]);
    expect(await readProblem(await refresh({ cookie: 'quorate-session=qrt_session_guessed' }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(service).not.toHaveBeenCalled();
    await session.end();
    await expect.poll(async () => (await refresh(cookie)).status).toBe(401);
    expect(await readProblem(await refresh(cookie))).toEqual([401, 'UNAUTHENTICATED']);
  });
});

describe('cross-site requests', () => {
  it.each([
    ['another origin', { origin: 'https://evil.example' }],
    ['the same host on another port', { origin: 'http://127.0.23.1:1' }],
    ['a sandboxed page', { origin: 'null' }],
    ['a cross-site Sec-Fetch-Site header', { 'sec-fetch-site': 'cross-site' }],
    ['an origin that only looks like a replica', { origin: `${OTHER_REPLICA}.evil.example` }],
  ] as const)('are rejected before the body is read, even with valid credentials: %s', async (_name, headers) => {
    const { url } = await serve();
    const { cookie } = await api.signIn();
    const mutations = vi.spyOn(api.services.mutations, 'run');
    for (const type of [
      'application/json',
      'text/plain',
      'application/x-www-form-urlencoded',
      'multipart/form-data; boundary=x',
    ]) {
      for (const path of ['/v1/nodes/join-tokens', '/trpc/joinTokens.create', '/v1/session', '/v1/session/end']) {
        const response = await fetch(url + path, {
          method: 'POST',
          headers: {
            ...api.as.operator,
            cookie,
            ...headers,
            'content-type': type,
          },
          body: '{"kind":"cluster"}',
        });
        expect(await readProblem(response)).toEqual([403, 'CROSS_SITE']);
        expect(response.headers.get('access-control-allow-origin')).toBeNull();
      }
    }
    expect(mutations).not.toHaveBeenCalled();
  });

  it('are allowed from the dashboard of another replica, without cookies', async () => {
    const { url } = await serve();
    const response = await post(
      `${url}/v1/nodes/join-tokens`,
      { ...api.as.admin, origin: OTHER_REPLICA },
      { kind: 'cluster' },
    );
    expect(response.status).toBe(201);
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'access-control-allow-origin': OTHER_REPLICA,
      'access-control-expose-headers': expect.stringContaining('etag'),
      vary: expect.stringContaining('Origin'),
    });
    expect(response.headers.get('access-control-allow-credentials')).toBeNull();
  });

  it('get a preflight response only for the origin of another replica', async () => {
    const { url } = await serve();
    const preflight = (origin: string) =>
      fetch(`${url}/trpc/joinTokens.create`, {
        method: 'OPTIONS',
        headers: {
          origin,
          'access-control-request-method': 'POST',
          'access-control-request-headers': 'authorization,idempotency-key',
        },
      });
    const allowed = await preflight(OTHER_REPLICA);
    expect([allowed.status, allowed.headers.get('access-control-allow-methods')]).toEqual([
      204,
      'GET, HEAD, POST, PUT, PATCH, DELETE',
    ]);
    for (const name of [
      'authorization',
      'content-type',
      'idempotency-key',
      'if-match',
      'last-event-id',
      'quorate-release-keys',
      'x-request-id',
    ])
      expect(allowed.headers.get('access-control-allow-headers')).toContain(name);
    expect((await preflight('https://evil.example')).headers.get('access-control-allow-origin')).toBeNull();
  });

  it('can read event streams and errors from the origin of another replica', async () => {
    const { url } = await serve();
    for (const path of ['/v1/cluster/watch', '/trpc/cluster.watch']) {
      const controller = new AbortController();
      const response = await fetch(url + path, {
        headers: { ...api.as.viewer, origin: OTHER_REPLICA },
        signal: controller.signal,
      });
      expect([response.status, response.headers.get('access-control-allow-origin')]).toEqual([200, OTHER_REPLICA]);
      controller.abort();
    }
    const rejected = await fetch(`${url}/v1/cluster`, { headers: { origin: OTHER_REPLICA } });
    expect([rejected.status, rejected.headers.get('access-control-allow-origin')]).toEqual([401, OTHER_REPLICA]);
  });
});

describe('optimistic locking', () => {
  it('returns an ETag and rejects an update with a stale If-Match header', async () => {
    const { url } = await serve();
    const { user } = await createUser('otto');
    const etag = `"${user.etag}"`;
    const admin = { ...api.as.admin, 'content-type': 'application/json' };
    const current = await fetch(`${url}/v1/users/${user.id}`, { headers: admin });
    expect(current.headers.get('etag')).toBe(etag);
    const patch = (headers: Record<string, string>, body: object = { role: 'viewer' }) =>
      fetch(`${url}/v1/users/${user.id}`, {
        method: 'PATCH',
        headers: { ...admin, ...headers },
        body: JSON.stringify(body),
      });
    expect(await readProblem(await patch({ 'if-match': '"1"' }))).toEqual([412, 'STALE_EDIT']);
    expect(await readProblem(await patch({ 'if-match': `W/${etag}` }))).toEqual([400, 'INVALID_INPUT']);
    expect(await readProblem(await patch({ 'if-match': etag }, { role: 'viewer', ifMatch: user.etag }))).toEqual([
      400,
      'INVALID_INPUT',
    ]);
    const updated = await patch({ 'if-match': etag });
    expect([updated.status, updated.headers.get('etag')]).toEqual([200, expect.not.stringContaining(etag)]);
    expect(await readProblem(await patch({ 'if-match': etag }))).toEqual([412, 'STALE_EDIT']);
    expect((await patch({ 'if-match': '*' })).status).toBe(200);
    expect(
      await readProblem(await post(`${url}/v1/nodes/join-tokens`, { ...admin, 'if-match': etag }, { kind: 'cluster' })),
    ).toEqual([400, 'INVALID_INPUT']);
  });
});
