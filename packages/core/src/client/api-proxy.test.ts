import type { AnyRouter } from '@trpc/server';
import { describe, expect, it, vi } from 'vitest';
import { AppError, isAppError } from '../errors/app-error';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, createStream, okBody, refusalBody } from './testing/fake-cluster';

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
type Leaf = {
  readonly query: (input?: unknown, options?: { signal?: AbortSignal }) => Promise<unknown>;
  readonly mutate: (input?: unknown) => Promise<unknown>;
  readonly subscribe: (input: unknown, on: Listener) => { readonly unsubscribe: () => void };
  readonly fetch: () => unknown;
};
type Api = { readonly noun: { readonly verb: Leaf; readonly deep: { readonly verb: Leaf } } };

const open = () => {
  const cluster = createFakeCluster([r1, r2]);
  const client = createQuorateClient<AnyRouter>({ endpoints: [r1, r2], credentials: 'qrt_api_x', ports: { fetch: cluster.fetch } });
  return { cluster, api: client.api as unknown as Api };
};

const listen = (api: Api, signal?: AbortSignal) => {
  const told: unknown[] = [];
  const subscription = api.noun.verb.subscribe(undefined, {
    ...(signal && { signal }),
    onStarted: () => told.push('started'),
    onData: (data) => told.push(data),
    onError: (error) => told.push(isAppError(error) ? error.code : 'not an AppError'),
    onComplete: () => told.push('complete'),
    onConnectionStateChange: ({ state, error }) => told.push(isAppError(error) ? `${state} after ${error.code}` : state),
  });
  return { told, subscription };
};

describe('a name of the API', () => {
  it('is the path of the call, however deep', async () => {
    const { api, cluster } = open();
    await api.noun.verb.query();
    await api.noun.deep.verb.mutate({ a: 1 });
    expect(cluster.asked.map(({ path }) => path)).toEqual(['/trpc/noun.verb', '/trpc/noun.deep.verb']);
    expect(cluster.asked[1]?.body).toBe('{"a":1}');
  });

  it('is the same part each time it is named, so that whoever follows its stream does not open that again with every rendering', () => {
    const { api } = open();
    expect(api.noun).toBe(api.noun);
    expect(api.noun.deep.verb).toBe(api.noun.deep.verb);
    expect(api.noun.deep.verb).not.toBe(api.noun.verb);
  });

  it('that ends in no verb is refused', () => {
    expect(() => open().api.noun.verb.fetch()).toThrow('invalid call "noun.verb.fetch": it must end with query, mutate or subscribe');
  });

  it('is not called by awaiting it', async () => {
    const { api, cluster } = open();
    await Promise.all([api, api.noun, api.noun.verb]);
    expect(cluster.asked).toEqual([]);
  });
});

describe('a call', () => {
  it('that is refused throws an AppError', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => refusalBody('MEMBER_NOT_FOUND', 404);
    const thrown = await api.noun.verb.query().catch((error: unknown) => error);
    expect(isAppError(thrown) && thrown.code).toBe('MEMBER_NOT_FOUND');
  });

  it('ends with its signal, for the reason of that', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => new Promise(() => undefined);
    const stop = new AbortController();
    const answer = api.noun.verb.query(undefined, { signal: stop.signal }).catch((error: unknown) => error);
    await vi.waitFor(() => expect(cluster.asked).not.toEqual([]));
    stop.abort(new AppError('STOPPING', { message: 'left the page' }));
    expect(await answer).toMatchObject({ code: 'STOPPING', message: 'left the page' });
  });
});

describe('a stream', () => {
  it('tells when it connects, when it is open, and what comes', async () => {
    const { api, cluster } = open();
    const stream = createStream();
    cluster.replica(r1).answer = () => stream.response;
    const { told, subscription } = listen(api);
    stream.send('event: connected\ndata: {}\n\ndata: "plain"\n\nid: 7\ndata: "with an id"\n\n');
    await vi.waitFor(() => expect(told).toEqual(['connecting', 'started', 'pending', 'plain', { id: '7', data: 'with an id' }]));
    subscription.unsubscribe();
  });

  it('tells why it was lost, and that it is back', async () => {
    const { api, cluster } = open();
    const [first, second] = [createStream(), createStream()];
    cluster.replica(r1).answer = () => first.response;
    cluster.replica(r2).answer = () => second.response;
    const { told, subscription } = listen(api);
    first.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(told).toContain('pending'));
    told.length = 0;
    cluster.replica(r1).set('dead');
    second.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(told).toEqual([expect.stringMatching(/^connecting after [A-Z_]+$/), 'started', 'pending']));
    subscription.unsubscribe();
  });

  it('that is refused for good ends with an AppError, and is not complete', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => refusalBody('FORBIDDEN', 403);
    const { told } = listen(api);
    await vi.waitFor(() => expect(told).toEqual(['connecting', 'FORBIDDEN']));
  });

  it('is complete when its own signal aborts', async () => {
    const { api, cluster } = open();
    const stream = createStream();
    cluster.replica(r1).answer = () => stream.response;
    const stop = new AbortController();
    const { told } = listen(api, stop.signal);
    stream.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(told).toContain('pending'));
    stop.abort();
    await vi.waitFor(() => expect(told.at(-1)).toBe('complete'));
  });

  it('tells nothing any more once nobody listens', async () => {
    const { api, cluster } = open();
    const stream = createStream();
    cluster.replica(r1).answer = () => stream.response;
    const { told, subscription } = listen(api);
    stream.send('event: connected\ndata: {}\n\n');
    await vi.waitFor(() => expect(told).toContain('pending'));
    const before = [...told];
    subscription.unsubscribe();
    cluster.replica(r1).answer = () => okBody('still there');
    await api.noun.verb.query();
    expect(told).toEqual(before);
  });
});
