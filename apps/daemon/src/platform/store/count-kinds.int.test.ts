import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { countKinds } from './key-families';
import { keys } from './keys';

let etcd: ServiceEtcd;
const { signal } = new AbortController();
const put = (key: string) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new Uint8Array([1]) }] });

beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.85.3' });
});
afterAll(() => etcd.stop());

describe('countKinds', () => {
  it('counts records by kind at one revision, including single-key kinds and keys of other applications', async () => {
    const emptyRevision = (await etcd.client.status()).revision;
    for (const key of [
      keys.ca,
      `${keys.ca}/old`,
      keys.user('a'),
      keys.user('b'),
      keys.admins,
      keys.event('1'),
      `${keys.root}jobs`,
      keys.jobs.channel('n1'),
    ])
      await put(key);
    for (const key of ['/foreign', '/quorate/v2/x', 'zz']) await put(key);
    const { revision } = await put(keys.jobs.channel('n2'));
    await put(keys.user('late'));
    const counts = await countKinds(etcd.client, revision, signal);
    expect(Object.fromEntries(counts)).toEqual({
      ca: 2,
      'access/users': 2,
      'access/admins': 1,
      events: 1,
      jobs: 1,
      'jobs/lanes': 2,
      other: 3,
    });
    expect([...(await countKinds(etcd.client, emptyRevision, signal))]).toEqual([]);
  });
});
