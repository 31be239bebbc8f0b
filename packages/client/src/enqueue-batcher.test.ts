// Tests `client.enqueue` against fake replicas. The ID of each job is "id-" followed by the number in its payload.

import { getEventListeners } from 'node:events';
import type { AnyRouter } from '@trpc/server';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { toClientError } from './client-error';
import { BUFFER_LIMITS, type EnqueueOptions } from './enqueue-batcher';
import { platformPorts } from './ports';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, errorResponse, okResponse, type ReceivedRequest } from './testing/fake-cluster';

const r1 = 'http://r1.example:8080';
const r2 = 'http://r2.example:8080';
const SINGLE = '/trpc/jobs.enqueue';
const BATCH = '/trpc/jobs.enqueueBatch';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

type SentJob = { readonly payload: { readonly n: number }; readonly idempotencyKey?: string };

const jobsOf = ({ path, body }: ReceivedRequest): SentJob[] =>
  path === BATCH ? JSON.parse(body ?? '').jobs : [JSON.parse(body ?? '')];
const keyOf = ({ headers }: ReceivedRequest) => headers.get('idempotency-key');
const range = (length: number): number[] => Array.from({ length }, (_, index) => index);
const never = () => new Promise<never>(() => undefined);

const accept = (request: ReceivedRequest): Response => {
  const results = jobsOf(request).map(({ payload: { n } }) => ({ id: `id-${n}`, isNew: true, job: { id: `id-${n}` } }));
  return okResponse(request.path === BATCH ? { results } : results[0]);
};

const setUp = (endpoints = [r1, r2]) => {
  const cluster = createFakeCluster(endpoints);
  for (const url of endpoints) cluster.replica(url).respond = accept;
  const client = createQuorateClient<AnyRouter>({ endpoints, credentials: 'x', ports: { fetch: cluster.fetch } });
  /** Resolves to the job's ID or to the call's error. */
  const enqueue = (n: number, options?: EnqueueOptions, data?: unknown) =>
    client.enqueue({ kind: 'a.b', payload: { n, data } }, options).then(({ id }) => id, toClientError);
  return { cluster, client, enqueue, requests: cluster.requests, replica: cluster.replica(r1) };
};

/** Advances the clock, and returns the results of the calls. */
const settle = async <T>(calls: Promise<T>[], ms = 0): Promise<T[]> => {
  await vi.advanceTimersByTimeAsync(ms);
  return Promise.all(calls);
};

