// Tests the fetch function for the identity provider against local HTTP and HTTPS servers.

import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { afterEach, expect, it } from 'vitest';
import { createProviderFetch } from './provider-fetch';

const HOST = '127.0.39.14';
const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

const listen = async (handler: RequestListener, tls?: { cert: string; key: string }): Promise<string> => {
  const server = tls ? createTlsServer(tls, handler) : createServer(handler);
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  cleanups.push(() => {
    server.close();
    server.closeAllConnections();
  });
  return `${tls ? 'https' : 'http'}://${HOST}:${(server.address() as AddressInfo).port}`;
};
const get = (url: string, options: { ca?: string; signal?: AbortSignal } = {}) =>
  createProviderFetch({ ca: options.ca ?? null, proxySettings: DIRECT })(url, {
    method: 'GET',
    headers: {},
    body: undefined,
    redirect: 'manual',
    signal: options.signal,
  });

it('trusts a private CA only if it is configured', async () => {
  const ca = await createClusterCa({ now: Date.now });
  const { certPem, keyPem } = await createLeaf(ca, {
    kind: 'server',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'id',
    hosts: [HOST],
  });
  const url = await listen((_request, response) => response.end('{}'), { cert: certPem, key: keyPem });
  expect(await (await get(url, { ca: ca.certPem })).text()).toBe('{}');
  await expect(get(`${url}/path?secret=x`)).rejects.toThrow(
    `${url}/path: its TLS certificate is not signed by a trusted CA; set access.oidc.ca_file or NODE_EXTRA_CA_CERTS`,
  );
});

it('sends a form body and returns the status and headers without following a redirect', async () => {
  const url = await listen((request, response) => {
    let body = '';
    request.on('data', (chunk) => {
      body += String(chunk);
    });
    request.on('end', () =>
      response
        .writeHead(302, { location: '/elsewhere', 'content-type': 'text/plain' })
        .end(`${request.method} ${body}`),
    );
  });
  const form = new URLSearchParams({ grant_type: 'authorization_code', code: 'a b' });
  const response = await createProviderFetch({ ca: null, proxySettings: DIRECT })(url, {
    method: 'POST',
    headers: {},
    body: form,
    redirect: 'manual',
  });
  expect(response.status).toBe(302);
  expect(response.headers.get('location')).toBe('/elsewhere');
  expect(await response.text()).toBe('POST grant_type=authorization_code&code=a+b');
});

it('rejects oversized responses, times out, and rejects plain HTTP to a remote host', async () => {
  const large = await listen((_request, response) => response.end('x'.repeat(2 * 1024 * 1024)));
  await expect(get(large)).rejects.toThrow(TypeError);
  const silent = await listen(() => undefined);
  await expect(get(silent, { signal: AbortSignal.timeout(50) })).rejects.toThrow(`${silent}/: timeout`);
  await expect(get('http://id.example.com/token')).rejects.toThrow('http://id.example.com/token does not use HTTPS');
});
