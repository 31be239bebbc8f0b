// Tests endpoint selection and TLS verification against the daemon's HTTPS API with a test CA.

import { once } from 'node:events';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { TcpServer } from '@quorate/daemon/api/http/tcp-server';
import { createPublicServer } from '@quorate/daemon/api/http-server';
import { createTestPki, type TestPki } from '@quorate/daemon/api/testing/certificates';
import { useRealApi } from '@quorate/daemon/main/testing/real-api';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { runCommand } from '../testing/run-command';
import { getToken } from '../testing/samples';
import { chooseTargets } from './target';

const api = useRealApi('127.0.61.1');
let adminToken: string;
let directory: string;
let pki: TestPki;
let server: TcpServer;
let url: string;
beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  pki = await createTestPki();
  const certificate = await pki.server();
  adminToken = getToken(api.as.admin);
  server = await createPublicServer({
    services: () => api.services,
    logger: silentLogger,
    certificate: () => certificate,
    dashboardDir: null,
    behindProxy: false,
  });
  url = (await server.listen({ host: '127.0.23.6', port: 0 })).url;
  await writeFile(path.join(directory, 'ca.crt'), pki.ca.certPem);
  await writeFile(path.join(directory, 'token'), `${adminToken}\n`);
});
afterAll(async () => {
  await server.close();
  await rm(directory, { recursive: true, force: true });
});

const runStatus = (args: readonly string[], env: Record<string, string> = {}) =>
  runCommand([...args, 'cluster', 'status', '--json'], { env: { QUORATE_TOKEN: adminToken, ...env } });
const errorCode = (result: { err: string }) => (JSON.parse(result.err) as { code: string }).code;

describe('a reverse proxy', () => {
  /** Returns the CLI's error for a proxy that responds to every request with its own page. */
  const getError = async (status: number, options: ServerOptions) => {
    const { certPem: cert, keyPem: key } = await pki.server();
    const proxy = createServer({ cert, key, ...options }, (_request, response) =>
      response.writeHead(status).end('<p>'),
    );
    await once(proxy.listen(0, '127.0.23.6'), 'listening');
    onTestFinished(() => void proxy.close());
    const endpoint = `https://127.0.23.6:${(proxy.address() as AddressInfo).port}`;
    return JSON.parse((await runStatus(['--endpoint', endpoint, '--ca-file', path.join(directory, 'ca.crt')])).err);
  };

  it.each([
    [403, 'Authorization header'],
    [302, 'sign-in page'],
    [413, 'client_max_body_size'],
  ])('is reached with TLS 1.2, and its status %i gets specific advice', async (status, advice) => {
    expect((await getError(status, { maxVersion: 'TLSv1.2' })).hint).toContain(advice);
  });

  it('is not reported as untrusted if the handshake fails for another reason', async () => {
    const { hint } = await getError(200, { minVersion: 'TLSv1', maxVersion: 'TLSv1.1' });
    expect(hint).toContain('TLS 1.2 or later');
  });
});

