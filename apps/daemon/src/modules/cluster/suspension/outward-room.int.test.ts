import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ORIGINAL, type OutwardRow } from '@quorate/core/outward/lineage';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import type { Machine } from '@quorate/host/machine';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createOutwardGate } from '@quorate/kit/outward-gate';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createReplicasStore } from '../membership/replicas-store';
import { createOutwardRoom } from './outward-room';
import { createOutwardStore } from './store';

const PATIENCE = { timeout: 10_000, interval: 20 };
const HERE: Machine = { id: 'here', cards: ['1'] };
const THERE: Machine = { id: 'there', cards: ['2'] };
const nothing = { isRestoredInPlace: false, isRecovered: false };

let etcd: TestEtcd;
let root: string;
let over: AbortController;
const started: Promise<unknown>[] = [];
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.105.9' });
});
afterAll(() => etcd?.stop());
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-outward-'));
  over = new AbortController();
});
afterEach(async () => {
  over.abort();
  await Promise.all(started.splice(0));
  await rm(root, { recursive: true, force: true });
  await etcd.clear();
});

/** One start of a replica; its data directory outlives it. */
const start = async (name: string, { machine = HERE as Machine | null, beginning = nothing, generation = 1 } = {}) => {
  const dataDir = join(root, name);
  await mkdir(dataDir, { recursive: true });
  const store = createOutwardStore(etcd.client);
  const gate = createOutwardGate();
  const events: string[] = [];
  const room = createOutwardRoom({
    store,
    gate,
    dataDir,
    clusterId: 'c1',
    generation,
    self: () => ({ memberId: name, name }),
    machine: async () => machine,
    clock: systemClock,
    logger: silentLogger,
    recordEvent: ({ type }) => void events.push(type),
  });
  const ending = new AbortController();
  const signal = AbortSignal.any([over.signal, ending.signal]);
  await room.settle(beginning, signal);
  const following = room.follow(signal).catch(() => undefined);
  started.push(following);
  await room.lineage(signal);
  const stop = async () => {
    ending.abort();
    await following;
  };
  return { room, gate, store, events, stop, isOpen: () => expect.poll(gate.isOpen, PATIENCE).toBe(true) };
};
const set = (row: Partial<OutwardRow>) =>
  createOutwardStore(etcd.client).change((before) => ({ ...before, ...row }), { signal: over.signal });
const held: Partial<OutwardRow> = {
  hold: { why: 'restored', what: 'from a.db', sinceMs: 1 },
  lineage: 'g2-aaaaaa',
  former: [''],
};
const rowOfReplica = (name: string) =>
  createReplicasStore(etcd.client).save({
    v: 1,
    memberId: name,
    name,
    replicaUrl: 'https://n:8443',
    publicUrl: null,
    quorateVersion: '1',
    etcdVersion: '3',
    generation: 1,
    updatedAtMs: 1,
  });

describe('a cluster that nobody ever restored', () => {
  it('acts, and writes nothing about it', async () => {
    const one = await start('a1');
    await one.isOpen();
    expect((await etcd.client.range({ prefix: keys.outward })).kvs).toEqual([]);
    expect(await one.room.takeOver('ada', over.signal)).toMatchObject({ wasSuspended: false });
  });
});

describe('a copy', () => {
  it('is held on all its replicas until one word, which all of them hear', async () => {
    await set(held);
    const one = await start('a1');
    const other = await start('a2');
    expect([one.gate.isOpen(), other.gate.isOpen(), one.room.told().hold?.what]).toEqual([false, false, 'from a.db']);
    expect(await other.room.takeOver('ada', over.signal)).toMatchObject({ wasSuspended: true });
    await one.isOpen();
    await other.isOpen();
    expect(other.events).toEqual(['cluster.taken-over']);
    expect(await one.room.lineage(over.signal)).toMatchObject({ lineage: 'g2-aaaaaa', said: { by: 'ada' } });
  });

  it('is also what cannot be read; the word mends it', async () => {
    await etcd.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.outwardState, value: new TextEncoder().encode('{"v":1}') }],
    });
    const one = await start('a1');
    expect(one.gate.isOpen()).toBe(false);
    await one.room.takeOver('ada', over.signal);
    await one.isOpen();
  });
});

describe('data that come back', () => {
  it('by a restore in place bring neither an old lineage nor an old hold', async () => {
    const now = { ...ORIGINAL, lineage: 'g3-bbbbbb', former: ['', 'g2-aaaaaa'] };
    await set(now);
    const before = await start('a1');
    await before.isOpen();
    await expect.poll(async () => (await before.room.lineage(over.signal)).lineage, PATIENCE).toBe('g3-bbbbbb');
    await before.stop();
    await set(held);
    const after = await start('a1', { beginning: { ...nothing, isRestoredInPlace: true }, generation: 4 });
    await after.isOpen();
    expect(await after.store.find(over.signal)).toEqual(now);
  });

  it('by a recovery act at once, as another lineage', async () => {
    const one = await start('a1', { beginning: { ...nothing, isRecovered: true }, generation: 2 });
    await one.isOpen();
    expect(await one.room.lineage(over.signal)).toMatchObject({
      lineage: expect.stringMatching(/^g2-[0-9a-f]{6}$/),
      former: [''],
    });
  });
});

describe('a machine that was cloned with its data', () => {
  it('is held alone, until the word; then it is at home', async () => {
    await (await start('a1')).stop();
    const clone = await start('a1', { machine: THERE });
    expect([clone.gate.isOpen(), clone.room.told().hold?.why]).toEqual([false, 'moved']);
    await clone.room.takeOver('ada', over.signal);
    await clone.isOpen();
    await clone.stop();
    await (await start('a1', { machine: THERE })).isOpen();
  });

  it('is the same cluster when a replica that is where it was says so; one that came later says nothing', async () => {
    await rowOfReplica('a2');
    await (await start('a1')).stop();
    const moved = await start('a1', { machine: THERE });
    expect(moved.gate.isOpen()).toBe(false);
    await rowOfReplica('a3');
    const late = await start('a3', { machine: null });
    await late.isOpen();
    expect(moved.gate.isOpen()).toBe(false);
    await (await start('a2', { machine: null })).isOpen();
    await moved.isOpen();
  });
});
