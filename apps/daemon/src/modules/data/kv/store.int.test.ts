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

const write = async (store: KvStore, edit: string, value: string | null, nowMs = 1_000) => {
  const look = await store.look({ key: 'master', edit, nowMs }, signal);
  return look.write(value === null ? null : { v: 1, value, version: look.nextVersion, atMs: nowMs, by: edit }, {
    signal,
  });
};

it('a change is known as made, whatever was written over it: when its answer was lost, and to its repeat', async () => {
  const other = createKvStore(etcd.client);
  let isLost = true;
  const txn: EtcdClient['txn'] = async (...sent) => {
    if (!isLost) return etcd.client.txn(...sent);
    isLost = false;
    await etcd.client.txn(sent[0]);
    await write(other, 'b', 'of b');
    throw new AppError('TIMEOUT', { message: 'lost', data: { outcome: 'unknown' } });
  };
  const losing = createKvStore({ ...etcd.client, txn });
  const look = await losing.look({ key: 'master', edit: 'a', nowMs: 1_000 }, signal);
  expect(await look.write({ v: 1, value: 'of a', version: look.nextVersion, atMs: 0, by: 'a' }, { signal })).toBe(true);
  await expect.poll(async () => (await other.get('master', signal))?.value).toBe('of b');
  expect(await other.look({ key: 'master', edit: 'a', nowMs: 1_000 }, signal)).toMatchObject({
    madeAs: 1_000,
    row: { value: 'of b' },
  });
  expect(await write(other, 'a', 'of a')).toBe(false);
});

it('versions follow the clock, and rise when it goes back and keys are deleted', async () => {
  const store = createKvStore(etcd.client);
  await write(store, 'c', 'late', 5_000);
  await write(store, 'd', null, 10);
  await write(store, 'e', 'early', 10);
  expect((await store.get('master', signal))?.version).toBe(5_002);
});
