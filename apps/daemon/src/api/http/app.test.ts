import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import { HOUR_MS } from '@quorate/core/units';
import { silentLogger } from '@quorate/kit/logger';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createTestPki } from '../testing/certificates';
import { type App, type AppOptions, createApp } from './app';
import { createTcpServer } from './tcp-server';

const HOST = '127.0.23.3';
const openApps: App[] = [];
afterEach(async () => {
  await Promise.all(openApps.splice(0).map((app) => app.close({ graceMs: 100 })));
});

const listen = async (
  overrides: Partial<AppOptions>,
  addRoutes: (app: App) => void = () => undefined,
): Promise<{ app: App; port: number }> => {
  const app = createApp({ logger: silentLogger, tls: null, ...overrides });
  openApps.push(app);
  addRoutes(app);
  const server = await createTcpServer(app, { isTls: overrides.tls !== undefined, routes: [] });
  return { app, port: (await server.listen({ host: HOST, port: 0 })).port };
};
const untilClosed = (socket: net.Socket): Promise<string> =>
  new Promise((resolve) => {
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
    });
    socket.on('error', () => undefined);
    socket.once('close', () => resolve(text));
  });

describe('createApp', () => {
  it('disconnects a client that sends its headers too slowly', async () => {
    const { port } = await listen({ headersTimeoutMs: 200 });
    const socket = net.connect(port, HOST);
    socket.write('GET / HTTP/1.1\r\nhost: x\r\n');
    expect(await untilClosed(socket)).toContain('408');
  });

  it('rejects headers that are too large', async () => {
    const { port } = await listen({});
    const socket = net.connect(port, HOST);
    socket.write(`GET / HTTP/1.1\r\nhost: x\r\nx-large: ${'x'.repeat(20_000)}\r\n\r\n`);
    expect(await untilClosed(socket)).toMatch(/^HTTP\/1.1 431 [\s\S]*problem\+json[\s\S]*"code":"HEADERS_TOO_LARGE"/);
  });

  it('closes the oldest idle connections of the busiest address at the connection limit, and still serves others', async () => {
    const { app, port } = await listen({ maxConnections: 20 }, (testApp) => testApp.fastify.get('/', async () => 'ok'));
    const connect = async (localAddress: string): Promise<net.Socket> => {
      const socket = net.connect({ port, host: HOST, localAddress }).resume();
      socket.on('error', () => undefined);
      await new Promise((resolve) => socket.once('connect', resolve));
      return socket;
    };
    const early = await connect('127.0.23.5');
    const idle: net.Socket[] = [];
    for (let i = 0; i < 30; i += 1) idle.push(await connect('127.0.23.4'));
    await vi.waitFor(() => expect(idle[0]?.destroyed).toBe(true));
    expect(await (await fetch(`http://${HOST}:${port}/`)).text()).toBe('ok');
    early.write('GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n');
    expect(await untilClosed(early)).toContain('200 OK');
    expect(await countConnections(app)).toBeLessThanOrEqual(20);
    for (const socket of idle) socket.destroy();
  });

  it('limits unauthenticated connections per address, except for a trusted proxy', async () => {
    const connect = async (port: number): Promise<net.Socket> => {
      const socket = net.connect({ port, host: HOST }).resume();
      socket.on('error', () => undefined);
      await new Promise((resolve) => socket.once('connect', resolve));
      return socket;
    };
    const connectMany = async (port: number) => {
      const sockets: net.Socket[] = [];
      for (let i = 0; i < 12; i += 1) sockets.push(await connect(port));
      return sockets;
    };
    // The limit per address is 40 / 8 = 5 connections.
    const { app, port } = await listen({ maxConnections: 40 }, (testApp) =>
      testApp.fastify.get('/', async (request) => {
        testApp.markAuthenticated(request);
        return 'ok';
      }),
    );
    const authenticated = await connect(port);
    authenticated.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
    await new Promise((resolve) => authenticated.once('data', resolve));
    const unauthenticated = await connectMany(port);
    await vi.waitFor(() => expect(unauthenticated.filter(({ destroyed }) => !destroyed)).toHaveLength(5));
    expect(authenticated.destroyed).toBe(false);
    const proxied = await listen({ maxConnections: 40, behindProxy: true });
    const clients = await connectMany(proxied.port);
    await vi.waitFor(async () => expect(await countConnections(proxied.app)).toBe(12));
    const withOtherProxy = await listen({ maxConnections: 40, behindProxy: true, proxies: ['10.1.0.0/16'] });
    const untrusted = await connectMany(withOtherProxy.port);
    await vi.waitFor(async () => expect(await countConnections(withOtherProxy.app)).toBe(5));
    for (const socket of [authenticated, ...unauthenticated, ...clients, ...untrusted]) socket.destroy();
    expect(app.closing.aborted).toBe(false);
  });

  it('rejects new requests with STOPPING as soon as the replica stops, and finishes running requests', async () => {
    const stopping = new AbortController();
    let finish: () => void = () => undefined;
    let isRunning = false;
    const { port } = await listen({ stopping: stopping.signal }, (testApp) =>
      testApp.fastify.get('/slow', async () => {
        isRunning = true;
        await new Promise<void>((resolve) => {
          finish = resolve;
        });
        return 'done';
      }),
    );
    const slow = fetch(`http://${HOST}:${port}/slow`);
    await vi.waitFor(() => expect(isRunning).toBe(true));
    stopping.abort();
    const rejected = await fetch(`http://${HOST}:${port}/slow`);
    expect([rejected.status, await rejected.json()]).toEqual([503, expect.objectContaining({ code: 'STOPPING' })]);
    finish();
    expect(await (await slow).text()).toBe('done');
  });

  it('waits for a running request on close, and rejects new connections', async () => {
    let finish: () => void = () => undefined;
    let onStarted: () => void = () => undefined;
    const isRunning = new Promise<void>((resolve) => {
      onStarted = resolve;
    });
    const { app, port } = await listen({}, (testApp) =>
      testApp.fastify.get('/slow', async () => {
        onStarted();
        await new Promise<void>((resolve) => {
          finish = resolve;
        });
        return 'done';
      }),
    );
    app.fastify.server.keepAliveTimeout = HOUR_MS;
    const slow = fetch(`http://${HOST}:${port}/slow`);
    await isRunning;
    const closed = app.close({ graceMs: HOUR_MS });
    await expect(fetch(`http://${HOST}:${port}/slow`)).rejects.toThrow();
    finish();
    expect(await (await slow).text()).toBe('done');
    await closed;
  });

  it('does not wait for new or keep-alive connections without a request on close', async () => {
    const { app, port } = await listen({}, (testApp) => testApp.fastify.get('/', async () => 'ok'));
    app.fastify.server.keepAliveTimeout = HOUR_MS;
    const fresh = net.connect(port, HOST);
    await new Promise((resolve) => fresh.once('connect', resolve));
    await (await fetch(`http://${HOST}:${port}/`)).text();
    await app.close({ graceMs: HOUR_MS });
    await untilClosed(fresh);
  });

  it('closes an unfinished TLS handshake after the grace period', async () => {
    const pki = await createTestPki();
    const certificate = await pki.server();
    const { app, port } = await listen({ tls: { certificate: () => certificate, minVersion: 'TLSv1.3' } });
    const halfOpen = net.connect(port, HOST);
    await new Promise((resolve) => halfOpen.once('connect', resolve));
    while ((await countConnections(app)) === 0) await new Promise((resolve) => setTimeout(resolve, 5));
    await app.close({ graceMs: 100 });
    await untilClosed(halfOpen);
  });

  it('closes an unfinished request after the grace period', async () => {
    const { app, port } = await listen({}, (testApp) =>
      testApp.fastify.get('/stuck', () => new Promise(() => undefined)),
    );
    const stuck = fetch(`http://${HOST}:${port}/stuck`).catch(() => 'cut');
    while ((await countConnections(app)) === 0) await new Promise((resolve) => setTimeout(resolve, 5));
    await app.close({ graceMs: 100 });
    expect(await stuck).toBe('cut');
  });

  it('uses a renewed certificate for new connections and keeps existing connections open', async () => {
    const pki = await createTestPki();
    let current = await pki.server();
    const { app, port } = await listen({ tls: { certificate: () => current, minVersion: 'TLSv1.2' } }, (testApp) =>
      testApp.fastify.get('/', async () => 'ok'),
    );
    const agent = new https.Agent({ keepAlive: true, maxSockets: 1, ...pinnedTlsOptions(pki.ca.certPem) });
    const get = () =>
      new Promise<string>((resolve, reject) => {
        https
          .get({ host: HOST, port, path: '/', agent }, (response) => {
            const { serialNumber } = (response.socket as tls.TLSSocket).getPeerCertificate();
            response.resume();
            response.once('end', () => resolve(serialNumber));
          })
          .once('error', reject);
      });
    const first = await get();
    current = await pki.server();
    app.reloadTls();
    expect(await get()).toBe(first);
    agent.destroy();
    const fresh = tls.connect({ host: HOST, port, ...pinnedTlsOptions(pki.ca.certPem) });
    await new Promise((resolve) => fresh.once('secureConnect', resolve));
    expect(fresh.getPeerCertificate().serialNumber).not.toBe(first);
    fresh.destroy();
  });
});

const countConnections = (app: App): Promise<number> =>
  new Promise((resolve, reject) =>
    app.fastify.server.getConnections((error, count) => (error ? reject(error) : resolve(count))),
  );
