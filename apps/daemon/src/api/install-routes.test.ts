import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { type ClientRequest, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { installCommand } from '@quorate/core/join/invitation';
import fastify, { type FastifyInstance } from 'fastify';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { addInstallRoutes } from './install-routes';

let directory: string;
let app: FastifyInstance;
beforeEach(() => {
  directory = mkdtempSync(path.join(tmpdir(), 'install-'));
  mkdirSync(path.join(directory, 'quorate/web'), { recursive: true });
  writeFileSync(path.join(directory, 'quorate/web/index.html'), 'the page');
  app = fastify();
  addInstallRoutes(app, { programDir: path.join(directory, 'quorate'), caPem: () => 'the CA\n' });
});
afterEach(async () => {
  await app.close();
  rmSync(directory, { recursive: true, force: true });
});

describe('install routes', () => {
  it('serve the running release as a tar archive with a top-level quorate directory', async () => {
    writeFileSync(path.join(directory, 'quorate/install.sh'), 'echo installed "$@"');
    const { statusCode, rawPayload } = await app.inject('/install/quorate.tar');
    expect(statusCode).toBe(200);
    writeFileSync(path.join(directory, 'given.tar'), rawPayload);
    mkdirSync(path.join(directory, 'new'));
    await promisify(execFile)('tar', [
      '-x',
      '-C',
      path.join(directory, 'new'),
      '-f',
      path.join(directory, 'given.tar'),
    ]);
    expect(readFileSync(path.join(directory, 'new/quorate/web/index.html'), 'utf8')).toBe('the page');
  });

  it('limit downloads per address and in total, and do not count slow clients toward the total', async () => {
    // The clock stands still, so that a slow test host does not turn the first downloads into slow clients.
    const startedAtMs = performance.now();
    const now = vi.spyOn(performance, 'now').mockReturnValue(startedAtMs);
    writeFileSync(path.join(directory, 'quorate/install.sh'), '');
    // The file must be larger than the socket buffers, so that the downloads stay open.
    truncateSync(path.join(directory, 'quorate/install.sh'), 200_000_000);
    await app.listen({ port: 0, host: '0.0.0.0' });
    const port = (app.server.address() as AddressInfo).port;
    const slowRequests: ClientRequest[] = [];
    const startDownload = (host: string): Promise<boolean> =>
      new Promise((resolve, reject) => {
        const request = get(
          { host, port, localAddress: host, path: '/install/quorate.tar', agent: false },
          ({ statusCode }) => resolve(statusCode === 200),
        );
        slowRequests.push(request.once('error', reject));
      });
    try {
      expect([
        await startDownload('127.0.0.2'),
        await startDownload('127.0.0.2'),
        await startDownload('127.0.0.2'),
      ]).toEqual([true, true, false]);
      for (const host of ['127.0.0.3', '127.0.0.4', '127.0.0.5'])
        expect([await startDownload(host), await startDownload(host)]).toEqual([true, true]);
      expect(await startDownload('127.0.0.6')).toBe(false);
      now.mockReturnValue(startedAtMs + 2_000);
      expect(await startDownload('127.0.0.6')).toBe(true);
    } finally {
      now.mockRestore();
      for (const request of slowRequests) request.on('error', () => undefined).destroy();
    }
  });

  it('serve only the CA if the daemon runs from a checkout and has no bundled runtime', async () => {
    expect((await app.inject('/install/quorate.tar')).statusCode).not.toBe(200);
    expect((await app.inject('/install/runtime.tar')).statusCode).not.toBe(200);
    expect((await app.inject('/install/ca.pem')).body).toBe('the CA\n');
  });
});

it('the install command downloads only the CA before it has verified the checksum of the CA', () => {
  const line = installCommand({ from: 'https://10.0.0.10:8443', caSha256: 'ab12', invitation: 'qri_x' });
  const steps = line.split('; ');
  const checksumStep = steps.indexOf('echo "ab12  ca.pem" | sha256sum -c --quiet');
  const insecureSteps = steps.flatMap((step, index) => (/curl -\w*k/.test(step) ? [index] : []));
  expect(insecureSteps).toEqual([checksumStep - 1]);
  expect(steps.filter((step) => step.includes('curl') && !step.includes('--noproxy "*"'))).toEqual([]);
  expect(steps.slice(checksumStep + 1).filter((step) => step.includes('curl'))).toEqual([
    expect.stringContaining('--cacert ca.pem'),
  ]);
});
