import dns from 'node:dns/promises';
import { getEventListeners, once, setMaxListeners } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { sendHttp } from './http-send';
import { openDownload, sendOutgoing } from './outgoing-request';
import { TunnelAgent } from './proxy-request';
import { DIRECT, parseProxySettings } from './proxy-settings';
import { createTestPass } from './testing/test-pass';
import { startTestProxy, type TestProxy } from './testing/test-proxy';

/** No test sends a DNS query: these are the only names that resolve. */
const NAMES: Readonly<Record<string, readonly string[]>> = {
  localhost: ['127.0.0.1'],
  'public.test': ['192.0.2.1'],
  'mixed.test': ['192.0.2.1', '::ffff:7f00:1'],
  'two.test': ['127.0.0.2', '127.0.0.1'],
};
const lookup = async (name: string) => {
  const addresses = NAMES[name];
  if (addresses === undefined) throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' });
  return addresses.map((address) => ({ address, family: address.includes(':') ? 6 : 4 }));
};

const signal = createTestPass(new AbortController().signal);
setMaxListeners(100, signal);
const direct = {
  method: 'POST',
  headers: {},
  body: null,
  allowLocal: false,
  proxySettings: DIRECT,
  maxBytes: 100,
  signal,
};
const LOCAL_URLS = [
  'http://127.0.0.1:1/',
  'http://localhost:1/',
  'http://[::1]:1/',
  'http://2130706433/',
  'http://[::ffff:7f00:1]/',
  'https://mixed.test/',
];
const FORBIDDEN = { code: 'FORBIDDEN', data: { isFinal: true } };

let received: IncomingMessage[];
let port: number;
let proxy: TestProxy;
/** The query chooses the status and the headers of the response. */
const server = createServer((request, response) => {
  received.push(request);
  const { status = '200', ...headers } = Object.fromEntries(new URLSearchParams(request.url?.split('?')[1]));
  response.writeHead(Number(status), { ...headers, 'content-length': 2 }).end('ok');
});
beforeEach(async () => {
  vi.spyOn(dns, 'lookup').mockImplementation(lookup as unknown as typeof dns.lookup);
  syncBuiltinESMExports();
  received = [];
  await once(server.listen(0, '127.0.0.1'), 'listening');
  port = (server.address() as AddressInfo).port;
  proxy = await startTestProxy();
});
afterEach(async () => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  await proxy.stop();
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
});

const proxied = (variables: Record<string, string> = {}) => ({
  ...direct,
  proxySettings: parseProxySettings({ HTTP_PROXY: proxy.origin, HTTPS_PROXY: proxy.origin, ...variables }),
});
const redirectTo = (location: string): string =>
  `http://public.test:${port}/?${new URLSearchParams({ status: '302', location })}`;

describe('a direct request', () => {
  it.each(LOCAL_URLS)('to %s is rejected permanently', async (url) => {
    await expect(sendOutgoing({ ...direct, url })).rejects.toMatchObject(FORBIDDEN);
  });

  it('tries the next address of a name if the first one refuses the connection', async () => {
    expect(await sendOutgoing({ ...direct, allowLocal: true, url: `http://two.test:${port}/` })).toEqual({
      status: 200,
      body: 'ok',
    });
  });

  it('reports Retry-After, and a download is retried after status 429', async () => {
    const request = { ...direct, allowLocal: true, url: `http://127.0.0.1:${port}/?status=429&retry-after=90` };
    expect(await sendOutgoing(request)).toMatchObject({ status: 429, retryAfterMs: 90_000 });
    await expect(openDownload(request)).rejects.toMatchObject({
      code: 'HOST_REFUSED',
      data: { isFinal: false, retryAfterMs: 90_000 },
    });
  });
});

