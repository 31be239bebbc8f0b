import { describe, expect, expectTypeOf, it } from 'vitest';
import * as z from 'zod';
import { createHandler, createWorker, NonRetryableError } from './create-worker';
import type { WorkerRun } from './published';
import { createQueue } from './queue';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, errorResponse, okResponse } from './testing/fake-cluster';

const FIRST = 'http://a.test';
const SECOND = 'http://b.test';
const kind = 'email.send';
const payload = z.object({ to: z.email(), tags: z.string().transform((text) => text.split(',')) });
const valid = { to: 'ops@example.net', tags: 'a,b' };
const toId = (index: number): string => `job${String(index).padStart(6, '0')}`;
const never = new Promise<never>(() => undefined);

type Body = { jobs: unknown[]; ids: string[]; wait: number };
const setUp = (respond: (body: Body) => Response | Promise<Response>) => {
  const cluster = createFakeCluster([FIRST, SECOND]);
  for (const url of [FIRST, SECOND]) cluster.replica(url).respond = ({ body }) => respond(JSON.parse(body ?? '{}'));
  const client = createQuorateClient({ endpoints: [FIRST, SECOND], credentials: 't', ports: { fetch: cluster.fetch } });
  const bodies = (): Body[] => cluster.requests.map(({ body }) => JSON.parse(body ?? '{}'));
  return { cluster, client, bodies };
};
const accept = ({ jobs }: Body): Response =>
  okResponse(
    jobs ? { results: jobs.map((_, i) => ({ id: toId(i), isNew: true })) } : { job: { id: toId(0) }, isNew: true },
  );
const settle = (ids: readonly string[], fields: object = {}): Response =>
  okResponse({ jobs: ids.map((id) => ({ id, phase: 'succeeded', result: id, error: null, ...fields })), rejected: [] });

describe('enqueue', () => {
  it('sends the input of the schema, with durations converted and defaults merged', async () => {
    const { client, bodies } = setUp(accept);
    const defaults = { retry: { attempts: 3 }, timeout: 1_500, secrets: ['to'] };
    const options = { delay: 30 * 86_400_000 + 1, retry: { first: '2s' }, secrets: ['tags'] };
    await createQueue(client, { kind, payload, defaults }).enqueue(valid, options);
    const expected = { delay: '2592001s', retry: { attempts: 3, first: '2s' }, timeout: '1500ms' };
    expect(bodies()).toEqual([{ kind, payload: valid, secrets: ['to', 'tags'], ...expected }]);
  });

  it('accepts a negative delay, a time in milliseconds, a numeric key, and zero for no retry or timeout', async () => {
    const { client, bodies } = setUp(accept);
    const queue = createQueue(client, { kind });
    await queue.enqueue({}, { delay: -5.5, uniqueKey: 42, retry: { attempts: 0 }, timeout: 0 });
    await queue.enqueue({}, { runAt: 1_000 });
    expect(bodies()).toEqual([
      { kind, payload: {}, delay: '0ms', uniqueKey: '42', retry: { attempts: 1 }, timeout: '0ms' },
      { kind, payload: {}, runAt: '1970-01-01T00:00:01.000Z' },
    ]);
  });

  it.each([
    ['a synchronous schema', payload, { ...valid, to: 'x' }],
    ['an asynchronous schema', z.object({ to: z.string().refine(async () => false) }), valid],
    ['a value that JSON changes', z.object({ to: z.date() }), { to: new Date() }],
  ])('names the invalid field and sends nothing for %s', async (_, schema: z.ZodType, value) => {
    const { client, bodies } = setUp(accept);
    await expect(createQueue(client, { kind, payload: schema }).enqueue(value)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      message: expect.stringContaining('payload.to: '),
    });
    expect(bodies()).toEqual([]);
  });
});

describe('an unknown option', () => {
  it.each([
    [{ jobId: 'x' }, 'Use idempotencyKey'],
    [{ startAfter: 60 }, 'Use delay'],
    [{ attempts: 3 }, 'Use retry: { attempts }'],
    [{ retry: { limit: 3 } }, 'Valid options: attempts, first'],
  ])('is rejected before anything is sent: %j', async (options: object, hint) => {
    const { client, bodies } = setUp(accept);
    const queue = createQueue(client, { kind });
    const error = { code: 'INVALID_INPUT', hint: expect.stringContaining(hint) };
    await expect(queue.enqueue({}, options)).rejects.toMatchObject(error);
    expect(await queue.enqueueMany([{ payload: {}, ...options }])).toMatchObject([{ ok: false, error }]);
    await expect(queue.enqueueMany([{ payload: {} }], options)).rejects.toThrow('enqueueMany has no option');
    expect(() => createQueue(client, { kind, defaults: options })).toThrow('has no option');
    expect(() => createWorker(queue, () => null, options)).toThrow('createWorker has no option');
    expect(bodies()).toEqual([]);
  });
});

