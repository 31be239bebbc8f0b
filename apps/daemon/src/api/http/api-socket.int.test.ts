import { once } from 'node:events';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { type LiveResult, type ServerMessage, SOCKET_PATH } from '@quorate/core/api/socket';
import { describe, expect, it, onTestFinished } from 'vitest';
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

describe('the replica', () => {
  const open = (origin?: string) => new WebSocket(api.url.replace('http', 'ws') + SOCKET_PATH, { origin });
  const send = async (...messages: readonly object[]) => {
    const socket = open();
    onTestFinished(() => socket.terminate());
    const received: ServerMessage[] = [];
    socket.on('message', (bytes) => received.push(JSON.parse(String(bytes))));
    const closed = once(socket, 'close').then(([code]) => code);
    await once(socket, 'open');
    for (const message of messages) socket.send(JSON.stringify(message));
    return {
      closed,
      errors: () => received.flatMap((message) => (message.type === 'error' ? message.problem.code : [])),
    };
  };
  const liveQuery = () => ({
    type: 'live-query',
    id: 1,
    path: 'pools.list',
    token: getAdminToken(),
    refreshMs: 5_000,
  });

  it('rejects a handshake from another site', async () => {
    const [error] = await once(open('https://other.example'), 'error');
    expect(error.message).toContain('403');
  });

  it('closes the connection after a message with a wrong token', async () => {
    const { closed, errors } = await send({ ...liveQuery(), token: 'wrong' });
    expect(await closed).toBe(1_008);
    expect(errors()).toEqual(['UNAUTHENTICATED']);
  });

  it('does not run a mutation as a live query', async () => {
    const { errors } = await send({ ...liveQuery(), path: 'kv.put', input: { key: 'never', value: '1' } });
    await expect.poll(errors).toEqual(['NOT_FOUND']);
  });

  it.each([
    ['an interval below the limit', () => [{ ...liveQuery(), refreshMs: 1 }]],
    ['an ID that is in use', () => [liveQuery(), liveQuery()]],
    ['a stop without a request', () => [{ type: 'stop', id: 1 }]],
    ['too many open requests', () => Array.from({ length: 200 }, (_, id) => ({ ...liveQuery(), id }))],
  ])('closes the connection after %s', async (_name, createMessages) => {
    expect(await (await send(...createMessages())).closed).toBe(1_008);
  });
});
