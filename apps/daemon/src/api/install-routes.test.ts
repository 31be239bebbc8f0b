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

describe('what a new host installs', () => {
  it('is the program as it lies beside this one, in a directory of its own', async () => {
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

  it('is fetched by others although one address has its share, and although all places are taken by slow readers', async () => {
    const now = vi.spyOn(performance, 'now');
    writeFileSync(path.join(directory, 'quorate/install.sh'), '');
    // More than lies between the two ends.
    truncateSync(path.join(directory, 'quorate/install.sh'), 200_000_000);
    await app.listen({ port: 0, host: '0.0.0.0' });
    const port = (app.server.address() as AddressInfo).port;
    const slow: ClientRequest[] = [];
    const ask = (host: string): Promise<boolean> =>
      new Promise((resolve, reject) => {
        const request = get(
          { host, port, localAddress: host, path: '/install/quorate.tar', agent: false },
          ({ statusCode }) => resolve(statusCode === 200),
        );
        slow.push(request.once('error', reject));
      });
    try {
      expect([await ask('127.0.0.2'), await ask('127.0.0.2'), await ask('127.0.0.2')]).toEqual([true, true, false]);
      for (const host of ['127.0.0.3', '127.0.0.4', '127.0.0.5'])
        expect([await ask(host), await ask(host)]).toEqual([true, true]);
      expect(await ask('127.0.0.6')).toBe(false);
      now.mockReturnValue(performance.now() + 2_000);
      expect(await ask('127.0.0.6')).toBe(true);
    } finally {
      now.mockRestore();
      for (const request of slow) request.on('error', () => undefined).destroy();
    }
  });

  it('is nothing where the program runs from a checkout, or the system has Node.js and etcd', async () => {
    expect((await app.inject('/install/quorate.tar')).statusCode).not.toBe(200);
    expect((await app.inject('/install/runtime.tar')).statusCode).not.toBe(200);
    expect((await app.inject('/install/ca.pem')).body).toBe('the CA\n');
  });
});

it('the line for a new host fetches nothing but the CA before it has compared that', () => {
  const line = installCommand({ from: 'https://10.0.0.10:8443', caSha256: 'ab12', invitation: 'qri_x' });
  const steps = line.split('; ');
  const compared = steps.indexOf('echo "ab12  ca.pem" | sha256sum -c --quiet');
  const unchecked = steps.flatMap((step, at) => (/curl -\w*k/.test(step) ? [at] : []));
  expect(unchecked).toEqual([compared - 1]);
  expect(steps.filter((step) => step.includes('curl') && !step.includes('--noproxy "*"'))).toEqual([]);
  expect(steps.slice(compared + 1).filter((step) => step.includes('curl'))).toEqual([
    expect.stringContaining('--cacert ca.pem'),
  ]);
});
