import { describe, expect, it } from 'vitest';
import { createRateLimit } from './rate-limit';

const { signal } = new AbortController();
const turning = () => {
  let now = 5_000;
  return {
    monotonic: () => now,
    sleep: async (ms: number) => {
      now += ms;
    },
    pass: (ms: number) => {
      now += ms;
    },
  };
};

describe('a limit of bytes a second', () => {
  it('makes the bytes take their time, whatever their pieces', async () => {
    const clock = turning();
    const limit = createRateLimit(1_000, clock);
    for (const bytes of [100, 900, 1, 1_999]) await limit(bytes, signal);
    expect(clock.monotonic()).toBe(5_000 + 3_000);
  });

  it('does not save up what was not used', async () => {
    const clock = turning();
    const limit = createRateLimit(1_000, clock);
    clock.pass(60_000);
    await limit(500, signal);
    expect(clock.monotonic()).toBe(65_500);
  });

  it('counts the time that passed meanwhile', async () => {
    const clock = turning();
    const limit = createRateLimit(1_000, clock);
    await limit(1_000, signal);
    clock.pass(400);
    await limit(1_000, signal);
    expect(clock.monotonic()).toBe(5_000 + 2_400);
  });

  it('of zero is none', async () => {
    const clock = turning();
    await createRateLimit(0, clock)(1e12, signal);
    expect(clock.monotonic()).toBe(5_000);
  });
});
