import { randomUUID } from 'node:crypto';
import type { Op } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keysIn } from '../../../platform/store/keys';
import { createVmsStore, type VmRow, type VmsLook } from './store';

const over = new AbortController();
const { signal } = over;
let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.52.12' });
});
afterAll(() => {
  over.abort();
  return server?.stop();
});

const rowOf = (name: string): VmRow => {
  const rest = {
    iso: null,
    seed: null,
    nics: [],
    ha: false,
    startOrder: 100,
    snapshots: [],
    createdAt: '2026-01-01T00:00:00.000Z',
    createdBy: 'ada',
  };
  return {
    v: 1,
    spec: { id: randomUUID(), name, cpus: 1, memoryBytes: 2 ** 24, disks: [], ...rest },
    node: 'n1',
    wanted: 'running',
    task: null,
  };
};
const writeOn = async (look: VmsLook, ...ops: Op[]) =>
  (await server.client.txn({ compares: look.turn.compares, then: [...look.turn.then, ...ops] }, { signal })).succeeded;

describe('reading all VM records', () => {
  it('lists unreadable records, and rejects a write that is based on an outdated read', async () => {
    const store = createVmsStore(server.client);
    await writeOn(await store.look(signal), store.put(rowOf('m')), store.put(rowOf('z')));

    const outdated = await store.look(signal);
    const junk = (key: string): Op => ({ kind: 'put', key, value: Buffer.from('{') });
    const others = [junk(keysIn('compute/vms').keyOf('broken')), junk(keysIn('compute/vm-backups').keyOf('other'))];
    expect(await writeOn(outdated, store.put(rowOf('a')), store.remove('z'), ...others)).toBe(true);
    expect(await writeOn(outdated, store.put(rowOf('late')))).toBe(false);

    const current = await store.look(signal);
    expect(current.vms.map(({ value }) => value.spec.name)).toEqual(['a', 'm']);
    expect(current.unreadable).toEqual(['broken']);
    expect(await writeOn(current, store.put(rowOf('b')))).toBe(true);
  });
});
