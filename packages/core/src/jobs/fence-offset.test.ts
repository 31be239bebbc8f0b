import { describe, expect, it } from 'vitest';
import { MAX_FENCE_FLOOR, planFenceLevel } from './fence-offset';

const NOW_MS = 1_800_000_000_000;
const NOW = 1_800_000_000_000_000n;
const HOUR = 3_600_000_000n;
const storedAt = (floor: bigint) => ({ generation: 1, floor, offset: floor - 100n });
const facts = {
  stored: storedAt(NOW - HOUR),
  generation: 1,
  revision: 500n,
  nowMs: NOW_MS,
  highestKnown: 0n,
  isStart: true,
};

describe('planFenceLevel', () => {
  it('raises the offset to the clock when a replica starts, and not afterward', () => {
    expect(planFenceLevel(facts)).toEqual({ generation: 1, floor: NOW, offset: NOW - 500n });
    expect(planFenceLevel({ ...facts, stored: null })?.floor).toBe(NOW);
    expect(planFenceLevel({ ...facts, isStart: false })).toBeNull();
  });

  it('does not lower the offset if the clock is behind', () => {
    expect(planFenceLevel({ ...facts, stored: storedAt(NOW + HOUR), highestKnown: NOW + HOUR })).toBeNull();
  });

  it('follows the clock after a restore, so that a second restore of the same snapshot gets higher tokens', () => {
    const restored = { ...facts, stored: storedAt(NOW - 1_000n), generation: 2, revision: 1_000_000_500n };
    expect(planFenceLevel(restored)?.floor).toBe(NOW);
    expect(planFenceLevel({ ...restored, nowMs: NOW_MS + 5_000 })?.floor).toBe(NOW + 5_000_000n);
  });

  it('skips past a known token if the data was rolled back and the clock is behind', () => {
    expect(planFenceLevel({ ...facts, highestKnown: NOW + HOUR, isStart: false })?.floor).toBe(
      NOW + HOUR + 1_000_000_000n,
    );
    expect(planFenceLevel({ ...facts, stored: storedAt(NOW + HOUR), generation: 2 })?.floor).toBe(
      NOW + HOUR + 1_000_000_000n,
    );
  });

  it('ignores a clock that is far in the future', () => {
    expect(planFenceLevel({ ...facts, nowMs: Number(MAX_FENCE_FLOOR / 1_000n) + 1 })).toBeNull();
  });
});
