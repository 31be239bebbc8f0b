import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createLocalDefragmenter } from './local-defragment';

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.88.4' });
}, 60_000);
afterAll(async () => {
  await etcd?.stop();
});

const NEVER = new AbortController().signal;

it('defragments once per run ID, and reports the sizes to every caller', async () => {
  for (let index = 0; index < 12; index += 1)
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: 'k', value: bytes('x'.repeat(900_000)) }] });
  await etcd.client.compact((await etcd.client.status()).revision);
  const defragmenter = createLocalDefragmenter({ etcd: etcd.client, clock: systemClock });
  const [first, second] = await Promise.all([defragmenter.poll('aa', NEVER), defragmenter.poll('aa', NEVER)]);
  expect(first).toBe(second);
  expect(first?.bytesAfter).toBeLessThan((first?.bytesBefore ?? 0) / 2);
  expect(await defragmenter.poll('aa', NEVER)).toBe(first);
}, 60_000);

it('returns null for a slow run, and rejects a second run until the first finishes', async () => {
  let finish: () => void = () => undefined;
  const slow = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const defragmenter = createLocalDefragmenter({
    etcd: { status: etcd.client.status, defragment: () => slow },
    clock: { monotonic: () => 0, sleep: async () => undefined },
  });
  expect(await defragmenter.poll('aa', NEVER)).toBeNull();
  await expect(defragmenter.poll('bb', NEVER)).rejects.toMatchObject({ code: 'CONFLICT' });
  finish();
  await expect.poll(() => defragmenter.poll('aa', NEVER)).not.toBeNull();
  await expect.poll(() => defragmenter.poll('bb', NEVER)).not.toBeNull();
}, 60_000);
