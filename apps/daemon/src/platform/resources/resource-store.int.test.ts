// Tests the generic resource store against real etcd.

import { setImmediate } from 'node:timers/promises';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { keysForResource, keysForStatus } from '../store/keys';
import type { Txn } from '../store/txn';
import { createIndexedCopy } from './indexed-copy';
import type { ResourceStatus } from './resource-status';
import { buildItem, openItemStore, putRaw } from './testing/test-resources';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.71' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const namesOf = (resources: readonly { readonly name: string }[]) => resources.map(({ name }) => name);

/** Opens a store whose watch does not start until `release` is called. */
const openWithHeldWatch = () => {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const range = vi.fn(server.client.range);
  const watch: EtcdClient['watch'] = async function* (options) {
    await released;
    yield* server.client.watch(options);
  };
  return { ...openItemStore(server.client, { range, watch }), range, release };
};

describe('the cache', () => {
  it('makes a read wait for an earlier write, without reading the records again', async () => {
    const { store, signal, write, range, release } = openWithHeldWatch();
    await store.read(signal);
    await write(store.put(buildItem('a')));
    range.mockClear();
    const reading = store.read(signal).then((cache) => namesOf(cache.all()));
    await expect.poll(() => range.mock.settledResults[0]?.type).toBe('fulfilled');
    expect(store.cache.all()).toEqual([]);
    release();
    expect(await reading).toEqual(['a']);
    expect(range).toHaveBeenCalledOnce();
  });

  it('keeps its order and indexes current', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(...['c', 'a'].map((name) => store.put(buildItem(name))));
    const before = (await store.read(signal)).all();
    await write(store.put(buildItem('b')), store.put(buildItem('c', { zone: 'b' })), ...store.remove('a'));
    const cache = await store.read(signal);
    expect([before, cache.all(), cache.find('zone', 'a'), cache.find('zone', 'b')].map(namesOf)).toEqual([
      ['a', 'c'],
      ['b', 'c'],
      ['b'],
      ['c'],
    ]);
  });

  it('reloads after a compaction, and reports only the changes that it missed', async () => {
    const { store, signal, write, release } = openWithHeldWatch();
    await write(...['changed', 'deleted', 'same'].map((name) => store.put(buildItem(name))));
    await store.read(signal);
    const changes: unknown[] = [];
    store.subscribe(({ name, before, after }) => changes.push([name, before?.value.spec.size, after?.value.spec.size]));
    await write(...store.remove('deleted'));
    await write(store.put(buildItem('changed', { spec: { size: 2 } })));
    await server.client.compact((await write(store.put(buildItem('new')))).revision);
    release();
    expect(namesOf((await store.read(signal)).all())).toEqual(['changed', 'new', 'same']);
    await write(store.put(buildItem('later')));
    await store.read(signal);
    expect(changes).toEqual([
      ['deleted', 1, undefined],
      ['changed', 1, 2],
      ['new', undefined, 1],
      ['later', undefined, 1],
    ]);
  });

  it('lets other work run while it decodes many records, and shows none of them before the end', async () => {
    const names = Array.from({ length: 120 }, (_, index) => `item-${index}`);
    const kvs = names.map((key) => ({ key, modRevision: 1n }) as KeyValue);
    const decode = vi.fn(({ modRevision }: KeyValue, name: string) => ({ name, modRevision }));
    const copy = createIndexedCopy({ prefix: '', decode, indexes: {}, onChange: () => undefined });
    const decodedInFirstTurn = setImmediate().then(() => decode.mock.calls.length);
    const reset = await copy.source.prepareReset(kvs);
    expect(await decodedInFirstTurn).toBeLessThan(names.length);
    expect(copy.all()).toEqual([]);
    reset();
    expect(namesOf(copy.all())).toEqual(names.toSorted());
  });

  it('lists an unreadable record separately until it is replaced', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a')), store.put(buildItem('b')));
    await store.read(signal);
    await write(putRaw('a', '{'));
    const cache = await store.read(signal);
    expect([namesOf(cache.all()), namesOf(cache.find('zone', 'a')), cache.unreadable()]).toEqual([['b'], ['b'], ['a']]);
    await expect(store.get('a', signal)).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    await write(store.put(buildItem('a')));
    expect((await store.read(signal)).unreadable()).toEqual([]);
  });
});

