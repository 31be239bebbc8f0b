import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { readingNear } from './near-reads';
import { countingEtcd, putAll } from './testing/counting-etcd';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.88.41' });
});
afterAll(() => server?.stop());
afterEach(() => server.clear());

const prefix = 'log/';
const keyOf = (at: number): string => `${prefix}${at.toString(16).padStart(8, '0')}`;
const fill = (places: readonly number[]) =>
  putAll(
    server.client,
    places.map((at) => [keyOf(at), 1]),
  );
const evenly = (count: number): number[] => Array.from({ length: count }, (_, at) => 0x10_0000 + at * 7);

/** Each page, as the keys in it and whether more follow. */
const pagesOf = async (etcd: Pick<EtcdClient, 'range'>, limit: number): Promise<unknown[]> => {
  const pages: unknown[] = [];
  for (let from = prefix, more = true; more; ) {
    const page = await etcd.range({ prefix, from, limit });
    pages.push([page.kvs.map(({ key }) => key), page.more]);
    from = `${page.kvs.at(-1)?.key}\0`;
    more = page.more;
  }
  return pages;
};

describe('a page that is read near its beginning', () => {
  it('is the one that etcd gives, across gaps and crowds and up to the last key', async () => {
    await fill([1, 2, ...evenly(1_200), 0xfff_ffff, 0x1000_0000, ...evenly(296).map((at) => 0xa000_0000 + at * 999)]);
    await putAll(server.client, [['log0', 'behind the prefix']]);
    const near = readingNear(server.client);
    for (const limit of [100, 100, 77]) expect(await pagesOf(near, limit)).toEqual(await pagesOf(server.client, limit));
  });

  it('is still the first one when keys have come before it, or all that were near are gone', async () => {
    await fill([...evenly(1_200), 0xf000_0000]);
    const near = readingNear(server.client);
    const first = async () => (await near.range({ prefix, limit: 2 })).kvs.map(({ key }) => key);
    await first();
    await fill([5]);
    expect(await first()).toEqual([keyOf(5), keyOf(0x10_0000)]);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: prefix, through: keyOf(0xe000_0000) }] });
    expect(await first()).toEqual([keyOf(0xf000_0000)]);
  });

  it('has etcd walk little more than itself, from the second time on', async () => {
    await fill(evenly(10_000));
    const { etcd, costOf } = countingEtcd(server.client);
    const near = readingNear(etcd);
    expect(await costOf(() => near.range({ prefix, limit: 50 }))).toMatchObject({ reads: 1, walked: 10_000 });
    expect(await costOf(() => near.range({ prefix, limit: 50 }))).toMatchObject({ reads: 1, walked: 51 });
    expect((await costOf(() => near.range({ prefix, from: keyOf(0x10_2000), limit: 50 }))).walked).toBeLessThan(1_000);
  });
});
