import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Op } from '../etcd/api';
import { startTestEtcd, type TestEtcd } from '../etcd/testing/start-test-etcd';
import { keysIn } from './keys';
import { createVmsStore, followLook, type VmRow, type VmsLook } from './vms-store';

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
  const rest = { iso: null, seed: null, nics: [], ha: false, startOrder: 100, snapshots: [], createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'ada' };
  return { v: 1, spec: { id: randomUUID(), name, cpus: 1, memoryBytes: 2 ** 24, disks: [], ...rest }, node: 'n1', wanted: 'running', task: null };
};
const writeOn = async (look: VmsLook | null, ...ops: Op[]) =>
  look !== null && (await server.client.txn({ compares: look.turn.compares, then: [...look.turn.then, ...ops] }, { signal })).succeeded;
const seen = (look: VmsLook | null) => look && { vms: look.vms, unreadable: look.unreadable, compares: look.turn.compares };

describe('a look that is followed', () => {
  it('becomes what a read gives, and holds only while nobody else has taken the turn', async () => {
    const store = createVmsStore(server.client);
    await writeOn(await store.look(signal), store.put(rowOf('m')), store.put(rowOf('z')));
    const last = followLook(server.client, signal);
    const caughtUp = async () => expect.poll(() => seen(last())).toEqual(seen(await store.look(signal)));
    expect(last()).toBeNull();
    await caughtUp();

    const old = last();
    const junk = (key: string): Op => ({ kind: 'put', key, value: Buffer.from('{') });
    const others = [junk(keysIn('compute/vms').keyOf('broken')), junk(keysIn('compute/vm-backups').keyOf('other'))];
    expect(await writeOn(old, store.put(rowOf('a')), store.remove('z'), ...others)).toBe(true);
    expect(await writeOn(old, store.put(rowOf('late')))).toBe(false);
    await caughtUp();
    expect([last()?.vms.map(({ value }) => value.spec.name), last()?.unreadable]).toEqual([['a', 'm'], ['broken']]);
    expect(await writeOn(last(), store.put(rowOf('b')))).toBe(true);
  });
});
