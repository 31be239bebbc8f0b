import { ProblemSchema } from '@quorate/core/errors/problem';
import { afterEach, describe, expect, it } from 'vitest';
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

const SIBLING = 'https://n2.example:8080';
const open: ServedPublic[] = [];
const serve = async (part: Parameters<typeof servePublic>[0] = {}): Promise<ServedPublic> => {
  const served = await servePublic({ publicUrls: () => ['https://n1.example:8080', `${SIBLING}/`], ...part });
  open.push(served);
  return served;
};
afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
});

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const post = (url: string, headers: Record<string, string>, body: unknown = {}) =>
  fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
const refusal = async (response: Response) => {
  const problem = ProblemSchema.parse(await response.json());
  return [response.status, problem.code];
};
const signInBody = { userName: 'ada', password: 'correct horse battery' };

describe('roles and scopes at the public listener', () => {
  it('let each caller do what its role may, and name the role that is missing', async () => {
    const { url, services } = await serve();
    const minting = (token: string) => post(`${url}/v1/nodes/join-tokens`, bearer(token), { kind: 'cluster' });
    expect((await fetch(`${url}/v1/cluster`, { headers: bearer(VIEWER_TOKEN) })).status).toBe(200);
    expect(await refusal(await minting(VIEWER_TOKEN))).toEqual([403, 'FORBIDDEN']);
    expect(ProblemSchema.parse(await (await minting(OPERATOR_TOKEN)).json())).toMatchObject({
      code: 'FORBIDDEN',
      hint: expect.stringContaining('membership.admission_role: operator'),
      data: { neededRole: 'admin', setting: 'membership.admission_role' },
    });
    expect((await minting(ADMIN_TOKEN)).status).toBe(201);
    const refused = ProblemSchema.parse(
      await (await fetch(`${url}/v1/users`, { headers: bearer(OPERATOR_TOKEN) })).json(),
    );
    expect(refused).toMatchObject({ code: 'FORBIDDEN', data: { neededRole: 'admin', role: 'operator' } });
    expect(services.calls.map(({ name }) => name)).toEqual(['create']);
  });

  it('let operators let hosts in where the configuration says so', async () => {
    const fake = fakeServices();
    const { url } = await serve({
      fake: { ...fake, cluster: { ...fake.cluster, status: () => clusterStatus({ admissionRole: 'operator' }) } },
    });
    expect((await post(`${url}/v1/nodes/join-tokens`, bearer(OPERATOR_TOKEN), { kind: 'cluster' })).status).toBe(201);
    expect(await refusal(await post(`${url}/v1/nodes/join-tokens`, bearer(VIEWER_TOKEN), { kind: 'cluster' }))).toEqual(
      [403, 'FORBIDDEN'],
    );
  });

  it('keep an API token to its scopes', async () => {
    const { url } = await serve();
    expect((await post(`${url}/v1/nodes/join-tokens`, bearer(SCOPED_TOKEN), { kind: 'cluster' })).status).toBe(201);
    expect(await refusal(await fetch(`${url}/v1/cluster`, { headers: bearer(SCOPED_TOKEN) }))).toEqual([
      403,
      'FORBIDDEN',
    ]);
    expect((await fetch(`${url}/v1/session`, { headers: bearer(SCOPED_TOKEN) })).status).toBe(200);
  });

  it('let who must change the password do that alone', async () => {
    const { url } = await serve();
    expect(await refusal(await fetch(`${url}/v1/cluster`, { headers: bearer(RESET_TOKEN) }))).toEqual([
      403,
      'PASSWORD_CHANGE_REQUIRED',
    ]);
    expect((await post(`${url}/v1/account/password`, bearer(RESET_TOKEN), { current: 'a', next: 'b' })).status).toBe(
      200,
    );
  });

  it('tell a stranger that set-up is needed while there is nobody', async () => {
    const fake = fakeServices();
    fake.setNeedsSetup(true);
    const { url } = await serve({ fake });
    expect(await refusal(await fetch(`${url}/v1/cluster`))).toEqual([409, 'SETUP_NEEDED']);
    expect(await (await fetch(`${url}/v1/session/start`)).json()).toEqual({ needsSetup: true, oidc: null });
  });

  it('never serve the making of the first administrator', async () => {
    const { url, services } = await serve();
    const response = await post(`${url}/trpc/access.init`, bearer('qrt_api_admin'), {
      userName: 'eve',
      password: 'long enough, is it',
    });
    expect(response.status).toBe(403);
    expect(services.calls).toEqual([]);
  });

  it('say STARTING, not UNAUTHENTICATED, until users and tokens are known', async () => {
    const fake = fakeServices();
    const { url } = await serve({ fake: { ...fake, authenticate: { ...fake.authenticate, isKnown: () => false } } });
    expect(await refusal(await fetch(`${url}/v1/cluster`, { headers: bearer(OPERATOR_TOKEN) }))).toEqual([
      503,
      'STARTING',
    ]);
    expect(await refusal(await post(`${url}/v1/session`, {}, signInBody))).toEqual([503, 'STARTING']);
  });

  it('say that a session has ended, and do not count that as a wrong secret', async () => {
    const { url } = await serve({ limits: { failuresPerMinute: 2 } });
    for (let at = 0; at < 4; at += 1)
      expect(await refusal(await fetch(`${url}/v1/cluster`, { headers: bearer(ENDED_TOKEN) }))).toEqual([
        401,
        'SESSION_EXPIRED',
      ]);
    // An access token that ran out must not keep anybody from signing in.
    expect((await post(`${url}/v1/session`, bearer(ENDED_TOKEN), signInBody)).status).toBe(201);
  });

  it('say of an access token that ran out that it can be renewed, as often as it comes', async () => {
    const { url } = await serve({ limits: { failuresPerMinute: 2 } });
    for (let at = 0; at < 4; at += 1)
      expect(await refusal(await fetch(`${url}/v1/cluster`, { headers: bearer(EXPIRED_TOKEN) }))).toEqual([
        401,
        'UNAUTHENTICATED',
      ]);
    const cookie = { cookie: `quorate-session=${COOKIE}`, ...bearer(EXPIRED_TOKEN) };
    expect((await fetch(`${url}/v1/session/refresh`, { method: 'POST', headers: cookie })).status).toBe(200);
  });

  it('end the event stream of a session that has ended elsewhere', async () => {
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

describe('the session cookie', () => {
  it('is for this origin alone and out of reach for scripts, and never in a body', async () => {
    const { url } = await serve();
    const response = await post(`${url}/v1/session`, {}, signInBody);
    expect(response.headers.getSetCookie()).toEqual([
      `quorate-session=${COOKIE}; Max-Age=604800; Path=/; HttpOnly; SameSite=Strict`,
    ]);
    expect(await response.text()).not.toContain(COOKIE);
  });

  it('carries a name that no neighbour can plant, and Secure, where the browser speaks TLS', async () => {
    const { url } = await serve({ behindProxy: true });
    const [cookie] = (
      await post(`${url}/v1/session`, { 'x-forwarded-proto': 'https', 'x-forwarded-host': 'ha.example' }, signInBody)
    ).headers.getSetCookie();
    expect(cookie).toBe(`__Host-quorate-session=${COOKIE}; Max-Age=604800; Path=/; HttpOnly; Secure; SameSite=Strict`);
  });

  it('comes over tRPC, too', async () => {
    const { url } = await serve();
    expect((await post(`${url}/trpc/session.signIn`, {}, signInBody)).headers.getSetCookie()[0]).toContain(COOKIE);
  });

  it('is not set by a sign-in that failed', async () => {
    const { url } = await serve();
    for (const where of ['/v1/session', '/trpc/session.signIn']) {
      const response = await post(url + where, {}, { ...signInBody, password: 'wrong' });
      expect([response.status, response.headers.getSetCookie()]).toEqual([401, []]);
    }
  });

  it('renews and ends its session, and does nothing else', async () => {
    const { url, services } = await serve();
    const cookie = { cookie: `quorate-session=${COOKIE}` };
    expect((await post(`${url}/v1/session/refresh`, cookie, { more: 1 })).status).toBe(400);
    expect((await fetch(`${url}/v1/session/refresh`, { method: 'POST', headers: cookie })).status).toBe(200);
    expect(await refusal(await post(`${url}/v1/nodes/join-tokens`, cookie, { kind: 'cluster' }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    expect(await refusal(await fetch(`${url}/v1/cluster`, { headers: cookie }))).toEqual([401, 'UNAUTHENTICATED']);
    expect(await refusal(await fetch(`${url}/v1/session`, { headers: cookie }))).toEqual([401, 'UNAUTHENTICATED']);
    const ended = await post(`${url}/v1/session/end`, { ...cookie, origin: url });
    expect(ended.headers.getSetCookie()[0]).toMatch(/^quorate-session=; Max-Age=0;/);
    expect(services.calls.map(({ name }) => name)).toEqual(['refresh', 'end']);
  });

  it('is worth nothing once its session has ended, or when another origin sends it', async () => {
    const fake = fakeServices();
    const { url } = await serve({ fake });
    const cookie = { cookie: `quorate-session=${COOKIE}` };
    const refresh = (headers: Record<string, string>) =>
      fetch(`${url}/v1/session/refresh`, { method: 'POST', headers });
    expect(await refusal(await refresh({ ...cookie, origin: SIBLING }))).toEqual([401, 'UNAUTHENTICATED']);
    expect(await refusal(await refresh({ ...cookie, origin: 'https://evil.example' }))).toEqual([403, 'CROSS_SITE']);
    expect(await refusal(await refresh({ cookie: 'quorate-session=qrt_session_guessed' }))).toEqual([
      401,
      'UNAUTHENTICATED',
    ]);
    fake.endSession();
    expect(await refusal(await refresh(cookie))).toEqual([401, 'UNAUTHENTICATED']);
    expect(fake.calls).toEqual([]);
  });
});

describe('requests that another site causes', () => {
  it.each([
    ['another origin', { origin: 'https://evil.example' }],
    ['the same host on another port', { origin: 'http://127.0.23.1:1' }],
    ['a sandboxed page', { origin: 'null' }],
    ['a browser that says so', { 'sec-fetch-site': 'cross-site' }],
    ['an origin that only looks like a replica', { origin: `${SIBLING}.evil.example` }],
  ] as const)(
    'are refused before they are read when they come from %s, whatever they prove',
    async (_name, headers) => {
      const { url, services } = await serve();
      for (const type of [
        'application/json',
        'text/plain',
        'application/x-www-form-urlencoded',
        'multipart/form-data; boundary=x',
      ]) {
        for (const where of ['/v1/nodes/join-tokens', '/trpc/joinTokens.create', '/v1/session', '/v1/session/end']) {
          const response = await fetch(url + where, {
            method: 'POST',
            headers: {
              ...bearer(OPERATOR_TOKEN),
              cookie: `quorate-session=${COOKIE}`,
              ...headers,
              'content-type': type,
            },
            body: '{"kind":"cluster"}',
          });
          expect(await refusal(response)).toEqual([403, 'CROSS_SITE']);
          expect(response.headers.get('access-control-allow-origin')).toBeNull();
        }
      }
      expect(services.calls).toEqual([]);
    },
  );

  it('are welcome from pages of other replicas, without credentials of the browser', async () => {
    const { url } = await serve();
    const response = await post(
      `${url}/v1/nodes/join-tokens`,
      { ...bearer(ADMIN_TOKEN), origin: SIBLING },
      { kind: 'cluster' },
    );
    expect(response.status).toBe(201);
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'access-control-allow-origin': SIBLING,
      'access-control-expose-headers': expect.stringContaining('etag'),
      vary: expect.stringContaining('Origin'),
    });
    expect(response.headers.get('access-control-allow-credentials')).toBeNull();
  });

  it('may ask first what they may send; strangers get no answer to that', async () => {
    const { url } = await serve();
    const ask = (origin: string) =>
      fetch(`${url}/trpc/joinTokens.create`, {
        method: 'OPTIONS',
        headers: {
          origin,
          'access-control-request-method': 'POST',
          'access-control-request-headers': 'authorization,idempotency-key',
        },
      });
    const welcome = await ask(SIBLING);
    expect([welcome.status, welcome.headers.get('access-control-allow-methods')]).toEqual([
      204,
      'GET, HEAD, POST, PUT, PATCH, DELETE',
    ]);
    for (const name of [
      'authorization',
      'content-type',
      'idempotency-key',
      'if-match',
      'last-event-id',
      'x-request-id',
    ])
      expect(welcome.headers.get('access-control-allow-headers')).toContain(name);
    expect((await ask('https://evil.example')).headers.get('access-control-allow-origin')).toBeNull();
  });

  it('read event streams and refusals of other replicas', async () => {
    const { url } = await serve();
    for (const where of ['/v1/cluster/watch', '/trpc/cluster.watch']) {
      const controller = new AbortController();
      const response = await fetch(url + where, {
        headers: { ...bearer(VIEWER_TOKEN), origin: SIBLING },
        signal: controller.signal,
      });
      expect([response.status, response.headers.get('access-control-allow-origin')]).toEqual([200, SIBLING]);
      controller.abort();
    }
    const refused = await fetch(`${url}/v1/cluster`, { headers: { origin: SIBLING } });
    expect([refused.status, refused.headers.get('access-control-allow-origin')]).toEqual([401, SIBLING]);
  });
});

describe('two people who edit one record', () => {
  it('are told its version, and the second that the first was faster', async () => {
    const { url, services } = await serve();
    const admin = { ...bearer('qrt_api_admin'), 'content-type': 'application/json' };
    const shown = await fetch(`${url}/v1/users/u-ada`, { headers: admin });
    expect(shown.headers.get('etag')).toBe('"7"');
    const patch = (headers: Record<string, string>, body: object = { role: 'viewer' }) =>
      fetch(`${url}/v1/users/u-ada`, {
        method: 'PATCH',
        headers: { ...admin, ...headers },
        body: JSON.stringify(body),
      });
    expect(await refusal(await patch({ 'if-match': '"6"' }))).toEqual([412, 'STALE_EDIT']);
    expect(await refusal(await patch({ 'if-match': 'W/"7"' }))).toEqual([400, 'INVALID_INPUT']);
    expect(await refusal(await patch({ 'if-match': '"7"' }, { role: 'viewer', ifMatch: '7' }))).toEqual([
      400,
      'INVALID_INPUT',
    ]);
    const done = await patch({ 'if-match': '"7"' });
    expect([done.status, done.headers.get('etag')]).toEqual([200, '"8"']);
    expect((await patch({ 'if-match': '*' })).status).toBe(200);
    expect(services.calls[0]?.args[0]).toMatchObject({ id: 'u-ada', role: 'viewer', ifMatch: '7' });
    expect(
      await refusal(await post(`${url}/v1/nodes/join-tokens`, { ...admin, 'if-match': '"7"' }, { kind: 'cluster' })),
    ).toEqual([400, 'INVALID_INPUT']);
  });
});
