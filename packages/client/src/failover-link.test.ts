import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isTRPCClientError } from '@trpc/client';
import type { AnyRouter } from '@trpc/server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toClientError } from './client-error';
import type { CallContext } from './failover-link';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, createStream, errorResponse, okResponse } from './testing/fake-cluster';

const r1 = 'http://r1.example:8080';
const r2 = 'http://r2.example:8080';

type State = { readonly state: string; readonly error: unknown };
type Listener = {
  readonly signal?: AbortSignal;
  readonly onStarted?: () => void;
  readonly onData?: (data: unknown) => void;
  readonly onError?: (error: unknown) => void;
  readonly onComplete?: () => void;
  readonly onConnectionStateChange?: (state: State) => void;
};
type Procedure = {
  readonly query: (input?: unknown, options?: { signal?: AbortSignal }) => Promise<unknown>;
  readonly mutate: (input?: unknown, options?: { context: CallContext }) => Promise<unknown>;
  readonly subscribe: (input: unknown, on: Listener) => { readonly unsubscribe: () => void };
};
type Api = {
  readonly hostDisks: { readonly replace: Procedure };
  readonly noun: { readonly verb: Procedure; readonly deep: { readonly verb: Procedure } };
};

const setUp = () => {
  const cluster = createFakeCluster([r1, r2]);
  const client = createQuorateClient<AnyRouter>({
    endpoints: [r1, r2],
    credentials: 'qrt_api_x',
    ports: { fetch: cluster.fetch },
  });
  return { cluster, api: client.api as unknown as Api };
};

const listen = (api: Api, signal?: AbortSignal) => {
  const events: unknown[] = [];
  const subscription = api.noun.verb.subscribe(undefined, {
    ...(signal && { signal }),
    onStarted: () => events.push('started'),
    onData: (data) => events.push(data),
    onError: (error) => events.push(toClientError(error).code),
    onComplete: () => events.push('complete'),
    onConnectionStateChange: ({ state, error }) =>
      events.push(error ? `${state} after ${toClientError(error).code}` : state),
  });
  return { events, subscription };
};

describe('a query or mutation through the failover link', () => {
  it('is sent to the path of its procedure and returns the result', async () => {
    const { api, cluster } = setUp();
    cluster.replica(r1).respond = () => okResponse('result');
    expect(await api.noun.verb.query()).toBe('result');
    await api.noun.deep.verb.mutate({ a: 1 });
    expect(cluster.requests.map(({ path }) => path)).toEqual(['/trpc/noun.verb', '/trpc/noun.deep.verb']);
    expect(cluster.requests[1]?.body).toBe('{"a":1}');
  });

  it('has a longer timeout if it changes a disk', async () => {
    const { api } = setUp();
    const timeout = vi.spyOn(globalThis, 'setTimeout');
    onTestFinished(() => timeout.mockRestore());
    await api.noun.verb.mutate();
    expect(timeout).not.toHaveBeenCalledWith(expect.any(Function), 8 * 60_000);
    await api.hostDisks.replace.mutate();
    expect(timeout).toHaveBeenCalledWith(expect.any(Function), 8 * 60_000);
  });

  it('gets a new idempotency key for each mutation, unless the caller provides one', async () => {
    const { api, cluster } = setUp();
    await api.noun.verb.query();
    await api.noun.verb.mutate();
    await api.noun.verb.mutate();
    await api.noun.verb.mutate(undefined, { context: { idempotencyKey: 'from-caller' } });
    const keys = cluster.requests.map(({ headers }) => headers.get('idempotency-key'));
    const generated = expect.stringMatching(/^auto-\w+-[0-9a-f]{32}$/);
    expect(keys).toEqual([null, generated, generated, 'from-caller']);
    expect(keys[1]).not.toBe(keys[2]);
  });

  it('keeps its idempotency key when it fails over to another replica', async () => {
    const { api, cluster } = setUp();
    cluster.replica(r1).respond = () => errorResponse('STOPPING', 503);
    cluster.replica(r1).isReady = false;
    cluster.replica(r2).respond = () => okResponse('from r2');
    expect(await api.noun.verb.mutate()).toBe('from r2');
    const [first, ...retries] = cluster.requests.map(({ headers }) => headers.get('idempotency-key'));
    expect(first).toEqual(expect.any(String));
    expect(new Set(retries)).toEqual(new Set([first]));
  });

  it('omits the direction that tRPC adds to the input of an infinite query', async () => {
    const { api, cluster } = setUp();
    const fetch = vi.fn(cluster.fetch);
    const client = createQuorateClient<AnyRouter>({ endpoints: [r1], credentials: 'qrt_api_x', ports: { fetch } });
    await (client.api as unknown as Api).noun.verb.query({ cursor: 'next', direction: 'forward' });
    expect(new URL(String(fetch.mock.calls[0]?.[0])).searchParams.get('input')).toBe('{"cursor":"next"}');
    await api.noun.verb.mutate({ direction: 'forward' });
    expect(cluster.requests[1]?.body).toBe('{"direction":"forward"}');
  });

  it('fails with a TRPCClientError that has the AppError as its cause and repeats its fields', async () => {
    const { api, cluster } = setUp();
    cluster.replica(r1).respond = () => errorResponse('MEMBER_NOT_FOUND', 404);
    const thrown = await api.noun.verb.query().catch((error: unknown) => error);
    expect(isTRPCClientError(thrown) && isAppError(thrown.cause, 'MEMBER_NOT_FOUND')).toBe(true);
    expect(thrown).toMatchObject({
      code: 'MEMBER_NOT_FOUND',
      message: 'said MEMBER_NOT_FOUND',
      hint: 'do this',
      data: { requestId: 'req-1' },
    });
  });

  it('rejects with the abort reason when its signal aborts', async () => {
    const { api, cluster } = setUp();
    cluster.replica(r1).respond = () => new Promise(() => undefined);
    const stop = new AbortController();
    const result = api.noun.verb.query(undefined, { signal: stop.signal }).catch((error: unknown) => error);
    await vi.waitFor(() => expect(cluster.requests).not.toEqual([]));
    stop.abort(new AppError('STOPPING', { message: 'left the page' }));
    expect(await result).toMatchObject({ code: 'STOPPING', message: 'left the page' });
  });
});

