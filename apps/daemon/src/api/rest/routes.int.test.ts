import http from 'node:http';
import { ProblemSchema } from '@quorate/core/errors/problem';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it, type MockInstance, vi } from 'vitest';
import { useRealApi } from '../../main/testing/real-api';

const api = useRealApi('127.0.60.5');
let spies: MockInstance[];
beforeEach(() => {
  const { cluster, events, tokens } = api.services;
  spies = [
    vi.spyOn(cluster, 'removeMember'),
    vi.spyOn(cluster, 'simulate'),
    vi.spyOn(events, 'list'),
    vi.spyOn(tokens, 'create'),
  ];
});
/** Returns the inputs that have reached a service since the last call. */
const takeInputs = (): unknown[] => {
  const inputs = spies.flatMap(({ mock }) => mock.calls.map(([input]) => input));
  for (const spy of spies) spy.mockClear();
  return inputs;
};

/** The ID of no member, so the service answers a valid removal with 404. */
const id = '6e32';
const JSON_TYPE = { 'content-type': 'application/json' };
const call = (method: string, path: string, body?: string | object) =>
  fetch(api.url + path, {
    method,
    headers: { ...api.as.admin, ...(body !== undefined && JSON_TYPE) },
    ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });
const readProblem = async (response: Response) => {
  expect(response.headers.get('content-type')).toBe('application/problem+json');
  const problem = ProblemSchema.parse(await response.json());
  expect(problem.status).toBe(response.status);
  expect(problem.requestId).toBe(response.headers.get('x-request-id'));
  return [problem.status, problem.code];
};

