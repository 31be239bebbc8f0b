import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { countFamilies, familyOf } from './key-families';
import { keys } from './keys';

let etcd: TestEtcd;
const { signal } = new AbortController();
const put = (key: string) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new Uint8Array([1]) }] });

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.2' });
});
afterAll(() => etcd.stop());

describe('records by kind', () => {
  it('are none in an empty etcd', async () => {
    expect((await countFamilies(etcd.client, { signal })).keys).toEqual({});
  });

  it('are counted by the first part of the key, single records and foreign keys too, as of one revision', async () => {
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
    const counted = await countFamilies(etcd.client, { signal });
    expect(counted.keys).toEqual({ ca: 1, 'cluster-key': 1, access: 3, cab: 1, other: 3 });

    await put(keys.user('c'));
    expect((await countFamilies(etcd.client, { signal })).keys.access).toBe(4);
    expect(await countFamilies(etcd.client, { revision: counted.revision, signal })).toEqual(counted);
  });

  it('tells a record from a kind that begins alike, and counts both when a kind has the name of a record', async () => {
    await put(`${keys.ca}/old`);
    await put(`${keys.ca}-x`);
    expect((await countFamilies(etcd.client, { signal })).keys).toMatchObject({ ca: 2, 'ca-x': 1, cab: 1, other: 3 });
  });

  it('are named alike wherever they lie', () => {
    expect([keys.ca, keys.user('a'), '/foreign', keys.root].map(familyOf)).toEqual(['ca', 'access', 'other', '']);
  });
});
