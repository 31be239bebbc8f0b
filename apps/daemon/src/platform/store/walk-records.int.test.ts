// Tests `walkRecords` against a real etcd with about 8,000 keys, including keys of other applications.

import { compareKeys } from '@quorate/core/browse/key-order';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys, keysForAudit } from './keys';
import { keyToPath, pathToKey, type WalkOptions, walkRecords } from './walk-records';

let etcd: ServiceEtcd;
let revision = 0n;
const { signal } = new AbortController();
const putAll = async (written: readonly string[], bytes = 20) => {
  for (let index = 0; index < written.length; index += 100) {
    const then = written
      .slice(index, index + 100)
      .map((key) => ({ kind: 'put' as const, key, value: new Uint8Array(bytes) }));
    revision = (await etcd.client.txn({ compares: [], then })).revision;
  }
};
const generateKeys = (count: number, getKey: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => getKey(index));
const walk = async (overrides: Partial<WalkOptions> = {}) => {
  const found: string[] = [];
  let pages = 0;
  for await (const page of walkRecords(etcd.client, { prefix: '', revision, ...overrides }, signal)) {
    pages += 1;
    found.push(...page.map(({ key }) => keyToPath(key)));
  }
  return { found, pages };
};

const users = generateKeys(40, (index) => keys.user(`u${index}`));
const finishedJobs = generateKeys(
  5_000,
  (index) => `${keys.jobs.finishedPrefix('succeeded')}${String(index).padStart(12, '0')}/j`,
);
const counts = generateKeys(3_000, (index) => keys.jobs.count(`lane${index}`, 'q'));
const foreign = ['/a', '/quorate/', '/quorate/v1', '/quorate/v10/x', 'zz', 'ä', '\u{1f600}'];

beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.85.2' });
  await putAll([
    ...users,
    ...finishedJobs,
    ...counts,
    ...foreign,
    keys.ca,
    keysForAudit('security').head,
    keys.storedResponses,
  ]);
});
afterAll(() => etcd.stop());

describe('walkRecords', () => {
  it('visits every record once, in key order', async () => {
    const all = [
      ...users,
      ...finishedJobs,
      ...counts,
      ...foreign,
      keys.ca,
      keysForAudit('security').head,
      keys.storedResponses,
    ]
      .toSorted(compareKeys)
      .map(keyToPath);
    const { found, pages } = await walk();
    expect(found).toEqual(all);
    expect(pages).toBeLessThan(120);
  });

  it('skips internal records without reading all of them', async () => {
    const { found, pages } = await walk({ prefix: 'jobs/', withoutBookkeeping: true });
    expect(found).toEqual(finishedJobs.map(keyToPath));
    expect(pages).toBeLessThan(20);
    expect((await walk({ withoutBookkeeping: true })).found).not.toContain('audit-head');
  });

  it('can exclude the keys of other applications', async () => {
    const { found } = await walk({ withoutOthers: true });
    expect(found).toHaveLength(users.length + finishedJobs.length + counts.length + 3);
    expect(found.filter((path) => path.startsWith('other:'))).toEqual([]);
  });

  it('supports a Quorate or foreign prefix, and resumes after a path', async () => {
    expect((await walk({ prefix: 'access/users/' })).found).toEqual(users.toSorted(compareKeys).map(keyToPath));
    expect((await walk({ prefix: 'access/users/', after: 'access/users/u8' })).found).toEqual(['access/users/u9']);
    expect((await walk({ prefix: 'other:/quorate' })).found).toEqual([
      'other:/quorate/',
      'other:/quorate/v1',
      'other:/quorate/v10/x',
    ]);
    expect((await walk({ prefix: 'nothing/' })).found).toEqual([]);
  });

  it('reads at one revision, ignoring later writes', async () => {
    const before = revision;
    await putAll([keys.user('late')]);
    expect((await walk({ prefix: 'access/', revision: before })).found).toHaveLength(users.length);
    expect((await walk({ prefix: 'access/' })).found).toHaveLength(users.length + 1);
  });

  it('reads large records in small pages', async () => {
    await putAll(
      generateKeys(60, (index) => keys.schedule(`big${index}`)),
      8_000,
    );
    const sizes: number[] = [];
    await putAll([keys.schedule('bigger')], 1_000_000);
    for await (const page of walkRecords(etcd.client, { prefix: 'schedules/', revision }, signal))
      sizes.push(page.length);
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(61);
    expect(Math.max(...sizes)).toBeLessThan(300);
  });

  it('converts between keys and paths without loss', () => {
    for (const key of [keys.ca, keys.user('a'), ...foreign]) expect(pathToKey(keyToPath(key))).toBe(key);
  });
});
