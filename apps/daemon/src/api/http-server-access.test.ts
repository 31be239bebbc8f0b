// Tests authorization, the session cookie, CORS and ETags on a real public listener with fake services.

import { AppError } from '@quorate/core/errors/app-error';
import { ProblemSchema } from '@quorate/core/errors/problem';
import type { FastifyRequest } from 'fastify';
import { afterEach, describe, expect, it } from 'vitest';
import { lookUpCaller } from './http/authenticate';
import {
  ACCESS_TOKEN,
  ADMIN_TOKEN,
  COOKIE,
  ENDED_TOKEN,
  EXPIRED_TOKEN,
  OPERATOR_TOKEN,
  RESET_TOKEN,
  SCOPED_TOKEN,
  VIEWER_TOKEN,
} from './testing/fake-access';
import { clusterStatus, fakeServices } from './testing/fake-services';
import { type ServedPublic, servePublic } from './testing/serve-public';

const OTHER_REPLICA = 'https://n2.example:8080';
const openServers: ServedPublic[] = [];
const serve = async (overrides: Parameters<typeof servePublic>[0] = {}): Promise<ServedPublic> => {
  const served = await servePublic({
    publicUrls: () => ['https://n1.example:8080', `${OTHER_REPLICA}/`],
    ...overrides,
  });
  openServers.push(served);
  return served;
};
afterEach(async () => {
  await Promise.all(openServers.splice(0).map((server) => server.close()));
});

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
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
const signInBody = { userName: 'ada', password: 'correct horse battery' };

