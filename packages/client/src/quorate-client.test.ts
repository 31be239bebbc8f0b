import type { AnyRouter } from '@trpc/server';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Credentials } from './call';
import { toClientError } from './client-error';
import { createQuorateClient } from './quorate-client';
import { createFakeCluster, createStream, okBody, refusalBody } from './testing/fake-cluster';

const r1 = 'http://r1.example:8080';
const r2 = 'http://r2.example:8080';
const r3 = 'http://r3.example:8080';

type Api = {
  readonly read: { readonly query: (input?: unknown) => Promise<unknown> };
  readonly change: { readonly mutate: (input?: unknown, options?: { context: object }) => Promise<unknown> };
  readonly watch: {
    readonly subscribe: (
      input: unknown,
      on: { onData?: (data: unknown) => void; onError?: (error: unknown) => void },
    ) => { unsubscribe: () => void };
  };
};

const open = (endpoints = [r1, r2, r3], credentials: string | Credentials = 'qrt_api_x') => {
  const cluster = createFakeCluster([r1, r2, r3]);
  const client = createQuorateClient<AnyRouter>({ endpoints, credentials, ports: { fetch: cluster.fetch } });
  return { cluster, serving: client.serving, api: client.api as unknown as Api };
};
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'answered',
    (error: unknown) => toClientError(error).code,
  );

describe('a call', () => {
  it('asks the first endpoint, with the token', async () => {
    const { api, cluster } = open();
    expect(await api.read.query({ a: 1 })).toBe(r1);
    expect(cluster.asked[0]?.path).toBe('/trpc/read?input=%7B%22a%22%3A1%7D');
    expect(cluster.asked[0]?.headers.get('authorization')).toBe('Bearer qrt_api_x');
  });

  it('goes on elsewhere when the serving replica is dead, and stays there', async () => {
    const { api, cluster, serving } = open();
    cluster.replica(r1).set('dead');
    expect(await api.read.query()).toBe(r2);
    expect(serving.state()).toMatchObject({ url: r2, phase: 'serving', left: { url: r1, reason: 'no connection' } });
    cluster.replica(r1).set('up');
    expect(await api.read.query()).toBe(r2);
  });

  it('leaves a silent replica within two seconds', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).set('silent');
    const since = performance.now();
    expect(await api.read.query()).toBe(r2);
    expect(performance.now() - since).toBeLessThan(2_000);
  });

  it('prefers a replica that is ready to one that only lives', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).set('dead');
    cluster.replica(r2).isReady = false;
    expect(await api.read.query()).toBe(r3);
  });

  it('takes one that lives when none is ready', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).set('dead');
    cluster.replica(r2).set('dead');
    cluster.replica(r3).isReady = false;
    expect(await api.read.query()).toBe(r3);
  });

  it('keeps waiting for a replica that is slow but alive', async () => {
    const { api, cluster, serving } = open();
    cluster.replica(r1).answer = async () => {
      await new Promise((resolve) => setTimeout(resolve, 1_600));
      return okBody('slow');
    };
    expect(await api.read.query()).toBe('slow');
    expect(serving.state().left).toBeNull();
  });

  it('says who was asked when nobody answers, and comes back by itself later', async () => {
    const { api, cluster, serving } = open();
    for (const url of [r1, r2, r3]) cluster.replica(url).set('dead');
    expect(await codeOf(api.read.query())).toBe('DAEMON_UNREACHABLE');
    expect(serving.state().phase).toBe('unreachable');
    cluster.replica(r3).set('up');
    expect(await api.read.query()).toBe(r3);
    expect(serving.state().phase).toBe('serving');
  });

  it('gives a refusal to the caller, with code, hint and request id', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => refusalBody('MEMBER_NOT_FOUND', 404);
    const error = toClientError(await api.read.query().catch((thrown: unknown) => thrown));
    expect(error).toMatchObject({
      code: 'MEMBER_NOT_FOUND',
      message: 'said MEMBER_NOT_FOUND',
      hint: 'do this',
      data: { requestId: 'req-1' },
    });
    expect(cluster.asked).toHaveLength(1);
  });

  it.each(['STARTING', 'STOPPING', 'LEARNER_READ_ONLY', 'ETCD_UNAVAILABLE'])(
    'goes elsewhere after %s',
    async (code) => {
      const { api, cluster } = open();
      cluster.replica(r1).answer = () => refusalBody(code, 503);
      cluster.replica(r1).isReady = false;
      expect(await api.change.mutate({})).toBe(r2);
    },
  );

  it('shows that there is no quorum when no replica has one', async () => {
    const { api, cluster } = open();
    for (const url of [r1, r2, r3]) {
      cluster.replica(url).answer = () => refusalBody('NO_QUORUM', 503);
      cluster.replica(url).isReady = false;
    }
    expect(await codeOf(api.change.mutate({}))).toBe('NO_QUORUM');
    expect(cluster.asked).toHaveLength(1);
  });

  it('finds the side that has the quorum when the serving replica is cut off', async () => {
    const { api, cluster, serving } = open();
    cluster.replica(r1).answer = () => refusalBody('NO_QUORUM', 503);
    cluster.replica(r1).isReady = false;
    expect(await api.change.mutate({})).toBe(r2);
    expect(serving.state().left?.reason).toBe('no quorum');
  });

  it('takes an answer of something in between for what it is', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => new Response('<html>log in</html>', { status: 200 });
    expect(toClientError(await api.read.query().catch((thrown: unknown) => thrown)).data).toMatchObject({
      reason: 'not-quorate',
    });
    cluster.replica(r1).answer = () => new Response('bad gateway', { status: 502 });
    cluster.replica(r1).isReady = false;
    expect(await api.read.query()).toBe(r2);
  });
});

