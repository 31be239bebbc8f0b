// Tests `createRecords`, and two stores that are built on it, against a real etcd.

import { bytes } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createCaStore } from '../../modules/certificates/ca-store';
import { createReplicasStore, type ReplicaRecord } from '../../modules/cluster/definitions/replica';
import { keys } from './keys';
import { createRecords, modifyRecord } from './records';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.11' });
});
afterAll(() => server?.stop());

const putRaw = (key: string, value: string) =>
  server.client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes(value) }] });
const schema = z.object({ v: z.literal(1), name: z.string() });
/** Creates a store with its own prefix, so that tests do not share keys. */
const createTestStore = (name: string) =>
  createRecords(server.client, { schema, prefix: `${name}/`, getKey: (id) => `${name}/${id}` });

describe('modifyRecord', () => {
  it('decides again after a concurrent write, so that neither change is lost', async () => {
    const store = createTestStore('modified');
    const result = await store.modify('a', async (current) => {
      if (current === null) await store.create('a', { v: 1, name: 'other' });
      return { value: { v: 1, name: `${current?.name}, own` } };
    });
    expect(result).toMatchObject({ before: { name: 'other' }, after: { name: 'other, own' } });
    expect(await store.get('a')).toMatchObject({ value: result.after, modRevision: result.revision });
  });

  it('writes nothing, not even the extra operations, when it deletes a missing record', async () => {
    const store = createTestStore('missing');
    const extraOps = [{ kind: 'put', key: 'missing-event', value: bytes('deleted') } as const];
    expect((await store.modify('a', () => ({ value: null, extraOps }))).revision).toBeNull();
    expect(await server.client.get('missing-event')).toBeNull();
  });

  it('replaces an unreadable record only if the caller allows it', async () => {
    const store = createTestStore('damaged');
    await putRaw('damaged/a', 'not JSON');
    const replace = () => ({ value: { v: 1 as const, name: 'repaired' } });
    await expect(store.modify('a', replace)).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    await modifyRecord(server.client, { key: 'damaged/a', codec: store.codec, ifUnreadable: null }, replace);
    expect((await store.get('a'))?.value.name).toBe('repaired');
  });
});

describe('createRecords', () => {
  it('creates a record once, and returns false for a second create', async () => {
    const store = createTestStore('created');
    expect(await store.create('a', { v: 1, name: 'first' })).toBe(true);
    expect(await store.create('a', { v: 1, name: 'second' })).toBe(false);
    expect((await store.get('a'))?.value.name).toBe('first');
    expect(await store.get('b')).toBeNull();
  });

  it('replaces a record only at the expected revision', async () => {
    const store = createTestStore('replaced');
    await store.create('a', { v: 1, name: '1' });
    const read = await store.get('a');
    expect(await store.replace('a', { value: { v: 1, name: '2' }, expected: read?.modRevision ?? 0n })).toBe(true);
    expect(await store.replace('a', { value: { v: 1, name: '3' }, expected: read?.modRevision ?? 0n })).toBe(false);
    expect((await store.get('a'))?.value.name).toBe('2');
  });

  it('keeps the create revision when a record is replaced', async () => {
    const store = createTestStore('age');
    await store.create('a', { v: 1, name: '1' });
    const read = await store.get('a');
    await store.replace('a', { value: { v: 1, name: '2' }, expected: read?.modRevision ?? 0n });
    expect((await store.get('a'))?.createRevision).toBe(read?.createRevision);
  });

  it('attaches a lease if one is given, and detaches it on a replace without a lease', async () => {
    const store = createTestStore('leased');
    const lease = await server.client.leaseGrant(60);
    await store.create('a', { v: 1, name: '1' }, { lease });
    const read = await store.get('a');
    expect(read?.lease).toBe(lease);
    await store.replace('a', { value: { v: 1, name: '2' }, expected: read?.modRevision ?? 0n });
    await server.client.leaseRevoke(lease);
    expect(await store.get('a')).toMatchObject({ lease: 0n, value: { name: '2' } });
  });

  it('lists all records across several pages', async () => {
    const store = createTestStore('many');
    const value = bytes('{"v":1,"name":"x"}');
    for (let first = 0; first < 2_100; first += 100) {
      const then = Array.from(
        { length: 100 },
        (_, index) => ({ kind: 'put', key: `many/${first + index}`, value }) as const,
      );
      await server.client.txn({ compares: [], then });
    }
    expect((await store.list()).records).toHaveLength(2_100);
  });

  it('lists records in key order, and reports the keys of unreadable records separately', async () => {
    const store = createTestStore('listed');
    await store.create('c', { v: 1, name: 'c' });
    await store.create('a', { v: 1, name: 'a' });
    await putRaw('listed/b', 'not json');
    await putRaw('listed/d', '{"v":9}');
    const { records, unreadable } = await store.list();
    expect(records.map(({ value }) => value.name)).toEqual(['a', 'c']);
    expect(unreadable).toEqual(['listed/b', 'listed/d']);
  });

  it('rejects a get of an unreadable record with an error that names the key', async () => {
    await putRaw('single/a', 'not json');
    await expect(createTestStore('single').get('a')).rejects.toMatchObject({
      code: 'RECORD_UNREADABLE',
      data: { key: 'single/a' },
    });
  });

  it('supports serializable reads from the local member', async () => {
    const store = createTestStore('serial');
    await store.create('a', { v: 1, name: 'a' });
    expect((await store.get('a', { serializable: true }))?.value.name).toBe('a');
    expect((await store.list({ serializable: true })).records).toHaveLength(1);
  });
});

describe('replicas store', () => {
  const record = (overrides: Partial<ReplicaRecord> = {}): ReplicaRecord => ({
    v: 1,
    memberId: 'abc1',
    name: 'n1',
    replicaUrl: 'https://127.0.24.11:8443',
    publicUrl: null,
    quorateVersion: '0.1.0',
    etcdVersion: '3.5.16',
    generation: 1,
    updatedAtMs: 1,
    ...overrides,
  });
  const unreadable = () => putRaw(keys.replica('abc9'), 'not json');

  it('overwrites the existing record of a replica', async () => {
    const replicas = createReplicasStore(server.client);
    await replicas.save(record());
    await replicas.save(record({ etcdVersion: '3.5.17' }));
    expect(await replicas.list()).toEqual([record({ etcdVersion: '3.5.17' })]);
  });

  it('overwrites an unreadable record, so that the replica can still start', async () => {
    const replicas = createReplicasStore(server.client);
    await unreadable();
    await replicas.save(record({ memberId: 'abc9' }));
    expect(await replicas.list()).toContainEqual(record({ memberId: 'abc9' }));
  });
});

describe('singleton records', () => {
  it('lets only the first member create the CA record', async () => {
    const store = createCaStore(server.client);
    expect(await store.get()).toBeNull();
    const record = { v: 1, certPem: 'pem', fingerprint: 'sha256:a', clusterId: 'c' } as const;
    expect(await store.create(record)).toBe(true);
    expect(await store.create({ ...record, fingerprint: 'sha256:b' })).toBe(false);
    expect(await store.get({ serializable: true })).toEqual(record);
  });
});
