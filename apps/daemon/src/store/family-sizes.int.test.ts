import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bytes } from '../etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '../etcd/testing/start-test-etcd';
import { groupOf, measureFamilies } from './family-sizes';
import { keys } from './keys';

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.88.3' });
  const put = (key: string, size: number) => etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes('x'.repeat(size)) }] });
  for (let at = 0; at < 120; at += 1) await put(keys.jobs.logChunk('abcdefgh', at), 1_000);
  for (let at = 0; at < 12; at += 1) await put(keys.event(`e${at}`), 500_000);
  await put(keys.ca, 10);
  await put('foreign/one', 100);
}, 30_000);
afterAll(async () => {
  await etcd?.stop();
});

describe('the records by the beginning of their keys', () => {
  it('are counted with keys and bytes over many pages, the largest first', async () => {
    const { families, isComplete } = await measureFamilies(etcd.client, { signal: AbortSignal.timeout(10_000), isOver: () => false });
    expect(isComplete).toBe(true);
    expect(families.map(({ name, keys: count }) => [name, count])).toEqual([
      ['events', 12],
      ['jobs/log', 120],
      ['/foreign/', 1],
      ['ca', 1],
    ]);
    expect(families[0]?.bytes).toBe(12 * 500_000 + Array.from({ length: 12 }, (_, at) => keys.event(`e${at}`).length).reduce((sum, length) => sum + length, 0));
  });

  it('end with what was read when there is no more time', async () => {
    const { families, isComplete } = await measureFamilies(etcd.client, { signal: AbortSignal.timeout(10_000), isOver: () => true });
    expect(isComplete).toBe(false);
    expect(families.reduce((sum, { keys: count }) => sum + count, 0)).toBe(50);
  });

  it('of an empty database are none', async () => {
    const range = async () => ({ kvs: [], more: false, raftTerm: 1n, count: 0n, revision: 1n });
    expect(await measureFamilies({ range }, { signal: AbortSignal.timeout(1_000), isOver: () => false })).toEqual({ families: [], isComplete: true });
  });
});

describe('groupOf', () => {
  it.each([
    [keys.jobs.waiting('a'), 'jobs/waiting'],
    [keys.ca, 'ca'],
    [keys.event('x'), 'events'],
    [keys.snapshot('n0', 'f'), 'backups/snapshots'],
    ['/registry/pods/x', '/registry/'],
    ['plain', '/plain/'],
    ['', '//'],
  ])('of %s is %s', (key, name) => {
    expect(groupOf(key)).toBe(name);
  });
});
