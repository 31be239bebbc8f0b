// Tests the CLI's failover between endpoints, using a real replica, and stub servers that
// misbehave.

import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import net from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { useRealApi } from '@quorate/daemon/main/testing/real-api';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { runCommand } from '../testing/run-command';
import { getToken } from '../testing/samples';

const HOST = '127.0.23.5';
const closers: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  await Promise.all(closers.splice(0).map((close) => close()));
});

const api = useRealApi('127.0.61.2');
const { serve } = api;
const createJoinToken = async (): Promise<string> =>
  JSON.parse((await quorate([api.url], ['host', 'add', '--json'])).out).token.id;
/** Starts an HTTP server that records each request and passes it to `handle`. */
const stub = async (handle: (request: http.IncomingMessage, response: http.ServerResponse) => void) => {
  const seen: string[] = [];
  const server = http.createServer((request, response) => {
    seen.push(`${request.method} ${request.url}`);
    handle(request, response);
  });
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  closers.push(
    () =>
      new Promise((resolve) => {
        server.close(resolve);
        server.closeAllConnections();
      }),
  );
  return { url: `http://${HOST}:${(server.address() as AddressInfo).port}`, seen };
};
/** Returns a URL on which no server listens. */
const deadUrl = async (): Promise<string> => {
  const server = net.createServer();
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return `http://${HOST}:${port}`;
};
const quorate = (endpoints: readonly string[], args: readonly string[], options = {}) =>
  runCommand(['--endpoint', endpoints.join(','), '--token', getToken(api.as.admin), ...args], options);

describe('read requests', () => {
  it('fail over if an endpoint refuses the connection, hangs up, is not a replica or is starting', async () => {
    const starting = await serve({ services: () => null });
    const hangsUp = await stub((request) => request.socket.destroy());
    const badGateway = await stub((_request, response) => response.writeHead(502).end('<html>'));
    const good = await serve();
    const { status, out } = await quorate(
      [await deadUrl(), hangsUp.url, badGateway.url, starting.url, good.url],
      ['cluster', 'member', 'list'],
    );
    expect([status, out]).toEqual([0, expect.stringContaining('quorum: 1 of 1')]);
  });

  it('do not fail over after an authentication error', async () => {
    const first = await serve();
    const second = await stub(() => undefined);
    const { status, err } = await runCommand([
      '--endpoint',
      `${first.url},${second.url}`,
      '--token',
      'qrt_api_wrong',
      'cluster',
      'status',
    ]);
    expect([status, err]).toEqual([77, expect.stringContaining('error UNAUTHENTICATED')]);
    expect(second.seen).toEqual([]);
  });

  it("prefer a replica's error to connection errors, and list all endpoints if none responds", async () => {
    const fake = api.services;
    const throwNoQuorum = () => {
      throw new AppError('NO_QUORUM', { message: '1 of 3 voters answers' });
    };
    const noQuorum = await serve({
      services: () => ({ ...fake, cluster: { ...fake.cluster, members: throwNoQuorum } }),
    });
    const withResponse = await quorate([await deadUrl(), noQuorum.url], ['cluster', 'member', 'list']);
    expect([withResponse.status, withResponse.err]).toEqual([
      75,
      expect.stringContaining('error NO_QUORUM: 1 of 3 voters answers'),
    ]);
    const dead = [await deadUrl(), await deadUrl()];
    const withoutResponse = await quorate(dead, ['cluster', 'member', 'list']);
    expect(withoutResponse.status).toBe(69);
    for (const url of dead) expect(withoutResponse.err).toContain(url);
    expect(withoutResponse.err).toContain('(refused)');
  });

  it('report a response that this version cannot parse', async () => {
    const newer = await stub((_request, response) =>
      response
        .writeHead(200, { 'content-type': 'application/json' })
        .end('{"result":{"data":{"members":[{"id":"new"}]}}}'),
    );
    const { status, out, err } = await quorate([newer.url], ['cluster', 'member', 'list']);
    expect([status, out, err]).toEqual([65, '', expect.stringContaining('this version of the CLI cannot parse')]);
  });
});