describe('a subscription through the failover link', () => {
  it('reports the connection states and the events', async () => {
    const { api, cluster } = setUp();
    const stream = createStream();
    cluster.replica(r1).respond = () => stream.response;
    const { events, subscription } = listen(api);
    stream.send('event: connected\ndata: {}\n\ndata: "plain"\n\nid: 7\ndata: "with an id"\n\n');
    await vi.waitFor(() =>
      expect(events).toEqual(['connecting', 'started', 'pending', 'plain', { id: '7', data: 'with an id' }]),
    );
    subscription.unsubscribe();
  });

  it('reports why the connection was lost, and when it is restored', async () => {
    const { api, cluster } = setUp();
    const first = createStream();
    const second = createStream();
    cluster.replica(r1).respond = () => first.response;
    cluster.replica(r2).respond = () => second.response;
    const { events, subscription } = listen(api);
    first.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(events).toContain('pending'));
    events.length = 0;
    cluster.replica(r1).set('dead');
    second.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() =>
      expect(events).toEqual([expect.stringMatching(/^connecting after [A-Z_]+$/), 'started', 'pending']),
    );
    subscription.unsubscribe();
  });

  it('fails with an AppError and does not complete when it is rejected permanently', async () => {
    const { api, cluster } = setUp();
    cluster.replica(r1).respond = () => errorResponse('FORBIDDEN', 403);
    const { events } = listen(api);
    await vi.waitFor(() => expect(events).toEqual(['connecting', 'FORBIDDEN']));
  });

  it('completes when its signal aborts', async () => {
    const { api, cluster } = setUp();
    const stream = createStream();
    cluster.replica(r1).respond = () => stream.response;
    const stop = new AbortController();
    const { events } = listen(api, stop.signal);
    stream.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(events).toContain('pending'));
    stop.abort();
    await vi.waitFor(() => expect(events.at(-1)).toBe('complete'));
  });

  it('reports nothing after it is unsubscribed', async () => {
    const { api, cluster } = setUp();
    const stream = createStream();
    cluster.replica(r1).respond = () => stream.response;
    const { events, subscription } = listen(api);
    stream.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(events).toContain('pending'));
    const before = [...events];
    subscription.unsubscribe();
    cluster.replica(r1).respond = () => okResponse('still there');
    await api.noun.verb.query();
    expect(events).toEqual(before);
  });
});