describe('enqueueMany', () => {
  it('reads one chunk at a time and returns an outcome for each job', async () => {
    let read = 0;
    const readAtRequest: number[] = [];
    const { client } = setUp((body) => {
      readAtRequest.push(read);
      return accept(body);
    });
    function* generate() {
      while (read++ < 1_200) yield { payload: read === 2 ? { ...valid, to: 'x' } : valid };
    }
    const outcomes = await createQueue(client, { kind, payload }).enqueueMany(generate());
    expect(readAtRequest).toEqual([500, 1_000, 1_201]);
    expect(outcomes).toHaveLength(1_200);
    expect(outcomes.flatMap(({ ok }, index) => (ok ? [] : [index]))).toEqual([1]);
  });

  it('does not send the remaining jobs during an outage', async () => {
    const { client, cluster, bodies } = setUp(() => errorResponse('NO_QUORUM', 503));
    for (const url of [FIRST, SECOND]) cluster.replica(url).isReady = false;
    const outcomes = await createQueue(client, { kind }).enqueueMany(Array(1_200).fill({ payload: {} }));
    expect(bodies()).toHaveLength(1);
    expect(outcomes[0]).toMatchObject({ error: { data: { mayBeApplied: true } } });
    expect(outcomes[1_199]).toMatchObject({ error: { code: 'NO_QUORUM', data: { outcome: 'not-applied' } } });
  });
});

describe('waitForResult', () => {
  it('shares requests among thousands of waits, and asks again for unfinished jobs', async () => {
    const { client, bodies } = setUp(({ ids }) => settle(ids.slice(0, 600)));
    const queue = createQueue(client, { kind, result: z.string().transform((id) => `<${id}>`) });
    const ids = Array.from({ length: 5_000 }, (_, index) => toId(index));
    expect(await Promise.all(ids.map((id) => queue.waitForResult(id)))).toEqual(ids.map((id) => `<${id}>`));
    expect(bodies().length).toBeLessThan(15);
    expect(Math.max(...bodies().map((body) => body.ids.length))).toBe(1_000);
  });

  it('serves a new wait while earlier requests are still waiting', async () => {
    const { client, bodies } = setUp(({ wait, ids }) => (wait > 1 ? never : settle(ids)));
    const queue = createQueue(client, { kind });
    const stop = new AbortController();
    const earlier = [];
    for (const index of [1, 2, 3]) {
      earlier.push(queue.waitForResult(toId(index), { signal: stop.signal }).catch(({ code }) => code));
      await expect.poll(() => bodies().length, { interval: 1 }).toBe(index);
    }
    for (const id of [toId(4), toId(5)]) expect(await queue.waitForResult(id)).toBe(id);
    stop.abort();
    expect(await Promise.all(earlier)).toEqual(['CANCELLED', 'CANCELLED', 'CANCELLED']);
  });

  it.each([
    ['failed', 'JOB_FAILED'],
    ['cancelled', 'JOB_CANCELLED'],
    ['quarantined', 'JOB_QUARANTINED'],
  ])('rejects for a %s job with %s', async (phase, code) => {
    const error = { code: 'BLOCKED', message: 'the address is blocked' };
    const { client } = setUp(({ ids }) => settle(ids, { phase, error }));
    await expect(createQueue(client, { kind }).waitForResult(toId(1))).rejects.toMatchObject({ code, data: { error } });
  });

  it('rejects only the waits for a deleted job and for a malformed ID', async () => {
    const rejected = [{ id: toId(1), error: { code: 'NOT_FOUND', message: 'deleted', hint: '', data: {} } }];
    const { client } = setUp(({ ids }) => (ids.length > 1 ? okResponse({ jobs: [], rejected }) : settle(ids)));
    const queue = createQueue(client, { kind });
    const waits = [toId(1), '?', toId(2)].map((id) => queue.waitForResult(id).catch(({ code }) => code));
    expect(await Promise.all(waits)).toEqual(['NOT_FOUND', 'INVALID_INPUT', toId(2)]);
  });

  it('times out one caller, and serves another caller of the same job after a failover', async () => {
    const { client, cluster } = setUp(({ ids }) => settle(ids, { result: null }));
    cluster.replica(FIRST).respond = () => never;
    const queue = createQueue(client, { kind, result: z.void() });
    const result = queue.waitForResult(toId(1));
    await expect(queue.waitForResult(toId(1), { timeoutMs: 5 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    cluster.replica(FIRST).set('dead');
    expect(await result).toBeUndefined();
  });
});

describe('createHandler', () => {
  const queue = createQueue(setUp(accept).client, { kind, payload, result: z.int().transform(String) });
  const run = {} as WorkerRun;

  it('passes the output of the payload schema, and stores the result without its transform', async () => {
    expect(await createHandler(queue, ({ tags }) => tags.length)(valid, run)).toBe(2);
  });

  it('fails a job permanently for an invalid payload, an invalid result or a NonRetryableError', async () => {
    const invalid = { code: 'INVALID_INPUT', isFinal: true };
    await expect(createHandler(queue, () => 1)({ to: 'x' }, run)).rejects.toMatchObject(invalid);
    await expect(createHandler(queue, () => 1.5)(valid, run)).rejects.toMatchObject(invalid);
    const blocked = createHandler(queue, () => Promise.reject(new NonRetryableError('blocked', { code: 'BLOCKED' })));
    await expect(blocked(valid, run)).rejects.toMatchObject({ code: 'BLOCKED', isFinal: true });
  });

  it('infers the types of payloads and results from the schemas', () => {
    expectTypeOf(queue.enqueue).parameter(0).toEqualTypeOf<{ to: string; tags: string }>();
    expectTypeOf(queue.waitForResult).returns.resolves.toEqualTypeOf<string>();
    createHandler(queue, (received) => {
      expectTypeOf(received).toEqualTypeOf<{ to: string; tags: string[] }>();
      return 1;
    });
    // @ts-expect-error The handler must return the input of the result schema.
    createHandler(queue, () => 'one');
  });
});
