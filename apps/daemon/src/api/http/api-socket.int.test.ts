import { once } from 'node:events';
import { createNodeClient, openNodeSocket } from '@quorate/client/node-client';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { type LiveResult, type ServerMessage, SOCKET_LIMITS, SOCKET_PATH } from '@quorate/core/api/socket';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { useRealApi } from '../../main/testing/real-api';
import type { AppRouter } from '../router';

const api = useRealApi('127.0.60.9');
const getAdminToken = () => api.as.admin.authorization.replace('Bearer ', '');

const connect = (token: string, openSocket = (url: string) => new WebSocket(url)) =>
  createQuorateClient<AppRouter>({ endpoints: [api.url], credentials: token, ports: { openSocket } });

const createToken = (name: string) =>
  connect(getAdminToken()).api.access.tokens.create.mutate({ name, role: 'viewer' });

const follow = (client: ReturnType<typeof connect>, path: string, input?: unknown) => {
  const results: LiveResult[] = [];
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const onResult = (result: LiveResult) => void results.push(result);
  const ended = client.followQuery({
    path,
    input,
    project: undefined,
    refreshMs: 1_000,
    onResult,
    signal: stop.signal,
  });
  return { results, ended };
};

/** Follows a key and the cluster status, writes the key twice, and returns the results for the key. */
const followKey = async (client: ReturnType<typeof connect>, key: string): Promise<LiveResult[]> => {
  const statuses: unknown[] = [];
  const subscription = client.api.cluster.watch.subscribe(undefined, { onData: (status) => statuses.push(status) });
  onTestFinished(() => subscription.unsubscribe());
  const { results } = follow(client, 'kv.get', { key });
  await expect.poll(() => results).toMatchObject([{ errorCode: 'NOT_FOUND' }]);
  for (const value of ['first', 'second']) {
    await client.api.kv.put.mutate({ key, value });
    await expect.poll(() => results.at(-1)).toMatchObject({ data: { value } });
  }
  expect(statuses).not.toEqual([]);
  return results;
};

describe('a client', () => {
  it('gets a subscription and each new result of a query on one connection', async () => {
    const urls: string[] = [];
    const client = connect(getAdminToken(), (url) => {
      urls.push(url);
      return new WebSocket(url);
    });
    expect(await followKey(client, 'pushed')).toHaveLength(3);
    expect(urls).toHaveLength(1);
  });

  it('gets both over HTTP if the handshake is refused', async () => {
    await followKey(
      connect(getAdminToken(), (url) => new WebSocket(`${url}-blocked`)),
      'polled',
    );
  });

  it('gets no result that its role may not read', async () => {
    const { results } = follow(connect((await createToken('reader')).plaintext), 'access.users.list', {});
    await expect.poll(() => results).toEqual([{ errorCode: 'FORBIDDEN' }]);
  });

  it('loses its live query when its token is revoked', async () => {
    const { plaintext, token } = await createToken('revoked');
    const { results, ended } = follow(connect(plaintext), 'vms.list', {});
    const rejected = expect(ended).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    await expect.poll(() => results).toHaveLength(1);
    await connect(getAdminToken()).api.access.tokens.revoke.mutate({ id: token.id });
    await rejected;
  });
});

