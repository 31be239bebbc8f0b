import { bytes } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createReplicasStore, FORMER_URL_RETENTION_MS, listFormerPublicUrls, type ReplicaRecord } from './replica';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.26.42' });
});
afterAll(() => server?.stop());

const makeRecord = (memberId: string, publicUrl: string, updatedAtMs: number): ReplicaRecord => ({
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

describe('former public URLs of replicas', () => {
  it('are kept for the lifetime of a session', async () => {
    const store = createReplicasStore(server.client);
    for (const [url, updatedAtMs] of [
      ['https://a', 1],
      ['https://a', 2],
      ['https://b', 3],
      ['https://c', 4],
      ['https://b', 5],
    ] as const)
      await store.save(makeRecord('a1', url, updatedAtMs));
    const formerUrlsAt = async (atMs: number, memberIds = ['a1']) =>
      listFormerPublicUrls(await store.list(), { memberIds, atMs });
    expect(await formerUrlsAt(6)).toEqual(['https://c', 'https://a']);
    expect(await formerUrlsAt(4 + FORMER_URL_RETENTION_MS)).toEqual(['https://c']);
    expect(await formerUrlsAt(6, [])).toEqual(['https://b', 'https://c', 'https://a']);
    await store.save(makeRecord('a1', 'https://b', 6 + FORMER_URL_RETENTION_MS));
    expect(await formerUrlsAt(6 + FORMER_URL_RETENTION_MS)).toEqual([]);
  });

  it('are dropped if the previous record is unreadable, and the new record is still written', async () => {
    const store = createReplicasStore(server.client);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.replica('a2'), value: bytes('not json') }],
    });
    await store.save(makeRecord('a2', 'https://d', 7));
    expect((await store.list()).find(({ memberId }) => memberId === 'a2')).toEqual(makeRecord('a2', 'https://d', 7));
  });
});
