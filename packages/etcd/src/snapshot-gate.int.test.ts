// Tests that snapshots and defragmentation of a real etcd member exclude each other.

import { afterAll, beforeAll, expect, it } from 'vitest';
import { createSnapshotGate, type SnapshotGate } from './snapshot-gate';
import { createSnapshotHasher } from './snapshot-hasher';
import { createSnapshotStream } from './snapshot-stream';
import { toSnapshotSource } from './testing/snapshot-source';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

const VALUE_BYTES = 300_000;
let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.12' });
  for (let i = 0; i < 40; i += 1) await put(`/k/${i}`);
});
afterAll(() => etcd.stop());

const put = (key: string) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new Uint8Array(VALUE_BYTES) }] });
const gatedSnapshot = (gate: SnapshotGate) => gate.snapshot(createSnapshotStream(toSnapshotSource(etcd.flags)));

/** Reads a snapshot, and calls `duringRead` once while etcd has the snapshot open. */
const readSnapshot = async (gate: SnapshotGate, duringRead: () => Promise<void>): Promise<void> => {
  let count = 0;
  // Skip the first, smaller chunks, which arrive over gRPC.
  for await (const chunk of gatedSnapshot(gate)(new AbortController().signal, createSnapshotHasher()))
    if (chunk.length > VALUE_BYTES && count++ === 0) await duringRead();
  expect(count).toBeGreaterThan(0);
};

it('keeps the member serving while a defragmentation waits for a slow snapshot', async () => {
  const gate = createSnapshotGate();
  const order: string[] = [];
  const waiting: Promise<unknown>[] = [];
  await readSnapshot(gate, async () => {
    waiting.push(
      gate
        .defragment(etcd.client.defragment)({ timeoutMs: 20_000 })
        .then(() => order.push('defragmented')),
    );
    // A second snapshot queues behind the defragmentation.
    waiting.push(readSnapshot(gate, async () => void order.push('second snapshot')));
    for (let i = 0; i < 10; i += 1) await put('/served');
    order.push('served');
  });
  await Promise.all(waiting);
  expect(order).toEqual(['served', 'defragmented', 'second snapshot']);
});

it('fails a waiting defragmentation on timeout or abort without blocking later calls', async () => {
  const gate = createSnapshotGate({ timeoutMs: 100 });
  const defragment = gate.defragment(etcd.client.defragment);
  await readSnapshot(gate, async () => {
    await expect(defragment()).rejects.toMatchObject({ code: 'CONFLICT' });
    await expect(defragment({ signal: AbortSignal.timeout(20) })).rejects.toMatchObject({ name: 'TimeoutError' });
    await readSnapshot(gate, async () => undefined);
  });
  await defragment({ timeoutMs: 20_000 });
});