describe('a request through a proxy', () => {
  it.each([...LOCAL_URLS, 'http://169.254.169.254/', 'http://app.localhost/', 'http://metadata.google.internal./'])(
    'to %s never reaches the proxy, also as the target of a redirect',
    async (url) => {
      await expect(sendOutgoing({ ...proxied(), url })).rejects.toMatchObject(FORBIDDEN);
      await expect(openDownload({ ...proxied(), url: redirectTo(url) })).rejects.toMatchObject(FORBIDDEN);
      expect(proxy.requests).toEqual([`GET ${redirectTo(url)}`]);
    },
  );

  it('lets the proxy resolve a name that this host cannot resolve', async () => {
    expect(await sendOutgoing({ ...proxied(), url: `http://external.test:${port}/a?b=c#d`, body: 'x' })).toEqual({
      status: 200,
      body: 'ok',
    });
    expect(proxy.requests).toEqual([`POST http://external.test:${port}/a?b=c`]);
  });

  it('cannot change its destination with the Host header or the path, and keeps the credentials of its URL', async () => {
    await sendOutgoing({
      ...proxied(),
      url: `http://ada:pw@public.test:${port}//other.test/a`,
      headers: { Host: 'other.test' },
    });
    expect(proxy.requests).toEqual([`POST http://public.test:${port}//other.test/a`]);
    expect(received[0]?.headers).toMatchObject({
      host: `public.test:${port}`,
      authorization: `Basic ${btoa('ada:pw')}`,
    });
  });

  it('applies NO_PROXY to each redirect', async () => {
    const download = await openDownload({
      ...proxied({ NO_PROXY: 'two.test' }),
      allowLocal: true,
      url: redirectTo(`http://two.test:${port}/`),
    });
    download.close();
    expect([proxy.requests.length, received.length]).toEqual([1, 2]);
  });

  it('names the proxy and its variable if the proxy rejects the tunnel or is down', async () => {
    proxy.rejectWith = 403;
    const send = () => sendOutgoing({ ...proxied(), url: 'https://public.test/' });
    const name = `the proxy ${proxy.origin} (HTTPS_PROXY)`;
    await expect(send()).rejects.toMatchObject({
      code: 'HOST_UNREACHABLE',
      message: `${name} did not open a connection to public.test:443 (status 403)`,
    });
    await proxy.stop();
    await expect(send()).rejects.toThrow(`the connection to ${name} failed: ECONNREFUSED`);
  });

  it('leaves no listener on a long-lived signal of the agent', async () => {
    proxy.rejectWith = 403;
    const { signal: closed } = new AbortController();
    const agent = new TunnelAgent(
      { origin: proxy.origin, variable: 'HTTPS_PROXY', authorization: {} },
      { signal: closed },
    );
    await expect(sendHttp({ url: 'https://public.test/', options: { agent } })).rejects.toThrow('status 403');
    expect(getEventListeners(closed, 'abort')).toEqual([]);
  });

  it('closes its tunnel if it is canceled during the TLS handshake', async () => {
    const silent = createTcpServer((socket) =>
      socket.once('data', () => stop.abort(new Error('cancelled'))).on('error', () => undefined),
    );
    const stop = new AbortController();
    await once(silent.listen(0, '127.0.0.1'), 'listening');
    const url = `https://public.test:${(silent.address() as AddressInfo).port}/`;
    await expect(
      sendOutgoing({ ...proxied(), url, signal: createTestPass(stop.signal) }).finally(() => silent.close()),
    ).rejects.toThrow('cancelled');
    await expect.poll(proxy.connections).toBe(0);
  });

  it('closes its connection to an unresponsive proxy when it is canceled', async () => {
    proxy.rejectWith = 'silence';
    const stop = new AbortController();
    const pending = sendOutgoing({ ...proxied(), url: 'https://public.test/', signal: createTestPass(stop.signal) });
    await expect.poll(() => proxy.requests).toHaveLength(1);
    stop.abort(new Error('cancelled'));
    await expect(pending).rejects.toThrow('cancelled');
    await expect.poll(proxy.connections).toBe(0);
  });
});
