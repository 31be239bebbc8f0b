// Tests that a real public listener reloads the certificate files that an administrator supplies.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type RequestOptions, request } from 'node:https';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createSecureContext, type TLSSocket } from 'node:tls';
import { ConfigSchema } from '@quorate/core/config/schema';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { openssl } from '@quorate/pki/testing/openssl';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createPublicServer } from '../api/http-server';
import { loadPublicTls } from '../modules/certificates/public-tls';

let directory: string;
const cleanups: (() => unknown)[] = [];
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'public-tls-'));
});
afterEach(async () => {
  for (const step of cleanups.splice(0).reverse()) await step();
  await rm(directory, { recursive: true, force: true });
});

const createKeyPair = async (name: string) => {
  const ca = await createClusterCa({ now: Date.now });
  return createLeaf(ca, {
    kind: 'server',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: name,
    hosts: ['127.0.33.2'],
  });
};
const writeKeyPair = async (
  dir: string,
  names: readonly [string, string],
  pair: { certPem: string; keyPem: string },
): Promise<void> => {
  await writeFile(path.join(dir, names[0]), pair.certPem);
  await writeFile(path.join(dir, names[1]), pair.keyPem);
};
/** Opens a new connection. Resolves to the common name of the server's certificate and the HTTP status. */
const connect = (url: string, options: RequestOptions = {}): Promise<{ name: string; status: number }> =>
  new Promise((resolve, reject) => {
    const call = request(`${url}/healthz`, { rejectUnauthorized: false, agent: false, ...options }, (response) => {
      const name = String((response.socket as TLSSocket).getPeerCertificate().subject.CN);
      response.resume().on('end', () => resolve({ name, status: response.statusCode ?? 0 }));
    });
    call.once('error', reject).end();
  });

it('serves the cluster certificate until custom files exist, then reloads each new pair without failing requests', async () => {
  const customFiles = ['own.pem', 'own.key'] as const;
  await writeKeyPair(directory, ['server.crt', 'server.key'], await createKeyPair('stand-in'));
  const config = ConfigSchema.parse({
    listeners: {
      public: {
        tls: 'files',
        cert_file: path.join(directory, customFiles[0]),
        key_file: path.join(directory, customFiles[1]),
      },
    },
  });
  const tls = await loadPublicTls({ config, logger: silentLogger }, directory);
  expect(tls.problem()).toMatch(/cannot read .*own\.pem/);
  const server = await createPublicServer({
    services: () => null,
    logger: silentLogger,
    certificate: tls.certificate,
    dashboardDir: null,
    behindProxy: false,
  });
  cleanups.push(() => server.close({ graceMs: 100 }));
  const { url } = await server.listen({ host: '127.0.33.2', port: 0 });
  const stop = new AbortController();
  cleanups.push(() => stop.abort());
  tls.follow(stop.signal, server.reloadTls);
  expect((await connect(url)).name).toBe('stand-in');

  const statuses = new Set<number>();
  const traffic = (async () => {
    while (!stop.signal.aborted) statuses.add((await connect(url)).status);
  })();
  for (const name of ['first', 'second']) {
    await writeKeyPair(directory, customFiles, await createKeyPair(name));
    await expect.poll(async () => (await connect(url)).name).toBe(name);
  }
  await writeFile(path.join(directory, customFiles[1]), 'no key at all');
  await expect.poll(tls.problem).toMatch(/own\.key does not contain an unencrypted PEM private key/);
  expect((await connect(url)).name).toBe('second');
  expect(tls.certificates()).toMatchObject([{ file: path.join(directory, 'own.pem'), isRenewed: false }]);
  stop.abort();
  await traffic;
  expect([...statuses]).toEqual([200]);
});

it.each(['ec -pkeyopt ec_paramgen_curve:P-256', 'rsa:2048'])(
  'presents a shared certificate (%s) for its names, except to clients that pin the cluster CA',
  async (keyType) => {
    const own = await createKeyPair('cluster');
    const pem = await openssl(`req -x509 -nodes -subj /CN=acme -keyout - -newkey ${keyType}`.split(' '), {});
    const acmeContext = createSecureContext({ cert: pem, key: pem });
    const server = await createPublicServer({
      services: () => null,
      logger: silentLogger,
      certificate: () => own,
      selectCertificate: (name) => (name === 'quorate.example.net' ? acmeContext : null),
      dashboardDir: null,
      behindProxy: false,
    });
    cleanups.push(server.close);
    const { url } = await server.listen({ host: '127.0.33.2', port: 0 });
    const { ALPNProtocols } = pinnedTlsOptions('');
    const servername = 'quorate.example.net';
    const clients = [
      { servername },
      { servername, maxVersion: 'TLSv1.2' as const, ALPNProtocols: ['h2', 'http/1.1'] },
      { servername, ALPNProtocols },
      { servername: 'other.example.net' },
      {},
    ];
    const responses = await Promise.all(clients.map((options) => connect(url, options)));
    expect(responses.map(({ name }) => name)).toEqual(['acme', 'acme', 'cluster', 'cluster', 'cluster']);
  },
);
