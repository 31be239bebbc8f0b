import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createMirror } from './mirror';
import { countingEtcd, putAll } from './testing/counting-etcd';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.88.42' });
});
afterAll(() => server?.stop());
afterEach(() => server.clear());

const NEVER = new AbortController().signal;
const MANY = 500;
const keyOf = (at: number): string => `rows/${String(at).padStart(4, '0')}`;
const put = (at: number, value: number) => putAll(server.client, [[keyOf(at), value]]);
const remove = (at: number) => server.client.txn({ compares: [], then: [{ kind: 'delete', key: keyOf(at) }] });

const setUp = async (count = MANY) => {
  await putAll(
    server.client,
    Array.from({ length: count }, (_, at) => [keyOf(at + 1), at + 1]),
  );
  const { etcd, costOf } = countingEtcd(server.client);
  return {
    costOf,
    mirror: createMirror(etcd, {
      prefix: 'rows/',
      pageSize: 100,
      keep: ({ value }) => Number(Buffer.from(value).toString()),
    }),
  };
};

/** Follows with a watch that tells nothing: one that is behind. */
const followDeaf = (mirror: Awaited<ReturnType<typeof setUp>>['mirror']): Promise<void> =>
  new Promise((followed) => {
    void mirror.follow(async function* () {
      followed();
      yield await new Promise<never>(() => undefined);
    }, NEVER);
  });

describe('a mirror', () => {
  it('has what was changed, made and deleted, also where as many came as went', async () => {
    const { mirror } = await setUp(3);
    expect(await mirror.read(NEVER)).toEqual([1, 2, 3]);
    await Promise.all([put(0, 10), put(3, 30), remove(2)]);
    expect(await mirror.read(NEVER)).toEqual([10, 1, 30]);
  });

  it('has all where more has changed than one read gives', async () => {
    const { mirror } = await setUp();
    await mirror.read(NEVER);
    await putAll(
      server.client,
      Array.from({ length: MANY }, (_, at) => [keyOf(at + 1), 0]),
    );
    expect(new Set(await mirror.read(NEVER))).toEqual(new Set([0]));
  });

  it('is sent all once, however many ask at first, and then only what has changed', async () => {
    const { mirror, costOf } = await setUp();
    expect((await costOf(() => Promise.all([1, 2, 3].map(() => mirror.read(NEVER))))).sent).toBe(MANY);
    await put(7, 70);
    expect((await costOf(() => mirror.read(NEVER))).sent).toBe(1);
  });

  it('answers with the same array while only other keys change', async () => {
    const { mirror } = await setUp();
    const before = await mirror.read(NEVER);
    await putAll(server.client, [['other', 1]]);
    expect(await mirror.read(NEVER)).toBe(before);
  });

  it('that is followed knows of changes with a single read of one key', async () => {
    const { mirror, costOf } = await setUp();
    const stopping = new AbortController();
    await mirror.read(NEVER);
    const following = mirror.follow(server.client.watch, stopping.signal);
    await Promise.all([put(1, 10), remove(2)]);
    await expect.poll(async () => (await mirror.known(NEVER)).slice(0, 2)).toEqual([10, 3]);
    await put(3, 30);
    await expect.poll(async () => (await mirror.known(NEVER))[1]).toBe(30);
    await putAll(server.client, [['other', 1]]);
    expect(await costOf(() => mirror.known(NEVER))).toMatchObject({ reads: 1, sent: 1 });
    stopping.abort();
    await following;
  });

  it('whose watch is behind knows all the same of a new record and of its own write, and reads all that was acknowledged', async () => {
    const { mirror } = await setUp();
    await followDeaf(mirror);
    await put(0, 10);
    expect((await mirror.known(NEVER))[0]).toBe(10);
    await put(0, 20);
    mirror.wrote((await server.client.status()).revision);
    expect((await mirror.known(NEVER))[0]).toBe(20);
    await put(0, 30);
    expect((await mirror.read(NEVER))[0]).toBe(30);
  });
});
