// Writes through the space check into a real etcd with a small quota. The tests run in order and share the database.

// @module-tag extended
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ReplicaSpace, startDatabaseSpace } from './database-space';

const QUOTA_BYTES = 16 * 1024 * 1024;
const VALUE = new Uint8Array(50_000);
const POLL = { timeout: 45_000, interval: 100 };
const stopped = new AbortController();
const { signal } = stopped;
let server: TestEtcd;
let space: ReplicaSpace;

beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.88.63', flags: { quotaBackendBytes: QUOTA_BYTES } });
  const status = await server.client.status();
  space = startDatabaseSpace({
    ...{ etcd: server.client, clock: systemClock, logger: silentLogger, signal, quotaBytes: QUOTA_BYTES },
    etcdStatus: () => status,
    members: () => [],
    isSnapshotRunning: () => false,
  });
});
afterAll(async () => {
  stopped.abort();
  await server?.stop();
});

const put = (key: string) => server.client.txn({ compares: [], then: [{ kind: 'put', key, value: VALUE }] });
const putAsUser = (key: string) => space.admit(VALUE.length, signal).then(() => put(key));

it('keeps the revisions that a reader needs, but does not reject writes for a reader that is stuck', async () => {
  const { revision } = await put('held');
  const readHeld = () => server.client.range({ prefix: 'held', keysOnly: true, revision });
  let compactions = 0;
  space.keepRevisionsFor(async () => {
    compactions += 1;
    return revision;
  });
  // A write that reaches the limit for users ends the hold, so the data must grow slower than compactions repeat.
  const writeAndCount = () => putAsUser('overwritten').then(() => compactions);
  await expect.poll(writeAndCount, { ...POLL, interval: 50 }).toBeGreaterThan(1);
  expect((await readHeld()).kvs).toHaveLength(1);

  for (let bytes = 0; bytes < QUOTA_BYTES / 2; bytes += VALUE.length) await putAsUser('overwritten');
  await expect(readHeld()).rejects.toMatchObject({ data: { etcd: 'compacted' } });
  space.keepRevisionsFor(async () => null);
}, 60_000);

it('passes three times the quota through the database without an alarm', async () => {
  for (let bytes = 0; bytes < 3 * QUOTA_BYTES; bytes += VALUE.length) await putAsUser('overwritten');
  expect(await server.client.alarms()).toEqual([]);
  await expect.poll(space.excessBytes, POLL).toBe(0);
}, 60_000);

it("rejects users' data before the reserve is used, and accepts it again after a deletion", async () => {
  const fill = async (): Promise<never> => {
    for (let index = 0; ; index += 1) await putAsUser(`kept/${index}`);
  };
  await expect(fill()).rejects.toMatchObject({ code: 'NO_SPACE', message: expect.stringContaining('reserved') });
  expect(space.excessBytes()).toBeGreaterThan(0);
  for (let index = 0; index < 20; index += 1) await put(`system/${index}`);

  await server.client.txn({ compares: [], then: [{ kind: 'delete', key: 'kept/', through: 'kept/~' }] });
  await expect.poll(() => putAsUser('again'), POLL).toMatchObject({ succeeded: true });
  await expect.poll(space.excessBytes, POLL).toBe(0);
}, 60_000);
