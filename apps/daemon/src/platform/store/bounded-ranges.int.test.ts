// Compares paged reads through `withBoundedRanges` with plain reads from a real etcd.

import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { withBoundedRanges } from './bounded-ranges';
import { countingEtcd, putAll } from './testing/counting-etcd';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.88.41' });
});
afterAll(() => server?.stop());
afterEach(() => server.clear());

const prefix = 'log/';
const getKey = (index: number): string => `${prefix}${index.toString(16).padStart(8, '0')}`;
const fill = (positions: readonly number[]) =>
  putAll(
    server.client,
    positions.map((index) => [getKey(index), 1]),
  );
const evenlySpaced = (count: number): number[] => Array.from({ length: count }, (_, index) => 0x10_0000 + index * 7);

/** Reads all pages, and returns the keys and the `more` flag of each. */
const readPages = async (etcd: Pick<EtcdClient, 'range'>, limit: number): Promise<unknown[]> => {
  const pages: unknown[] = [];
  for (let from = prefix, more = true; more;) {
    const page = await etcd.range({ prefix, from, limit });
    pages.push([page.kvs.map(({ key }) => key), page.more]);
    from = `${page.kvs.at(-1)?.key}\0`;
    more = page.more;
  }
  return pages;
};

describe('withBoundedRanges', () => {
  it('returns the same pages as etcd across sparse and dense key ranges, up to the last key', async () => {
    await fill([
      1,
      2,
      ...evenlySpaced(1_200),
      0xfff_ffff,
      0x1000_0000,
      ...evenlySpaced(296).map((index) => 0xa000_0000 + index * 999),
    ]);
    await putAll(server.client, [['log0', 'after the prefix']]);
    const bounded = withBoundedRanges(server.client);
    for (const limit of [100, 100, 77])
      expect(await readPages(bounded, limit)).toEqual(await readPages(server.client, limit));
  });

  it('returns the correct first page after earlier keys are added or all nearby keys are deleted', async () => {
    await fill([...evenlySpaced(1_200), 0xf000_0000]);
    const bounded = withBoundedRanges(server.client);
    const first = async () => (await bounded.range({ prefix, limit: 2 })).kvs.map(({ key }) => key);
    await first();
    await fill([5]);
    expect(await first()).toEqual([getKey(5), getKey(0x10_0000)]);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: prefix, through: getKey(0xe000_0000) }] });
    expect(await first()).toEqual([getKey(0xf000_0000)]);
  });

  it('makes etcd scan little more than one page after the first read', async () => {
    await fill(evenlySpaced(10_000));
    const { etcd, measureCost } = countingEtcd(server.client);
    const bounded = withBoundedRanges(etcd);
    expect(await measureCost(() => bounded.range({ prefix, limit: 50 }))).toMatchObject({ reads: 1, walked: 10_000 });
    expect(await measureCost(() => bounded.range({ prefix, limit: 50 }))).toMatchObject({ reads: 1, walked: 51 });
    expect(
      (await measureCost(() => bounded.range({ prefix, from: getKey(0x10_2000), limit: 50 }))).walked,
    ).toBeLessThan(1_000);
  });
});
