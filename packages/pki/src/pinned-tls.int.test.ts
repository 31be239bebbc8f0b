// Tests CA pinning against real TLS servers on a loopback address.

import { X509Certificate } from 'node:crypto';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { createLeaf, type LeafRequest } from './leaf';
import { fetchPinnedCa, pinnedTlsOptions } from './pinned-tls';
import type { CertKind, ClusterCa, KeyAndCert } from './types';

const HOST = '127.0.22.1';
let ca: ClusterCa;
let other: ClusterCa;
const closers: (() => void)[] = [];

beforeAll(async () => {
  [ca, other] = await Promise.all([createClusterCa({ now: Date.now }), createClusterCa({ now: Date.now })]);
});
afterEach(() => {
  for (const close of closers.splice(0)) close();
});
afterAll(() => {
  for (const close of closers.splice(0)) close();
});

const createTestLeaf = (issuer: ClusterCa, kind: CertKind = 'server', extra: Partial<LeafRequest> = {}) =>
  createLeaf(issuer, { kind, clusterId: issuer.clusterId, generation: 1, memberName: 'n1', hosts: [HOST], ...extra });

const listen = async (server: net.Server): Promise<number> => {
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  closers.push(() => server.close());
  return (server.address() as net.AddressInfo).port;
};

/** Starts a TLS server that presents these certificates, records the data that it receives, and then disconnects. */
const serve = async (leaf: KeyAndCert, chain: readonly ClusterCa[], options: tls.TlsOptions = {}) => {
  const received: Buffer[] = [];
  const server = tls.createServer(
    {
      key: leaf.keyPem,
      cert: leaf.certPem + chain.map((issuer) => issuer.certPem).join(''),
      minVersion: 'TLSv1.3',
      ...options,
    },
    (socket) => {
      socket.on('data', (chunk: Buffer) => {
        received.push(chunk);
        socket.end();
      });
      socket.on('error', () => undefined);
    },
  );
  server.on('tlsClientError', () => undefined);
  return { port: await listen(server), received };
};
const fetchCa = (port: number, fingerprint = ca.fingerprint, extra: object = {}) =>
  fetchPinnedCa({ host: HOST, port, fingerprint, ...extra });
const appError = (code: string, data: object = {}) =>
  expect.objectContaining({ code, data: expect.objectContaining(data) });

