import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { TLSSocket } from 'node:tls';
import { ConfigSchema } from '@quorate/core/config/schema';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createPublicServer } from '../api/http-server';
import { openPublicTls } from '../modules/cluster/certificates/public-tls';

let directory: string;
const undo: (() => unknown)[] = [];
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'public-tls-'));
});
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
  await rm(directory, { recursive: true, force: true });
});

const makePair = async (name: string) => {
  const ca = await createClusterCa({ now: Date.now });
  return createLeaf(ca, {
    kind: 'server',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: name,
    hosts: ['127.0.33.2'],
  });
};
const put = async (
  dir: string,
  names: readonly [string, string],
  pair: { certPem: string; keyPem: string },
): Promise<void> => {
  await writeFile(path.join(dir, names[0]), pair.certPem);
  await writeFile(path.join(dir, names[1]), pair.keyPem);
};
/** Name in the certificate that a new connection is shown, and the answer over it. */
const connect = (url: string): Promise<{ name: string; status: number }> =>
  new Promise((resolve, reject) => {
    const call = request(`${url}/healthz`, { rejectUnauthorized: false, agent: false }, (response) => {
      const name = String((response.socket as TLSSocket).getPeerCertificate().subject.CN);
      response.resume().on('end', () => resolve({ name, status: response.statusCode ?? 0 }));
    });
    call.once('error', reject).end();
  });

it('shows the cluster certificate until own files are there, then each new pair, while clients connect all the time', async () => {
  const own = ['own.pem', 'own.key'] as const;
  await put(directory, ['server.crt', 'server.key'], await makePair('stand-in'));
  const config = ConfigSchema.parse({
    listeners: {
      public: { tls: 'files', cert_file: path.join(directory, own[0]), key_file: path.join(directory, own[1]) },
    },
  });
  const tls = await openPublicTls({ config, logger: silentLogger }, directory);
  expect(tls.problem()).toMatch(/cannot read .*own\.pem/);
  const server = await createPublicServer({
    services: () => null,
    logger: silentLogger,
    certificate: tls.certificate,
    dashboardDir: null,
    behindProxy: false,
  });
  undo.push(() => server.close({ graceMs: 100 }));
  const { url } = await server.listen({ host: '127.0.33.2', port: 0 });
  const stop = new AbortController();
  undo.push(() => stop.abort());
  tls.follow(stop.signal, server.reloadTls);
  expect((await connect(url)).name).toBe('stand-in');

  const statuses = new Set<number>();
  const traffic = (async () => {
    while (!stop.signal.aborted) statuses.add((await connect(url)).status);
  })();
  for (const name of ['first', 'second']) {
    await put(directory, own, await makePair(name));
    await expect.poll(async () => (await connect(url)).name).toBe(name);
  }
  await writeFile(path.join(directory, own[1]), 'no key at all');
  await expect.poll(tls.problem).toMatch(/own\.key does not contain an unencrypted PEM private key/);
  expect((await connect(url)).name).toBe('second');
  expect(tls.certificates()).toMatchObject([{ file: path.join(directory, 'own.pem'), isRenewed: false }]);
  stop.abort();
  await traffic;
  expect([...statuses]).toEqual([200]);
});