describe('write requests', () => {
  it('fail over if an endpoint did not process them', async () => {
    const starting = await serve({ services: () => null });
    const good = await serve();
    const { status } = await quorate(
      [await deadUrl(), starting.url, good.url],
      ['cluster', 'join-token', 'revoke', await createJoinToken()],
    );
    expect(status).toBe(0);
  });

  it.each([
    ['hangs up', (request: http.IncomingMessage) => void request.socket.destroy()],
    [
      'returns a non-Quorate response',
      (_request: http.IncomingMessage, response: http.ServerResponse) => void response.writeHead(503).end('busy'),
    ],
  ])('are retried with the same idempotency key if an endpoint %s after receiving them', async (_name, handle) => {
    const keys: unknown[] = [];
    const faulty = await stub((request, response) => {
      if (request.method === 'POST') keys.push(request.headers['idempotency-key']);
      handle(request, response);
    });
    const id = await createJoinToken();
    const run = vi.spyOn(api.services.mutations, 'run');
    expect((await quorate([faulty.url, api.url], ['cluster', 'join-token', 'revoke', id])).status).toBe(0);
    keys.push(...run.mock.calls.map(([{ key }]) => key));
    expect(keys).toEqual([expect.stringMatching(/^auto-\w+-[0-9a-f]{32}$/), keys[0]]);
  });
});

describe('a watch', () => {
  it('fails over when its replica stops, reports that once, and repeats no output', async () => {
    const current = api.services.cluster.status();
    const serveMember = (name: string) => {
      const watch: ApiServices['cluster']['watch'] = async function* (signal) {
        yield { ...current, members: current.members.map((member) => ({ ...member, name, publicUrl: null })) };
        await once(signal, 'abort');
      };
      return serve({ services: () => ({ ...api.services, cluster: { ...api.services.cluster, watch } }) });
    };
    const first = await serveMember('first');
    const second = await serveMember('second');
    const stop = new AbortController();
    let failover: Promise<void> | null = null;
    const onOut = (all: string) => {
      const tablesPrinted = all.split(/^ID +NAME/m).length - 1;
      if (tablesPrinted === 1) failover ??= first.close();
      if (tablesPrinted === 2) stop.abort();
    };
    const { status, err } = await quorate([first.url, second.url], ['cluster', 'member', 'list', '--watch'], {
      signal: stop.signal,
      onOut,
    });
    await failover;
    expect(status).toBe(130);
    expect(err.match(/Connection lost/g)).toHaveLength(1);
    expect(err).toMatch(/^Connection lost\. Reconnecting\. Cause: .*(stopping|shutting down)/);
    expect(err).not.toMatch(/error STOPPING|to fix/);
  });

  it('exits immediately after an authentication error', async () => {
    const { url } = await serve();
    const { status, err } = await runCommand([
      '--endpoint',
      url,
      '--token',
      'qrt_api_wrong',
      'cluster',
      'status',
      '--watch',
    ]);
    expect([status, err]).toEqual([77, expect.stringContaining('UNAUTHENTICATED')]);
  });
});

describe('the API token', () => {
  it('is sent only in the Authorization header', async () => {
    const requests: http.IncomingMessage[] = [];
    const spy = await stub((request, response) => {
      requests.push(request);
      response
        .writeHead(200, { 'content-type': 'application/json' })
        .end(JSON.stringify({ result: { data: { tokens: [] } } }));
    });
    await quorate([spy.url], ['cluster', 'join-token', 'list']);
    expect(requests[0]?.headers.authorization).toBe(`Bearer ${getToken(api.as.admin)}`);
    expect(spy.seen).toEqual([expect.stringMatching(/^GET \/trpc\/joinTokens\.list\?input=[^q]*$/)]);
  });
});
