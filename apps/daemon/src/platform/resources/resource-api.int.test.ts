// Tests the generic resource API against real etcd.

import type { ResourceChanges, UpdateResourceInput } from '@quorate/core/api/resources';
import { MAX_LABELS } from '@quorate/core/resources/metadata';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createResourceApi } from './resource-api';
import { buildItem, openItemStore, putRaw } from './testing/test-resources';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.52.72' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const NO_STATUS = { report: null, reportedAtMs: null, observedGeneration: 0, conditions: [] };

const open = () => {
  const { store, signal, write } = openItemStore(server.client);
  const api = createResourceApi(server.client, {
    kind: 'network',
    store,
    toView: ({ value: { size } }, status) => ({ spec: { size }, status }),
    builtIn: { listNames: () => ['built-in'], getView: () => ({ spec: {}, status: NO_STATUS }) },
  });
  const audit = { change: vi.fn() };
  const update = (input: UpdateResourceInput, isRetry = false) =>
    api.update(input, {
      actor: { name: 'ada' },
      audit,
      idempotency: { seed: () => Buffer.alloc(32), isRetry },
      signal,
    });
  const create = (app: string, ...names: string[]) =>
    write(...names.map((name) => store.put(buildItem(name, { metadata: { labels: { app } } }))));
  return { api, audit, create, signal, store, update, write };
};

describe('reading resources', () => {
  it('pages through the matches of a selector, including the built-in resource', async () => {
    const { api, create, signal } = open();
    await create('web', 'a', 'c', 'e');
    await create('db', 'b', 'd', 'f');
    const readPage = async (cursor?: string) => {
      const { items, nextCursor } = await api.list({ selector: 'app!=db', limit: 2, cursor }, signal);
      return [items.map(({ metadata }) => metadata.name), nextCursor];
    };
    expect(await readPage()).toEqual([['a', 'built-in'], 'built-in']);
    expect(await readPage('built-in')).toEqual([['c', 'e'], null]);
  });

  it('distinguishes an unreadable record from a missing one', async () => {
    const { api, signal, write } = open();
    await write(putRaw('broken', '{'));
    expect((await api.list({ limit: 5 }, signal)).unreadable).toEqual(['broken']);
    await expect(api.get('broken', signal)).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    await expect(api.get('missing', signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('updating a resource', () => {
  it('sets and removes labels, keeps the generation, and audits the change', async () => {
    const { api, audit, create, signal, update } = open();
    await create('web', 'a');
    const updated = await update({ name: 'a', labels: { app: null, env: 'prod' }, description: 'Shop' });
    expect(updated.metadata).toMatchObject({ description: 'Shop', generation: 1 });
    expect(await api.get('a', signal)).toEqual(updated);
    expect(audit.change).toHaveBeenLastCalledWith({
      before: { labels: { app: 'web' }, description: '' },
      after: { labels: { env: 'prod' }, description: 'Shop' },
    });
    expect(await update({ name: 'a', labels: { env: 'prod' } })).toEqual(updated);
  });

  it('merges concurrent updates that have no version', async () => {
    const { api, create, signal, update } = open();
    await create('web', 'a');
    await Promise.all(['w', 'x', 'y', 'z'].map((key) => update({ name: 'a', labels: { [key]: '1' } })));
    expect(Object.keys((await api.get('a', signal)).metadata.labels).sort()).toEqual(['app', 'w', 'x', 'y', 'z']);
  });

  it('accepts only one of the concurrent updates that require the same version', async () => {
    const { create, update } = open();
    const resourceVersion = String((await create('web', 'a')).revision);
    const results = await Promise.all(
      ['x', 'y', 'z'].map((app) =>
        update({ name: 'a', labels: { app }, resourceVersion }).then(
          () => 'updated',
          ({ code }) => code,
        ),
      ),
    );
    expect(results.sort()).toEqual(['CONFLICT', 'CONFLICT', 'updated']);
  });

  it('does not report a conflict to the retry of an applied update', async () => {
    const { create, update } = open();
    const input = { name: 'a', labels: { app: 'db' }, resourceVersion: String((await create('web', 'a')).revision) };
    const updated = await update(input);
    expect(await update(input, true)).toEqual(updated);
    await expect(update(input)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('rejects too many labels and a built-in resource', async () => {
    const { create, update } = open();
    await create('web', 'a');
    const labels = Object.fromEntries(Array.from({ length: MAX_LABELS }, (_, index) => [`key${index}`, '']));
    await expect(update({ name: 'a', labels })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(update({ name: 'built-in', description: 'x' })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });
});

describe('watching resources', () => {
  const readNext = async (events: AsyncIterator<ResourceChanges>) => {
    const event: ResourceChanges = (await events.next()).value;
    return { ...event, changed: event.changed.map(({ metadata }) => metadata.name) };
  };

  it('sends the matches, then changes, and reports a resource that stops matching as deleted', async () => {
    const { api, create, signal, store, update, write } = open();
    await create('web', 'a', 'b');
    await create('db', 'c');
    const events = api.watch('app=web', signal)[Symbol.asyncIterator]();
    expect(await readNext(events)).toEqual({ isReset: true, isSynced: true, changed: ['a', 'b'], deleted: [] });

    const waiting = readNext(events);
    await update({ name: 'c', description: 'This change does not match.' });
    await store.updateStatuses(new Map([['a', (status) => ({ ...status, report: { state: 'up' } })]]), signal);
    expect(await waiting).toEqual({ isReset: false, isSynced: true, changed: ['a'], deleted: [] });

    await create('db', 'a');
    await create('web', 'c', 'temporary');
    await write(...store.remove('b'), ...store.remove('temporary'));
    await store.read(signal);
    expect(await readNext(events)).toMatchObject({ changed: ['c'], deleted: ['a', 'b'] });
  });

  it('splits a large initial state, and marks its last event', async () => {
    const { api, create, signal } = open();
    for (const prefix of ['a', 'b', 'c'])
      await create('web', ...Array.from({ length: 100 }, (_, index) => `${prefix}${index}`));
    const events = api.watch('app', signal)[Symbol.asyncIterator]();
    expect(await readNext(events)).toMatchObject({ isReset: true, isSynced: false, changed: { length: 200 } });
    expect(await readNext(events)).toMatchObject({ isReset: false, isSynced: true, changed: { length: 100 } });
  });
});