describe('sharing requests', () => {
  it('sends a lone call with its own key, without waiting for a timer or for an earlier request', async () => {
    const { enqueue, requests, replica } = setUp();
    replica.respond = vi.fn(accept).mockImplementationOnce(never as never);
    void enqueue(1);
    await vi.advanceTimersByTimeAsync(0);
    expect(await enqueue(2, { idempotencyKey: 'mine' })).toBe('id-2');
    expect(requests.map(({ path }) => path)).toEqual([SINGLE, SINGLE]);
    expect(requests.map(keyOf)).toEqual([expect.stringMatching(/^auto-\w+-[0-9a-f]{32}$/), 'mine']);
  });

  it('gives each call of a shared request its own key, result and error', async () => {
    const { enqueue, requests, replica } = setUp();
    const error = { code: 'FORBIDDEN', message: 'not this kind', hint: 'Ask.', data: {} };
    replica.respond = () => okResponse({ results: [{ id: 'a', isNew: true }, { error }, { id: 'c', isNew: false }] });
    const calls = [enqueue(1, { idempotencyKey: 'one' }), enqueue(2), enqueue(3, { idempotencyKey: 'three' })];
    expect(await settle(calls)).toMatchObject(['a', error, 'c']);
    expect(requests).toHaveLength(1);
    expect(requests.flatMap(jobsOf).map((job) => job.idempotencyKey)).toEqual(['one', undefined, 'three']);
  });

  it('returns whole jobs to callers of the tRPC procedure', async () => {
    const { client, requests } = setUp();
    const { jobs } = client.api as unknown as { jobs: { enqueue: { mutate: (job: object) => Promise<unknown> } } };
    const results = await settle([1, 2].map((n) => jobs.enqueue.mutate({ payload: { n } })));
    expect(results[1]).toEqual({ job: { id: 'id-2' }, isNew: true, links: { self: '/v1/jobs/id-2' } });
    expect(requests.map(({ body }) => JSON.parse(body ?? '').includeJobs)).toEqual([true]);
  });

  it('limits the requests in flight, and combines the calls that wait', async () => {
    const { enqueue, requests, replica } = setUp();
    replica.respond = (request) => platformPorts.sleep(100).then(() => accept(request));
    const calls = [];
    for (const n of range(10)) {
      calls.push(enqueue(n));
      await vi.advanceTimersByTimeAsync(1);
    }
    expect(await settle(calls, 300)).toEqual(range(10).map((n) => `id-${n}`));
    expect(requests.map((request) => jobsOf(request).length)).toEqual([1, 1, 1, 1, 6]);
  });

  it.each([
    [1_100, 0, [500, 500, 100]],
    [5, 250_000, [2, 2, 1]],
  ])('splits %i jobs with %i characters of data', async (count, chars, sizes) => {
    const { enqueue, requests } = setUp();
    await settle(range(count).map((n) => enqueue(n, {}, 'x'.repeat(chars))));
    expect(requests.map((request) => jobsOf(request).length)).toEqual(sizes);
  });

  it('rejects a job that is not JSON or has an invalid key, without sending it', async () => {
    const { enqueue, requests } = setUp();
    const keys = ['', 'a\nb', 'ключ', 'a b', 'k'.repeat(129)];
    const calls = [enqueue(1, {}, 1n), ...keys.map((idempotencyKey) => enqueue(2, { idempotencyKey }))];
    expect(await settle(calls)).toMatchObject(calls.map(() => ({ code: 'INVALID_INPUT' })));
    expect(requests).toEqual([]);
  });
});

describe('failed requests', () => {
  it.each(['INVALID_INPUT', 'INPUT_TOO_DEEP', 'PAYLOAD_TOO_LARGE'])(
    'fails only the job that caused %s',
    async (code) => {
      const { enqueue, replica } = setUp();
      replica.respond = (request) =>
        jobsOf(request).some(({ payload }) => payload.n === 1) ? errorResponse(code, 400) : accept(request);
      expect(await settle(range(3).map((n) => enqueue(n)))).toMatchObject(['id-0', { code }, 'id-2']);
    },
  );

  it('fails all calls with an error that no single job caused', async () => {
    const { enqueue, requests, replica } = setUp();
    replica.respond = () => errorResponse('FORBIDDEN', 403);
    expect(await settle([enqueue(1), enqueue(2)])).toMatchObject([{ code: 'FORBIDDEN' }, { code: 'FORBIDDEN' }]);
    expect(requests).toHaveLength(1);
  });

  it.each(['NOT_FOUND', 'INVALID_INPUT'])('does not split a batch that may have been applied: %s', async (code) => {
    const { enqueue, cluster, requests, replica } = setUp();
    replica.respond = () => {
      replica.set('dead');
      return never();
    };
    cluster.replica(r2).respond = () => errorResponse(code, 400);
    expect(await settle([enqueue(1, { idempotencyKey: 'one' }), enqueue(2)], 1_000)).toMatchObject([
      { data: { mayBeApplied: true, idempotencyKey: 'one' } },
      { data: { mayBeApplied: true, idempotencyKey: null } },
    ]);
    expect(requests.map(({ url, path }) => url + path)).toEqual([r1 + BATCH, r2 + BATCH]);
    expect(new Set(requests.map(keyOf)).size).toBe(1);
  });
});

