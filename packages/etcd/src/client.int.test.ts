// Tests the etcd client against a real single-member etcd. A TCP proxy simulates lost responses.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { EtcdClient, Op } from './api';
import { MAX_TXN_OPS } from './arguments';
import { bytes, text } from './testing/bytes';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';
import { startTcpProxy, type TcpProxy } from './testing/tcp-proxy';

const put = (key: string, value = key): Op => ({ kind: 'put', key, value: bytes(value) });

let etcd: TestEtcd;
let client: EtcdClient;
let proxy: TcpProxy;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.21.1' });
  client = etcd.client;
  proxy = await startTcpProxy(etcd.flags.clientUrl, '127.0.21.2');
}, 30_000);
afterAll(async () => {
  await proxy?.close();
  await etcd?.stop();
});

describe('range metadata', () => {
  it('includes the current Raft term', async () => {
    const { raftTerm } = await client.range({ prefix: 'none/' });
    expect([raftTerm > 0n, raftTerm]).toEqual([true, (await client.status()).raftTerm]);
  });
});

describe('transactions', () => {
  it('runs the then branch if all compares hold, and the otherwise branch if not', async () => {
    const txn = {
      compares: [{ kind: 'create-revision', key: 'txn/a', equals: 0n }] as const,
      then: [put('txn/a')],
      otherwise: [{ kind: 'get', key: 'txn/a' }] as const,
    };
    const first = await client.txn(txn);
    expect(first).toMatchObject({ succeeded: true, gets: [] });
    const second = await client.txn(txn);
    expect(second.succeeded).toBe(false);
    expect(second.gets[0]).toMatchObject({
      key: 'txn/a',
      value: bytes('txn/a'),
      createRevision: first.revision,
      modRevision: first.revision,
    });
  });

  it('compares the mod revision of a key', async () => {
    const { revision } = await client.txn({ compares: [], then: [put('txn/mod', '1')] });
    const change = (value: string) =>
      client.txn({
        compares: [{ kind: 'mod-revision', key: 'txn/mod', equals: revision }],
        then: [put('txn/mod', value)],
      });
    expect((await change('2')).succeeded).toBe(true);
    expect((await change('3')).succeeded).toBe(false);
    expect(text((await client.get('txn/mod'))?.value ?? bytes(''))).toBe('2');
  });

  it('checks that no key under a prefix was created after a revision', async () => {
    const before = (await client.status()).revision;
    const write = (revision: bigint) =>
      client.txn({
        compares: [{ kind: 'none-created-after', prefix: 'txn/many/', revision }],
        then: [put('txn/other')],
      });
    expect((await write(before)).succeeded).toBe(true);
    const { revision } = await client.txn({ compares: [], then: [put('txn/many/a'), put('txn/many0')] });
    await client.txn({ compares: [], then: [put('txn/many/a', 'changed'), put('txn/many0')] });
    expect((await write(revision)).succeeded).toBe(true);
    expect((await write(revision - 1n)).succeeded).toBe(false);
  });

  it('returns get results in order, with null for missing keys', async () => {
    await client.txn({ compares: [], then: [put('txn/x')] });
    const { gets } = await client.txn({
      compares: [],
      then: [
        { kind: 'get', key: 'txn/none' },
        put('txn/y'),
        { kind: 'get', key: 'txn/x' },
        { kind: 'delete', key: 'txn/x' },
      ],
    });
    expect(gets.map((kv) => kv?.key ?? null)).toEqual([null, 'txn/x']);
    expect(await client.get('txn/x')).toBeNull();
  });

  it('does not resend a transaction whose response is lost', async () => {
    const behindProxy = etcd.connect(proxy.url);
    await behindProxy.status();
    const before = (await client.status()).revision;
    proxy.mute(true);
    const pendingTxn = behindProxy.txn({ compares: [], then: [put('txn/once')] });
    await expect.poll(async () => (await client.status()).revision).toBe(before + 1n);
    proxy.cut();
    await expect(pendingTxn).rejects.toMatchObject({ code: 'ETCD_UNAVAILABLE', data: { outcome: 'unknown' } });
    proxy.mute(false);
    await behindProxy.status();
    expect((await client.status()).revision).toBe(before + 1n);
    behindProxy.close();
  });

  it('fails with INTERNAL if there are too many operations', async () => {
    const then = Array.from({ length: MAX_TXN_OPS + 1 }, (_, index) => put(`txn/many/${index}`));
    await expect(client.txn({ compares: [], then })).rejects.toMatchObject({ code: 'INTERNAL' });
  });

  it('fails with PAYLOAD_TOO_LARGE if the request is too large', async () => {
    await expect(client.txn({ compares: [], then: [put('txn/large', 'x'.repeat(1_600_000))] })).rejects.toMatchObject({
      code: 'PAYLOAD_TOO_LARGE',
    });
  });
});