describe('the generation', () => {
  it('increases only when the spec changes, even if the writer keeps the old digest', async () => {
    const { store, signal, write } = openItemStore(server.client);
    const readRecord = async () => (await store.get('a', signal))?.value ?? expect.unreachable();
    const readGeneration = async () => (await store.get('a', signal))?.metadata.generation;
    await write(putRaw('a', JSON.stringify(buildItem('a'))));
    expect(await readGeneration()).toBe(1);
    await write(store.put({ ...(await readRecord()), spec: { size: 2 } }));
    expect(await readGeneration()).toBe(2);
    await write(store.put({ ...(await readRecord()), zone: 'b' }));
    expect(await readGeneration()).toBe(2);
    await write(putRaw('a', JSON.stringify({ ...(await readRecord()), spec: { size: 3 } })));
    expect(await readGeneration()).toBe(3);
    await write(store.put(await readRecord()));
    expect(await readGeneration()).toBe(3);
  });
});

describe('modify', () => {
  it('plans again after a conflict, and commits the operations of the last plan only', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a')));
    const written = await store.modify(
      'a',
      async (current) => {
        const { value } = current ?? expect.unreachable();
        const { size } = value.spec;
        if (size === 1) await write(store.put({ ...value, spec: { size: 10 } }));
        return { record: { ...value, spec: { size: size + 1 } }, then: [store.put(buildItem(`after-${size}`))] };
      },
      { signal },
    );
    expect(written).toMatchObject({ value: { spec: { size: 11 } }, metadata: { generation: 3 } });
    expect(await store.get('a', signal)).toEqual(written);
    expect(namesOf((await store.read(signal)).all())).toEqual(['a', 'after-10']);
  });

  it('renames a resource in one transaction, and keeps its ID, generation and status', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a', { metadata: { generation: 4, labels: { app: 'web' } } })));
    await store.updateStatuses(new Map([['a', (status) => ({ ...status, report: { state: 'up' } })]]), signal);
    const renamed = await store.modify('a', (current) => current && { record: { ...current.value, name: 'b' } }, {
      signal,
    });
    expect(renamed?.metadata).toMatchObject({ id: 'id-a', fullName: 'b', generation: 4, labels: { app: 'web' } });
    expect((await store.read(signal)).all()).toEqual([renamed]);
    expect(store.cache.status('b').report).toEqual({ state: 'up' });
    expect(await server.client.get(keysForStatus('items').getKey('a'))).toBeNull();
  });

  it('does not overwrite a resource that takes the new name just before a rename', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a')));
    const commit = async (toTxn: () => Txn) => {
      await write(store.put(buildItem('b')));
      return (await server.client.txn(toTxn())).succeeded;
    };
    await expect(
      store.modify('a', (current) => current && { record: { ...current.value, name: 'b' }, commit }, { signal }),
    ).rejects.toMatchObject({ code: 'CONFLICT', message: 'item b already exists' });
    expect((await store.read(signal)).all().map(({ metadata }) => metadata.id)).toEqual(['id-a', 'id-b']);
  });
});

describe('the status', () => {
  const report = (name: string, state: string) =>
    new Map([[name, (status: ResourceStatus<{ state: string }>) => ({ ...status, report: { state } })]]);
  const readStored = (name: string) => server.client.get(keysForStatus('items').getKey(name));

  it('is written only when it changes, and does not change the resource version', async () => {
    const { store, signal, write } = openItemStore(server.client);
    const { revision } = await write(store.put(buildItem('a')));
    await store.updateStatuses(report('a', 'up'), signal);
    await openItemStore(server.client).store.updateStatuses(report('a', 'up'), signal);
    expect((await readStored('a'))?.modRevision).toBe(revision + 1n);
    await store.updateStatuses(report('a', 'down'), signal);
    const cache = await store.read(signal);
    expect(cache.status('a')).toMatchObject({ report: { state: 'down' }, reportedAtMs: expect.any(Number) });
    expect(cache.get('a')?.metadata.resourceVersion).toBe(String(revision));
  });

  it('keeps the concurrent updates of two replicas', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a')));
    const increment = (status: ResourceStatus<{ state: string }>) => ({
      ...status,
      observedGeneration: status.observedGeneration + 1,
    });
    const stores = [store, openItemStore(server.client).store];
    await Promise.all([...stores, ...stores].map((each) => each.updateStatuses(new Map([['a', increment]]), signal)));
    expect((await store.read(signal)).status('a').observedGeneration).toBe(4);
  });

  it('is deleted with its resource, and is not written afterward', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a')));
    await store.updateStatuses(report('a', 'up'), signal);
    await write(...store.remove('a'));
    await store.updateStatuses(report('a', 'down'), signal);
    expect(await readStored('a')).toBeNull();
  });

  it('is not inherited from an earlier resource of the same name', async () => {
    const { store, signal, write } = openItemStore(server.client);
    await write(store.put(buildItem('a')));
    await store.updateStatuses(report('a', 'up'), signal);
    await write({ kind: 'delete', key: keysForResource('items').getKey('a') });
    await write(store.put(buildItem('a')));
    expect((await store.read(signal)).status('a').report).toBeNull();
  });
});