describe('slow replicas', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  /** A client that waits for a call to replicas that answer probes after 2 s, and the call after 20 s. */
  const openSlow = (urls: string[]) => {
    const opened = open(urls);
    for (const url of urls) {
      opened.cluster.replica(url).probeDelayMs = 2_000;
      opened.cluster.replica(url).answer = () =>
        new Promise((resolve) => setTimeout(() => resolve(okBody(url)), 20_000));
    }
    const phases = new Set<string>();
    opened.serving.subscribe(() => phases.add(opened.serving.state().phase));
    return { ...opened, phases, answer: opened.api.read.query() };
  };

  it.each([[[r1]], [[r1, r2, r3]]])(
    'are neither left nor called unreachable, and their probes are not cancelled: %j',
    async (urls) => {
      const { answer, cluster, phases, serving } = openSlow(urls);
      await vi.advanceTimersByTimeAsync(19_000);
      expect(urls.map((url) => cluster.replica(url).cancelledProbes)).toEqual(urls.map(() => 0));
      await vi.advanceTimersByTimeAsync(1_000);
      expect(await answer).toBe(r1);
      expect(phases).not.toContain('unreachable');
      expect(serving.state().left).toBeNull();
      expect(cluster.asked).toHaveLength(1);
    },
  );

  it('are left when they freeze', async () => {
    const { answer, cluster } = openSlow([r1, r2]);
    await vi.advanceTimersByTimeAsync(4_000);
    cluster.replica(r1).set('silent');
    await vi.advanceTimersByTimeAsync(40_000);
    expect(await answer).toBe(r2);
  });

  it('are unreachable when the only one freezes, and serve again when it answers', async () => {
    const { answer, cluster, serving } = openSlow([r1]);
    cluster.replica(r1).set('silent');
    await vi.advanceTimersByTimeAsync(10_000);
    expect(serving.state().phase).toBe('unreachable');
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await answer).toBe(r1);
    expect(serving.state().phase).toBe('serving');
  });

  it('get another try after a timeout when there is no other replica', async () => {
    const { api, cluster } = open([r1]);
    cluster.replica(r1).probeDelayMs = 2_000;
    cluster.replica(r1).answer = () => (cluster.asked.length === 1 ? refusalBody('TIMEOUT', 504) : okBody('done'));
    const outcome = codeOf(api.change.mutate({}));
    await vi.advanceTimersByTimeAsync(5_000);
    expect(await outcome).toBe('answered');
  });
});

