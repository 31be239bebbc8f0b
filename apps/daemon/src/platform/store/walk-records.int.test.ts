import { compareKeys } from '@quorate/core/browse/key-order';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from './keys';
import { keyOfPath, pathOf, type Walk, walkRecords } from './walk-records';

let etcd: TestEtcd;
let revision = 0n;
const { signal } = new AbortController();
const putAll = async (written: readonly string[], bytes = 20) => {
  for (let at = 0; at < written.length; at += 100) {
    const then = written
      .slice(at, at + 100)
      .map((key) => ({ kind: 'put' as const, key, value: new Uint8Array(bytes) }));
    revision = (await etcd.client.txn({ compares: [], then })).revision;
  }
};
const many = (count: number, keyOf: (at: number) => string) => Array.from({ length: count }, (_, at) => keyOf(at));
const walk = async (part: Partial<Walk> = {}) => {
  const found: string[] = [];
  let pages = 0;
  for await (const page of walkRecords(etcd.client, { prefix: '', revision, ...part }, signal)) {
    pages += 1;
    found.push(...page.map(({ key }) => pathOf(key)));
  }
  return { found, pages };
};

const users = many(40, (at) => keys.user(`u${at}`));
const over = many(5_000, (at) => `${keys.jobs.overs('succeeded')}${String(at).padStart(12, '0')}/j`);
const counts = many(3_000, (at) => keys.jobs.count(`lane${at}`, 'q', 'live'));
const foreign = ['/a', '/quorate/', '/quorate/v1', '/quorate/v10/x', 'zz', 'ä', '\u{1f600}'];

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.85.2' });
  await putAll([...users, ...over, ...counts, ...foreign, keys.ca, keys.auditHead, keys.once]);
});
afterAll(() => etcd.stop());

describe('walking over records', () => {
  it('meets every record once, in the order of the keys', async () => {
    const all = [...users, ...over, ...counts, ...foreign, keys.ca, keys.auditHead, keys.once]
      .toSorted(compareKeys)
      .map(pathOf);
    const { found, pages } = await walk();
    expect(found).toEqual(all);
    expect(pages).toBeLessThan(120);
  });

  it('goes over what the daemon keeps for itself without reading it', async () => {
    const { found, pages } = await walk({ prefix: 'jobs/', withoutBookkeeping: true });
    expect(found).toEqual(over.map(pathOf));
    expect(pages).toBeLessThan(20);
    expect((await walk({ withoutBookkeeping: true })).found).not.toContain('audit-head');
  });

  it('leaves out what others keep beside ours', async () => {
    const { found } = await walk({ withoutOthers: true });
    expect(found).toHaveLength(users.length + over.length + counts.length + 3);
    expect(found.filter((path) => path.startsWith('other:'))).toEqual([]);
  });

  it('stays below a prefix, of a foreign one too, and goes on behind a record', async () => {
    expect((await walk({ prefix: 'access/users/' })).found).toEqual(users.toSorted(compareKeys).map(pathOf));
    expect((await walk({ prefix: 'access/users/', after: 'access/users/u8' })).found).toEqual(['access/users/u9']);
    expect((await walk({ prefix: 'other:/quorate' })).found).toEqual([
      'other:/quorate/',
      'other:/quorate/v1',
      'other:/quorate/v10/x',
    ]);
    expect((await walk({ prefix: 'nothing/' })).found).toEqual([]);
  });

  it('sees one revision, whatever is written meanwhile', async () => {
    const before = revision;
    await putAll([keys.user('late')]);
    expect((await walk({ prefix: 'access/', revision: before })).found).toHaveLength(users.length);
    expect((await walk({ prefix: 'access/' })).found).toHaveLength(users.length + 1);
  });

  it('reads large records in small pages', async () => {
    await putAll(
      many(60, (at) => keys.schedule(`big${at}`)),
      8_000,
    );
    const sizes: number[] = [];
    await putAll([keys.schedule('bigger')], 1_000_000);
    for await (const page of walkRecords(etcd.client, { prefix: 'schedules/', revision }, signal))
      sizes.push(page.length);
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(61);
    expect(Math.max(...sizes)).toBeLessThan(300);
  });

  it('names records so that their keys are found again', () => {
    for (const key of [keys.ca, keys.user('a'), ...foreign]) expect(keyOfPath(pathOf(key))).toBe(key);
  });
});
