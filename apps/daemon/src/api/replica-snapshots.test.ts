/** Tests the download of etcd snapshots between replicas, with a real replica listener and client and a fake source. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import { readFileBlocks } from '@quorate/kit/isolated-fs';
import { silentLogger } from '@quorate/kit/logger';
import { identifyPeer } from '@quorate/pki/chain';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { KeyAndCert } from '@quorate/pki/types';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { TcpServer } from './http/tcp-server';
import type { ReplicaPort } from './ports';
import { createReplicaServer } from './replica-server';
import { createTestPki, type TestPki } from './testing/certificates';

const NAME = 'quorate-20260606T031500Z.db';
const content = randomBytes(2_000_000);

let pki: TestPki;
let server: TcpServer;
let url: string;
let snapshot: ReplicaPort['snapshot'];
const clients: ReplicaClient[] = [];
beforeAll(async () => {
  pki = await createTestPki();
  const certificate = await pki.server();
  server = await createReplicaServer({
    install: { programDir: '/nowhere', caPem: () => 'the CA' },
    // These tests call no other operation.
    replica: () => ({ snapshot: (name) => snapshot(name) }) as Pick<ReplicaPort, 'snapshot'> as ReplicaPort,
    restore: () => null,
    recovery: () => null,
    identify: (chain) => identifyPeer(chain, pki.ca.certPem),
    clusterId: pki.ca.clusterId,
    generation: 1,
    revokedAt: () => null,
    describeGeneration: () => ({
      clusterId: 'f'.repeat(16),
      generation: 1,
      isEtcdRunning: true,
      sinceMs: null,
      ageMs: null,
      hasQuorum: true,
      outlived: [],
    }),
    describeMember: () => ({ index: null, hasQuorum: true, hasStaleData: false }),
    certificate: () => certificate,
    caCertPem: () => pki.ca.certPem,
    logger: silentLogger,
  });
  url = `https://127.0.23.1:${(await server.listen({ host: '127.0.23.1', port: 0 })).port}`;
});
afterAll(() => server?.close({ graceMs: 100 }));
afterEach(() => {
  for (const client of clients.splice(0)) client.close();
});

const clientAs = (identity: KeyAndCert): ReplicaClient => {
  const client = createReplicaClient({
    ...pinnedTlsOptions(pki.ca.certPem),
    cert: identity.certPem,
    key: identity.keyPem,
  });
  clients.push(client);
  return client;
};
const read = async (
  client: ReplicaClient,
  options: { readonly name?: string; readonly signal?: AbortSignal } = {},
): Promise<Buffer> => {
  const { name = NAME, signal = new AbortController().signal } = options;
  const chunks: Uint8Array[] = [];
  for await (const chunk of client.stream({ url, path: `/v1/replica/snapshots/${name}`, signal })) chunks.push(chunk);
  return Buffer.concat(chunks);
};

describe('snapshot download between replicas', () => {
  it('transfers the complete file, and can be repeated with the same client', async () => {
    snapshot = async () => ({
      stream: Readable.from([content.subarray(0, 1_000), content.subarray(1_000)]),
      sizeBytes: content.length,
    });
    const client = clientAs(await pki.leaf());
    expect((await read(client)).equals(content)).toBe(true);
    expect((await read(client)).equals(content)).toBe(true);
  });

  it('gives a slow consumer the right bytes, although both sides reuse their memory', async ({ signal }) => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-peer-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    // This is more than the buffers of both sockets hold, so the sender has to wait.
    const large = randomBytes(24 * 2 ** 20);
    await writeFile(join(dir, NAME), large);
    snapshot = async () => ({ stream: readFileBlocks(join(dir, NAME)), sizeBytes: large.length });
    const client = clientAs(await pki.leaf());
    const copies: Buffer[] = [];
    for await (const block of client.stream({ url, path: `/v1/replica/snapshots/${NAME}`, inBlocks: true, signal })) {
      await delay(5);
      copies.push(Buffer.from(block));
    }
    expect(Buffer.concat(copies).equals(large)).toBe(true);
  });

  it('closes the source if the receiver stops reading', async ({ signal }) => {
    let isClosed = false;
    const endless = async function* () {
      try {
        for (;;) yield content;
      } finally {
        isClosed = true;
      }
    };
    snapshot = async () => ({ stream: endless(), sizeBytes: 2 ** 40 });
    const client = clientAs(await pki.leaf());
    for await (const _ of client.stream({ url, path: `/v1/replica/snapshots/${NAME}`, inBlocks: true, signal })) break;
    await expect.poll(() => isClosed).toBe(true);
  });

  it('requires a replica certificate of the same generation and a valid snapshot name', async () => {
    snapshot = async () => ({ stream: Readable.from([content]), sizeBytes: content.length });
    await expect(read(clientAs(await pki.leaf({ generation: 2 })))).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(read(clientAs(await pki.leaf({ kind: 'peer' })))).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(read(clientAs(await pki.leaf()), { name: '..%2Fidentity.json' })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
  });

  it('passes on the error of the serving replica', async () => {
    snapshot = async () => {
      throw new AppError('NOT_FOUND', { message: 'this host has no copy' });
    };
    await expect(read(clientAs(await pki.leaf()))).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: 'this host has no copy',
    });
  });

  it('fails if the transfer is interrupted', async () => {
    snapshot = async () => ({
      stream: Readable.from(
        (async function* () {
          yield content.subarray(0, 100_000);
          throw new Error('the disk failed');
        })(),
      ),
      sizeBytes: content.length,
    });
    await expect(read(clientAs(await pki.leaf()))).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE' });
  });

  it('stops when the signal aborts', async () => {
    const stop = new AbortController();
    snapshot = async () => ({
      stream: Readable.from(
        (async function* () {
          yield content.subarray(0, 100_000);
          stop.abort(new AppError('CANCELLED', { message: 'enough' }));
          yield content.subarray(100_000);
        })(),
      ),
      sizeBytes: content.length,
    });
    await expect(read(clientAs(await pki.leaf()), { signal: stop.signal })).rejects.toMatchObject({
      code: 'CANCELLED',
    });
  });
});

describe('readClock', () => {
  it('reads the time of a replica even with an expired client certificate, but not from an untrusted server', async () => {
    const signal = new AbortController().signal;
    // The Date header has whole seconds, and Node.js caches it for another second.
    const startedAtMs = Date.now() - 5_000;
    const expired = clientAs(await pki.leaf({ nowMs: Date.now() - 2 * 365 * 24 * 3_600_000 }));
    await expect(read(expired)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    for (const _attempt of [1, 2, 3]) {
      const timeMs = await expired.readClock(url, signal);
      expect(timeMs).toBeGreaterThan(startedAtMs);
      expect(timeMs).toBeLessThanOrEqual(Date.now());
    }
    const foreignClient = createReplicaClient(pinnedTlsOptions((await createTestPki()).ca.certPem));
    clients.push(foreignClient);
    expect(await foreignClient.readClock(url, signal)).toBeNull();
  });
});