describe('a change', () => {
  it('carries the same key to every replica it is tried at', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => {
      cluster.replica(r1).set('dead');
      return new Promise(() => undefined);
    };
    expect(await api.change.mutate({ name: 'x' })).toBe(r2);
    const keys = cluster.asked.map((one) => one.headers.get('idempotency-key'));
    expect(keys).toHaveLength(2);
    expect(keys[0]).toMatch(/^[0-9a-f]{32}$/);
    expect(keys[1]).toBe(keys[0]);
    expect(cluster.asked[1]?.body).toBe('{"name":"x"}');
  });

  it('gets a key of its own each time, unless the caller brings one', async () => {
    const { api, cluster } = open();
    await api.change.mutate({});
    await api.change.mutate({});
    await api.change.mutate({}, { context: { idempotencyKey: 'mine' } });
    const keys = cluster.asked.map((one) => one.headers.get('idempotency-key'));
    expect(new Set(keys).size).toBe(3);
    expect(keys[2]).toBe('mine');
  });
});

describe('the endpoints', () => {
  it('are learnt from the status of the cluster', async () => {
    const { api, cluster, serving } = open([r1]);
    const members = ['r1', 'r2', 'r3'].map((name, index) => ({ name, publicUrl: [r1, r2, r3][index] ?? null }));
    cluster.replica(r1).answer = () => okBody({ servedBy: { name: 'r1' }, members });
    await api.read.query();
    expect(serving.state().endpoints.map((one) => one.name)).toEqual(['r1', 'r2', 'r3']);
    cluster.replica(r1).set('dead');
    expect(await api.read.query()).toBe(r2);
    expect(serving.state()).toMatchObject({ name: 'r2', left: { name: 'r1' } });
  });
});

describe('credentials', () => {
  it('are renewed once when a replica does not accept them', async () => {
    let token = 'old';
    const renew = vi.fn(async () => {
      token = 'new';
      return true;
    });
    const { api, cluster } = open(undefined, { get: () => token, renew });
    cluster.replica(r1).answer = ({ headers }) =>
      headers.get('authorization') === 'Bearer new' ? okBody('in') : refusalBody('UNAUTHENTICATED', 401);
    expect(await api.read.query()).toBe('in');
    cluster.replica(r1).answer = () => refusalBody('UNAUTHENTICATED', 401);
    expect(await codeOf(api.read.query())).toBe('UNAUTHENTICATED');
    expect(renew).toHaveBeenCalledTimes(2);
  });

  it('are not renewed for the call that renews them', async () => {
    const renew = vi.fn(async () => true);
    const { api, cluster } = open(undefined, { get: () => 'old', renew });
    cluster.replica(r1).answer = () => refusalBody('UNAUTHENTICATED', 401);
    expect(await codeOf(api.change.mutate({}, { context: { isRenewal: true } }))).toBe('UNAUTHENTICATED');
    expect(renew).not.toHaveBeenCalled();
  });
});

describe('going to a chosen endpoint', () => {
  it('happens when it is ready, and is told as asked for', async () => {
    const { api, cluster, serving } = open();
    cluster.replica(r1).set('dead');
    await api.read.query();
    expect(await serving.isReady(r1)).toBe(false);
    expect(await serving.use(r1)).toBe(false);
    expect(serving.state().url).toBe(r2);
    cluster.replica(r1).set('up');
    expect(await serving.isReady(r1)).toBe(true);
    expect(serving.state().url).toBe(r2);
    expect(await serving.use(r1)).toBe(true);
    expect(serving.state()).toMatchObject({ url: r1, left: { url: r2, reason: 'asked for' } });
    expect(await api.read.query()).toBe(r1);
  });
});