describe('an https endpoint', () => {
  it('is trusted only with the CA fingerprint or the CA file', async () => {
    expect((await runStatus(['--endpoint', url, '--ca-fingerprint', pki.ca.fingerprint])).status).toBe(0);
    expect(
      (
        await runStatus([
          '--endpoint',
          url,
          '--ca-fingerprint',
          pki.ca.fingerprint.toUpperCase().replace('SHA256:', ''),
        ])
      ).status,
    ).toBe(0);
    expect((await runStatus(['--endpoint', url, '--ca-file', path.join(directory, 'ca.crt')])).status).toBe(0);
    const untrusted = await runStatus(['--endpoint', url]);
    expect([untrusted.status, JSON.parse(untrusted.err)]).toMatchObject([
      69,
      { code: 'DAEMON_UNREACHABLE', hint: expect.stringContaining('--ca-fingerprint') },
    ]);
  });

  it('is rejected if it presents a different CA', async () => {
    const rejected = await runStatus(['--endpoint', `${url},${url}`, '--ca-fingerprint', `sha256:${'0'.repeat(64)}`]);
    expect([rejected.status, errorCode(rejected)]).toEqual([77, 'JOIN_FINGERPRINT_MISMATCH']);
    const foreign = await createTestPki();
    await writeFile(path.join(directory, 'foreign.crt'), foreign.ca.certPem);
    expect(errorCode(await runStatus(['--endpoint', url, '--ca-file', path.join(directory, 'foreign.crt')]))).toBe(
      'DAEMON_UNREACHABLE',
    );
  });

  it('is skipped if it is unreachable, and the CA is fetched from the next endpoint', async () => {
    expect(
      (await runStatus(['--endpoint', `https://127.0.23.6:1,${url}`, '--ca-fingerprint', pki.ca.fingerprint])).status,
    ).toBe(0);
  });

  it.each([
    [['--ca-file', '/nowhere/ca.crt'], 'cannot read the CA file'],
    [['--ca-fingerprint', 'sha256:12'], '64 hex digits'],
    [['--ca-file', 'a', '--ca-fingerprint', 'b'], 'cannot be used together'],
    [['--token', 'a', '--token-file', 'b'], 'cannot be used together'],
    [['--token-file', '/nowhere/token'], 'cannot read the token file'],
    [['--token', 'two words'], 'contains invalid characters'],
    [['--token', 'a\r\nx-evil: 1'], 'contains invalid characters'],
  ])('rejects the invalid options %s', async (args, message) => {
    const { status: exit, err } = await runStatus(['--endpoint', url, ...args]);
    expect([exit, err]).toEqual([64, expect.stringContaining(message)]);
  });

  it('requires a token from an option, a file or the environment', async () => {
    const pin = ['--endpoint', url, '--ca-fingerprint', pki.ca.fingerprint];
    expect(
      (await runStatus([...pin, '--token-file', path.join(directory, 'token')], { QUORATE_TOKEN: '' })).status,
    ).toBe(0);
    expect((await runStatus([...pin, '--token', adminToken], { QUORATE_TOKEN: 'wrong' })).status).toBe(0);
    const none = await runStatus(pin, { QUORATE_TOKEN: '' });
    expect([none.status, errorCode(none)]).toEqual([77, 'UNAUTHENTICATED']);
  });

  it('can be set in the environment', async () => {
    for (const name of ['QUORATE_ENDPOINTS', 'QUORATE_ENDPOINT'])
      expect((await runStatus(['--ca-fingerprint', pki.ca.fingerprint], { [name]: url })).status).toBe(0);
  });
});

describe('chooseTargets', () => {
  it('prefers explicit targets, and otherwise uses the first accessible socket', async () => {
    const usable = path.join(directory, 'usable');
    await writeFile(usable, '');
    await chmod(usable, 0o600);
    const defaultSockets = [path.join(directory, 'missing'), usable];
    expect(await chooseTargets({ socket: undefined, endpoints: undefined }, defaultSockets)).toEqual([
      { kind: 'socket', path: usable },
    ]);
    expect(await chooseTargets({ socket: '/s', endpoints: undefined }, defaultSockets)).toEqual([
      { kind: 'socket', path: '/s' },
    ]);
    expect(
      await chooseTargets(
        { socket: undefined, endpoints: 'https://a:8080, http://127.0.0.1:8080 http://[::1]:1' },
        defaultSockets,
      ),
    ).toMatchObject([{ kind: 'endpoint' }, {}, {}]);
  });

  it('advises starting the daemon if this host has no admin socket', async () => {
    await expect(
      chooseTargets({ socket: undefined, endpoints: undefined }, ['/nonexistent/admin.sock']),
    ).rejects.toMatchObject({
      hint: expect.stringContaining('systemctl status quorated'),
    });
  });

  it('suggests options if no target is available', async () => {
    const { status: exit, err } = await runCommand(['cluster', 'status']);
    expect([exit, err]).toEqual([69, expect.stringContaining('--endpoint https://HOST:8080 --token-file FILE')]);
  });

  it.each([
    'ftp://a:1',
    'a:8080',
    'https://user:pass@a:8080',
    'https://a:8080?x=1',
    'http://10.0.0.10:8080',
    'http://replica.example:8080',
    ' , ',
  ])('rejects the endpoint "%s"', async (endpoint) => {
    await expect(chooseTargets({ socket: undefined, endpoints: endpoint }, [])).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
  });

  it('rejects a socket combined with an endpoint', async () => {
    await expect(chooseTargets({ socket: '/s', endpoints: 'https://a:8080' }, [])).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
  });
});
