// @module-tag extended

import { bytes } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createFamilySizes, getKeyFamily } from './family-sizes';

let etcd: ServiceEtcd;
beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.88.3' });
  const put = (key: string, size: number) =>
    etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: bytes('x'.repeat(size)) }] });
  for (let index = 0; index < 120; index += 1) await put(keys.jobs.logChunk('abcdefgh', index), 1_000);
  for (let index = 0; index < 12; index += 1) await put(keys.event(`e${index}`), 500_000);
  await put(keys.ca, 10);
  await put('foreign/one', 100);
}, 30_000);
afterAll(async () => {
  await etcd?.stop();
});

const NEVER = new AbortController().signal;

/** Creates a counter on the real etcd. Each read advances the fake clock by `readMs`. */
const setUp = (readMs: number) => {
  const clock = createFakeClock();
  let reads = 0;
  const range: ServiceEtcd['client']['range'] = async (options, call) => {
    reads += 1;
    await clock.advance(readMs);
    return etcd.client.range(options, call);
  };
  const sizes = createFamilySizes({ etcd: { range }, clock, signal: NEVER });
  return { clock, reads: () => reads, getSizes: (version = 0) => sizes(version, NEVER) };
};

describe('createFamilySizes', () => {
  it('counts keys and bytes across pages, and lists the largest family first', async () => {
    const { families, isComplete } = await setUp(0).getSizes();
    expect(isComplete).toBe(true);
    expect(families.map(({ name, keys: count }) => [name, count])).toEqual([
      ['events', 12],
      ['jobs/log', 120],
      ['/foreign/', 1],
      ['ca', 1],
    ]);
    expect(families[0]?.bytes).toBe(
      12 * 500_000 +
        Array.from({ length: 12 }, (_, index) => keys.event(`e${index}`).length).reduce(
          (sum, length) => sum + length,
          0,
        ),
    );
  });

  it('returns a partial result on timeout, and the complete result after the scan finishes in the background', async () => {
    const { getSizes } = setUp(5_000);
    const { families, isComplete } = await getSizes();
    expect(isComplete).toBe(false);
    expect(families.reduce((sum, { keys: count }) => sum + count, 0)).toBe(50);
    await expect.poll(async () => (await getSizes()).isComplete, { timeout: 10_000 }).toBe(true);
  });

  it('scans again for each call if the scan is fast', async () => {
    const { getSizes, reads } = setUp(0);
    await getSizes();
    const readsPerScan = reads();
    await getSizes();
    expect(reads()).toBe(2 * readsPerScan);
  });

  it('caches a slow scan until the result is old or the version changes', async () => {
    const { getSizes, reads, clock } = setUp(20);
    const { ageMs } = await getSizes();
    const readsPerScan = reads();
    await clock.advance(1_000);
    expect([await getSizes(), reads()]).toMatchObject([{ isComplete: true, ageMs: ageMs + 1_000 }, readsPerScan]);
    await getSizes(1);
    expect(reads()).toBe(2 * readsPerScan);
    await clock.advance(3_600_000);
    expect((await getSizes(1)).ageMs).toBeGreaterThan(3_600_000);
    await expect.poll(async () => (await getSizes(1)).ageMs, { timeout: 10_000 }).toBe(ageMs);
  });
});

describe('getKeyFamily', () => {
  it.each([
    [keys.jobs.waiting('a'), 'jobs/waiting'],
    [keys.ca, 'ca'],
    [keys.event('x'), 'events'],
    [keys.snapshot('n0', 'f'), 'backups/snapshots'],
    ['/registry/pods/x', '/registry/'],
    ['plain', '/plain/'],
    ['', '//'],
  ])('maps %s to %s', (key, name) => {
    expect(getKeyFamily(key)).toBe(name);
  });
});