describe('a stream', () => {
  const follow = (api: Api) => {
    const seen: unknown[] = [];
    const errors: unknown[] = [];
    const subscription = api.watch.subscribe(undefined, {
      onData: (data) => seen.push(data),
      onError: (error) => errors.push(toClientError(error).code),
    });
    return { seen, errors, stop: () => subscription.unsubscribe() };
  };
  const event = (id: string, data: unknown): string => `id: ${id}\ndata: ${JSON.stringify(data)}\n\n`;

  it('moves to another replica when its own dies, and resumes after the last event', async () => {
    const { api, cluster } = open();
    const first = createStream();
    const second = createStream();
    cluster.replica(r1).answer = () => first.response;
    cluster.replica(r2).answer = () => second.response;
    const { seen, stop } = follow(api);
    first.send(`event: connected\ndata: {}\n\n${event('7', 'a')}`);
    await vi.waitFor(() => expect(seen).toEqual([{ id: '7', data: 'a' }]));
    cluster.replica(r1).set('dead');
    second.send(event('8', 'b'));
    await vi.waitFor(() =>
      expect(seen).toEqual([
        { id: '7', data: 'a' },
        { id: '8', data: 'b' },
      ]),
    );
    expect(cluster.asked[1]).toMatchObject({
      url: r2,
      path: `/trpc/watch?input=${encodeURIComponent('{"lastEventId":"7"}')}`,
    });
    stop();
  });

  it('leaves a replica that has gone silent within two seconds', async () => {
    const { api, cluster } = open();
    const first = createStream();
    const second = createStream();
    cluster.replica(r1).answer = () => first.response;
    cluster.replica(r2).answer = () => second.response;
    const { seen, stop } = follow(api);
    first.send(event('1', 'a'));
    await vi.waitFor(() => expect(seen).toHaveLength(1));
    cluster.replica(r1).set('silent');
    second.send(event('2', 'b'));
    await vi.waitFor(() => expect(seen).toHaveLength(2), { timeout: 2_000 });
    stop();
  });

  it('has its token renewed each time it runs out, also when nothing was told in between', async () => {
    let token = 0;
    const renew = vi.fn(async () => {
      token += 1;
      return true;
    });
    const { api, cluster } = open(undefined, { get: () => String(token), renew });
    const problem = {
      type: 't',
      title: 't',
      status: 401,
      code: 'UNAUTHENTICATED',
      detail: 'd',
      hint: 'h',
      requestId: 'r',
      data: {},
    };
    cluster.replica(r1).answer = () => {
      const stream = createStream();
      if (token < 3) stream.send(`event: serialized-error\ndata: ${JSON.stringify({ data: { problem } })}\n\n`);
      else stream.send(event('1', 'a'));
      return stream.response;
    };
    const { seen, errors, stop } = follow(api);
    await vi.waitFor(() => expect(seen).toHaveLength(1));
    expect(renew).toHaveBeenCalledTimes(3);
    expect(errors).toEqual([]);
    stop();
  });

  it('ends with a refusal that no other replica would give differently', async () => {
    const { api, cluster } = open();
    cluster.replica(r1).answer = () => refusalBody('SESSION_EXPIRED', 401);
    const { errors } = follow(api);
    await vi.waitFor(() => expect(errors).toEqual(['SESSION_EXPIRED']));
    expect(cluster.asked).toHaveLength(1);
  });

  it('goes on when the replica says in the stream that it is stopping', async () => {
    const { api, cluster } = open();
    const problem = {
      type: 't',
      title: 't',
      status: 503,
      code: 'STOPPING',
      detail: 'd',
      hint: 'h',
      requestId: 'r',
      data: {},
    };
    const first = createStream();
    const second = createStream();
    cluster.replica(r1).answer = () => first.response;
    cluster.replica(r1).isReady = false;
    cluster.replica(r2).answer = () => second.response;
    const { seen, stop } = follow(api);
    first.send(`event: serialized-error\ndata: ${JSON.stringify({ data: { problem } })}\n\n`);
    second.send(event('2', 'b'));
    await vi.waitFor(() => expect(seen).toHaveLength(1));
    stop();
  });
});