describe('REST routes', () => {
  it('serve each GET request with the corresponding procedure', async () => {
    expect(await (await call('GET', '/v1/cluster/members')).json()).toMatchObject({ members: [{ name: 'n1' }] });
    expect((await call('HEAD', '/v1/cluster')).status).toBe(200);
  });

  it('return 201 for a created resource and pass the parsed input to the service', async () => {
    const response = await call('POST', '/v1/nodes/join-tokens', { kind: 'cluster', ttl: '2h', maxUses: 3 });
    expect([response.status, await response.json()]).toMatchObject([
      201,
      { token: { maxUses: 3, createdBy: expect.stringContaining('admin') } },
    ]);
    expect(takeInputs()).toMatchObject([{ kind: 'cluster', ttl: 7_200_000, maxUses: 3 }]);
  });

  it.each([
    ['in the query', `/v1/cluster/members/${id}?force=true`, undefined, true],
    ['in the body', `/v1/cluster/members/${id}`, { force: true }, true],
    ['false in the query', `/v1/cluster/members/${id}?force=false`, undefined, false],
    ['missing', `/v1/cluster/members/${id}`, undefined, false],
  ])('parse the force parameter when it is %s', async (_name, path, body, force) => {
    expect((await call('DELETE', path, body)).status).toBe(404);
    expect(takeInputs()).toEqual([{ id, force }]);
  });

  it('accept an empty object, but no other body, on an endpoint without input', async () => {
    expect((await call('POST', '/v1/audit/verify', {})).status).toBe(200);
    expect(await readProblem(await call('POST', '/v1/audit/verify', { from: 1 }))).toEqual([400, 'INVALID_INPUT']);
  });

  it('treat an empty body with a JSON content type as no body', async () => {
    expect((await call('DELETE', `/v1/cluster/members/${id}`, '')).status).toBe(404);
  });

  it.each([
    ['a boolean that is a word', 'DELETE', `/v1/cluster/members/${id}?force=yes`, undefined],
    ['a boolean that is a number', 'DELETE', `/v1/cluster/members/${id}?force=1`, undefined],
    ['an empty boolean', 'DELETE', `/v1/cluster/members/${id}?force=`, undefined],
    ['a boolean as text in the body', 'DELETE', `/v1/cluster/members/${id}`, { force: 'false' }],
    ['a value given twice', 'DELETE', `/v1/cluster/members/${id}?force=true&force=false`, undefined],
    ['a value in query and body', 'DELETE', `/v1/cluster/members/${id}?force=true`, { force: true }],
    ['an id in path and body', 'DELETE', `/v1/cluster/members/${id}`, { id }],
    ['a malformed ID', 'DELETE', '/v1/cluster/members/N2', undefined],
    ['an unknown query parameter', 'GET', '/v1/cluster?verbose=true', undefined],
    ['an unknown query parameter of an event stream', 'GET', '/v1/cluster/watch?since=1', undefined],
    ['an unknown key in a body', 'POST', '/v1/nodes/join-tokens', { kind: 'cluster', admin: true }],
    ['"__proto__" in a query', 'GET', '/v1/events?__proto__=1', undefined],
    ['"__proto__" in a body', 'POST', '/v1/nodes/join-tokens', '{"kind":"cluster","__proto__":{"maxUses":3}}'],
    ['a number as text', 'POST', '/v1/nodes/join-tokens', { kind: 'cluster', maxUses: '3' }],
    ['a body that is not an object', 'POST', '/v1/cluster/simulate', '["a"]'],
    ['a body that is not JSON', 'POST', '/v1/cluster/simulate', '{"down":'],
    ['no body where one is needed', 'POST', '/v1/nodes/join-tokens', undefined],
    ['a POST with query parameters', 'POST', '/v1/nodes/join-tokens?kind=cluster', { kind: 'cluster' }],
    ['a number that is not an integer', 'GET', '/v1/events?limit=1.5', undefined],
    ['a number with a sign', 'GET', '/v1/events?limit=%2B5', undefined],
    ['a number in hex', 'GET', '/v1/events?limit=0x10', undefined],
    ['a number beyond its bounds', 'GET', '/v1/events?limit=201', undefined],
    ['a ttl beyond its bounds', 'POST', '/v1/nodes/join-tokens', { kind: 'cluster', ttl: '25h' }],
    ['a path that is not valid', 'GET', '/v1/cluster/members/%zz/removal', undefined],
  ])('reject %s', async (_name, method, path, body) => {
    expect(await readProblem(await call(method, path, body))).toEqual([400, 'INVALID_INPUT']);
    expect(takeInputs()).toEqual([]);
  });

  it.each([
    ['a form', 'application/x-www-form-urlencoded'],
    ['plain text', 'text/plain'],
    ['a multipart form', 'multipart/form-data; boundary=x'],
    ['missing', ''],
  ])('return 415 if the content type is %s', async (_name, type) => {
    const status = await new Promise<number | undefined>((resolve, reject) => {
      const headers = { ...api.as.admin, ...(type === '' ? {} : { 'content-type': type }) };
      const request = http.request(`${api.url}/v1/nodes/join-tokens`, { method: 'POST', headers }, (response) => {
        response.resume();
        resolve(response.statusCode);
      });
      request.once('error', reject);
      request.end('{"kind":"cluster"}');
    });
    expect(status).toBe(415);
    expect(takeInputs()).toEqual([]);
  });

  it('serve an alias like its primary path', async () => {
    for (const path of ['/v1/jobs', '/v1/tasks'])
      expect(await (await call('GET', `${path}?limit=3&queue=empty`)).json()).toEqual({ jobs: [], nextCursor: null });
    for (const path of ['/v1/jobs/x1234567', '/v1/tasks/x1234567', '/v1/tasks/x1234567/cancel'])
      expect(await readProblem(await call(path.endsWith('cancel') ? 'POST' : 'GET', path))).toEqual([404, 'NOT_FOUND']);
    expect(await readProblem(await call('DELETE', '/v1/tasks/x1234567'))).toEqual([404, 'NOT_FOUND']);
  });

  it('return 413 for a body that exceeds 64 KiB or the limit of the endpoint', async () => {
    const payload = (bytes: number) => ({ payload: { text: 'x'.repeat(bytes) } });
    const bulkBody = (bytes: number) => ({
      jobs: Array.from({ length: 10 }, () => ({ kind: 'a.b', ...payload(bytes / 10) })),
    });
    const tooLarge = [413, 'PAYLOAD_TOO_LARGE'];
    for (const prefix of [
      '/v1/cluster/simulate',
      '/trpc/cluster.simulate',
      '/trpc/jobs.enqueue,jobs.enqueue',
      '/trpc/nothing',
    ])
      expect([prefix, await readProblem(await call('POST', prefix, { down: ['x'.repeat(70_000)] }))]).toEqual([
        prefix,
        tooLarge,
      ]);
    for (const path of ['/v1/jobs', '/v1/tasks', '/trpc/jobs.enqueue']) {
      expect([200, 202]).toContain((await call('POST', path, { kind: 'a.b', ...payload(250_000) })).status);
      expect(await readProblem(await call('POST', path, { kind: 'a.b', ...payload(400_000) }))).toEqual(tooLarge);
    }
    for (const path of ['/v1/jobs/bulk', '/trpc/jobs.enqueueMany']) {
      expect([200, 202]).toContain((await call('POST', path, bulkBody(2_000_000))).status);
      expect(await readProblem(await call('POST', path, bulkBody(2_200_000)))).toEqual(tooLarge);
    }
  });

  it('enforce the size limit on a body without a Content-Length', async () => {
    const body = new ReadableStream({
      start: (stream) => {
        stream.enqueue(new TextEncoder().encode(`{"down":["${'x'.repeat(70_000)}"]}`));
        stream.close();
      },
    });
    const response = await fetch(`${api.url}/trpc/cluster.simulate`, {
      method: 'POST',
      headers: { ...api.as.admin, ...JSON_TYPE },
      body,
      duplex: 'half',
    } as RequestInit);
    expect(await readProblem(response)).toEqual([413, 'PAYLOAD_TOO_LARGE']);
  });

  it('return the error of a service with its HTTP status', async () => {
    expect(await readProblem(await call('GET', '/v1/cluster/members/ff/removal'))).toEqual([404, 'MEMBER_NOT_FOUND']);
  });

  it('name the invalid field in an error without echoing its value', async () => {
    const response = await call('POST', '/v1/nodes/join-tokens', { kind: 'qrt_api_pasted_by_mistake' });
    const text = await response.text();
    expect(JSON.parse(text)).toMatchObject({ data: { issues: [{ path: 'kind' }] } });
    expect(text).not.toContain('pasted');
  });

  it('do not modify the schemas, so tRPC still rejects a string for a number', async () => {
    expect((await call('GET', '/v1/events?limit=5')).status).toBe(200);
    expect(takeInputs()).toMatchObject([{ limit: 5 }]);
    expect((await call('GET', `/trpc/events.list?input=${encodeURIComponent('{"limit":"5"}')}`)).status).toBe(400);
  });
});

