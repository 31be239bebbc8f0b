import { ProblemSchema } from '@quorate/core/errors/problem';
import { afterEach, describe, expect, it } from 'vitest';
import { ADMIN_TOKEN } from './testing/fake-access';
import { clusterStatus, fakeServices, member } from './testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from './testing/serve-public';

const openServers: ServedPublic[] = [];
const serve = async (...args: Parameters<typeof servePublic>): Promise<ServedPublic> => {
  const served = await servePublic(...args);
  openServers.push(served);
  return served;
};
afterEach(async () => {
  await Promise.all(openServers.splice(0).map((server) => server.close()));
});

const readProblem = async (response: Response) => ProblemSchema.parse(await response.json());

describe('public listener', () => {
  it('rejects REST and tRPC calls without credentials before they reach a service', async () => {
    const { url, services } = await serve();
    const attempts = [
      fetch(`${url}/v1/cluster`),
      fetch(`${url}/v1/cluster/watch`),
      fetch(`${url}/v1/events`),
      fetch(`${url}/v1/nodes/join-tokens`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: '{"kind":"cluster"}',
      }),
      fetch(`${url}/v1/cluster/members/1a`, { method: 'DELETE' }),
      fetch(`${url}/trpc/cluster.status`),
      fetch(`${url}/trpc/joinTokens.create`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: '{"kind":"cluster"}',
      }),
    ];
    for (const response of await Promise.all(attempts)) {
      expect(response.status).toBe(401);
      expect(response.headers.get('www-authenticate')).toContain('Bearer');
    }
    expect(services.calls).toEqual([]);
  });

  it('returns the same problem details over tRPC and REST', async () => {
    const { url } = await serve();
    const rest = await readProblem(await fetch(`${url}/v1/cluster/members/ff/removal`, { headers: asAdmin }));
    const response = await fetch(`${url}/trpc/cluster.previewRemoval?input=${encodeURIComponent('{"id":"ff"}')}`, {
      headers: asAdmin,
    });
    const body = (await response.json()) as { error: { data: { problem: unknown } } };
    const trpc = ProblemSchema.parse(body.error.data.problem);
    expect(response.status).toBe(404);
    expect({ ...trpc, requestId: '' }).toEqual({ ...rest, requestId: '' });
    expect(trpc).toMatchObject({ code: 'MEMBER_NOT_FOUND', data: { id: 'ff' } });
    expect(trpc.requestId).toBe(response.headers.get('x-request-id'));
    expect(JSON.stringify(body)).not.toContain('stack');
  });

  it('returns STARTING for API calls and answers health checks until the services are available', async () => {
    const { url } = await serve({ services: () => null });
    for (const path of ['/v1/cluster', '/trpc/cluster.status']) {
      const response = await fetch(url + path, { headers: asAdmin });
      expect(response.status).toBe(503);
      expect(await response.text()).toContain('STARTING');
    }
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
    const ready = await fetch(`${url}/readyz`);
    expect([ready.status, await ready.json()]).toEqual([503, { status: 'fail', reason: 'this replica is starting' }]);
  });

  it('hides the details of an unexpected error and logs it once with the request ID', async () => {
    const lines: unknown[] = [];
    const log = (...args: unknown[]) => void lines.push(args);
    const logger = { debug: () => undefined, info: log, warn: log, error: log, child: () => logger };
    const fake = fakeServices();
    const { url } = await serve({
      logger,
      fake: { ...fake, cluster: { ...fake.cluster, members: () => JSON.parse('{secret') as never } },
    });
    const response = await fetch(`${url}/v1/cluster/members`, {
      headers: { ...asAdmin, 'x-request-id': 'trace-12345' },
    });
    const text = await response.text();
    expect(response.status).toBe(500);
    expect(text).toContain('"requestId":"trace-12345"');
    expect(text).not.toContain('secret');
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatchObject([{ requestId: 'trace-12345' }, 'request failed']);
  });

  it('returns 500 instead of a response that does not match its schema', async () => {
    const fake = fakeServices();
    const { url } = await serve({
      fake: { ...fake, cluster: { ...fake.cluster, status: () => ({ ...clusterStatus(), generation: -1 }) } },
    });
    expect((await fetch(`${url}/v1/cluster`, { headers: asAdmin })).status).toBe(500);
  });

  it('returns 429 after too many invalid credentials from an address, but still accepts valid ones', async () => {
    const { url } = await serve({ limits: { failuresPerMinute: 3 } });
    const wrong = { authorization: 'Bearer qrt_api_wrong' };
    const statuses: number[] = [];
    for (let attempt = 0; attempt < 5; attempt += 1)
      statuses.push((await fetch(`${url}/v1/cluster`, { headers: wrong })).status);
    expect(statuses).toEqual([401, 401, 401, 429, 429]);
    const limited = await fetch(`${url}/trpc/cluster.status`, { headers: wrong });
    expect(limited.status).toBe(429);
    expect(Number(limited.headers.get('retry-after'))).toBeGreaterThan(0);
    expect((await fetch(`${url}/v1/cluster`, { headers: asAdmin })).status).toBe(200);
  });

  it('rate limits an address, except for health checks and authenticated requests', async () => {
    const { url } = await serve({ limits: { requestsPerMinute: 2 } });
    for (const path of ['/openapi.json', '/nowhere']) await fetch(url + path);
    const limited = await fetch(`${url}/nowhere`);
    expect([limited.status, (await readProblem(limited)).code]).toEqual([429, 'RATE_LIMITED']);
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
    expect((await fetch(`${url}/v1/cluster`, { headers: asAdmin })).status).toBe(200);
  });

  it('sends security and cache-control headers', async () => {
    const { url } = await serve();
    const { headers } = await fetch(`${url}/v1/cluster`, { headers: asAdmin });
    expect(Object.fromEntries(headers)).toMatchObject({
      'cache-control': 'no-store',
      'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
      'x-content-type-options': 'nosniff',
      'x-frame-options': 'DENY',
      'referrer-policy': 'no-referrer',
    });
    expect(headers.get('strict-transport-security')).toBeNull();
    expect(headers.get('access-control-allow-origin')).toBeNull();
  });

  it('trusts the last X-Forwarded-For entry only when it is behind a proxy', async () => {
    const forwarded = { ...asAdmin, 'x-forwarded-for': '6.6.6.6, 7.7.7.7' };
    for (const [behindProxy, from] of [
      [true, '7.7.7.7'],
      [false, '127.0.23.1'],
    ] as const) {
      const { url, services } = await serve({ behindProxy });
      const target = url.replace('127.0.23.1', '127.0.23.1');
      await fetch(`${target}/v1/cluster/members/${member('n2').id}`, { method: 'DELETE', headers: forwarded });
      const actor = services.calls[0]?.args[1] as { from: string };
      if (behindProxy) expect(actor.from).toBe(from);
      else expect(actor.from).toMatch(/^127\./);
    }
  });

  it('fails with LISTEN_FAILED and names the port if the address is in use', async () => {
    const { url } = await serve();
    const port = Number(new URL(url).port);
    const { createPublicServer } = await import('./http-server');
    const { silentLogger } = await import('@quorate/kit/logger');
    const second = await createPublicServer({
      services: () => null,
      logger: silentLogger,
      certificate: null,
      dashboardDir: null,
      behindProxy: false,
    });
    await expect(second.listen({ host: '127.0.23.1', port })).rejects.toMatchObject({
      code: 'LISTEN_FAILED',
      message: expect.stringContaining(String(port)),
    });
    await second.close();
  });

  it('accepts a token only in the Authorization header', async () => {
    const { url } = await serve();
    for (const path of [
      `/v1/cluster?token=${ADMIN_TOKEN}`,
      `/trpc/cluster.status?connectionParams=${encodeURIComponent(JSON.stringify({ token: ADMIN_TOKEN }))}`,
    ]) {
      expect((await fetch(url + path)).status).toBe(401);
    }
  });
});
