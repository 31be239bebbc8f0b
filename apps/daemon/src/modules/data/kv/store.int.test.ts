// Tests the receipts and versions of the key-value store against a real etcd.

import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createKvStore, type KvStore } from './store';

const { signal } = new AbortController();
let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.132.2' });
});
afterAll(() => etcd?.stop());

const write = async (store: KvStore, changeId: string, value: string | null, nowMs = 1_000) => {
  const state = await store.prepareWrite({ key: 'master', changeId, nowMs }, signal);
  return state.write(value === null ? null : { v: 1, value, version: state.nextVersion, atMs: nowMs, by: changeId }, {
    signal,
  });
};

it('recognizes an applied change after a lost response and on retry, even if the key was overwritten', async () => {
  const other = createKvStore(etcd.client);
  let isLost = true;
  const txn: EtcdClient['txn'] = async (...args) => {
    if (!isLost) return etcd.client.txn(...args);
    isLost = false;
    await etcd.client.txn(args[0]);
    await write(other, 'b', 'of b');
    throw new AppError('TIMEOUT', { message: 'lost', data: { outcome: 'unknown' } });
  };
  const lossyStore = createKvStore({ ...etcd.client, txn });
  const state = await lossyStore.prepareWrite({ key: 'master', changeId: 'a', nowMs: 1_000 }, signal);
  expect(await state.write({ v: 1, value: 'of a', version: state.nextVersion, atMs: 0, by: 'a' }, { signal })).toBe(
    true,
  );
  await expect.poll(async () => (await other.get('master', signal))?.value).toBe('of b');
  expect(await other.prepareWrite({ key: 'master', changeId: 'a', nowMs: 1_000 }, signal)).toMatchObject({
    appliedVersion: 1_000,
    record: { value: 'of b' },
  });
  expect(await write(other, 'a', 'of a')).toBe(false);
});

it('derives versions from the clock, and keeps them increasing after a delete or a clock rollback', async () => {
  const store = createKvStore(etcd.client);
  await write(store, 'c', 'late', 5_000);
  await write(store, 'd', null, 10);
  await write(store, 'e', 'early', 10);
  expect((await store.get('master', signal))?.version).toBe(5_002);
});
