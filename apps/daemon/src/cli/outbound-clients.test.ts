/**
 * Tests proxy and private CA support in every outbound client. The clients run in a bundled child process, so that each
 * test can set its own environment variables.
 */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, connect, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream';
import { createServer as createTlsServer } from 'node:tls';
import { promisify } from 'node:util';
import { startTestStore } from '@quorate/host/testing/test-store';
import { startTestProxy, type TestProxy } from '@quorate/kit/testing/test-proxy';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { build } from 'esbuild';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { chunkOptions } from '../../bundle-daemon.mjs';
import type { Targets } from './testing/outbound-clients';

const TIMEOUT_MS = 120_000;
const PASSWORD = 'hunter2';
const HTTP_CLIENTS = ['webhook', 'image', 'alert', 'oidc', 's3'];
const ALL_OK = Object.fromEntries([...HTTP_CLIENTS, 'mail', 'internal'].map((name) => [name, 'ok']));

const cleanUps: (() => unknown)[] = [];
let directory: string;
let caPem: string;
let ports: Record<'web' | 's3' | 'smtp' | 'internal' | 'tlsProxy', number | string>;
let proxy: TestProxy;

const listen = async (server: Server): Promise<number> => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanUps.push(() => server.close());
  return (server.address() as AddressInfo).port;
};

const acceptMail = (socket: Socket): void => {
  let isBody = false;
  socket.write('220 ready\r\n');
  createInterface({ input: socket })
    .on('error', () => undefined)
    .on('line', (line) => {
      if (isBody && line !== '.') return;
      isBody = line === 'DATA';
      socket.write(isBody ? '354 continue\r\n' : '250 ok\r\n');
    });
};

const forwardToProxy = (socket: Socket): void => {
  pipeline(socket, connect(Number(new URL(proxy.origin).port), '127.0.0.1'), socket, () => undefined);
};

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-outbound-'));
  const ca = await createClusterCa({ now: Date.now });
  const hosts = ['127.0.0.1', 'external.test', '192.0.2.1'];
  const leaf = await createLeaf(ca, {
    kind: 'server',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'external',
    hosts,
  });
  const tls = { cert: leaf.certPem, key: leaf.keyPem };
  caPem = ca.certPem;
  await writeFile(join(directory, 'ca.pem'), caPem);
  const store = await startTestStore({ address: '127.0.0.1', bucket: 'backups', tls: leaf });
  proxy = await startTestProxy(`ada:${PASSWORD}`);
  cleanUps.push(store.stop, proxy.stop, () => rm(directory, { recursive: true, force: true }));
  ports = {
    web: await listen(createHttpsServer(tls, (_request, response) => response.end('{}'))),
    s3: new URL(store.endpoint).port,
    smtp: await listen(createTlsServer(tls, acceptMail)),
    tlsProxy: await listen(createTlsServer(tls, forwardToProxy)),
    internal: await listen(createHttpServer((_request, response) => response.end())),
  };
  const contents =
    "import { runClients } from './testing/outbound-clients'; await runClients(JSON.parse(process.argv[2]));";
  await build({
    ...chunkOptions,
    stdin: { contents, resolveDir: import.meta.dirname },
    outdir: directory,
  });
}, TIMEOUT_MS);
afterAll(async () => {
  for (const cleanUp of cleanUps) await cleanUp();
});
beforeEach(() => {
  proxy.requests.length = 0;
});

const runClients = async (
  host: string,
  env: Record<string, string>,
  changes: Partial<Targets> = {},
): Promise<Record<string, string>> => {
  const targets: Targets = {
    web: `https://${host}:${ports.web}/`,
    s3: `https://${host}:${ports.s3}`,
    smtp: `smtps://127.0.0.1:${ports.smtp}`,
    internal: `http://127.0.0.1:${ports.internal}/`,
    caPem: null,
    ...changes,
  };
  const args = [join(directory, 'stdin.mjs'), JSON.stringify(targets)];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { env: env as NodeJS.ProcessEnv });
  expect(stdout + stderr).not.toContain(PASSWORD);
  return JSON.parse(stdout);
};
const extraCaEnv = () => ({ NODE_EXTRA_CA_CERTS: join(directory, 'ca.pem') });
const proxyUrl = (credentials = `ada:${PASSWORD}`): string => proxy.origin.replace('//', `//${credentials}@`);

describe('a private CA', { timeout: TIMEOUT_MS }, () => {
  it('is trusted by every client through NODE_EXTRA_CA_CERTS', async () => {
    expect(await runClients('127.0.0.1', extraCaEnv())).toEqual(ALL_OK);
  });

  it('is rejected otherwise, with an error that names the setting', async () => {
    const results = await runClients('127.0.0.1', {});
    for (const name of [...HTTP_CLIENTS, 'mail'])
      expect(results[name], name).toMatch(/not signed by a trusted CA; set .*NODE_EXTRA_CA_CERTS/);
    expect(results['s3']).toContain('workers.backup.s3.ca_file');
    expect(results['oidc']).toContain('access.oidc.ca_file');
  });

  it('is trusted through ca_file by S3 and OIDC only, also behind a proxy', async () => {
    const results = await runClients('external.test', { HTTPS_PROXY: proxyUrl() }, { caPem });
    expect(results).toMatchObject({ s3: 'ok', oidc: 'ok', webhook: expect.stringContaining('NODE_EXTRA_CA_CERTS') });
  });
});

describe('a proxy', { timeout: TIMEOUT_MS }, () => {
  it.each(['external.test', '192.0.2.1'])(
    'is used by the HTTP clients for %s, but not for mail or internal requests',
    async (host) => {
      const env = {
        ...extraCaEnv(),
        https_proxy: proxyUrl(),
        http_proxy: proxyUrl(),
        NODE_USE_ENV_PROXY: '1',
        DEBUG: '*',
      };
      expect(await runClients(host, env)).toEqual(ALL_OK);
      expect(proxy.requests).toEqual(
        HTTP_CLIENTS.map((name) => `CONNECT ${host}:${name === 's3' ? ports.s3 : ports.web}`),
      );
    },
  );

  it.each(['other.test', '192.0.2.2'])('does not weaken the check that the certificate is for %s', async (host) => {
    const results = await runClients(host, { ...extraCaEnv(), HTTPS_PROXY: proxyUrl() });
    for (const name of HTTP_CLIENTS)
      expect(results[name], name).toContain('its TLS certificate does not match the host name');
  });

  it('can have an https URL', async () => {
    const url = `https://ada:${PASSWORD}@127.0.0.1:${ports.tlsProxy}`;
    const web = `http://external.test:${ports.internal}/`;
    const results = await runClients('external.test', { ...extraCaEnv(), HTTPS_PROXY: url, HTTP_PROXY: url }, { web });
    expect(results).toMatchObject({ webhook: 'ok', image: 'ok', alert: 'ok', s3: 'ok' });
  });

  it('is named with its variable if it rejects the credentials', async () => {
    const results = await runClients('external.test', { ...extraCaEnv(), HTTPS_PROXY: proxyUrl(`eve:${PASSWORD}`) });
    for (const name of HTTP_CLIENTS)
      expect(results[name], name).toContain(
        `the proxy ${proxy.origin} (HTTPS_PROXY) rejected the credentials (status 407)`,
      );
  });
});
