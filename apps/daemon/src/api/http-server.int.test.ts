import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, vi } from 'vitest';
import { useRealApi } from '../main/testing/real-api';
import { createPublicServer } from './http-server';
import { createEventStream } from './rest/event-stream';

const api = useRealApi('127.0.60.1');
const { serve } = api;

const readProblem = async (response: Response) => ProblemSchema.parse(await response.json());

describe('public listener', () => {
  it('rejects REST and tRPC calls without credentials before they reach a service', async () => {
    const { url } = api;
    const spies = [
      vi.spyOn(api.services.tokens, 'create'),
      vi.spyOn(api.services.cluster, 'removeMember'),
      vi.spyOn(api.services.events, 'list'),
    ];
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
    for (const spy of spies) expect(spy).not.toHaveBeenCalled();
  });

  it('returns the same problem details over tRPC and REST', async () => {
    const { url } = api;
    const rest = await readProblem(await fetch(`${url}/v1/cluster/members/ff/removal`, { headers: api.as.admin }));
    const response = await fetch(`${url}/trpc/cluster.previewRemoval?input=${encodeURIComponent('{"id":"ff"}')}`, {
      headers: api.as.admin,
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
    for (const path of ['/v1/cluster', '/trpc/cluster.status', '/metrics']) {
      const response = await fetch(url + path, { headers: api.as.admin });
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
    vi.spyOn(api.services.cluster, 'members').mockImplementation(() => JSON.parse('{secret'));
    const { url } = await serve({ logger });
    const response = await fetch(`${url}/v1/cluster/members`, {
      headers: { ...api.as.admin, 'x-request-id': 'trace-12345' },
    });
    const text = await response.text();
    expect(response.status).toBe(500);
    expect(text).toContain('"requestId":"trace-12345"');
    expect(text).not.toContain('secret');
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatchObject([{ requestId: 'trace-12345' }, 'request failed']);
  });

  it('returns 500 instead of a response that does not match its schema', async () => {
    const { url, services } = api;
    const status = { ...services.cluster.status(), generation: -1 };
    vi.spyOn(services.cluster, 'status').mockReturnValue(status);
    expect((await fetch(`${url}/v1/cluster`, { headers: api.as.admin })).status).toBe(500);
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
    expect((await fetch(`${url}/v1/cluster`, { headers: api.as.admin })).status).toBe(200);
  });

  it('rate limits an address, except for health checks and authenticated requests', async () => {
    const { url } = await serve({ limits: { requestsPerMinute: 2 } });
    for (const path of ['/openapi.json', '/nowhere']) await fetch(url + path);
    const limited = await fetch(`${url}/nowhere`);
    expect([limited.status, (await readProblem(limited)).code]).toEqual([429, 'RATE_LIMITED']);
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
    expect((await fetch(`${url}/v1/cluster`, { headers: api.as.admin })).status).toBe(200);
  });

  it('sends security and cache-control headers', async () => {
    const { url } = api;
    const { headers } = await fetch(`${url}/v1/cluster`, { headers: api.as.admin });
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
    const forwarded = { ...api.as.admin, 'x-forwarded-for': '6.6.6.6, 7.7.7.7' };
    const removeMember = vi.spyOn(api.services.cluster, 'removeMember');
    for (const behindProxy of [true, false])
      await fetch(`${(await serve({ behindProxy })).url}/v1/cluster/members/ff`, {
        method: 'DELETE',
        headers: forwarded,
      });
    expect(removeMember.mock.calls.map(([, caller]) => caller)).toMatchObject([
      { from: '7.7.7.7' },
      { from: expect.stringMatching(/^127\./) },
    ]);
  });

  it('fails with LISTEN_FAILED and names the port if the address is in use', async () => {
    const port = Number(new URL((await serve()).url).port);
    const deps = {
      services: () => null,
      logger: silentLogger,
      certificate: null,
      dashboardDir: null,
      behindProxy: false,
    };
    const second = await createPublicServer(deps);
    await expect(second.listen({ host: '127.0.23.1', port })).rejects.toMatchObject({
      code: 'LISTEN_FAILED',
      message: expect.stringContaining(String(port)),
    });
    await second.close();
  });

  it('returns the metrics to a viewer in the Prometheus text format, and to nobody without credentials', async () => {
    const response = await fetch(`${api.url}/metrics`, { headers: api.as.viewer });
    expect(response.headers.get('content-type')).toContain('text/plain; version=0.0.4');
    expect(await response.text()).toMatch(/^# TYPE quorate_/m);
    expect((await readProblem(await fetch(`${api.url}/metrics`))).status).toBe(401);
  });

  it('accepts a token only in the Authorization header', async () => {
    const token = api.as.admin.authorization.replace('Bearer ', '');
    const { url } = api;
    for (const path of [
      `/v1/cluster?token=${token}`,
      `/trpc/cluster.status?connectionParams=${encodeURIComponent(JSON.stringify({ token }))}`,
    ]) {
      expect((await fetch(url + path)).status).toBe(401);
    }
  });
});

describe('tRPC', () => {
  const input = (value: unknown): string => `input=${encodeURIComponent(JSON.stringify(value))}`;

  it.each([
    ['a query', 200, '"result"', 'cluster.status', 'GET'],
    ['a query with invalid input', 400, 'INVALID_INPUT', `events.list?${input({ limit: 'x' })}`, 'GET'],
    ['an unauthenticated query', 401, 'UNAUTHENTICATED', 'cluster.status', 'anonymous'],
    ['a mutation', 200, '"result"', 'joinTokens.create', { kind: 'cluster' }],
    ['a mutation with invalid input', 400, 'INVALID_INPUT', 'joinTokens.create', { more: 1 }],
    ['an unauthenticated subscription', 200, 'UNAUTHENTICATED', 'cluster.watch', 'anonymous'],
    ['an unauthenticated subscription with frequent pings', 200, 'UNAUTHENTICATED', 'cluster.watch?pulse', 'anonymous'],
    ['a subscription with invalid input', 200, 'INVALID_INPUT', `cluster.watch?${input({ more: 1 })}`, 'GET'],
  ])('answers %s with status %i and forbids caching', async (_name, status, text, path, request) => {
    const headers = { 'content-type': 'application/json', ...(request !== 'anonymous' && api.as.admin) };
    const init = typeof request === 'string' ? { headers } : { method: 'POST', headers, body: JSON.stringify(request) };
    const response = await fetch(`${api.url}/trpc/${path}`, init);
    expect(response.status).toBe(status);
    expect(await response.text()).toContain(text);
    expect(response.headers.get('cache-control')).toContain('no-store');
    expect(response.headers.get('vary')).toContain('Origin');
    expect(response.headers.has('www-authenticate')).toBe(status === 401);
  });
});

/** Collects the text of a stream. `until` reads until the text matches, and `rest` reads to the end of the stream. */
const createReader = (response: Response) => {
  const body = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  return {
    until: async (pattern: RegExp): Promise<string> => {
      while (!pattern.test(text)) {
        const chunk = await body?.read();
        if (chunk === undefined || chunk.done) throw new Error(`the stream ended: ${text}`);
        text += chunk.value;
      }
      return text;
    },
    rest: async (): Promise<string> => {
      for (let chunk = await body?.read(); chunk !== undefined && !chunk.done; chunk = await body?.read())
        text += chunk.value;
      return text;
    },
  };
};

describe('event streams', () => {
  it.each([
    ['REST', '/v1/cluster/watch'],
    ['tRPC', '/trpc/cluster.watch'],
  ])('over %s send the current state and then every change, each with an ID', async (_name, path) => {
    const watch = vi.spyOn(api.services.cluster, 'watch');
    const stop = new AbortController();
    const headers = { ...api.as.admin, accept: 'text/event-stream' };
    const stream = createReader(await fetch(api.url + path, { headers, signal: stop.signal }));
    await stream.until(/raftTerm[\s\S]*id: \d{4}-|id: \d{4}-[\s\S]*raftTerm/);
    await api.replica.call('mutation', 'joinTokens.create', { kind: 'cluster' });
    await stream.until(/raftTerm[\s\S]*raftTerm/);
    stop.abort();
    await expect.poll(() => watch.mock.calls.map(([signal]) => signal.aborted)).toEqual([true]);
  });

  it('over tRPC send frequent pings if the client requests them with ?pulse', async () => {
    const { url } = api;
    const stop = new AbortController();
    await createReader(
      await fetch(`${url}/trpc/cluster.watch?pulse`, { headers: api.as.admin, signal: stop.signal }),
    ).until(/(event: ping\ndata: \n\n+){4}/);
    stop.abort();
  });

  it('apply backpressure to the source, and close the source when the client disconnects', async () => {
    let produced = 0;
    let isSourceClosed = false;
    const events = (async function* () {
      try {
        for (; ; produced += 1) yield 'x'.repeat(100_000);
      } finally {
        isSourceClosed = true;
      }
    })();
    const stream = createEventStream(events, { requestId: 'r', signal: new AbortController().signal });
    await once(stream, 'readable');
    await setImmediate();
    expect(produced).toBeLessThanOrEqual(1);
    stream.destroy();
    await expect.poll(() => isSourceClosed).toBe(true);
  });

  it('over REST contain no empty event, either before the first event or while idle', async () => {
    let releaseEvent = (): void => {};
    const eventReleased = new Promise<void>((resolve) => {
      releaseEvent = resolve;
    });
    const events = async function* () {
      await eventReleased;
      yield { term: 4 };
    };
    let text = '';
    for await (const chunk of createEventStream(events(), {
      requestId: 'r',
      signal: new AbortController().signal,
      pingMs: 1,
    })) {
      text += chunk;
      if (text.includes('keepalive')) releaseEvent();
    }
    expect(text).toMatch(/^retry: 1000\n(: keepalive\n)+data: \{"term":4\}\n\n$/);
  });

  it('over REST end with a problem event when the replica stops', async () => {
    const { url, close } = await serve();
    const stream = createReader(await fetch(`${url}/v1/cluster/watch`, { headers: api.as.admin }));
    await stream.until(/raftTerm/);
    await close();
    // A stream that remained open until the end of the grace period would be destroyed without this event.
    expect(await stream.rest()).toMatch(/event: problem\ndata: .*"code":"STOPPING"/);
  });

  it('over tRPC end with an error that makes clients reconnect when the replica stops', async () => {
    const { url, close } = await serve();
    const stream = createReader(await fetch(`${url}/trpc/cluster.watch`, { headers: api.as.admin }));
    await stream.until(/raftTerm/);
    await close();
    const text = await stream.rest();
    expect(text).toMatch(/event: serialized-error\ndata: .*"code":"STOPPING"/);
    expect(text).not.toContain('event: return');
  });

  it('report an error that occurs mid-stream without revealing its details', async () => {
    const failing = async function* () {
      yield api.services.cluster.status();
      throw new TypeError('a secret detail');
    };
    vi.spyOn(api.services.cluster, 'watch').mockImplementation(failing);
    const { url } = api;
    const text = await createReader(await fetch(`${url}/v1/cluster/watch`, { headers: api.as.admin })).rest();
    expect(text).toMatch(/event: problem\ndata: .*"code":"INTERNAL"/);
    expect(text).not.toContain('secret');
  });
});

describe('job streams over REST', () => {
  const read = async (path: string, headers: Record<string, string> = {}) =>
    (await fetch(`${api.url}/v1/jobs/${path}`, { headers: { ...api.as.admin, ...headers } })).text();
  const enqueue = async () =>
    ((await api.replica.call('mutation', 'jobs.enqueue', { kind: 'report.make' })) as { job: { id: string } }).job.id;

  it('send the job each time it changes', async () => {
    const id = await enqueue();
    const stream = createReader(await fetch(`${api.url}/v1/jobs/${id}/watch`, { headers: api.as.admin }));
    await stream.until(/"phase":"queued"/);
    await api.replica.call('mutation', 'jobs.cancel', { id });
    expect(await stream.rest()).toContain('"phase":"cancelled"');
  });

  it('take the job ID from the path and resume after the last received line', async () => {
    const id = await enqueue();
    await api.replica.call('mutation', 'jobs.cancel', { id });
    const watchLog = vi.spyOn(api.services.jobs, 'watchLog');
    expect(await read(`${id}/log/watch`, { 'last-event-id': '5' })).toContain('"isFinished":true');
    await read(`${id}/log/watch?lastEventId=3`);
    await read(`${id}/log/watch`);
    expect(watchLog.mock.calls.map(([request]) => request)).toEqual([5, 3, 0].map((after) => ({ id, after })));
  });

  it('reject a malformed job ID and report an unknown job', async () => {
    expect(await read('NO/log/watch')).toContain('INVALID_INPUT');
    expect(await read('nosuchjob/log/watch')).toContain('NOT_FOUND');
  });
});

describe('admin socket', () => {
  it('runs procedures as the local administrator without a token', async () => {
    const create = vi.spyOn(api.services.tokens, 'create');
    await api.replica.call('mutation', 'joinTokens.create', { kind: 'cluster' });
    expect(create.mock.calls[0]?.[1].actor).toMatchObject({
      kind: 'admin-socket',
      name: 'local administrator',
      from: 'admin-socket',
      role: 'admin',
    });
  });
});
