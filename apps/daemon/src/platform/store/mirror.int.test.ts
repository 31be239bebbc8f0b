// Tests the prefix cache against a real etcd, and counts the reads that it makes.

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createMirror } from './mirror';
import { countingEtcd, putAll } from './testing/counting-etcd';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.88.42' });
});
afterAll(() => server?.stop());
afterEach(() => server.clear());

const NEVER = new AbortController().signal;
const RECORD_COUNT = 500;
const getKey = (index: number): string => `rows/${String(index).padStart(4, '0')}`;
const put = (index: number, value: number) => putAll(server.client, [[getKey(index), value]]);
const remove = (index: number) => server.client.txn({ compares: [], then: [{ kind: 'delete', key: getKey(index) }] });

const setUp = async (count = RECORD_COUNT) => {
  await putAll(
    server.client,
    Array.from({ length: count }, (_, index) => [getKey(index + 1), index + 1]),
  );
  const { etcd, measureCost } = countingEtcd(server.client);
  return {
    measureCost,
    mirror: createMirror(etcd, {
      prefix: 'rows/',
      pageSize: 100,
      keep: ({ value }) => Number(Buffer.from(value).toString()),
    }),
  };
};

/** Follows with a watch that never delivers an event, to simulate a lagging watch. */
const followWithStalledWatch = (mirror: Awaited<ReturnType<typeof setUp>>['mirror']): Promise<void> =>
  new Promise((resolve) => {
    void mirror.follow(async function* () {
      resolve();
      yield await new Promise<never>(() => undefined);
    }, NEVER);
  });

describe('createMirror', () => {
  it('reflects updates, creates and deletes, even if the number of records stays the same', async () => {
    const { mirror } = await setUp(3);
    expect(await mirror.read(NEVER)).toEqual([1, 2, 3]);
    await Promise.all([put(0, 10), put(3, 30), remove(2)]);
    expect(await mirror.read(NEVER)).toEqual([10, 1, 30]);
  });

  it('reflects more changes than fit in one page', async () => {
    const { mirror } = await setUp();
    await mirror.read(NEVER);
    await putAll(
      server.client,
      Array.from({ length: RECORD_COUNT }, (_, index) => [getKey(index + 1), 0]),
    );
    expect(new Set(await mirror.read(NEVER))).toEqual(new Set([0]));
  });

  it('shares the initial load between concurrent readers, and then fetches only changes', async () => {
    const { mirror, measureCost } = await setUp();
    expect((await measureCost(() => Promise.all([1, 2, 3].map(() => mirror.read(NEVER))))).sent).toBe(RECORD_COUNT);
    await put(7, 70);
    expect((await measureCost(() => mirror.read(NEVER))).sent).toBe(1);
  });

  it('returns the same array while only other keys change', async () => {
    const { mirror } = await setUp();
    const before = await mirror.read(NEVER);
    await putAll(server.client, [['other', 1]]);
    expect(await mirror.read(NEVER)).toBe(before);
  });

  it('needs only a one-key read to return current records while a watch is running', async () => {
    const { mirror, measureCost } = await setUp();
    const stopping = new AbortController();
    await mirror.read(NEVER);
    const following = mirror.follow(server.client.watch, stopping.signal);
    await Promise.all([put(1, 10), remove(2)]);
    await expect.poll(async () => (await mirror.readCached(NEVER)).slice(0, 2)).toEqual([10, 3]);
    await put(3, 30);
    await expect.poll(async () => (await mirror.readCached(NEVER))[1]).toBe(30);
    await putAll(server.client, [['other', 1]]);
    expect(await measureCost(() => mirror.readCached(NEVER))).toMatchObject({ reads: 1, sent: 1 });
    stopping.abort();
    await following;
  });

  it('with a lagging watch, still sees new records and its own writes, and `read` sees every acknowledged write', async () => {
    const { mirror } = await setUp();
    await followWithStalledWatch(mirror);
    await put(0, 10);
    expect((await mirror.readCached(NEVER))[0]).toBe(10);
    await put(0, 20);
    mirror.recordWrite((await server.client.status()).revision);
    expect((await mirror.readCached(NEVER))[0]).toBe(20);
    await put(0, 30);
    expect((await mirror.read(NEVER))[0]).toBe(30);
  });
});
