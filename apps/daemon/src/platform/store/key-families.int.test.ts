import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { countFamilies, getKeyFamily } from './key-families';
import { keys } from './keys';

let etcd: ServiceEtcd;
const { signal } = new AbortController();
const put = (key: string) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new Uint8Array([1]) }] });

beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.81.2' });
});
afterAll(() => etcd.stop());

describe('countFamilies', () => {
  it('returns no counts for an empty etcd', async () => {
    expect((await countFamilies(etcd.client, { signal })).keys).toEqual({});
  });

  it('counts keys by their first path segment at one revision, including single keys and keys of other applications', async () => {
    for (const key of [
      keys.ca,
      keys.clusterKey,
      keys.user('a'),
      keys.user('b'),
      keys.setup,
      `${keys.root}cab/1`,
      '/foreign',
      '/quorate/v2/x',
      'zz',
    ])
      await put(key);
    const counts = await countFamilies(etcd.client, { signal });
    expect(counts.keys).toEqual({ ca: 1, 'cluster-key': 1, access: 3, cab: 1, other: 3 });

    await put(keys.user('c'));
    expect((await countFamilies(etcd.client, { signal })).keys.access).toBe(4);
    expect(await countFamilies(etcd.client, { revision: counts.revision, signal })).toEqual(counts);
  });

  it('separates families with a common prefix, and adds a single key to the family of the same name', async () => {
    await put(`${keys.ca}/old`);
    await put(`${keys.ca}-x`);
    expect((await countFamilies(etcd.client, { signal })).keys).toMatchObject({ ca: 2, 'ca-x': 1, cab: 1, other: 3 });
  });

  it('derives the family name from a key', () => {
    expect([keys.ca, keys.user('a'), '/foreign', keys.root].map(getKeyFamily)).toEqual(['ca', 'access', 'other', '']);
  });
});
