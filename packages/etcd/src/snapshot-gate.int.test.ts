import { afterAll, beforeAll, expect, it } from 'vitest';
import { createFooterSum } from './footer-sum';
import { createSnapshotGate, type SnapshotGate } from './snapshot-gate';
import { createSnapshotStream } from './snapshot-stream';
import { sourceOf } from './testing/source-of';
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
const snapshotOf = (gate: SnapshotGate) => gate.snapshot(createSnapshotStream(sourceOf(etcd.flags)));

/** Reads a snapshot; `inTheMiddle` is called once while etcd holds it. */
const readSnapshot = async (gate: SnapshotGate, inTheMiddle: () => Promise<void>): Promise<void> => {
  let count = 0;
  // The first chunks, smaller ones, come through the call.
  for await (const chunk of snapshotOf(gate)(new AbortController().signal, createFooterSum()))
    if (chunk.length > VALUE_BYTES && count++ === 0) await inTheMiddle();
  expect(count).toBeGreaterThan(0);
};

it('lets the member serve while a snapshot is read slowly and somebody wants to defragment', async () => {
  const gate = createSnapshotGate();
  const order: string[] = [];
  const waiting: Promise<unknown>[] = [];
  await readSnapshot(gate, async () => {
    waiting.push(
      gate
        .defragment(etcd.client.defragment)({ timeoutMs: 20_000 })
        .then(() => order.push('defragmented')),
    );
    // Another snapshot does not overtake it.
    waiting.push(readSnapshot(gate, async () => void order.push('second snapshot')));
    for (let i = 0; i < 10; i += 1) await put('/served');
    order.push('served');
  });
  await Promise.all(waiting);
  expect(order).toEqual(['served', 'defragmented', 'second snapshot']);
});

it('gives up when the snapshot takes too long, and when it is cancelled; others may go on', async () => {
  const gate = createSnapshotGate({ patienceMs: 100 });
  const defragment = gate.defragment(etcd.client.defragment);
  await readSnapshot(gate, async () => {
    await expect(defragment()).rejects.toMatchObject({ code: 'CONFLICT' });
    await expect(defragment({ signal: AbortSignal.timeout(20) })).rejects.toMatchObject({ name: 'TimeoutError' });
    await readSnapshot(gate, async () => undefined);
  });
  await defragment({ timeoutMs: 20_000 });
});