describe('ranges', () => {
  const names = Array.from({ length: 25 }, (_, index) => `page/${String(index).padStart(2, '0')}`);
  beforeAll(() => client.txn({ compares: [], then: [...names.map((name) => put(name)), put('pagf', 'outside')] }));

  it('paginates a prefix at a fixed revision', async () => {
    const seen: string[] = [];
    let page = await client.range({ prefix: 'page/', limit: 10 });
    const { revision } = page;
    expect(page.count).toBe(25n);
    for (;;) {
      seen.push(...page.kvs.map((kv) => kv.key));
      if (!page.more) break;
      page = await client.range({ prefix: 'page/', limit: 10, from: `${seen.at(-1)}\0`, revision });
    }
    expect(seen).toEqual(names);
  });

  it('returns keys in descending order', async () => {
    const page = await client.range({ prefix: 'page/', limit: 2, order: 'descending' });
    expect(page.kvs.map((kv) => kv.key)).toEqual(['page/24', 'page/23']);
    expect(page.more).toBe(true);
  });

  it('omits values with keysOnly', async () => {
    const [kv] = (await client.range({ prefix: 'page/', limit: 1, keysOnly: true })).kvs;
    expect(kv?.value).toHaveLength(0);
  });

  it('supports serializable reads', async () => {
    expect((await client.range({ prefix: 'page/', serializable: true })).kvs).toHaveLength(25);
  });

  it('returns values as plain Uint8Arrays', async () => {
    expect((await client.get('page/00'))?.value.constructor).toBe(Uint8Array);
  });
});

describe('leases', () => {
  it('deletes attached keys when a lease is revoked', async () => {
    const lease = await client.leaseGrant(60);
    await client.txn({ compares: [], then: [{ kind: 'put', key: 'lease/a', value: bytes('a'), lease }] });
    expect((await client.get('lease/a'))?.lease).toBe(lease);
    await client.leaseRevoke(lease);
    expect(await client.get('lease/a')).toBeNull();
  });

  it('renews a lease, and returns a TTL of 0 after it is revoked', async () => {
    const lease = await client.leaseGrant(60);
    expect(await client.leaseKeepAliveOnce(lease)).toEqual({ ttlSeconds: 60 });
    await client.leaseRevoke(lease);
    expect(await client.leaseKeepAliveOnce(lease)).toEqual({ ttlSeconds: 0 });
    await expect(client.leaseRevoke(lease)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('gives concurrent renewals their own responses', async () => {
    const leases = await Promise.all([60, 70, 80].map((ttlSeconds) => client.leaseGrant(ttlSeconds)));
    for (const lease of leases) await client.leaseKeepAliveOnce(lease);
    const renewals = await Promise.all(leases.map((lease) => client.leaseKeepAliveOnce(lease)));
    expect(renewals.map(({ ttlSeconds }) => ttlSeconds)).toEqual([60, 70, 80]);
  });

  it('does not use the response to a canceled renewal for the next renewal', async () => {
    const canceledLease = await client.leaseGrant(60);
    const nextLease = await client.leaseGrant(70);
    await client.leaseKeepAliveOnce(nextLease);
    const controller = new AbortController();
    const canceled = client.leaseKeepAliveOnce(canceledLease, { signal: controller.signal });
    controller.abort(new Error('stopping'));
    await expect(canceled).rejects.toMatchObject({ code: 'CANCELLED' });
    expect(await client.leaseKeepAliveOnce(nextLease)).toEqual({ ttlSeconds: 70 });
  });

  it('times out a renewal without a response, and renews again on a new connection', async () => {
    const behindProxy = etcd.connect(proxy.url);
    onTestFinished(behindProxy.close);
    const lease = await client.leaseGrant(60);
    await behindProxy.leaseKeepAliveOnce(lease);
    proxy.mute(true);
    await expect(behindProxy.leaseKeepAliveOnce(lease, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    proxy.cut();
    proxy.mute(false);
    await behindProxy.get('lease/none');
    expect(await behindProxy.leaseKeepAliveOnce(lease)).toEqual({ ttlSeconds: 60 });
  });

  it('expires a lease that is not renewed', async () => {
    const lease = await client.leaseGrant(1);
    await client.txn({ compares: [], then: [{ kind: 'put', key: 'lease/short', value: bytes('a'), lease }] });
    await expect.poll(() => client.get('lease/short')).toBeNull();
  });

  it('rejects a put with an unknown lease', async () => {
    const then: Op[] = [{ kind: 'put', key: 'lease/b', value: bytes('b'), lease: 12345n }];
    await expect(client.txn({ compares: [], then })).rejects.toMatchObject({
      code: 'NOT_FOUND',
      data: { etcd: 'lease-not-found' },
    });
  });
});

describe('member state', () => {
  it('returns the member status', async () => {
    const status = await client.status();
    expect(status).toMatchObject({ isLearner: false, errors: [], leaderId: status.memberId });
    expect(status.version).toMatch(/^3\./);
    expect(status.raftAppliedIndex).toBeGreaterThan(0n);
    expect(status.dbInUseBytes).toBeGreaterThan(0n);
    expect(status.memberId).toBeGreaterThan(2n ** 53n);
  });

  it('reports no alarms', async () => {
    expect(await client.alarms()).toEqual([]);
  });
});
