import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createReplicasStore, FORMER_URL_MS, formerSites, type ReplicaRow } from './replicas-store';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.26.42' });
});
afterAll(() => server?.stop());

const row = (memberId: string, publicUrl: string, updatedAtMs: number): ReplicaRow => ({
  ...{
    v: 1,
    memberId,
    name: 'n1',
    replicaUrl: 'https://n1:8443',
    publicUrl,
    quorateVersion: '1',
    etcdVersion: '3',
    generation: 1,
    updatedAtMs,
  },
});

describe('where pages may have begun', () => {
  it('is also the address that a replica had, for as long as a session lives', async () => {
    const store = createReplicasStore(server.client);
    for (const [url, at] of [
      ['https://a', 1],
      ['https://a', 2],
      ['https://b', 3],
      ['https://c', 4],
      ['https://b', 5],
    ] as const)
      await store.save(row('a1', url, at));
    const sites = async (atMs: number, memberIds = ['a1']) => formerSites(await store.list(), { memberIds, atMs });
    expect(await sites(6)).toEqual(['https://c', 'https://a']);
    expect(await sites(4 + FORMER_URL_MS)).toEqual(['https://c']);
    expect(await sites(6, [])).toEqual(['https://b', 'https://c', 'https://a']);
    await store.save(row('a1', 'https://b', 6 + FORMER_URL_MS));
    expect(await sites(6 + FORMER_URL_MS)).toEqual([]);
  });

  it('is forgotten where it cannot be read, and the row is written all the same', async () => {
    const store = createReplicasStore(server.client);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.replica('a2'), value: bytes('not json') }],
    });
    await store.save(row('a2', 'https://d', 7));
    expect((await store.list()).find(({ memberId }) => memberId === 'a2')).toEqual(row('a2', 'https://d', 7));
  });
});