describe('aborted calls', () => {
  it('does not send a call that is aborted before its request', async () => {
    const { enqueue, requests } = setUp();
    const abort = new AbortController();
    const calls = [enqueue(1, { signal: abort.signal }), enqueue(2, { signal: AbortSignal.abort() }), enqueue(3)];
    abort.abort();
    const results = await settle(calls);
    expect(results).toMatchObject([{ code: 'CANCELLED' }, { code: 'CANCELLED' }, 'id-3']);
    expect(results[0]).not.toHaveProperty('data.mayBeApplied');
    expect(requests.flatMap(jobsOf)).toHaveLength(1);
  });

  it('reports an unknown outcome for a call that was sent, and continues the request for the others', async () => {
    const { enqueue, replica } = setUp();
    replica.respond = (request) => platformPorts.sleep(100).then(() => accept(request));
    const abort = new AbortController();
    const aborted = enqueue(1, { signal: abort.signal });
    const other = enqueue(2);
    await vi.advanceTimersByTimeAsync(10);
    abort.abort();
    expect(await aborted).toMatchObject({ code: 'CANCELLED', data: { mayBeApplied: true } });
    expect(await settle([other], 100)).toEqual(['id-2']);
  });

  it('adds one listener to a shared signal, and leaves no listener or timer behind', async () => {
    const { enqueue } = setUp();
    const { signal } = new AbortController();
    const calls = range(501).map((n) => enqueue(n, { signal }));
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await settle(calls);
    await vi.advanceTimersByTimeAsync(0);
    expect([getEventListeners(signal, 'abort'), vi.getTimerCount()]).toEqual([[], 0]);
  });
});

describe('an overloaded cluster', () => {
  const overloaded = (): Response => {
    const response = errorResponse('TOO_MANY_UPDATES', 429);
    response.headers.set('retry-after', '2');
    return response;
  };

  it('gets the same request again after the delay that it asked for', async () => {
    const { enqueue, requests, replica } = setUp();
    replica.respond = vi.fn(accept).mockImplementationOnce(overloaded);
    const calls = [enqueue(1), enqueue(2)];
    await vi.advanceTimersByTimeAsync(1_999);
    expect(requests).toHaveLength(1);
    expect(await settle(calls, 1_002)).toEqual(['id-1', 'id-2']);
    expect(new Set(requests.map((request) => `${request.url} ${keyOf(request)} ${request.body}`)).size).toBe(1);
  });

  it('fails the calls if the overload lasts', async () => {
    const { enqueue, replica } = setUp();
    replica.respond = overloaded;
    expect(await settle([enqueue(1)], 100_000)).toMatchObject([{ code: 'TOO_MANY_UPDATES' }]);
  });

  it('rejects calls while the buffer is full, until calls are aborted or answered', async () => {
    const { enqueue } = setUp();
    const data = 'x'.repeat(BUFFER_LIMITS.chars / 64 - 100);
    const abort = new AbortController();
    const aborted = range(64).map((n) => enqueue(n, { signal: abort.signal }, data));
    const refused = enqueue(64, {}, data);
    abort.abort();
    const accepted = range(64).map((n) => enqueue(n, {}, data));
    expect(await refused).toMatchObject({ code: 'TOO_MANY_UPDATES', data: { outcome: 'not-applied' } });
    expect(await settle(aborted)).toMatchObject(range(64).map(() => ({ code: 'CANCELLED' })));
    expect(await settle(accepted)).toEqual(range(64).map((n) => `id-${n}`));
    expect(await settle([enqueue(65, {}, data)])).toEqual(['id-65']);
  });

  it('does not abort or resend requests when the only replica is too slow to answer any probe', async () => {
    const { enqueue, requests, replica } = setUp([r1]);
    replica.probeDelayMs = 15_000;
    replica.respond = (request) => platformPorts.sleep(25_000).then(() => accept(request));
    const calls = range(2_500).map((n) => enqueue(n));
    expect(await settle(calls, 51_000)).toEqual(range(2_500).map((n) => `id-${n}`));
    expect(requests).toHaveLength(5);
    // Each canceled probe costs the replica a connection.
    expect(replica.canceledProbes).toBeLessThanOrEqual(7);
  });
});
