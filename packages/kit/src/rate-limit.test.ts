import { describe, expect, it } from 'vitest';
import { createRateLimit } from './rate-limit';

const { signal } = new AbortController();
const createInstantClock = () => {
  let now = 5_000;
  return {
    monotonic: () => now,
    sleep: async (ms: number) => {
      now += ms;
    },
    advance: (ms: number) => {
      now += ms;
    },
  };
};

describe('createRateLimit', () => {
  it('enforces the rate regardless of chunk sizes', async () => {
    const clock = createInstantClock();
    const limit = createRateLimit(1_000, clock);
    for (const bytes of [100, 900, 1, 1_999]) await limit(bytes, signal);
    expect(clock.monotonic()).toBe(5_000 + 3_000);
  });

  it('does not accumulate unused capacity', async () => {
    const clock = createInstantClock();
    const limit = createRateLimit(1_000, clock);
    clock.advance(60_000);
    await limit(500, signal);
    expect(clock.monotonic()).toBe(65_500);
  });

  it('does not shorten the wait for a chunk after a pause', async () => {
    const clock = createInstantClock();
    const limit = createRateLimit(1_000, clock);
    await limit(1_000, signal);
    clock.advance(400);
    await limit(1_000, signal);
    expect(clock.monotonic()).toBe(5_000 + 2_400);
  });

  it('does not wait if the rate is zero', async () => {
    const clock = createInstantClock();
    await createRateLimit(0, clock)(1e12, signal);
    expect(clock.monotonic()).toBe(5_000);
  });
});