describe('roles and scopes on the public listener', () => {
  it('enforces the role of each caller and reports the required role', async () => {
    const { url, services } = await serve();
    const createJoinToken = (token: string) => post(`${url}/v1/nodes/join-tokens`, bearer(token), { kind: 'cluster' });
    expect((await fetch(`${url}/v1/cluster`, { headers: bearer(VIEWER_TOKEN) })).status).toBe(200);
    expect(await readProblem(await createJoinToken(VIEWER_TOKEN))).toEqual([403, 'FORBIDDEN']);
    expect(ProblemSchema.parse(await (await createJoinToken(OPERATOR_TOKEN)).json())).toMatchObject({
      code: 'FORBIDDEN',
      hint: expect.stringContaining('membership.admission_role: operator'),
      data: { neededRole: 'admin', setting: 'membership.admission_role' },
    });
    expect((await createJoinToken(ADMIN_TOKEN)).status).toBe(201);
    const rejected = ProblemSchema.parse(
      await (await fetch(`${url}/v1/users`, { headers: bearer(OPERATOR_TOKEN) })).json(),
    );
    expect(rejected).toMatchObject({ code: 'FORBIDDEN', data: { neededRole: 'admin', role: 'operator' } });
    expect(services.calls.map(({ name }) => name)).toEqual(['create']);
  });

  it('lets operators create join tokens if the admission role is operator', async () => {
    const fake = fakeServices();
    const { url } = await serve({
      fake: { ...fake, cluster: { ...fake.cluster, status: () => clusterStatus({ admissionRole: 'operator' }) } },
    });
    expect((await post(`${url}/v1/nodes/join-tokens`, bearer(OPERATOR_TOKEN), { kind: 'cluster' })).status).toBe(201);
    expect(
      await readProblem(await post(`${url}/v1/nodes/join-tokens`, bearer(VIEWER_TOKEN), { kind: 'cluster' })),
    ).toEqual([403, 'FORBIDDEN']);
  });

  it('limits an API token to its scopes', async () => {
    const { url } = await serve();
    expect((await post(`${url}/v1/nodes/join-tokens`, bearer(SCOPED_TOKEN), { kind: 'cluster' })).status).toBe(201);
    const rejected = await fetch(`${url}/v1/cluster`, { headers: bearer(SCOPED_TOKEN) });
    expect([rejected.status, await rejected.json()]).toMatchObject([403, { code: 'FORBIDDEN' }]);
    expect((await fetch(`${url}/v1/session`, { headers: bearer(SCOPED_TOKEN) })).status).toBe(200);
  });

  it('allows only a password change after a password reset', async () => {
    const { url } = await serve();
    expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: bearer(RESET_TOKEN) }))).toEqual([
      403,
      'PASSWORD_CHANGE_REQUIRED',
    ]);
    expect((await post(`${url}/v1/account/password`, bearer(RESET_TOKEN), { current: 'a', next: 'b' })).status).toBe(
      200,
    );
  });

  it('returns SETUP_NEEDED to an unauthenticated client until the first user exists', async () => {
    const fake = fakeServices();
    fake.setNeedsSetup(true);
    const { url } = await serve({ fake });
    expect(await readProblem(await fetch(`${url}/v1/cluster`))).toEqual([409, 'SETUP_NEEDED']);
    expect(await (await fetch(`${url}/v1/session/start`)).json()).toEqual({ needsSetup: true, oidc: null });
  });

  it('rejects access.init, which creates the first administrator', async () => {
    const { url, services } = await serve();
    const response = await post(`${url}/trpc/access.init`, bearer('qrt_api_admin'), {
      userName: 'eve',
      password: 'long enough, is it',
    });
    expect(response.status).toBe(403);
    expect(services.calls).toEqual([]);
  });

  it('returns STARTING instead of UNAUTHENTICATED until users and tokens are loaded', async () => {
    const fake = fakeServices();
    const { url } = await serve({ fake: { ...fake, authenticate: { ...fake.authenticate, isKnown: () => false } } });
    expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: bearer(OPERATOR_TOKEN) }))).toEqual([
      503,
      'STARTING',
    ]);
    expect(await readProblem(await post(`${url}/v1/session`, {}, signInBody))).toEqual([503, 'STARTING']);
  });

  it('gives requests and open streams the reason why all credentials are blocked', async () => {
    const reason = new AppError('STARTING', { message: 'waiting for n1' });
    const base = fakeServices();
    const fake = {
      ...base,
      authenticate: { ...base.authenticate, isKnown: () => false, getBlockReason: () => reason },
    };
    const { url } = await serve({ fake });
    const response = await fetch(`${url}/v1/cluster`, { headers: bearer(OPERATOR_TOKEN) });
    expect(await response.json()).toMatchObject({ code: 'STARTING', detail: reason.message });
    // A stream looks its caller up again. Without an error, it would end with `SESSION_EXPIRED`, which is final.
    const request = { headers: { authorization: `Bearer ${OPERATOR_TOKEN}` } } as FastifyRequest;
    expect(lookUpCaller(request, fake).error).toBe(reason);
  });

  it('returns SESSION_EXPIRED for an ended session without counting a failed authentication', async () => {
    const { url } = await serve({ limits: { failuresPerMinute: 2 } });
    for (let attempt = 0; attempt < 4; attempt += 1)
      expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: bearer(ENDED_TOKEN) }))).toEqual([
        401,
        'SESSION_EXPIRED',
      ]);
    // The token of an ended session must not prevent a new sign-in.
    expect((await post(`${url}/v1/session`, bearer(ENDED_TOKEN), signInBody)).status).toBe(201);
  });

  it('returns UNAUTHENTICATED for an expired access token without rate limiting, and allows a refresh', async () => {
    const { url } = await serve({ limits: { failuresPerMinute: 2 } });
    for (let attempt = 0; attempt < 4; attempt += 1)
      expect(await readProblem(await fetch(`${url}/v1/cluster`, { headers: bearer(EXPIRED_TOKEN) }))).toEqual([
        401,
        'UNAUTHENTICATED',
      ]);
    const cookie = { cookie: `quorate-session=${COOKIE}`, ...bearer(EXPIRED_TOKEN) };
    expect((await fetch(`${url}/v1/session/refresh`, { method: 'POST', headers: cookie })).status).toBe(200);
  });

  it('closes the event stream of a session that was ended on another replica', async () => {
    const fake = fakeServices();
    const { url } = await serve({ fake });
    const response = await fetch(`${url}/v1/cluster/watch`, { headers: bearer(ACCESS_TOKEN) });
    const text = response.text();
    await expect.poll(fake.watchers).toBe(1);
    fake.endSession();
    expect(await text).toMatch(/event: problem\ndata: .*SESSION_EXPIRED/);
    await expect.poll(fake.watchers).toBe(0);
  });
});

