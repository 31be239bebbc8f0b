import { describe, expect, it } from 'vitest';
import { createRecordLeases } from './retention';

const setUp = () => {
  const time = { now: 0, monotonic: 0 };
  const ttls: number[] = [];
  const unused = () => Promise.reject(new Error('not used by this test'));
  const leaseGrant = async (ttlSeconds: number): Promise<bigint> => BigInt(ttls.push(ttlSeconds));
  const clock = { now: () => time.now, monotonic: () => time.monotonic };
  return { time, ttls, leases: createRecordLeases({ leaseGrant, status: unused, get: unused }, clock) };
};

describe('the leases of idempotency records', () => {
  it('hold at most 5,000 records each', async () => {
    const { leases } = setUp();
    const taken = await Promise.all(Array.from({ length: 5_001 }, () => leases.take('chosen')));
    expect(taken.slice(-2)).toEqual([1n, 2n]);
  });

  it.each(['now', 'monotonic'] as const)('last for the whole retention, by the clock "%s"', async (name) => {
    const { leases, time, ttls } = setUp();
    const takeBoth = async () => [await leases.take('generated'), await leases.take('chosen')];
    expect(await takeBoth()).toEqual([1n, 2n]);
    time[name] = 600_000;
    expect(await takeBoth()).toEqual([3n, 2n]);
    expect(ttls).toEqual([3_600 + 600, 25 * 3_600, 3_600 + 600]);
  });
});
