// Tests how the client handles a real etcd that is frozen (SIGSTOP), killed or restarted, and TLS failures.

import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { CallOptions, EtcdClient } from './api';
import { createEtcdClient } from './client';
import { bytes } from './testing/bytes';
import { freeze, thaw } from './testing/freeze';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

let etcd: TestEtcd;
let client: EtcdClient;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.21.3' });
  client = etcd.client;
}, 30_000);
afterAll(() => etcd?.stop());

const write = (key: string, call?: CallOptions) =>
  client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes(key) }] }, call);

describe('client calls', () => {
  it('times out when etcd is frozen', { tags: ['extended'], timeout: 20_000 }, async () => {
    await freeze(etcd.pid());
    try {
      const clientTimeout = { code: 'TIMEOUT', data: { etcd: 'deadline', outcome: 'unknown' } };
      await expect(write('frozen')).rejects.toMatchObject(clientTimeout);
      await expect(client.get('frozen', { timeoutMs: 300 })).rejects.toMatchObject(clientTimeout);
    } finally {
      thaw(etcd.pid());
    }
    await expect
      .poll(
        () =>
          write('thawed').then(
            () => true,
            () => false,
          ),
        { timeout: 10_000 },
      )
      .toBe(true);
  });

  it('fails immediately with the abort reason when the signal aborts', async () => {
    await freeze(etcd.pid());
    try {
      const abort = new AbortController();
      const call = client.get('x', { signal: abort.signal });
      abort.abort();
      await expect(call).rejects.toMatchObject({ code: 'CANCELLED' });
      await expect(client.get('x', { signal: abort.signal })).rejects.toMatchObject({ code: 'CANCELLED' });
      await expect(client.get('x', { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ code: 'TIMEOUT' });
    } finally {
      thaw(etcd.pid());
    }
  });

  it('fails a write immediately as not applied while etcd is down', async () => {
    etcd.kill();
    await expect.poll(() => write('down').catch((error) => error.data.outcome)).toBe('not-applied');
    // The test would not outlast a call that waits for its timeout.
    await expect(write('down', { timeoutMs: 3_600_000 })).rejects.toMatchObject({
      code: 'ETCD_UNAVAILABLE',
      data: { etcd: 'not-connected' },
    });
    await etcd.restart();
  });

  it('retries a read across an etcd restart', async () => {
    await write('kept');
    etcd.kill();
    await expect
      .poll(() =>
        client.status().then(
          () => 'up',
          () => 'down',
        ),
      )
      .toBe('down');
    const reading = client.get('kept', { timeoutMs: 20_000 });
    await etcd.restart();
    expect((await reading)?.key).toBe('kept');
  });

  it('reconnects on the first call after many refused connections', async () => {
    etcd.kill();
    await expect
      .poll(() =>
        client.status().then(
          () => 'up',
          () => 'down',
        ),
      )
      .toBe('down');
    // A reconnect backoff would grow with each failure.
    const refusedClient = etcd.connect();
    onTestFinished(refusedClient.close);
    for (let attempt = 0; attempt < 50; attempt += 1) await expect(refusedClient.leaseGrant(5)).rejects.toThrow();
    await etcd.restart();
    await expect.poll(() => write('again')).toBeDefined();
    // A client never retries a write, so its first attempt must connect.
    await refusedClient.leaseGrant(5);
  }, 20_000);
});

describe('client connection', () => {
  it('fails without a certificate from the trusted CA', async () => {
    const other = await startTestEtcd({ address: '127.0.21.4' });
    const untrustedClient = other.connect(etcd.flags.clientUrl);
    try {
      await expect(untrustedClient.status({ timeoutMs: 2_000 })).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
    } finally {
      untrustedClient.close();
      await other.stop();
    }
  }, 20_000);

  it('fails if the server certificate has a different name', async () => {
    const read = (file: string) => readFileSync(file, 'utf8');
    const { caFile, certFile, keyFile } = etcd.flags.client;
    const wrongNameClient = createEtcdClient({
      url: etcd.flags.clientUrl,
      caPem: read(caFile),
      certPem: read(certFile),
      keyPem: read(keyFile),
      serverName: 'elsewhere.example',
    });
    await expect(wrongNameClient.status({ timeoutMs: 2_000 })).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE' });
    wrongNameClient.close();
  });

  it('fails open and new calls and watches after close', async () => {
    const closedClient = etcd.connect();
    await closedClient.status();
    const watch = closedClient
      .watch({ prefix: 'closed/', signal: new AbortController().signal })
      [Symbol.asyncIterator]()
      .next();
    await freeze(etcd.pid());
    const call = closedClient.get('x');
    closedClient.close();
    thaw(etcd.pid());
    await Promise.all(
      [call, watch].map((pending) =>
        expect(pending).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE', data: { etcd: 'closed' } }),
      ),
    );
    await expect(closedClient.status()).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE', data: { etcd: 'closed' } });
  });
});
