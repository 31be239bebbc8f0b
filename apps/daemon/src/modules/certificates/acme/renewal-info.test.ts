// Tests the queries of RFC 9773 against a local HTTPS server, with the identifiers of the RFC's example.

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { createExternalGate } from '@quorate/kit/external-gate';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { splitPemCertificates } from '@quorate/pki/chain';
import { expect, it, onTestFinished } from 'vitest';
import { createRenewalInfoReader } from './renewal-info';

const REQUEST = [
  'req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout - -subj /CN=ca -set_serial 0x87654321',
  '-addext subjectAltName=IP:127.0.0.1 -addext subjectKeyIdentifier=69885b6b87464041e1b37b847ba0ae2cde01c8d4',
  '-addext authorityKeyIdentifier=keyid:always',
];
const WINDOW = { start: '2025-01-02T04:00:00.5Z', end: '2025-01-03T05:00:00+01:00' };

it('picks one time in the window of the CA, and rejects an unclear response', async () => {
  const pem = execFileSync('openssl', REQUEST.join(' ').split(' '), { stdio: 'pipe', encoding: 'utf8' });
  const [certPem = ''] = splitPemCertificates(pem);
  const bodies = new Map<string | undefined, object>();
  const server = createServer({ key: pem, cert: pem }, ({ url }, response) =>
    response.writeHead(bodies.has(url) ? 200 : 404, { 'retry-after': '600' }).end(JSON.stringify(bodies.get(url))),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const origin = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const gate = createExternalGate();
  gate.set(true);
  const query = { settings: { directoryUrl: `${origin}/dir`, directoryCa: certPem }, certPem };
  const read = () => createRenewalInfoReader(DIRECT)(query, gate.pass(new AbortController().signal));

  bodies.set('/dir', {});
  expect(await read()).toBeNull();
  bodies.set('/dir', { renewalInfo: `${origin}/ari/` });
  await expect(read()).rejects.toThrow('status 404');
  const path = '/ari/aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE';
  bodies.set(path, { suggestedWindow: WINDOW });
  const info = await read();
  expect(info?.renewAtMs).toBeGreaterThanOrEqual(Date.parse(WINDOW.start));
  expect(info?.renewAtMs).toBeLessThan(Date.parse(WINDOW.end));
  expect(await read()).toEqual({ ...info, retryAfterMs: 600_000 });
  for (const start of [WINDOW.end, 'soon']) {
    bodies.set(path, { suggestedWindow: { ...WINDOW, start } });
    await expect(read()).rejects.toThrow();
  }
});