describe('fetchPinnedCa', () => {
  it('fetches the CA of a replica listener and measures the round trip without sending data', async () => {
    const { port, received } = await serve(await createTestLeaf(ca), [ca]);
    const startedAt = performance.now();
    const pinned = await fetchCa(port, ca.fingerprint.toUpperCase());
    expect(pinned.caCertPem).toBe(ca.certPem);
    expect(pinned.rttMs).toBeGreaterThan(0);
    expect(pinned.rttMs).toBeLessThanOrEqual(Math.ceil(performance.now() - startedAt));
    expect(received).toEqual([]);
  });

  it('rejects a cluster with another CA and reports the presented fingerprint', async () => {
    const { port, received } = await serve(await createTestLeaf(other), [other]);
    await expect(fetchCa(port)).rejects.toEqual(
      appError('JOIN_FINGERPRINT_MISMATCH', { expected: ca.fingerprint, presented: other.fingerprint }),
    );
    // The only data sent is the pinned fingerprint, to ask whether it belongs to a former CA.
    expect(Buffer.concat(received).toString().split('\r\n')[0]).toBe(
      `GET /v1/ca/successor?of=${encodeURIComponent(ca.fingerprint)} HTTP/1.1`,
    );
  });

  it('reports the successor if the server says that the pinned CA was rotated', async () => {
    const leaf = await createTestLeaf(other);
    const server = https.createServer(
      { key: leaf.keyPem, cert: leaf.certPem + other.certPem, minVersion: 'TLSv1.3' },
      (request, response) => {
        const isPinnedCa = request.url?.endsWith(encodeURIComponent(ca.fingerprint)) === true;
        response.end(JSON.stringify({ successor: isPinnedCa ? other.fingerprint : null }));
      },
    );
    const port = await listen(server);
    await expect(fetchCa(port)).rejects.toEqual(
      appError('JOIN_FINGERPRINT_MISMATCH', { successor: other.fingerprint }),
    );
    await expect(fetchCa(port, `sha256:${'0'.repeat(64)}`)).rejects.toMatchObject({
      message: expect.stringContaining('presented a CA that does not match'),
    });
  });

  it('rejects a server that appends the pinned CA to an unrelated certificate', async () => {
    const { port, received } = await serve(await createTestLeaf(other), [ca]);
    await expect(fetchCa(port)).rejects.toEqual(appError('JOIN_FINGERPRINT_MISMATCH', { expected: ca.fingerprint }));
    const both = await serve(await createTestLeaf(other), [other, ca]);
    await expect(fetchCa(both.port)).rejects.toEqual(
      appError('JOIN_FINGERPRINT_MISMATCH', { expected: ca.fingerprint }),
    );
    expect(Buffer.concat(received).toString()).toMatch(/^GET \/v1\/ca\/successor/);
  });

  it('rejects a forged certificate that names the pinned CA as its issuer', async () => {
    // A man in the middle can copy the name of the CA, but must sign with another key.
    const forged = await createLeaf(
      { ...ca, keyPem: other.keyPem },
      { kind: 'server', clusterId: ca.clusterId, generation: 1, memberName: 'n1', hosts: [HOST] },
    );
    const { port } = await serve(forged, [ca]);
    await expect(fetchCa(port)).rejects.toEqual(appError('JOIN_FINGERPRINT_MISMATCH', { expected: ca.fingerprint }));
  });

  it('recognizes an etcd peer port by its certificate', async () => {
    const { port } = await serve(await createTestLeaf(ca, 'peer'), [ca]);
    await expect(fetchCa(port)).rejects.toEqual(appError('JOIN_UNREACHABLE', { reason: 'wrong-port' }));
  });

  it('reports clock skew for a certificate that is expired or not yet valid', async () => {
    const hour = 3_600_000;
    const expired = await serve(
      await createTestLeaf(ca, 'server', { nowMs: Date.now() - 2 * hour, validForMs: hour }),
      [ca],
    );
    await expect(fetchCa(expired.port)).rejects.toEqual(appError('JOIN_CLOCK_SKEW', { validity: 'expired' }));
    const early = await serve(await createTestLeaf(ca, 'server', { nowMs: Date.now() + 60 * 24 * hour }), [ca]);
    await expect(fetchCa(early.port)).rejects.toEqual(appError('JOIN_CLOCK_SKEW', { validity: 'not-yet-valid' }));
    const behind = await serve(await createTestLeaf(ca), [ca]);
    const year = 365 * 24 * hour;
    await expect(fetchCa(behind.port, ca.fingerprint, { now: () => Date.now() - year })).rejects.toEqual(
      appError('JOIN_CLOCK_SKEW', { validity: 'not-yet-valid' }),
    );
  });

  it('does not report clock skew if the clock of the replica agrees with the local clock', async () => {
    const leaf = await createTestLeaf(ca, 'server', { nowMs: Date.now() + 60 * 24 * 3_600_000 });
    const port = await listen(
      https.createServer({ key: leaf.keyPem, cert: leaf.certPem + ca.certPem }, (_request, response) => response.end()),
    );
    await expect(fetchCa(port)).rejects.toEqual(appError('JOIN_CERTIFICATE_DATES', { validity: 'not-yet-valid' }));
    const year = 365 * 24 * 3_600_000;
    await expect(fetchCa(port, ca.fingerprint, { now: () => Date.now() - year })).rejects.toEqual(
      appError('JOIN_CLOCK_SKEW', { clusterTime: expect.stringContaining(String(new Date().getUTCFullYear())) }),
    );
  });

  it('reports why the connection failed', async () => {
    const closed = await listen(net.createServer());
    for (const close of closers.splice(0)) close();
    await expect(fetchCa(closed)).rejects.toEqual(appError('JOIN_UNREACHABLE', { reason: 'refused' }));
    const plain = await listen(http.createServer());
    await expect(fetchCa(plain)).rejects.toEqual(appError('JOIN_UNREACHABLE', { reason: 'tls' }));
    const old = await serve(await createTestLeaf(ca), [ca], { minVersion: 'TLSv1.2', maxVersion: 'TLSv1.2' });
    await expect(fetchCa(old.port)).rejects.toEqual(appError('JOIN_UNREACHABLE', { reason: 'tls' }));
    const hangingUp = await listen(net.createServer((socket) => socket.destroy()));
    await expect(fetchCa(hangingUp)).rejects.toEqual(appError('JOIN_UNREACHABLE', { reason: 'reset' }));
    await expect(fetchPinnedCa({ host: 'no-such-host.invalid', port: 1, fingerprint: ca.fingerprint })).rejects.toEqual(
      appError('JOIN_UNREACHABLE', { reason: 'dns' }),
    );
    const silent = await listen(net.createServer((socket) => closers.push(() => socket.destroy())));
    await expect(fetchCa(silent, ca.fingerprint, { timeoutMs: 100 })).rejects.toEqual(
      appError('JOIN_UNREACHABLE', { reason: 'timeout' }),
    );
  });

  it('rejects with the abort reason when canceled', async () => {
    const silent = await listen(net.createServer((socket) => closers.push(() => socket.destroy())));
    const stop = new AbortController();
    const fetching = fetchCa(silent, ca.fingerprint, { signal: stop.signal });
    setImmediate(() => stop.abort(new Error('stopping')));
    await expect(fetching).rejects.toThrow('stopping');
  });

  it('rejects a malformed fingerprint before connecting', async () => {
    await expect(fetchCa(1, 'abc')).rejects.toEqual(appError('INVALID_INPUT'));
  });
});