describe('session cookie', () => {
  it('is HttpOnly and SameSite=Strict, and never appears in the response body', async () => {
    const { url } = await serve();
    const response = await post(`${url}/v1/session`, {}, signInBody);
    expect(response.headers.getSetCookie()).toEqual([
      `quorate-session=${COOKIE}; Max-Age=604800; Path=/; HttpOnly; SameSite=Strict`,
    ]);
    expect(await response.text()).not.toContain(COOKIE);
  });

  it('has the __Host- prefix and the Secure attribute if the browser uses TLS', async () => {
    const { url } = await serve({ behindProxy: true });
    const [cookie] = (
      await post(`${url}/v1/session`, { 'x-forwarded-proto': 'https', 'x-forwarded-host': 'ha.example' }, signInBody)
    ).headers.getSetCookie();
    expect(cookie).toBe(`__Host-quorate-session=${COOKIE}; Max-Age=604800; Path=/; HttpOnly; Secure; SameSite=Strict`);
  });

  it('is also set by a sign-in over tRPC', async () => {
    const { url } = await serve();
    expect((await post(`${url}/trpc/session.signIn`, {}, signInBody)).headers.getSetCookie()[0]).toContain(COOKIE);
  });

  it('is not set by a failed sign-in', async () => {
    const { url } = await serve();
    for (const path of ['/v1/session', '/trpc/session.signIn']) {
      const response = await post(url + path, {}, { ...signInBody, password: 'wrong' });
      expect([response.status, response.headers.getSetCookie()]).toEqual([401, []]);
    }
  });

  it('is accepted only for refreshing its session and signing out', async () => {
    const { url, services } = await serve();
    const cookie = { cookie: `quorate-session=${COOKIE}` };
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
    expect(services.calls.map(({ name }) => name)).toEqual(['refresh', 'end']);
  });

  it('is rejected after its session has ended, or if another origin sends it', async () => {
    const fake = fakeServices();
    const { url } = await serve({ fake });
    const cookie = { cookie: `quorate-session=${COOKIE}` };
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
    fake.endSession();
    expect(await readProblem(await refresh(cookie))).toEqual([401, 'UNAUTHENTICATED']);
    expect(fake.calls).toEqual([]);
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
    const { url, services } = await serve();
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
            ...bearer(OPERATOR_TOKEN),
            cookie: `quorate-session=${COOKIE}`,
            ...headers,
            'content-type': type,
          },
          body: '{"kind":"cluster"}',
        });
        expect(await readProblem(response)).toEqual([403, 'CROSS_SITE']);
        expect(response.headers.get('access-control-allow-origin')).toBeNull();
      }
    }
    expect(services.calls).toEqual([]);
  });

  it('are allowed from the dashboard of another replica, without cookies', async () => {
    const { url } = await serve();
    const response = await post(
      `${url}/v1/nodes/join-tokens`,
      { ...bearer(ADMIN_TOKEN), origin: OTHER_REPLICA },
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
        headers: { ...bearer(VIEWER_TOKEN), origin: OTHER_REPLICA },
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
    const { url, services } = await serve();
    const admin = { ...bearer('qrt_api_admin'), 'content-type': 'application/json' };
    const current = await fetch(`${url}/v1/users/u-ada`, { headers: admin });
    expect(current.headers.get('etag')).toBe('"7"');
    const patch = (headers: Record<string, string>, body: object = { role: 'viewer' }) =>
      fetch(`${url}/v1/users/u-ada`, {
        method: 'PATCH',
        headers: { ...admin, ...headers },
        body: JSON.stringify(body),
      });
    expect(await readProblem(await patch({ 'if-match': '"6"' }))).toEqual([412, 'STALE_EDIT']);
    expect(await readProblem(await patch({ 'if-match': 'W/"7"' }))).toEqual([400, 'INVALID_INPUT']);
    expect(await readProblem(await patch({ 'if-match': '"7"' }, { role: 'viewer', ifMatch: '7' }))).toEqual([
      400,
      'INVALID_INPUT',
    ]);
    const updated = await patch({ 'if-match': '"7"' });
    expect([updated.status, updated.headers.get('etag')]).toEqual([200, '"8"']);
    expect((await patch({ 'if-match': '*' })).status).toBe(200);
    expect(services.calls[0]?.args[0]).toMatchObject({ id: 'u-ada', role: 'viewer', ifMatch: '7' });
    expect(
      await readProblem(
        await post(`${url}/v1/nodes/join-tokens`, { ...admin, 'if-match': '"7"' }, { kind: 'cluster' }),
      ),
    ).toEqual([400, 'INVALID_INPUT']);
  });
});
