import { describe, expect, it } from 'vitest';
import { type CompactionState, estimateLiveBytes, planCompaction, type SpaceSample } from './compaction';

const NOW_MS = 2_000;
const INITIAL: CompactionState = { halvings: 0, floorBytes: 0, floorAtMs: 0 };
const sample = (atMs: number, inUseBytes: number, overrides: Partial<SpaceSample> = {}): SpaceSample => ({
  ...{ atMs, revision: BigInt(atMs), inUseBytes, isLeader: true, isLearner: false },
  ...overrides,
});
type Options = { state?: Partial<CompactionState>; member?: Partial<SpaceSample>; isWriteWaiting?: boolean };
const plan = (inUseBytes: number, { state, member, isWriteWaiting = false }: Options = {}) => {
  const samples = [1_000, 1_700, NOW_MS].map((atMs) => sample(atMs, inUseBytes, member));
  return planCompaction({ samples, nowMs: NOW_MS, quotaBytes: 1_000, isWriteWaiting }, { ...INITIAL, ...state }).step;
};

describe('planCompaction', () => {
  it.each<[string, number, Options]>([
    ['while the database is less than half full', 499, {}],
    ['on a follower that is as large as the leader', 510, { member: { isLeader: false } }],
    ['on a learner', 900, { member: { isLearner: true } }],
    ['again if little was written since compaction last failed to free space', 620, { state: { floorBytes: 600 } }],
  ])('does not compact %s', (_title, inUseBytes, options) => {
    expect(plan(inUseBytes, options)).toBeNull();
  });

  it.each<[string, number, Options, object]>([
    ['half of the revisions at first', 500, {}, { upTo: 1_000n, isHalf: true }],
    ['all but a second if halving does not help', 500, { state: { halvings: 3 } }, { upTo: 1_000n, isHalf: false }],
    ['nearly all while a write waits', 600, { isWriteWaiting: true }, { upTo: 1_700n, isHalf: false, isForced: false }],
    ['regardless of continuous backup if the reserve is at risk', 800, {}, { isForced: true }],
    ['to measure live data above its target again', 600, { state: { floorBytes: 600, floorAtMs: -30_000 } }, {}],
  ])('compacts %s', (_title, inUseBytes, options, expected) => {
    expect(plan(inUseBytes, options)).toMatchObject({ upTo: expect.any(BigInt), ...expected });
  });

  it('measures again instead of compacting to a revision from long ago', () => {
    const samples = [sample(0, 100), sample(60_000, 690)];
    const facts = { samples, nowMs: 60_000, quotaBytes: 1_000, isWriteWaiting: false };
    expect(planCompaction(facts, INITIAL).step).toBe('measure');
  });
});

describe('estimateLiveBytes', () => {
  it('does not count the revisions after the compaction, including those written while it ran', () => {
    expect(estimateLiveBytes([sample(100, 600), sample(200, 700), sample(300, 500)], 100n)).toBe(300);
  });

  it('counts everything if nothing was written since', () => {
    expect(estimateLiveBytes([sample(100, 700), sample(200, 650, { revision: 100n })], 100n)).toBe(650);
  });
});