describe('an application', () => {
  /** `fetched` has the procedures that were called over HTTP. */
  const start = ({ token = getAdminToken(), endpoints = [api.url], suffix = '' } = {}) => {
    const fetched: string[] = [];
    const sockets: { isClosed: boolean }[] = [];
    const client = createNodeClient<AppRouter>({
      endpoints,
      credentials: token,
      ports: {
        fetch: (url, init) => {
          fetched.push(...(/\/trpc\/([\w.]+)/.exec(url)?.slice(1) ?? []));
          return fetch(url, init);
        },
        openSocket: (url) => {
          const socket = openNodeSocket(url + suffix);
          const state = { isClosed: false };
          sockets.push(state);
          socket.addEventListener('close', () => Object.assign(state, { isClosed: true }));
          onTestFinished(socket.close);
          return socket;
        },
      },
    });
    return { ...client, kv: client.api.kv, fetched, sockets };
  };

  it('makes any number of calls on one connection, and releases their idempotency keys', async () => {
    const release = vi.spyOn(api.services.mutations, 'releaseKeys');
    const { kv, fetched, sockets } = start({ token: api.as.operator.authorization.replace('Bearer ', '') });
    const values = Array.from({ length: 600 }, (_, index) => String(index));
    await Promise.all(values.map((value) => kv.put.mutate({ key: `many/${value}`, value })));
    const entries = await Promise.all(values.map((value) => kv.get.query({ key: `many/${value}` })));
    expect(entries.map(({ value }) => value)).toEqual(values);
    await kv.delete.mutate({ key: 'many/0' });
    expect(release.mock.calls[0]?.[1]).toHaveLength(64);
    expect({ fetched, sockets }).toEqual({ fetched: [], sockets: [{ isClosed: false }] });
  });

  it('has a mutation applied and audited once for a key, whichever transport repeats it', async () => {
    const input = { key: 'once', value: 'a', ifVersion: 0 };
    const options = { context: { idempotencyKey: 'the-same' } };
    const client = start();
    const first = await client.kv.put.mutate(input, options);
    expect(await client.kv.put.mutate(input, options)).toEqual(first);
    expect(await connect(getAdminToken()).api.kv.put.mutate(input, options)).toEqual(first);
    await expect(client.kv.put.mutate(input, { context: { idempotencyKey: 'not a key' } })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    const { entries } = await client.api.audit.list.query({ limit: 5 });
    expect(entries.filter(({ target }) => target === 'once')).toMatchObject([{ actor: { name: 'admin' } }]);
  });

  it('is held to its role and to the size limit of each procedure', async () => {
    const { kv, fetched } = start({ token: (await createToken('limited')).plaintext });
    await expect(kv.put.mutate({ key: 'denied', value: '' })).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(kv.get.query({ key: 'k'.repeat(70_000) })).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    expect(fetched).toEqual([]);
  });

  it('uses HTTP if the handshake is refused, and does not repeat the handshake for each call', async () => {
    const { kv, fetched, sockets } = start({ suffix: '-blocked' });
    await kv.put.mutate({ key: 'blocked', value: 'a' });
    expect(await kv.get.query({ key: 'blocked' })).toMatchObject({ value: 'a' });
    expect(fetched).toEqual(['kv.put', 'kv.get']);
    expect(sockets).toHaveLength(1);
  });

  it('learns that no concurrent call with a wrong token was applied', async () => {
    const { kv } = start({ token: 'wrong' });
    const put = (key: string) => kv.put.mutate({ key, value: '' }).catch(({ code, data }) => [code, data.mayBeApplied]);
    expect(await Promise.all(['a', 'b', 'c'].map(put))).toEqual(Array(3).fill(['UNAUTHENTICATED', undefined]));
  });

  it('loses its subscription and its connection when its token is revoked', async () => {
    const { plaintext, token } = await createToken('subscriber');
    const { kv, sockets } = start({ token: plaintext });
    const onData = vi.fn();
    const onError = vi.fn();
    kv.watch.subscribe({ prefix: 'revoked' }, { onData, onError });
    await expect.poll(() => onData).toHaveBeenCalled();
    await start().api.access.tokens.revoke.mutate({ id: token.id });
    await expect.poll(() => onError.mock.calls).toMatchObject([[{ code: 'SESSION_EXPIRED' }]]);
    await expect.poll(() => sockets).toEqual([{ isClosed: true }]);
    await expect(kv.list.query({})).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
  });

  it('cancels the procedure when it aborts a call', async () => {
    const get = vi.spyOn(api.services.kv, 'get');
    get.mockImplementation((_input, signal) => untilAborted(signal).then(() => Promise.reject(signal.reason)));
    const stop = new AbortController();
    const rejected = expect(start().kv.get.query({ key: 'slow' }, { signal: stop.signal })).rejects.toThrow();
    await expect.poll(() => get).toHaveBeenCalled();
    stop.abort();
    await rejected;
    await expect.poll(() => get.mock.calls[0]?.[1].aborted).toBe(true);
  });

  it('gets the result of a running call from a replica that stops, and then fails over', async () => {
    const stopping = await api.serve();
    const { kv, serving, fetched } = start({ endpoints: [stopping.url, api.url] });
    const gate = createLatch<null>();
    const put = vi.spyOn(api.services.kv, 'put').mockImplementationOnce(async ({ key }) => {
      await gate.wait(new AbortController().signal);
      return { key, version: 7 };
    });
    const running = kv.put.mutate({ key: 'running', value: '' });
    await expect.poll(() => put).toHaveBeenCalled();
    const closed = stopping.close();
    gate.resolve(null);
    expect(await running).toEqual({ key: 'running', version: 7 });
    expect([put.mock.calls.length, fetched]).toEqual([1, []]);
    await closed;
    await kv.put.mutate({ key: 'running', value: '' });
    expect(serving.state().url).toBe(api.url);
  });
});

describe('the replica', () => {
  const open = (origin?: string) => new WebSocket(api.url.replace('http', 'ws') + SOCKET_PATH, { origin });
  const send = async (...messages: readonly (object | string)[]) => {
    const socket = open();
    onTestFinished(() => socket.terminate());
    const received: ServerMessage[] = [];
    socket.on('message', (bytes) => received.push(JSON.parse(String(bytes))));
    const closed = once(socket, 'close');
    await once(socket, 'open');
    for (const message of messages) socket.send(typeof message === 'string' ? message : JSON.stringify(message));
    return {
      socket,
      closed,
      lastIds: () => received.flatMap((message) => (message.type === 'closing' ? message.lastId : [])),
      errors: () => received.flatMap((message) => (message.type === 'error' ? message.problem.code : [])),
    };
  };
  const liveQuery = (id = 1) => ({
    type: 'live-query',
    id,
    path: 'pools.list',
    token: getAdminToken(),
    refreshMs: 5_000,
  });
  const query = (id = 1, input = '{"key":"k"}') =>
    `${JSON.stringify({ type: 'query', id, path: 'kv.get', token: getAdminToken() })}\n${input}`;
  const repeat = <T>(length: number, create: (id: number) => T) => Array.from({ length }, (_, id) => create(id + 1));

  it('rejects a handshake from another site', async () => {
    const [error] = await once(open('https://other.example'), 'error');
    expect(error.message).toContain('403');
  });

  it('does not run a mutation as a live query', async () => {
    const { errors } = await send({ ...liveQuery(), path: 'kv.put', input: { key: 'never', value: '1' } });
    await expect.poll(errors).toEqual(['NOT_FOUND']);
  });

  it.each(['{', '{"__proto__":{}}'])('rejects the input %s', async (input) => {
    await expect.poll((await send(query(1, input))).errors).toEqual(['INVALID_INPUT']);
  });

  it.each([
    ['a wrong token', 0, () => [{ ...liveQuery(), token: 'wrong' }, liveQuery(2)]],
    ['an interval below the limit', 0, () => [{ ...liveQuery(), refreshMs: 1 }]],
    ['an ID that is in use', 1, () => [liveQuery(), liveQuery()]],
    ['a stop without a request', 0, () => [{ type: 'stop', id: 1 }]],
    ['too many streams', SOCKET_LIMITS.streams, () => repeat(200, liveQuery)],
  ])('closes the connection after %s', async (_name, lastId, createMessages) => {
    const { closed, lastIds } = await send(...createMessages());
    await closed;
    expect(lastIds()).toEqual([lastId]);
  });

  it.each([
    ['number', '', SOCKET_LIMITS.requests],
    ['size', ' '.repeat(60_000), 139],
  ])('limits the %s of the open calls', async (_name, padding, lastId) => {
    const get = vi.spyOn(api.services.kv, 'get');
    get.mockImplementation((_input, signal) => untilAborted(signal).then(() => Promise.reject(signal.reason)));
    const { lastIds } = await send(...repeat(lastId + 5, (id) => query(id, `{"key":"k"}${padding}`)));
    await expect.poll(lastIds).toEqual([lastId]);
  });

  it('does not buffer every result for a client that does not read', async () => {
    const entry = await connect(getAdminToken()).api.kv.put.mutate({ key: 'k', value: '' });
    const stored = await connect(getAdminToken()).api.kv.get.query({ key: entry.key });
    const get = vi.spyOn(api.services.kv, 'get').mockResolvedValue({ ...stored, value: 'x'.repeat(2 ** 20) });
    const { socket, errors } = await send(...repeat(64, query));
    socket.pause();
    await expect.poll(() => get.mock.calls.length).toBe(64);
    socket.resume();
    await expect.poll(errors).toContain('RATE_LIMITED');
  });
});
