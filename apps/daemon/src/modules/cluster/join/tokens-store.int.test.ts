import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { makeJoinId, makeToken, NOON_MS } from './testing/join-fixtures';
import { createJoinTokensStore, type JoinTokensStore } from './tokens-store';

let server: ServiceEtcd;
let tokens: JoinTokensStore;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.12' });
});
beforeEach(() => {
  tokens = createJoinTokensStore(server.client);
});
afterAll(() => server?.stop());

const HOUR_S = 3_600;

describe('join token store', () => {
  it('keeps a token for about eight days and then deletes it with its lease', async () => {
    await tokens.create(makeToken('lease1'));
    const stored = await tokens.get('lease1');
    expect((await server.client.leaseKeepAliveOnce(stored?.lease ?? 0n)).ttlSeconds).toBe(8 * 24 * HOUR_S + HOUR_S);
    await server.client.leaseRevoke(stored?.lease ?? 0n);
    expect(await tokens.get('lease1')).toBeNull();
  });

  it('keeps the lease when a use is recorded', async () => {
    await tokens.create(makeToken('lease2'));
    const stored = await tokens.get('lease2');
    if (!stored) throw new Error('it was just written');
    const use = { joinId: makeJoinId(1), memberName: 'n1', atMs: NOON_MS, from: '127.0.24.200' };
    expect(await tokens.replace(stored, { ...stored.value, uses: [use] })).toBe('committed');
    const used = await tokens.get('lease2');
    expect(used).toMatchObject({ lease: stored.lease, value: { uses: [use] } });
  });

  it('creates each ID once and replaces a token only at the expected revision', async () => {
    expect(await tokens.create(makeToken('once'))).toBe('committed');
    expect(await tokens.create(makeToken('once', { name: 'another' }))).toBe('conflict');
    const stored = await tokens.get('once');
    if (!stored) throw new Error('it was just written');
    expect(await tokens.replace(stored, { ...stored.value, revokedAtMs: NOON_MS })).toBe('committed');
    expect(await tokens.replace(stored, { ...stored.value, revokedAtMs: null })).toBe('conflict');
    expect((await tokens.get('once'))?.value).toMatchObject({ name: null, revokedAtMs: NOON_MS });
  });

  it('stores only the digest of a token', async () => {
    await tokens.create(makeToken('digest'));
    const value = new TextDecoder().decode((await server.client.get(keys.joinToken('digest')))?.value);
    expect(JSON.parse(value)).toHaveProperty('sha256');
    expect(value).not.toContain('qrt_');
  });

  it('omits unreadable records from the list, and returns the same array while nothing changes', async () => {
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.joinToken('zz-broken'), value: new Uint8Array([1]) }],
    });
    const { signal } = new AbortController();
    const records = await tokens.list(signal);
    expect(records.map(({ id }) => id)).toContain('once');
    expect(await tokens.list(signal)).toBe(records);
  });
});
