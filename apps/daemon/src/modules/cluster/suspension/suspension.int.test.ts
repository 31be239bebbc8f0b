// Tests the suspension service against a real etcd. Each simulated replica has its own data directory and gate.

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ORIGINAL_CLUSTER, type SuspensionRecord } from '@quorate/core/suspension/lineage';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import type { HostFingerprint } from '@quorate/host/host-fingerprint';
import { systemClock } from '@quorate/kit/clock';
import { createExternalGate } from '@quorate/kit/external-gate';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createReplicasStore } from '../definitions/replica';
import { createSuspensionStore } from './store';
import { createSuspensionService } from './suspension';

const POLL_OPTIONS = { timeout: 10_000, interval: 20 };
const ORIGINAL_HOST: HostFingerprint = { id: 'here', macs: ['1'] };
const OTHER_HOST: HostFingerprint = { id: 'there', macs: ['2'] };
const NORMAL_START = { isRestoredInPlace: false, isRecovered: false };

let etcd: ServiceEtcd;
let root: string;
let testController: AbortController;
const started: Promise<unknown>[] = [];
beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.105.10' });
});
afterAll(() => etcd?.stop());
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-outward-'));
  testController = new AbortController();
});
afterEach(async () => {
  testController.abort();
  await Promise.all(started.splice(0));
  await rm(root, { recursive: true, force: true });
  await etcd.clear();
});

/** Starts a replica's suspension service. The data directory is kept, so that the replica can be started again. */
const start = async (
  name: string,
  { fingerprint = ORIGINAL_HOST as HostFingerprint | null, origin = NORMAL_START, generation = 1 } = {},
) => {
  const dataDir = join(root, name);
  await mkdir(dataDir, { recursive: true });
  const store = createSuspensionStore(etcd.client);
  const gate = createExternalGate();
  const events: string[] = [];
  const service = createSuspensionService({
    store,
    gate,
    dataDir,
    clusterId: 'c1',
    generation,
    self: () => ({ memberId: name, name }),
    readFingerprint: async () => fingerprint,
    clock: systemClock,
    logger: silentLogger,
    recordEvent: ({ type }) => void events.push(type),
  });
  const stopController = new AbortController();
  const signal = AbortSignal.any([testController.signal, stopController.signal]);
  await service.initialize(origin, signal);
  const following = service.follow(signal).catch(() => undefined);
  started.push(following);
  await service.lineage(signal);
  const stop = async () => {
    stopController.abort();
    await following;
  };
  return { service, gate, store, events, stop, isOpen: () => expect.poll(gate.isOpen, POLL_OPTIONS).toBe(true) };
};
const updateRecord = (fields: Partial<SuspensionRecord>) =>
  createSuspensionStore(etcd.client).change((before) => ({ ...before, ...fields }), { signal: testController.signal });
const SUSPENDED: Partial<SuspensionRecord> = {
  hold: { reason: 'restored', message: 'from a.db', sinceMs: 1 },
  lineage: 'g2-aaaaaa',
  former: [''],
};
const saveReplicaRecord = (name: string) =>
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

describe('a cluster that was never restored', () => {
  it('is not suspended and writes no suspension record', async () => {
    const replica = await start('a1');
    await replica.isOpen();
    expect((await etcd.client.range({ prefix: keys.suspension })).kvs).toEqual([]);
    expect(await replica.service.takeOver('ada', testController.signal)).toMatchObject({ wasSuspended: false });
  });
});

describe('a restored copy of a cluster', () => {
  it('is suspended on all replicas until one of them takes over', async () => {
    await updateRecord(SUSPENDED);
    const replica = await start('a1');
    const other = await start('a2');
    expect([replica.gate.isOpen(), other.gate.isOpen(), replica.service.status().hold?.message]).toEqual([
      false,
      false,
      'from a.db',
    ]);
    expect(await other.service.takeOver('ada', testController.signal)).toMatchObject({ wasSuspended: true });
    await replica.isOpen();
    await other.isOpen();
    expect(other.events).toEqual(['cluster.taken-over']);
    expect(await replica.service.lineage(testController.signal)).toMatchObject({
      lineage: 'g2-aaaaaa',
      confirmation: { by: 'ada' },
    });
  });

  it('is suspended if the record is unreadable, and a takeover repairs the record', async () => {
    await etcd.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.suspensionState, value: new TextEncoder().encode('{"v":1}') }],
    });
    const replica = await start('a1');
    expect(replica.gate.isOpen()).toBe(false);
    await replica.service.takeOver('ada', testController.signal);
    await replica.isOpen();
  });
});

describe('a cluster whose data was replaced', () => {
  it('keeps its current lineage and is not suspended after an in-place restore', async () => {
    const current = { ...ORIGINAL_CLUSTER, lineage: 'g3-bbbbbb', former: ['', 'g2-aaaaaa'] };
    await updateRecord(current);
    const before = await start('a1');
    await before.isOpen();
    await expect
      .poll(async () => (await before.service.lineage(testController.signal)).lineage, POLL_OPTIONS)
      .toBe('g3-bbbbbb');
    await before.stop();
    await updateRecord(SUSPENDED);
    const after = await start('a1', { origin: { ...NORMAL_START, isRestoredInPlace: true }, generation: 4 });
    await after.isOpen();
    expect(await after.store.find(testController.signal)).toEqual(current);
  });

  it('gets a new lineage and is not suspended after a quorum recovery', async () => {
    const replica = await start('a1', { origin: { ...NORMAL_START, isRecovered: true }, generation: 2 });
    await replica.isOpen();
    expect(await replica.service.lineage(testController.signal)).toMatchObject({
      lineage: expect.stringMatching(/^g2-[0-9a-f]{6}$/),
      former: [''],
    });
  });
});

describe('a replica whose data was cloned to another host', () => {
  it('is suspended until a takeover, and then accepts the new host', async () => {
    await (await start('a1')).stop();
    const clone = await start('a1', { fingerprint: OTHER_HOST });
    expect([clone.gate.isOpen(), clone.service.status().hold?.reason]).toEqual([false, 'moved']);
    await clone.service.takeOver('ada', testController.signal);
    await clone.isOpen();
    await clone.stop();
    await (await start('a1', { fingerprint: OTHER_HOST })).isOpen();
  });

  it('resumes when an older, unmoved replica vouches for it, but not when a newer replica starts', async () => {
    await saveReplicaRecord('a2');
    await (await start('a1')).stop();
    const moved = await start('a1', { fingerprint: OTHER_HOST });
    expect(moved.gate.isOpen()).toBe(false);
    await saveReplicaRecord('a3');
    const late = await start('a3', { fingerprint: null });
    await late.isOpen();
    expect(moved.gate.isOpen()).toBe(false);
    await (await start('a2', { fingerprint: null })).isOpen();
    await moved.isOpen();
  });
});