const runs = { numRuns: 150 };
const texts = fc.oneof(
  fc.string(),
  fc.string({ unit: 'binary' }),
  fc.constantFrom('true', 'false', '0', '1', '', 'null', 'NaN', '1e3', ' 5', '５', 'yes', 'on'),
);
const names = fc.oneof(
  fc.constantFrom('force', 'id', 'limit', 'cursor', 'down', '__proto__', 'constructor', 'toString'),
  fc.string(),
);
const query = fc.array(fc.tuple(names, texts), { maxLength: 4 }).map((pairs) => new URLSearchParams(pairs));

/** Sends a request, and returns the response status and the inputs that reached a service. */
const send = async (method: string, path: string, body?: string): Promise<{ status: number; inputs: unknown[] }> => {
  const response = await call(method, path, body);
  await response.arrayBuffer();
  return { status: response.status, inputs: takeInputs() };
};

describe('REST routes with arbitrary requests', () => {
  it('force a removal only if the query is exactly force=true, and reject malformed queries', async () => {
    await fc.assert(
      fc.property(query, async (params) => {
        const { status, inputs } = await send('DELETE', `/v1/cluster/members/${id}?${params}`);
        const pairs = [...params];
        const [name, text] = pairs[0] ?? [];
        const isValid =
          pairs.length === 0 || (pairs.length === 1 && name === 'force' && (text === 'true' || text === 'false'));
        expect(status).toBe(isValid ? 404 : 400);
        expect(inputs).toEqual(isValid ? [{ id, force: text === 'true' }] : []);
      }),
      runs,
    );
  });

  it('accept a limit only if it is a plain integer within its bounds', async () => {
    await fc.assert(
      fc.property(
        fc.oneof(fc.integer({ min: -300, max: 300 }).map(String), fc.double().map(String), texts),
        async (text) => {
          const { status, inputs } = await send('GET', `/v1/events?limit=${encodeURIComponent(text)}`);
          const isValid = /^[1-9]\d*$/.test(text) && Number(text) <= 200;
          expect(status).toBe(isValid ? 200 : 400);
          expect(inputs).toMatchObject(isValid ? [{ limit: Number(text) }] : []);
        },
      ),
      runs,
    );
  });

  it('pass the body to the service without coercing any value', async () => {
    const body = fc.oneof(
      fc.record(
        { down: fc.oneof(fc.array(fc.oneof(fc.string(), fc.integer(), fc.boolean())), fc.anything()) },
        { requiredKeys: [] },
      ),
      fc.dictionary(names, fc.jsonValue()),
      fc.jsonValue(),
    );
    await fc.assert(
      fc.property(body, async (value) => {
        const text = JSON.stringify(value) ?? '';
        const { status, inputs } = await send('POST', '/v1/cluster/simulate', text);
        expect([200, 400, 404]).toContain(status);
        if (status !== 400)
          expect(inputs).toEqual([{ down: [], links: [], ...(text === '' ? {} : (JSON.parse(text) as object)) }]);
        else expect(inputs).toEqual([]);
      }),
      runs,
    );
  });

  it('never respond with a server error', async () => {
    const path = fc.oneof(
      fc.webPath(),
      fc
        .array(texts, { maxLength: 5 })
        .map((parts) => `/v1/cluster/members/${parts.map((part) => encodeURIComponent(part)).join('/')}`),
      fc.array(texts).map((parts) => `/trpc/${parts.map((part) => encodeURIComponent(part)).join('.')}`),
    );
    await fc.assert(
      fc.property(
        fc.constantFrom('GET', 'POST', 'DELETE', 'PUT', 'PATCH', 'OPTIONS'),
        path,
        query,
        fc.option(fc.string(), { nil: undefined }),
        async (method, urlPath, params, body) => {
          // Skip the event streams, which never end.
          fc.pre(!/^\/(v1|trpc)\/(cluster|events)[/.]watch/.test(urlPath));
          const { status } = await send(
            method,
            `${urlPath === '' ? '/' : urlPath}?${params}`,
            method === 'GET' ? undefined : body,
          );
          expect(status).toBeLessThan(500);
        },
      ),
      runs,
    );
  });
});
