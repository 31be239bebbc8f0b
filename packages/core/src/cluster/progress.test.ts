import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  addSample,
  describeStall,
  estimateEtaSeconds,
  type ProgressSample,
  percentApplied,
  type StallFacts,
} from './progress';

describe('percentApplied', () => {
  it.each<[bigint | null, bigint | null, number | null]>([
    [null, 10n, null],
    [1n, null, null],
    [0n, 0n, null],
    [0n, 10n, 0],
    [1n, 3n, 33.3],
    [999_999n, 1_000_000n, 99.9],
    [10n, 10n, 100],
    [12n, 10n, 100],
  ])('converts index %s of %s to %s', (applied, leader, percent) => {
    expect(percentApplied(applied, leader)).toBe(percent);
  });

  it('stays between 0 and 100, and is 100 only when the learner has caught up', async () => {
    await fc.assert(
      fc.property(
        fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
        fc.bigInt({ min: 1n, max: 2n ** 64n - 1n }),
        (applied, leader) => {
          const percent = percentApplied(applied, leader) ?? -1;
          expect(percent).toBeGreaterThanOrEqual(0);
          expect(percent).toBeLessThanOrEqual(100);
          expect(percent === 100).toBe(applied >= leader);
        },
      ),
    );
  });
});

describe('estimateEtaSeconds', () => {
  const history: ProgressSample[] = [
    { atMs: 1000, appliedIndex: 0n },
    { atMs: 3000, appliedIndex: 200n },
  ];

  it('extrapolates from the rate in the history', () => {
    expect(estimateEtaSeconds(history, 1200n)).toBe(10);
  });

  it('returns zero once caught up, and null without progress, history or a leader index', () => {
    expect(estimateEtaSeconds(history, 200n)).toBe(0);
    expect(estimateEtaSeconds([{ atMs: 1, appliedIndex: 5n }], 9n)).toBeNull();
    expect(
      estimateEtaSeconds(
        history.map((sample) => ({ ...sample, appliedIndex: 7n })),
        9n,
      ),
    ).toBeNull();
    expect(estimateEtaSeconds([], 9n)).toBeNull();
    expect(estimateEtaSeconds(history, null)).toBeNull();
  });
});

describe('addSample', () => {
  it('keeps the last minute of samples and drops samples that are newer than the added one', () => {
    const history = [5, 30, 90].map((second) => ({ atMs: second * 1000, appliedIndex: BigInt(second) }));
    expect(addSample(history, { atMs: 85_000, appliedIndex: 85n }).map(({ appliedIndex }) => appliedIndex)).toEqual([
      30n,
      85n,
    ]);
  });
});

describe('describeStall', () => {
  const facts: StallFacts = {
    phase: 'catching-up',
    queuePosition: null,
    idleMs: 12_400,
    isUp: true,
    lagEntries: 5000n,
    maxLagEntries: 1000,
    evictAfterMs: 300_000,
  };

  it.each<[string | null, Partial<StallFacts>]>([
    [null, { idleMs: 9999 }],
    [null, { phase: 'promoted' }],
    [null, { phase: 'undone', isUp: false }],
    [
      'reachable, but no progress for 12 s (5000 log entries behind); the learner will be evicted after 5m without progress',
      {},
    ],
    [
      'reachable, but no progress for 12 s (applied index unknown); the learner will be evicted after 5m without progress',
      { lagEntries: null },
    ],
    ['unreachable for 12 s; the learner will be evicted after 5m without progress', { isUp: false }],
    [
      'no response from etcd for 12 s; the learner will be evicted after 5m without progress',
      { phase: 'learner-added', isUp: false },
    ],
    ['caught up and waiting for etcd to allow the promotion', { lagEntries: 1000n }],
    ['waiting for another host to finish joining', { phase: 'reserved', queuePosition: 1, idleMs: 0 }],
    ['waiting at position 3 in the join queue', { phase: 'reserved', queuePosition: 3 }],
    ['the joining replica has made no progress for 12 s', { phase: 'checked' }],
  ])('returns %s', (text, overrides) => {
    expect(describeStall({ ...facts, ...overrides })).toBe(text);
  });
});
