import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createOwnDefragment } from './own-defragment';

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.88.4' });
}, 60_000);
afterAll(async () => {
  await etcd?.stop();
});

const NEVER = new AbortController().signal;

it('gives space back once for a run, however often that run is asked for, and tells how much', async () => {
  for (let at = 0; at < 12; at += 1)
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: 'k', value: bytes('x'.repeat(900_000)) }] });
  await etcd.client.compact((await etcd.client.status()).revision);
  const own = createOwnDefragment({ etcd: etcd.client, clock: systemClock });
  const [first, second] = await Promise.all([own.ask('aa', NEVER), own.ask('aa', NEVER)]);
  expect(first).toBe(second);
  expect(first?.bytesAfter).toBeLessThan((first?.bytesBefore ?? 0) / 2);
  expect(await own.ask('aa', NEVER)).toBe(first);
}, 60_000);

it('refuses a second run while one is under way, and says "not yet" to one that takes long', async () => {
  let end: () => void = () => undefined;
  const slow = new Promise<void>((resolve) => {
    end = resolve;
  });
  const own = createOwnDefragment({
    etcd: { status: etcd.client.status, defragment: () => slow },
    clock: { monotonic: () => 0, sleep: async () => undefined },
  });
  expect(await own.ask('aa', NEVER)).toBeNull();
  await expect(own.ask('bb', NEVER)).rejects.toMatchObject({ code: 'CONFLICT' });
  end();
  await expect.poll(() => own.ask('aa', NEVER)).not.toBeNull();
  await expect.poll(() => own.ask('bb', NEVER)).not.toBeNull();
}, 60_000);