describe('pinnedTlsOptions', () => {
  const serveJson = async (leaf: KeyAndCert): Promise<string> => {
    const server = https.createServer({ key: leaf.keyPem, cert: leaf.certPem, minVersion: 'TLSv1.3' }, (_, response) =>
      response.end('{"ok":true}'),
    );
    return `https://${HOST}:${await listen(server)}/`;
  };

  it('accepts a replica at an address that is not in its certificate', async () => {
    const url = await serveJson(await createTestLeaf(ca, 'server', { hosts: ['elsewhere.example.org'] }));
    expect(await requestJson({ method: 'POST', url, body: {}, tls: pinnedTlsOptions(ca.certPem) })).toMatchObject({
      status: 200,
      json: { ok: true },
    });
  });

  it('rejects other certificate kinds of the same CA before sending data', async () => {
    const url = await serveJson(await createTestLeaf(ca, 'peer'));
    await expect(requestJson({ method: 'POST', url, body: {}, tls: pinnedTlsOptions(ca.certPem) })).rejects.toEqual(
      appError('JOIN_FINGERPRINT_MISMATCH'),
    );
  });

  it('rejects certificates of another CA and expired certificates', async () => {
    const tlsFailure = appError('DAEMON_UNREACHABLE', { reason: 'tls', sent: false });
    await expect(
      requestJson({
        method: 'POST',
        url: await serveJson(await createTestLeaf(other)),
        body: {},
        tls: pinnedTlsOptions(ca.certPem),
      }),
    ).rejects.toEqual(tlsFailure);
    const expired = await createTestLeaf(ca, 'server', { nowMs: Date.now() - 7_200_000, validForMs: 3_600_000 });
    expect(Date.parse(new X509Certificate(expired.certPem).validTo)).toBeLessThan(Date.now());
    await expect(
      requestJson({ method: 'POST', url: await serveJson(expired), body: {}, tls: pinnedTlsOptions(ca.certPem) }),
    ).rejects.toEqual(tlsFailure);
  });
});
