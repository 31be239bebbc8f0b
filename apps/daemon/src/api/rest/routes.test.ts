import http from 'node:http';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fakeServices, member } from '../testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../testing/serve-public';

let served: ServedPublic;
const fake = fakeServices();
beforeAll(async () => {
  served = await servePublic({ fake });
});
afterAll(() => served.close());
beforeEach(() => {
  fake.calls.length = 0;
});

const n2 = member('n2').id;
const json = { ...asAdmin, 'content-type': 'application/json' };
const call = (
  method: string,
  path: string,
  body?: string | object,
  headers: Record<string, string> = body === undefined ? asAdmin : json,
) =>
  fetch(served.url + path, {
    method,
    headers,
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
    expect(await (await call('GET', '/v1/cluster')).json()).toMatchObject({ clusterId: 'c0ffee00c0ffee00' });
    expect(await (await call('GET', '/v1/cluster/members')).json()).toMatchObject({
      members: [{ name: 'n1' }, { name: 'n2' }, { name: 'n3' }],
    });
    expect(await (await call('GET', `/v1/cluster/members/${n2}/removal`)).json()).toMatchObject({ verdict: 'unsafe' });
    expect(await (await call('GET', '/v1/nodes/join-tokens')).json()).toMatchObject({ tokens: [{ id: 'tok-1' }] });
    expect((await call('HEAD', '/v1/cluster')).status).toBe(200);
  });

  it('return 201 for a created resource and pass the parsed input to the service', async () => {
    const response = await call('POST', '/v1/nodes/join-tokens', { kind: 'cluster', ttl: '2h', maxUses: 3 });
    expect([response.status, await response.json()]).toMatchObject([201, { plaintext: 'qrt_join_secret' }]);
    expect(fake.calls).toMatchObject([
      {
        name: 'create',
        args: [
          { kind: 'cluster', ttl: 7_200_000, maxUses: 3 },
          { kind: 'api-token', role: 'admin' },
        ],
      },
    ]);
  });

  it.each([
    ['in the query', `/v1/cluster/members/${n2}?force=true`, undefined, true],
    ['in the body', `/v1/cluster/members/${n2}`, { force: true }, true],
    ['false in the query', `/v1/cluster/members/${n2}?force=false`, undefined, false],
    ['missing', `/v1/cluster/members/${n2}`, undefined, false],
  ])('parse the force parameter when it is %s', async (_name, path, body, force) => {
    expect((await call('DELETE', path, body)).status).toBe(200);
    expect(fake.calls).toMatchObject([{ name: 'removeMember', args: [{ id: n2, force }, {}] }]);
  });

  it('accept an empty object, but no other body, on an endpoint without input', async () => {
    expect((await call('POST', '/v1/audit/verify', {})).status).toBe(200);
    expect(await readProblem(await call('POST', '/v1/audit/verify', { from: 1 }))).toEqual([400, 'INVALID_INPUT']);
  });

  it('treat an empty body with a JSON content type as no body', async () => {
    expect((await call('DELETE', `/v1/cluster/members/${n2}`, undefined, json)).status).toBe(200);
  });

  it.each([
    ['a boolean that is a word', 'DELETE', `/v1/cluster/members/${n2}?force=yes`, undefined],
    ['a boolean that is a number', 'DELETE', `/v1/cluster/members/${n2}?force=1`, undefined],
    ['an empty boolean', 'DELETE', `/v1/cluster/members/${n2}?force=`, undefined],
    ['a boolean as text in the body', 'DELETE', `/v1/cluster/members/${n2}`, { force: 'false' }],
    ['a value given twice', 'DELETE', `/v1/cluster/members/${n2}?force=true&force=false`, undefined],
    ['a value in query and body', 'DELETE', `/v1/cluster/members/${n2}?force=true`, { force: true }],
    ['an id in path and body', 'DELETE', `/v1/cluster/members/${n2}`, { id: n2 }],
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
    expect(fake.calls).toEqual([]);
  });

  it.each([
    ['a form', 'application/x-www-form-urlencoded'],
    ['plain text', 'text/plain'],
    ['a multipart form', 'multipart/form-data; boundary=x'],
    ['missing', ''],
  ])('return 415 if the content type is %s', async (_name, type) => {
    const status = await new Promise<number | undefined>((resolve, reject) => {
      const headers = { ...asAdmin, ...(type === '' ? {} : { 'content-type': type }) };
      const request = http.request(`${served.url}/v1/nodes/join-tokens`, { method: 'POST', headers }, (response) => {
        response.resume();
        resolve(response.statusCode);
      });
      request.once('error', reject);
      request.end('{"kind":"cluster"}');
    });
    expect(status).toBe(415);
    expect(fake.calls).toEqual([]);
  });

  it('serve an alias like its primary path', async () => {
    for (const path of ['/v1/jobs', '/v1/tasks'])
      expect(await (await call('GET', `${path}?limit=3`)).json()).toEqual({ jobs: [], nextCursor: null });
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
      expect((await call('POST', path, { kind: 'a.b', ...payload(250_000) })).status).toBe(500);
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
    const response = await fetch(`${served.url}/trpc/cluster.simulate`, {
      method: 'POST',
      headers: json,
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
    expect(fake.calls).toMatchObject([{ name: 'events', args: [{ limit: 5 }] }]);
    expect((await call('GET', `/trpc/events.list?input=${encodeURIComponent('{"limit":"5"}')}`)).status).toBe(400);
  });
});
