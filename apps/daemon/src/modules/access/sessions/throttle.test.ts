import { describe, expect, it } from 'vitest';
import { getLockoutId, getLockoutMs, isLockoutIdOf, MAX_LOCKOUT_MS } from './throttle';

describe('account lockout', () => {
  it.each([
    [0, 0],
    [4, 0],
    [5, 1_000],
    [6, 2_000],
    [10, 32_000],
    [14, 512_000],
    [15, MAX_LOCKOUT_MS],
    [10_000, MAX_LOCKOUT_MS],
  ])('locks after %d consecutive failures for %d ms', (failures, ms) => {
    expect(getLockoutMs(failures)).toBe(ms);
  });

  it('uses a record ID that does not reveal the username', () => {
    expect(getLockoutId('ada')).toMatch(/^[0-9a-f]{32}$/);
    expect(isLockoutIdOf(`${getLockoutId('ada')}.0123`, 'ada')).toBe(true);
    expect(isLockoutIdOf(getLockoutId('adam'), 'ada')).toBe(false);
  });
});
