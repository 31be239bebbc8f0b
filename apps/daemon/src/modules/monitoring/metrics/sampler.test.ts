import type { ClusterStatus } from '@quorate/core/api/cluster';
import { MINUTE_MS } from '@quorate/core/units';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { expect, it, vi } from 'vitest';
import { makeEtcdStatus } from '../../cluster/status/testing/fake-facts';
import { createSampler, type EtcdSample } from './sampler';

const { signal } = new AbortController();

/** The database grows by one byte per minute, and has a quota of 1,000 bytes. */
const setUp = (overrides: Partial<Parameters<typeof createSampler>[0]> = {}) => {
  const clock = createFakeClock(0);
  const peers = new Map([['b', { isUp: true, rttCount: 1, rttSumSeconds: 0.002 }]]);
  const members = [
    { isSelf: false, lagEntries: 0 },
    { isSelf: true, lagEntries: 3 },
  ];
  const sampler = createSampler({
    clock,
    readMetrics: async () => ({ fsync: { count: 0, sumSeconds: 0 }, peers }),
    confirm: async () => undefined,
    etcdStatus: () => makeEtcdStatus({ dbSizeBytes: 900n, dbInUseBytes: BigInt(clock.now() / MINUTE_MS) }),
    status: () => ({ members }) as ClusterStatus,
    quotaBytes: 1_000,
    liveBytes: () => 900,
    ...overrides,
  });
  return { clock, sampler };
};

it('reports the Raft links, and each write in one sample', async () => {
  const { sampler } = setUp();
  const samples: EtcdSample[] = [];
  sampler.onSample((sample) => samples.push(sample));
  [1, 2, 9, 3, 4].forEach(sampler.recordWrite);
  await sampler.measure(signal);
  await sampler.measure(signal);
  expect(samples).toMatchObject([
    { writesPerSecond: 1, writeP99Ms: 9, lagEntries: 3, dbSizeBytes: 900 },
    { writesPerSecond: 0, writeP99Ms: null },
  ]);
  expect(sampler.links()).toEqual([{ toId: 'b', isUp: true, rttMs: 2 }]);
});

it.each([
  { members: 1, scrapes: 1 },
  { members: 3, scrapes: 3 },
])('scrapes an idle etcd with $members members $scrapes times, and again after a change', async (expected) => {
  let version = 1;
  const readMetrics = vi.fn(async () => ({ fsync: { count: 0, sumSeconds: 0 }, peers: new Map() }));
  const members = Array.from({ length: expected.members }, (_, index) => ({ isSelf: index === 0 }));
  const status = () => ({ members }) as ClusterStatus;
  const { sampler } = setUp({ readMetrics, status, getUnviewedVersion: () => version });
  for (let sample = 0; sample < 14; sample += 1) await sampler.measure(signal);
  expect(readMetrics).toHaveBeenCalledTimes(expected.scrapes);
  version += 1;
  await sampler.measure(signal);
  expect(readMetrics).toHaveBeenCalledTimes(expected.scrapes + 1);
});

it('forecasts when the database will be full', async () => {
  const { clock, sampler } = setUp();
  for (let minute = 0; minute < 200; minute += 1) {
    await clock.advance(MINUTE_MS);
    await sampler.measure(signal);
  }
  expect(sampler.fullInMs()).toBe(800 * MINUTE_MS);
});
