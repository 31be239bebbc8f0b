// @module-tag extended

import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createFamilySizes, groupOf } from './family-sizes';

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.88.3' });
  const put = (key: string, size: number) =>
    etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes('x'.repeat(size)) }] });
  for (let at = 0; at < 120; at += 1) await put(keys.jobs.logChunk('abcdefgh', at), 1_000);
  for (let at = 0; at < 12; at += 1) await put(keys.event(`e${at}`), 500_000);
  await put(keys.ca, 10);
  await put('foreign/one', 100);
}, 30_000);
afterAll(async () => {
  await etcd?.stop();
});

const NEVER = new AbortController().signal;

/** Each read takes so long on its clock. */
const setUp = (readMs: number) => {
  const clock = createFakeClock();
  let reads = 0;
  const range: TestEtcd['client']['range'] = async (options, call) => {
    reads += 1;
    await clock.advance(readMs);
    return etcd.client.range(options, call);
  };
  const sizes = createFamilySizes({ etcd: { range }, clock, signal: NEVER });
  return { clock, reads: () => reads, ask: (version = 0) => sizes(version, NEVER) };
};

describe('the records by the beginning of their keys', () => {
  it('are counted with keys and bytes over many pages, the largest first', async () => {
    const { families, isComplete } = await setUp(0).ask();
    expect(isComplete).toBe(true);
    expect(families.map(({ name, keys: count }) => [name, count])).toEqual([
      ['events', 12],
      ['jobs/log', 120],
      ['/foreign/', 1],
      ['ca', 1],
    ]);
    expect(families[0]?.bytes).toBe(
      12 * 500_000 +
        Array.from({ length: 12 }, (_, at) => keys.event(`e${at}`).length).reduce((sum, length) => sum + length, 0),
    );
  });

  it('are told in part when there is no more time, and whole when the counting has ended behind the caller', async () => {
    const { ask } = setUp(5_000);
    const { families, isComplete } = await ask();
    expect(isComplete).toBe(false);
    expect(families.reduce((sum, { keys: count }) => sum + count, 0)).toBe(50);
    await expect.poll(async () => (await ask()).isComplete, { timeout: 10_000 }).toBe(true);
  });

  it('are counted anew for each caller where that is quick', async () => {
    const { ask, reads } = setUp(0);
    await ask();
    const once = reads();
    await ask();
    expect(reads()).toBe(2 * once);
  });

  it('cost no read where counting takes long, until the count is old or of another version', async () => {
    const { ask, reads, clock } = setUp(20);
    const { ageMs } = await ask();
    const once = reads();
    await clock.advance(1_000);
    expect([await ask(), reads()]).toMatchObject([{ isComplete: true, ageMs: ageMs + 1_000 }, once]);
    await ask(1);
    expect(reads()).toBe(2 * once);
    await clock.advance(3_600_000);
    expect((await ask(1)).ageMs).toBeGreaterThan(3_600_000);
    await expect.poll(async () => (await ask(1)).ageMs, { timeout: 10_000 }).toBe(ageMs);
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
