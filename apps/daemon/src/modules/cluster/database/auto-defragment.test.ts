import type { Member } from '@quorate/core/cluster/member';
import { HOUR_MS } from '@quorate/core/units';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, vi } from 'vitest';
import { createAutoDefragment, needsAutoDefragment } from './auto-defragment';
import { fakeMember } from './testing/fake-member';

const QUOTA = 1_000;
const threeMembers = (overrides: Partial<Member> = {}): Member[] => [
  fakeMember('n0', { isSelf: true, isLeader: true, dbSizeBytes: 820, ...overrides }),
  fakeMember('n1', { dbSizeBytes: 500 }),
  fakeMember('n2', { dbSizeBytes: 500 }),
];

describe('needsAutoDefragment', () => {
  it('is true when one member reaches 80% of the quota', () => {
    expect(needsAutoDefragment(threeMembers(), QUOTA)).toBe(true);
  });

  it('is true for a single-member cluster', () => {
    expect(needsAutoDefragment(threeMembers().slice(0, 1), QUOTA)).toBe(true);
  });

  it.each([
    ['below 80 %', threeMembers({ dbSizeBytes: 799 })],
    ['on a follower', threeMembers({ isLeader: false })],
    ['without a voter to spare', [...threeMembers().slice(0, 2), fakeMember('n2', { phase: 'unreachable' })]],
    ['while no size is known', threeMembers({ dbSizeBytes: null })],
  ])('is false %s', (_title, members) => {
    expect(needsAutoDefragment(members, QUOTA)).toBe(false);
  });
});

it.each([
  ['six hours if the space is in use', 810n, 6],
  ['an hour if the file is mostly free', 100n, 1],
])('retries a rejected start, and then waits for %s', async (_, inUseBytes, hours) => {
  let nowMs = 0;
  const start = vi.fn(async () => undefined).mockRejectedValueOnce(new Error('busy'));
  const clock = { monotonic: () => nowMs };
  const tick = createAutoDefragment({
    clock,
    logger: silentLogger,
    members: threeMembers,
    quotaBytes: QUOTA,
    inUseBytes: () => inUseBytes,
    start,
  });
  const { signal } = new AbortController();
  await expect(tick(signal)).rejects.toThrow('busy');
  await tick(signal);
  nowMs = hours * HOUR_MS - 1;
  await tick(signal);
  expect(start).toHaveBeenCalledTimes(2);
  nowMs += 1;
  await tick(signal);
  expect(start).toHaveBeenCalledTimes(3);
});
